//! HEARTBEAT events on schedulers' streams: one at once, then at a fixed distance.

use prost::Message as _;
use proto::mesos::scheduler::{Event, event};

use crate::effect::Effect;
use crate::ids::{ConnectionId, FrameworkId};
use crate::master::Master;
use crate::state::Connection;
use crate::timers::Timer;

impl Master {
    /// The one that follows SUBSCRIBED.
    pub(super) fn first_heartbeat(&mut self, id: &FrameworkId) {
        if let Some(connection) = self.framework(id).and_then(|framework| framework.http()).map(|http| http.connection) {
            self.send_heartbeat(id, connection);
        }
    }

    /// A timer: sends one and sets the next, if the stream is still the framework's.
    pub(crate) fn heartbeat(&mut self, id: &FrameworkId, connection: ConnectionId) {
        let next = self.now.instant + self.config.heartbeat_interval;
        let Some(framework) = self.framework_mut(id) else { return };
        match &mut framework.connection {
            Connection::Http(http) if http.connection == connection => http.next_heartbeat = next,
            Connection::Http(_) | Connection::Pid(_) | Connection::None | Connection::HttpClosed => return,
        }
        self.timers.set(next, Timer::Heartbeat(id.clone(), connection));
        self.send_heartbeat(id, connection);
    }

    fn send_heartbeat(&mut self, id: &FrameworkId, connection: ConnectionId) {
        self.state.counters.framework(id).event(event::Type::Heartbeat);
        let event = Event { r#type: Some(event::Type::Heartbeat as i32), ..Event::default() };
        self.emit(Effect::StreamEvent { connection, event: event.encode_to_vec() });
    }
}
