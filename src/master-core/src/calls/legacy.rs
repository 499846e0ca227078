//! Messages of drivers from before there were calls: each is a call in other words (upstream:
//! src/master/master.cpp `launchTasks`, `killTask`, `reviveOffers`, ...).

use proto::mesos::internal as m;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::scheduler::call;
use record::warning;

use crate::ids::{FrameworkId, Pid};
use crate::master::Master;

impl Master {
    /// The framework, if the message comes from where it is registered.
    fn legacy_framework(&mut self, from: &Pid, id: &proto::mesos::FrameworkId, what: &str) -> Option<FrameworkId> {
        let id = FrameworkId::from(id);
        if self.framework(&id).is_some_and(|framework| framework.pid() == Some(from)) {
            return Some(id);
        }
        warning!(
            self,
            [id, self.refusal(what, "not from the framework")],
            "Ignoring {what} from {from}: no such framework {id}, or not from there"
        );
        None
    }

    pub(crate) fn legacy_request(&mut self, from: &Pid, message: m::ResourceRequestMessage) {
        if let Some(id) = self.legacy_framework(from, &message.framework_id, "resource request") {
            self.request_resources(&id);
        }
    }

    /// Without tasks it declines.
    pub(crate) fn legacy_launch_tasks(&mut self, from: &Pid, message: m::LaunchTasksMessage) {
        let Some(id) = self.legacy_framework(from, &message.framework_id, "launch of tasks") else { return };
        let filters = Some(message.filters);
        if message.tasks.is_empty() {
            self.decline(&id, &call::Decline { offer_ids: message.offer_ids, filters });
            return;
        }
        let launch = Operation {
            r#type: Some(operation::Type::Launch as i32),
            launch: Some(operation::Launch { task_infos: message.tasks }),
            ..Operation::default()
        };
        self.accept(&id, call::Accept { offer_ids: message.offer_ids, operations: vec![launch], filters });
    }

    pub(crate) fn legacy_revive(&mut self, from: &Pid, message: m::ReviveOffersMessage) {
        if let Some(id) = self.legacy_framework(from, &message.framework_id, "revival") {
            self.revive(&id, &message.roles);
        }
    }

    pub(crate) fn legacy_kill(&mut self, from: &Pid, message: m::KillTaskMessage) {
        if let Some(id) = self.legacy_framework(from, &message.framework_id, "kill of a task") {
            self.kill(&id, &call::Kill { task_id: message.task_id, ..call::Kill::default() });
        }
    }

    pub(crate) fn legacy_acknowledge(&mut self, from: &Pid, message: m::StatusUpdateAcknowledgementMessage) {
        if let Err(text) = validation::uuid::validate(&message.uuid) {
            self.invalid_acknowledgement(text);
            return;
        }
        let Some(id) = self.legacy_framework(from, &message.framework_id, "acknowledgement") else {
            self.state.counters.invalid_status_update_acknowledgements += 1;
            return;
        };
        let call = call::Acknowledge { slave_id: message.slave_id, task_id: message.task_id, uuid: message.uuid };
        self.acknowledge(&id, call);
    }

    pub(crate) fn legacy_message(&mut self, from: &Pid, message: m::FrameworkToExecutorMessage) {
        let Some(id) = self.legacy_framework(from, &message.framework_id, "message to an executor") else {
            self.state.counters.invalid_framework_to_executor_messages += 1;
            return;
        };
        let call =
            call::Message { slave_id: message.slave_id, executor_id: message.executor_id, data: message.data };
        self.message_to_executor(&id, call);
    }

    pub(crate) fn legacy_reconcile(&mut self, from: &Pid, message: m::ReconcileTasksMessage) {
        let Some(id) = self.legacy_framework(from, &message.framework_id, "reconciliation") else { return };
        let task = |status: proto::mesos::TaskStatus| call::reconcile::Task {
            task_id: status.task_id,
            slave_id: status.slave_id,
        };
        let tasks: Vec<_> = message.statuses.into_iter().map(task).collect();
        self.reconcile(&id, &tasks);
    }
}
