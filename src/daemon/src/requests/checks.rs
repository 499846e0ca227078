//! Each command check in a task group makes three calls to the agent. Only a verbose log shows
//! those that succeed, but the audit file has them like any other call.

use libprocess::http::Request;
use libprocess::http::observe::Exchange;
use logging::Log;
use record::{Detail, Field, Level, Record, Sink};

const CALLS: [&str; 5] = [
    "LAUNCH_NESTED_CONTAINER_SESSION",
    "WAIT_NESTED_CONTAINER",
    "WAIT_CONTAINER",
    "REMOVE_NESTED_CONTAINER",
    "REMOVE_CONTAINER",
];

/// Whether only the body can tell that the request is not a check's.
pub(super) fn may_send(request: &Request) -> bool {
    request.exchange.as_deref().map(super::endpoint) == Some("/slave(1)/api/v1")
        && !request.headers.contains_key("User-Agent")
        && !request.headers.contains_key("X-Forwarded-For")
}

pub(super) fn has_sent(exchange: &Exchange) -> bool {
    let Some((_, fields)) = exchange.call.get() else {
        return false;
    };
    let nested = fields
        .get(Field::Container)
        .and_then(|id| id.rsplit_once('.'));

    nested.is_some_and(|(_, name)| name.starts_with("check-"))
        && fields
            .get(Field::Call)
            .is_some_and(|call| CALLS.contains(&call))
}

/// Sets a record's level after it was made: a verbose record would not reach the audit file.
pub(super) struct ShownAt(pub Level);

impl Sink for ShownAt {
    fn detail(&self) -> Detail {
        Log.detail()
    }

    fn put(&mut self, mut record: Record) {
        record.level = self.0;
        Log.put(record);
    }
}
