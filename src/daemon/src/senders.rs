//! How masters and agents verify a message that comes from another address than its sender advertises.
//!
//! The challenges are messages that Apache Mesos answers too, and that change nothing.
//!
//! Updates are accepted only from the agent or executor that they concern, and commands to an agent
//! only from its master, so a deposed master cannot drain it. After an agent restart, a v0 executor
//! must keep its address and port. A built-in HTTP executor cannot register over libprocess, which
//! would bypass `--authenticate_http_executors`.

use libprocess::{Challenge, Message, Verification};

const TO_MASTER: Challenge = Challenge {
    process: "master",
    name: "mesos.internal.SubmitSchedulerRequest",
    // The field `name`, which a master of Apache Mesos logs.
    body: b"\x0a\x0daddress check",
};

const TO_AGENT: Challenge = Challenge {
    process: "slave(1)",
    name: "mesos.internal.PingSlaveMessage",
    // `connected: true`
    body: b"\x08\x01",
};

/// What executors and scheduler drivers send to an agent. They answer no challenge.
const FROM_DRIVERS: [&str; 6] = [
    "mesos.internal.RegisterExecutorMessage",
    "mesos.internal.ReregisterExecutorMessage",
    "mesos.internal.StatusUpdateMessage",
    "mesos.internal.ExecutorToFrameworkMessage",
    "mesos.internal.FrameworkToExecutorMessage",
    "mesos.internal.StatusUpdateAcknowledgementMessage",
];

fn is_from_driver(message: &Message) -> bool {
    !message.from.id.starts_with("master") && FROM_DRIVERS.contains(&message.name.as_str())
}

/// An agent's rule. `strict` is `--require_verified_master`.
pub fn of_agent(strict: bool) -> impl Fn(&Message) -> Verification + Send + Sync {
    move |message| match (is_from_driver(message), strict) {
        _ if TO_AGENT.matches(message) => Verification::Unnecessary,
        (true, _) => Verification::Impossible,
        (false, true) => Verification::Required(TO_MASTER),
        (false, false) => Verification::Attempted(TO_MASTER),
    }
}

/// A master's rule.
pub fn of_master(message: &Message) -> Verification {
    if message.name.starts_with("mesos.internal.log.") || TO_MASTER.matches(message) {
        Verification::Unnecessary
    } else if message.from.id.starts_with("scheduler") {
        Verification::Impossible
    } else {
        Verification::OnConflict(TO_AGENT)
    }
}
