//! StatusUpdateMessage from an agent (upstream: src/master/master.cpp `statusUpdate`).

use proto::mesos::internal as m;
use record::{info, warning, words};

use crate::ids::{AgentId, FrameworkId, TaskId, names_a_process};
use crate::launches::{Subject, keep_first_end};
use crate::master::Master;

impl Master {
    /// Forwards the update, and takes it into the task's entry. One that upstream would abort on
    /// (no uuid, no pid) is dropped and counted.
    pub(crate) fn status_update(&mut self, message: m::StatusUpdateMessage) {
        self.state.counters.messages_status_update += 1;
        let mut update = message.update;
        let agent = update.slave_id.as_ref().map(AgentId::from);
        let valid = match &agent {
            Some(agent) if self.agent(agent).is_some() => check(message.pid.as_deref(), &update),
            Some(agent) => Err(format!("agent {agent} is unknown or removed")),
            None => Err("no agent is named".into()),
        };
        let (pid, agent) = match (valid, agent) {
            (Ok(pid), Some(agent)) => (pid, agent),
            (Err(text), _) => {
                warning!(self, [update], "Ignoring status update {}: {text}", words::update(&update));
                self.state.counters.invalid_status_updates += 1;
                return;
            }
            (Ok(_), None) => return,
        };
        let key = (FrameworkId::from(&update.framework_id), TaskId::from(&update.status.task_id));
        info!(self, [update], "Status update {} from agent {}", words::update(&update), self.agent_name(&agent));
        let (subject, decisions) = self.launches.take_update(&self.state, &agent, &key, &update);
        let withheld = match subject {
            Subject::Listed | Subject::Unknown => None,
            Subject::Earlier => Some("an earlier task with that ID"),
            Subject::Stray => Some("a stray task"),
            Subject::Ended => Some("an ended task"),
        };
        if let Some(which) = withheld {
            info!(self, [update], "Not forwarding status update {} of {which} on agent {agent}", words::update(&update));
            self.apply_decisions(&agent, decisions);
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        keep_first_end(&self.state, &agent, &key, &mut update);
        let (framework, task) = key;
        let connected = self.framework(&framework).is_some_and(|framework| framework.connected());
        if connected {
            self.forward(&framework, update.clone(), pid);
        }
        if subject == Subject::Unknown {
            warning!(
                self,
                [update],
                "Could not lookup task for status update {} from agent {}",
                words::update(&update),
                self.agent_name(&agent)
            );
            self.record_task_end(&update);
            self.apply_decisions(&agent, decisions);
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        self.apply_decisions(&agent, decisions);
        self.update_task(&framework, &task, &update);
        if connected {
            self.state.counters.valid_status_updates += 1;
        } else {
            let which = if self.framework(&framework).is_some() { "a disconnected" } else { "an unknown" };
            warning!(
                self,
                [update],
                "Received status update {} from agent {} for {which} framework",
                words::update(&update),
                self.agent_name(&agent)
            );
            self.state.counters.invalid_status_updates += 1;
        }
    }
}

/// The process to which an acknowledgement is due.
fn check(pid: Option<&str>, update: &m::StatusUpdate) -> Result<String, String> {
    validation::uuid::validate(update.uuid.as_deref().unwrap_or_default())?;
    if update.status.uuid.is_none() {
        return Err("the status has no uuid".into());
    }
    let pid = pid.filter(|pid| names_a_process(pid));
    pid.map(str::to_owned).ok_or_else(|| "the agent does not say where it is".into())
}
