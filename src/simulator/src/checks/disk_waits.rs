//! The invariants that an agent whose disk fails or hangs still reports the ends of tasks, and
//! answers launches.

use std::collections::BTreeMap;

use agent_core::ids::{FrameworkId, Pid, TaskId};
use agent_core::message::IncomingMessage;
use agent_core::state::{
    AgentState, Awaited, Executor, ExecutorState, FrameworkState, LaunchState,
};
use agent_core::task::is_terminal;
use proto::mesos::TaskInfo;
use proto::mesos::internal::{StatusUpdate, StatusUpdateAcknowledgementMessage};

use crate::checks::ensure;
use crate::world::{Node, SECOND, World};

const ANSWERED: &str = "no launch waits for a broken disk or a user lookup without a limit";

/// How long a status or an acknowledgement may wait for its write, with a margin.
pub const WRITE_LIMIT: u64 = 31 * SECOND;
/// The same for a launch.
const LAUNCH_LIMIT: u64 = 63 * SECOND;

/// The last update of each task ID that an agent's process has sent.
pub type SentUpdates = BTreeMap<(FrameworkId, TaskId), SentUpdate>;

pub struct SentUpdate {
    uuid: Vec<u8>,
    is_terminal: bool,
    acknowledged_at: Option<u64>,
}

/// What a launch needs the disk for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    EarlierWrite,
    /// It has the same limit, but does not need the disk.
    UserLookup,
    Sandbox,
    Delivery,
}

fn wait_in(executor: &Executor) -> Option<Wait> {
    match (&executor.launch, executor.state) {
        (LaunchState::LookingUp(_), _) => Some(Wait::UserLookup),
        (LaunchState::Queued(_) | LaunchState::Preparing(_), _) => Some(Wait::Sandbox),
        (_, ExecutorState::Running) => Some(Wait::Delivery),
        _ => None,
    }
}

fn is_write(awaited: &Awaited) -> bool {
    matches!(awaited, Awaited::Acknowledgement(_) | Awaited::Resources(_))
}

impl World {
    pub fn record_sent_update(&mut self, agent: usize, update: &StatusUpdate) {
        let key = (
            (&update.framework_id).into(),
            (&update.status.task_id).into(),
        );
        let sent = SentUpdate {
            uuid: update.uuid.as_deref().unwrap_or_default().to_vec(),
            is_terminal: is_terminal(update.status.state),
            acknowledged_at: None,
        };
        self.agents[agent].sent_updates.insert(key, sent);
    }

    /// Called for every message to an agent.
    pub fn watch_disk_waits(&mut self, agent: usize, from: &Pid, message: &IncomingMessage) {
        match message {
            IncomingMessage::RunTask(run) => self.watch_launch(agent, &run.message.task),
            IncomingMessage::RunTaskGroup(run) => {
                self.watch_launch(agent, &run.message.task_group.tasks[0]);
            }
            IncomingMessage::StatusUpdateAcknowledgement(message) => {
                self.record_acknowledgement(agent, from, message);
            }
            _ => {}
        }
    }

    fn record_acknowledgement(
        &mut self,
        agent: usize,
        from: &Pid,
        message: &StatusUpdateAcknowledgementMessage,
    ) {
        let key = ((&message.framework_id).into(), (&message.task_id).into());
        let host = &mut self.agents[agent];
        let is_heeded = host.core.as_ref().is_some_and(|core| {
            let snapshot = core.snapshot();
            snapshot.state == AgentState::Running
                && snapshot.master.is_some_and(|master| master.pid == *from)
        });

        if let Some(sent) = host.sent_updates.get_mut(&key)
            && is_heeded
            && sent.uuid == message.uuid
        {
            sent.acknowledged_at.get_or_insert(self.now);
        }
    }

    /// Whether only the disk can have kept the agent from sending the end of a task.
    pub fn withholds_end(&self, agent: usize, framework: &FrameworkId, task: &TaskId) -> bool {
        let host = &self.agents[agent];
        let core = host.core.as_ref().expect("a running agent");
        let last = host.sent_updates.get(&(framework.clone(), task.clone()));

        core.snapshot().state == AgentState::Running
            && last.is_none_or(|last| {
                let acknowledged_at = last.acknowledged_at;
                !last.is_terminal && acknowledged_at.is_some_and(|at| at + WRITE_LIMIT < self.now)
            })
    }

    fn watch_launch(&mut self, agent: usize, task: &TaskInfo) {
        let name = task.name.clone();
        self.after(Node::Agent(agent), SECOND, move |world| {
            world.sample_launch(agent, name, None)
        });
    }

    /// A launch can wait for several things in turn, but not for the same one at two samples.
    fn sample_launch(&mut self, agent: usize, name: String, before: Option<Wait>) {
        let (node, began) = (Node::Agent(agent), self.now.saturating_sub(LAUNCH_LIMIT));
        let Some(wait) = self.wait_of(agent, &name) else {
            return;
        };

        // A delivery also waits for the containerizer, and a deletion for the volume's holder.
        let host = &self.agents[agent];
        let is_disk_alone = host.disk.is_faulty_after(self.now)
            && host.disk.faulty_since <= began
            && !host.machine.had_hang_after(began);
        // On a full disk, the reserve lets a few writes finish.
        let has_progress = host.disk.resources_stored_at > began;
        let was_paused = self.process(node).paused_until > began;
        let is_limited = match wait {
            None => false,
            Some(Wait::UserLookup) => true,
            Some(Wait::EarlierWrite) => is_disk_alone && !has_progress,
            Some(Wait::Sandbox | Wait::Delivery) => is_disk_alone,
        };
        let holds = wait != before || !is_limited || was_paused;
        self.require(ensure(holds, ANSWERED, || {
            format!("{name} on a{agent} waits for {wait:?}")
        }));

        self.after(node, LAUNCH_LIMIT, move |world| {
            world.sample_launch(agent, name, wait)
        });
    }

    /// `None` once the task was delivered or has ended.
    fn wait_of(&self, agent: usize, name: &str) -> Option<Option<Wait>> {
        let snapshot = self.agents[agent].core.as_ref()?.snapshot();
        let frameworks = snapshot.frameworks.values();
        let mut frameworks = frameworks.filter(|one| one.state == FrameworkState::Running);

        frameworks.find_map(|framework| {
            let mut pending = framework.pending.iter();
            if let Some(launch) = pending.find(|one| one.tasks.iter().any(|t| t.name == name)) {
                let waits = launch.awaited.iter().any(is_write);
                return Some(waits.then_some(Wait::EarlierWrite));
            }

            let mut executors = framework.executors.values();
            let executor = executors.find(|one| one.queued_tasks.iter().any(|t| t.name == name))?;
            Some(wait_in(executor))
        })
    }
}
