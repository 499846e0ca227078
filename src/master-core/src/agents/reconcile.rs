//! What a registered agent and the master disagree on (upstream: src/master/master.cpp
//! `reconcileKnownSlave`).

use std::collections::{BTreeMap, BTreeSet};

use proto::mesos::internal as m;
use proto::mesos::{TaskStatus, task_status};
use record::warning;

use crate::ids::{FrameworkId, TaskId};
use crate::launches::Report;
use crate::master::Master;
use crate::state::{Agent, Task};

impl Master {
    /// Asks the agent about tasks that it did not report, drops executors that it did not, and repeats
    /// kills and shutdowns that it may have missed.
    pub(super) fn reconcile_known_agent(&mut self, report: &Report<'_>) {
        let id = &report.agent.id;
        let Some(agent) = self.agent(id).cloned() else { return };
        let mut reported: BTreeMap<FrameworkId, BTreeSet<TaskId>> = BTreeMap::new();
        for task in report.tasks {
            reported.entry(task.framework_id.clone()).or_default().insert(task.id.clone());
        }
        let reconciliations = self.unreported_tasks(&agent, &reported);
        self.send_reregistered(&agent, reconciliations);
        let decisions = self.launches.reconcile_listed(&self.state, report);
        self.apply_decisions(id, decisions);
        let with_executors = report.executors.iter().filter_map(|info| info.framework_id.as_ref().map(FrameworkId::from));
        let frameworks = reported.into_keys().chain(with_executors);
        for framework in frameworks.filter(|id| self.launches.is_removed(&self.state, id)).collect::<BTreeSet<_>>() {
            warning!(self, [id, framework], "Agent {id} reregistered with completed framework {framework}");
            self.send(&agent.pid, m::ShutdownFrameworkMessage { framework_id: framework.to_proto() });
        }
    }

    /// Asks the agent about one task. It answers only if it does not have the task.
    pub(super) fn ask_about_task(&mut self, (framework, task): &(FrameworkId, TaskId)) {
        let Some(framework) = self.framework(framework).cloned() else { return };
        let Some(task) = framework.tasks.get(task) else { return };
        let Some(agent) = self.agent(&task.agent_id).filter(|agent| agent.connected).cloned() else { return };
        let reconciliation = m::ReconcileTasksMessage {
            framework_id: framework.id.to_proto(),
            statuses: vec![self.request(task)],
            framework: Some((*framework.info).clone()),
        };
        self.send_reregistered(&agent, vec![reconciliation]);
    }

    fn unreported_tasks(
        &mut self,
        agent: &Agent,
        reported: &BTreeMap<FrameworkId, BTreeSet<TaskId>>,
    ) -> Vec<m::ReconcileTasksMessage> {
        let mut reconciliations = Vec::new();
        for (id, tasks) in &agent.tasks {
            let Some(framework) = self.framework(id).cloned() else { continue };
            let unreported = tasks.iter().filter(|task| !reported.get(id).is_some_and(|tasks| tasks.contains(*task)));
            let statuses: Vec<_> =
                unreported.filter_map(|task| framework.tasks.get(task)).map(|task| self.request(task)).collect();
            if statuses.is_empty() {
                continue;
            }
            warning!(self, [id], "Agent {} does not know {} tasks of framework {id}", agent.id, statuses.len());
            reconciliations.push(m::ReconcileTasksMessage {
                framework_id: id.to_proto(),
                statuses,
                framework: Some((*framework.info).clone()),
            });
        }
        reconciliations
    }

    fn request(&mut self, task: &Task) -> TaskStatus {
        self.launches.note_question(task);
        TaskStatus {
            task_id: task.id.to_proto(),
            slave_id: Some(task.agent_id.to_proto()),
            state: task.status_update_state().unwrap_or(task.state) as i32,
            source: Some(task_status::Source::Master as i32),
            message: Some("Reconciliation request".into()),
            reason: Some(task_status::Reason::Reconciliation as i32),
            timestamp: Some(self.now.wall.as_secs_f64()),
            ..TaskStatus::default()
        }
    }
}
