//! The master took the agent back (upstream: `Slave::reregistered`).

use proto::mesos::TaskState;
use proto::mesos::internal::{ReconcileTasksMessage, SlaveReregisteredMessage};
use proto::mesos::task_status::Reason;
use record::{info, warning};
use validation::numbered::ReportId;

use crate::agent::Agent;
use crate::agent::updates::status_update::UpdateSource;
use crate::ids::{FrameworkId, Pid, SlaveId, TaskId};
use crate::state::AgentState;
use crate::state::framework::partition_aware;
use crate::task::NewUpdate;

impl Agent {
    pub(in crate::agent) fn reregistered(&mut self, from: &Pid, message: &SlaveReregisteredMessage, report: Option<ReportId>) {
        if !self.is_master(from) {
            let expected = self.master_text();
            warning!(self, [from], "Ignoring re-registration message from {from} because it is not the expected master: {expected}");
            return;
        }
        let id = SlaveId::from(&message.slave_id);
        if self.id.is_none() {
            warning!(self, [from], "Ignoring re-registration message for {id}, an earlier agent at this address");
            return;
        }
        if self.id.as_ref() != Some(&id) {
            let expected = self.slave_id();
            self.exit(1, format!("Re-registered but got wrong id: {id} (expected: {expected}). Committing suicide"));
            return;
        }
        self.learn_ping_timeout(message.connection.as_ref());
        self.late_launches.answered(report);
        let was_registered = self.state == AgentState::Running;
        match self.state {
            // The master would take the updates of tasks that it does not list for those of lost ones, and kill them.
            AgentState::Disconnected if report.is_some_and(|report| self.report_numbers.predates_master(report)) => {
                info!(self, [from], "Still reregistering: master {from} has answered an earlier reregistration");
                return self.leader_answered();
            }
            AgentState::Disconnected => {
                info!(self, [from], "Re-registered with master {from}");
                self.state = AgentState::Running;
                self.timers.cancel(self.registration_timer.take());
                self.resume_updates();
                self.restart_ping_timer();
            }
            AgentState::Running => warning!(self, [from], "Already reregistered with master {from}"),
            AgentState::Terminating => {
                self.warn("Ignoring re-registration because agent is terminating");
                return;
            }
            AgentState::Recovering => return,
        }
        self.abandoned.reregistered(self.now, report);
        self.report_answered(report);
        self.note_possibly_forgotten_tasks();
        if self.has_given_up_launch(&message.reconciliations) {
            self.report_late_launch(from);
        }
        self.send_update_slave();
        for reconcile in &message.reconciliations {
            self.reconcile(reconcile, was_registered);
        }
    }

    /// The master asks about tasks that the agent did not report; an answer goes out only for unknown ones.
    fn reconcile(&mut self, reconcile: &ReconcileTasksMessage, was_registered: bool) {
        let framework = FrameworkId::from(&reconcile.framework_id);
        let aware = reconcile.framework.as_ref().is_some_and(partition_aware);
        let state = if aware { TaskState::TaskDropped } else { TaskState::TaskLost };
        for status in &reconcile.statuses {
            let task = TaskId::from(&status.task_id);
            // The master has acknowledged that task's end, so it asks about a later launch with the same ID.
            let earlier_is_ending = status.state() == TaskState::TaskStaging
                && self.updates.is_ending(&framework, &task)
                && !self.has_pending(&framework, &task);
            if self.has_task(&framework, &task) && !earlier_is_ending {
                continue;
            }
            let has_own_stream = self.updates.has_stream(&framework, &task) && !earlier_is_ending;
            if (was_registered || has_own_stream) && status.state() == TaskState::TaskStaging {
                self.report_overtook_update();
            }
            warning!(self, [task, framework], "Agent reconciling task {task} of framework {framework}: task unknown to the agent");
            let uuid = self.random.uuid();
            let update = NewUpdate {
                framework: &framework,
                slave: &self.slave_id(),
                task: &task,
                executor: None,
                state,
                message: "Reconciliation: task unknown to the agent",
                reason: Reason::Reconciliation,
            }
            .build(self.wall, uuid);
            if earlier_is_ending {
                // The launch may have arrived and been killed, and then has its status.
                let held = self.updates.take_held(&framework, &task);
                self.hold_for_later_task(held.map_or(update, |held| *held));
            } else {
                self.hand_to_manager(update, UpdateSource::Agent, false);
            }
        }
    }

    /// Whether any executor has this task, or it is pending.
    pub(in crate::agent) fn has_task(&self, framework: &FrameworkId, task: &TaskId) -> bool {
        self.has_pending(framework, task) || self.homes.of_task(framework, task).is_some()
    }

    /// Whether this task is pending.
    pub(in crate::agent) fn has_pending(&self, framework: &FrameworkId, task: &TaskId) -> bool {
        let is_it = |t: &proto::mesos::TaskInfo| t.task_id.value == task.as_str();
        self.frameworks.get(framework).is_some_and(|f| f.pending.iter().any(|p| p.tasks.iter().any(is_it)))
    }
}
