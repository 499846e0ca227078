//! HEARTBEAT events on schedulers' streams: one at once, then at a fixed distance.

use prost::Message as _;
use proto::mesos::scheduler::{Event, event};

use crate::effect::Effect;
use crate::ids::{ConnectionId, FrameworkId};
use crate::master::Master;

/// A HEARTBEAT on a stream.
pub(crate) fn heartbeat(connection: ConnectionId) -> Effect {
    let event = Event { r#type: Some(event::Type::Heartbeat as i32), ..Event::default() };
    Effect::StreamEvent { connection, event: event.encode_to_vec() }
}

impl Master {
    /// The one that follows SUBSCRIBED. [`Keepalive`](crate::dispatch::Keepalive) sends the others.
    pub(super) fn first_heartbeat(&mut self, id: &FrameworkId) {
        if let Some(connection) = self.framework(id).and_then(|framework| framework.http()).map(|http| http.connection) {
            self.count_heartbeat(connection);
            self.emit(heartbeat(connection));
            self.emit(Effect::StartHeartbeats(connection));
        }
    }

    pub(crate) fn count_heartbeat(&mut self, connection: ConnectionId) {
        if let Some(id) = self.connections.get(&connection) {
            self.state.counters.framework(id).event(event::Type::Heartbeat);
        }
    }
}
