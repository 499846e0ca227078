//! Carries out the decisions of the [record of launches](crate::launches).

use std::time::Duration;

use proto::mesos::{KillPolicy, internal as m};
use record::warning;

use crate::Resources;
use crate::ids::AgentId;
use crate::launches::{Decision, ExecutorKey, KillReason, LaunchId, TaskKey};
use crate::master::Master;
use crate::message::OutgoingMessage;
use crate::timers::Timer;

/// An agent does not answer while it stores the acknowledgement of an earlier task.
const QUESTION_INTERVAL: Duration = Duration::from_secs(5);

impl Master {
    pub(crate) fn apply_decisions(&mut self, agent: &AgentId, decisions: Vec<Decision>) {
        for decision in decisions {
            self.apply_decision(agent, decision);
        }
    }

    fn apply_decision(&mut self, agent: &AgentId, decision: Decision) {
        match decision {
            Decision::Kill(key, policy, reason) => {
                self.send_decided_kill(agent, &key, policy, reason)
            }
            Decision::RepeatShutdown(key) => self.send_decided_shutdown(
                agent,
                &key,
                "the agent may have missed the SHUTDOWN call",
            ),
            Decision::ShutDownStray(key) => self.send_decided_shutdown(
                agent,
                &key,
                "it was given up when the agent disconnected",
            ),
            Decision::ShutDownFramework(framework) => {
                let framework_id = framework.to_proto();
                self.send_to_agent(agent, m::ShutdownFrameworkMessage { framework_id });
            }
            Decision::Acknowledge((framework, task), uuid) => {
                let message = m::StatusUpdateAcknowledgementMessage {
                    slave_id: agent.to_proto(),
                    framework_id: framework.to_proto(),
                    task_id: task.to_proto(),
                    uuid: uuid.into(),
                };
                self.send_to_agent(agent, message);
            }
            Decision::Ask(key) => self.ask_about_task(&key),
            Decision::Allocate(framework, resources) => {
                self.add_used_resources(&framework, agent, &resources);
                self.allocator.note_used(&framework, agent, &resources);
            }
            Decision::Free(framework, resources) => {
                self.free_task_resources(&framework, agent, &resources)
            }
            Decision::CheckDrained => self.check_drained(agent),
            Decision::ListExecutor(framework, info) => {
                // Its resources may be in an offer.
                self.rescind_offers_of_agent(agent);
                self.add_executor(agent, &framework, &info);
                self.allocator.note_used(
                    &framework,
                    agent,
                    &Resources::from_proto(&info.resources),
                );
            }
            Decision::ListTask(task) => self.adopt_recovered_task(task),
            Decision::RemoveUnreportedExecutor((framework, executor)) => {
                warning!(
                    self,
                    [executor, framework],
                    "Executor '{executor}' of framework {framework} is unknown to agent {agent}"
                );
                self.remove_executor(agent, &framework, &executor);
            }
            Decision::RemoveUnstartedExecutor((framework, executor)) => {
                self.remove_executor(agent, &framework, &executor)
            }
        }
    }

    fn send_to_agent(&mut self, agent: &AgentId, message: impl Into<OutgoingMessage>) {
        if let Some(pid) = self.agent(agent).map(|agent| agent.pid.clone()) {
            self.send(&pid, message);
        }
    }

    fn send_decided_kill(
        &mut self,
        agent: &AgentId,
        (framework, task): &TaskKey,
        kill_policy: Option<KillPolicy>,
        reason: KillReason,
    ) {
        let listed = self
            .framework(framework)
            .and_then(|framework| framework.tasks.get(task));
        let detail = match (reason, listed.cloned()) {
            (KillReason::Repeated, listed) => {
                if let Some(listed) = listed {
                    self.note_kill(&listed, kill_policy);
                }
                format!("again on agent {agent}")
            }
            (KillReason::Stray, Some(other)) => format!(
                "of framework {framework} on agent {agent}: its ID is in use on agent {}",
                other.agent_id
            ),
            (KillReason::Stray, None) => {
                format!("of framework {framework} on agent {agent}: it was reported as lost")
            }
            (KillReason::ReportedAs(state), _) => format!(
                "on agent {agent}: it was reported as {}",
                state.as_str_name()
            ),
        };
        warning!(
            self,
            [task, framework, agent],
            "Killing task {task} {detail}"
        );
        let message = m::KillTaskMessage {
            framework_id: framework.to_proto(),
            task_id: task.to_proto(),
            kill_policy,
        };
        self.send_to_agent(agent, message);
    }

    fn send_decided_shutdown(
        &mut self,
        agent: &AgentId,
        (framework, executor): &ExecutorKey,
        reason: &str,
    ) {
        warning!(
            self,
            [agent, framework, executor],
            "Shutting down executor '{executor}' of framework {framework} on agent {agent}: {reason}"
        );
        let message = m::ShutdownExecutorMessage {
            framework_id: Some(framework.to_proto()),
            executor_id: Some(executor.to_proto()),
        };
        self.send_to_agent(agent, message);
    }

    /// An `UpdateSlaveMessage` confirms that the agent has read an answer or a question.
    pub(super) fn agent_confirmed(&mut self, agent: &AgentId) {
        for launch in self.launches.take_confirmation(&self.state, agent) {
            let timer = Timer::Question(Box::new((agent.clone(), launch)));
            self.timers.set(self.now.instant + QUESTION_INTERVAL, timer);
        }
    }

    /// A timer.
    pub(crate) fn question_launch(&mut self, (agent, launch): (AgentId, LaunchId)) {
        if let Some(decision) = self.launches.question(&self.state, &agent, launch) {
            self.apply_decision(&agent, decision);
        }
    }
}
