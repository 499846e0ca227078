//! The frequent inputs that the core handles in a moment. The loop takes no snapshot for them unless a reader asks for one.

use proto::mesos::offer::Operation;
use proto::mesos::scheduler::{Call, call};

use crate::agents::Continuation;
use crate::{Event, IncomingMessage, Master};

/// The most offers, operations and tasks of a brief call.
const FEW: usize = 100;

impl Master {
    /// Whether the event takes little time in a cluster of any size, and never changes the
    /// leadership. `false` is always safe.
    pub fn is_brief(&self, event: &Event) -> bool {
        match event {
            // The second half of a reregistration.
            Event::RegistryApplied {
                ticket,
                result: Ok(_),
            } => matches!(self.tickets.get(ticket), Some(Continuation::Readmitted(_))),
            Event::PingRound { answered, .. } => *answered,
            Event::SchedulerCall { call, .. } => is_brief(call),
            Event::Message { message, .. } => match message {
                IncomingMessage::Call(call) => is_brief(call),
                IncomingMessage::StatusUpdate(_)
                | IncomingMessage::Authenticate(_)
                | IncomingMessage::ReregisterSlave(_)
                | IncomingMessage::UpdateSlave(_) => true,
                _ => false,
            },
            _ => false,
        }
    }
}

fn is_brief(call: &Call) -> bool {
    match (call.r#type(), &call.accept, &call.decline) {
        (call::Type::Acknowledge | call::Type::Kill, ..) => true,
        (call::Type::Decline, _, Some(decline)) => decline.offer_ids.len() <= FEW,
        (call::Type::Accept, Some(accept), _) => {
            accept.offer_ids.len() + accept.operations.iter().map(size).sum::<usize>() <= FEW
        }
        _ => false,
    }
}

/// Only launches are known to be quick: the time for other operations grows with the agent's reservations.
fn size(operation: &Operation) -> usize {
    use proto::mesos::offer::operation::Type;
    match (
        operation.r#type(),
        &operation.launch,
        &operation.launch_group,
    ) {
        (Type::Launch, Some(launch), _) => 1 + launch.task_infos.len(),
        (Type::LaunchGroup, _, Some(launch)) => 1 + launch.task_group.tasks.len(),
        _ => FEW + 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(json: &str) -> bool {
        is_brief(&proto::json::from_str(json.as_bytes()).unwrap())
    }

    #[test]
    fn calls_whose_time_can_grow_are_not_brief() {
        let task = r#"{"name":"","task_id":{"value":""},"slave_id":{"value":""}}"#;
        let accept = |operation: &str| {
            judged(&format!(
                r#"{{"type":"ACCEPT","accept":{{"operations":[{operation}]}}}}"#
            ))
        };
        let launch = |count| {
            let tasks = vec![task; count].join(",");
            accept(&format!(
                r#"{{"type":"LAUNCH","launch":{{"task_infos":[{tasks}]}}}}"#
            ))
        };
        let decline = |count| {
            let offers = vec![r#"{"value":""}"#; count].join(",");
            judged(&format!(
                r#"{{"type":"DECLINE","decline":{{"offer_ids":[{offers}]}}}}"#
            ))
        };
        assert!(launch(10) && decline(10) && judged(r#"{"type":"ACKNOWLEDGE"}"#));
        assert!(!launch(1000) && !decline(1000) && !accept(r#"{"type":"RESERVE"}"#));
        assert!(!judged(r#"{"type":"TEARDOWN"}"#) && !judged(r#"{"type":"RECONCILE"}"#));
    }
}
