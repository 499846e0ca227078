//! The whole agent ends: the master says so, or SIGUSR1 (upstream: `Slave::shutdown`, `Slave::signaled`).

use proto::mesos::internal::UnregisterSlaveMessage;
use record::{info, warning};

use super::Agent;
use crate::ids::{FrameworkId, Pid};
use crate::state::AgentState;

/// A shutdown names no agent. With this reason, which all masters use, it is for one that has an ID.
const MARKED_GONE: &str = "Agent has been marked gone";

/// Why the agent exits after a master's shutdown with this message.
fn exit_reason(message: &str) -> String {
    match message {
        "" => "the master has shut it down".to_owned(),
        MARKED_GONE => "it was marked gone. The master refuses its ID from now on. To give it a \
                        new ID, see docs/operate/agents.md"
            .to_owned(),
        _ => format!("the master has shut it down: {message}"),
    }
}

impl Agent {
    /// `from` is `None` for a signal; then the agent unregisters.
    pub(super) fn shutdown(&mut self, from: Option<&Pid>, message: &str) {
        if let Some(from) = from {
            if !self.is_master(from) {
                let expected = self.master_text();
                warning!(self, [from], "Ignoring shutdown message from {from} because it is not from the registered master: {expected}");
                return;
            }
            if self.id.is_none() && message == MARKED_GONE {
                warning!(self, [from], "Ignoring shutdown message from {from} because it is for an agent that was marked gone, and this agent has no ID yet");
                return;
            }
            let because = if message.is_empty() { String::new() } else { format!(" because '{message}'") };
            info!(self, [from], "Agent asked to shut down by {from}{because}");
            self.exit_reason = Some(exit_reason(message));
        } else if self.id.is_some() {
            self.note(format!("{message}; unregistering and shutting down"));
            let slave_id = self.slave_id().to_proto();
            self.send_to_master(UnregisterSlaveMessage { slave_id });
        } else {
            self.note(format!("{message}; shutting down"));
        }
        self.state = AgentState::Terminating;
        let frameworks: Vec<FrameworkId> = self.frameworks.keys().cloned().collect();
        for framework in &frameworks {
            self.shutdown_framework(from, framework);
        }
        self.exit_if_terminated();
    }

    /// The end, once nothing is left.
    pub(super) fn exit_if_terminated(&mut self) {
        if self.state == AgentState::Terminating && self.frameworks.is_empty() {
            match self.exit_reason.take() {
                Some(reason) => self.exit(0, format!("Agent terminating because {reason}")),
                None => self.exit(0, "Agent terminating"),
            }
        }
    }
}
