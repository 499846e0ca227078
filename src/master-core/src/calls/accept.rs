//! ACCEPT: operations on offers (upstream: src/master/master.cpp `accept`, `_accept`).
//!
//! Offers are used up whatever becomes of the operations; what these leave goes back to the allocator
//! under the call's filters.

use proto::mesos::offer::{Operation, operation};
use proto::mesos::scheduler::call;
use proto::mesos::{HealthCheck, Resource, TaskInfo, TaskState, health_check, task_status};
use record::{Field, info, warning, words};
use resources::ResourceConversion;

use crate::Resources;
use crate::ids::{AgentId, FrameworkId, OfferId, TaskId};
use crate::master::Master;
use crate::tasks::MasterUpdate;
use crate::validation::{self, Available, operation::Series};

/// What the operations of one ACCEPT have used so far.
pub(crate) struct Budget {
    /// What is left of the offers, as operations have made it.
    pub(super) remaining: Resources,
    /// What was left after the last CREATE or DESTROY. Its shared resources are not used up.
    shareable: Resources,
    /// Volumes of a new size: nothing else in this call may use them.
    resized: Resources,
    /// For the allocator: what operations made of the offers, and additional copies of shared resources.
    conversions: Vec<ResourceConversion>,
    pub(crate) series: Series,
}

impl Budget {
    fn new(offered: &Resources) -> Self {
        Self {
            remaining: offered.clone(),
            shareable: offered.clone(),
            resized: Resources::new(),
            conversions: Vec::new(),
            series: Series::default(),
        }
    }

    /// What a task may use.
    pub(super) fn available(&self) -> Available<'_> {
        Available { exclusive_of: &self.remaining, shared_of: &self.shareable }
    }

    /// Takes what an operation holds until it is known what becomes of it.
    pub(crate) fn hold(&mut self, kind: operation::Type, held: &Resources) -> Result<(), String> {
        if !self.remaining.contains(held) {
            let kind = kind.as_str_name();
            return Err(format!("Invalid {kind} Operation: {} does not contain {held}", resources::Abridged(&self.remaining)));
        }
        self.remaining -= held;
        Ok(())
    }

    /// Makes something else of what is left, and returns the agent's new total. An error, also one of `total`,
    /// leaves the budget unchanged; the errors are upstream's texts.
    pub(crate) fn convert(
        &mut self,
        kind: operation::Type,
        conversions: Vec<ResourceConversion>,
        total: impl FnOnce() -> Result<Resources, String>,
    ) -> Result<Resources, String> {
        let (mut remaining, mut resized) = (self.remaining.clone(), self.resized.clone());
        if matches!(kind, operation::Type::GrowVolume | operation::Type::ShrinkVolume) {
            for conversion in &conversions {
                if !remaining.contains(&conversion.consumed) {
                    let kind = kind.as_str_name();
                    return Err(format!("Invalid {kind} operation: {} does not contain {}", resources::Abridged(&remaining), conversion.consumed));
                }
                remaining -= &conversion.consumed;
                resized += &conversion.converted;
            }
        } else {
            remaining = remaining.apply_conversions(&conversions)?;
        }
        let total = total()?;
        // Reservations make and end no volume: what tasks share already can be shared again.
        if matches!(kind, operation::Type::Create | operation::Type::Destroy) {
            self.shareable = remaining.clone();
        }
        (self.remaining, self.resized) = (remaining, resized);
        self.conversions.extend(conversions);
        Ok(total)
    }

    /// What goes back to the allocator: what operations made, which the framework should see again at once, and
    /// what it did not want.
    fn rest(&self, offered: &Resources) -> (Resources, Resources) {
        let made = &(&self.remaining + &self.resized) - offered;
        let declined = &self.remaining - &made;
        (made, declined)
    }

    /// Takes what a task and its executor use.
    pub(super) fn take(&mut self, consumed: &Resources) {
        let shared = consumed.shared();
        let additional = &shared - &self.remaining.volumes_with_ids_of(&shared);
        if !additional.is_empty() {
            self.conversions.push(ResourceConversion::new(Resources::new(), additional));
        }
        self.remaining -= consumed;
    }
}

impl Master {
    pub(crate) fn accept(&mut self, id: &FrameworkId, call: call::Accept) {
        self.count_launches(&call.operations);
        let offers: Vec<OfferId> = call.offer_ids.iter().map(Into::into).collect();
        let Some(framework) = self.framework(id) else { return };
        let valid = if offers.is_empty() {
            Err("No offers specified".to_owned())
        } else if self.cannot_authorize(id, &call) {
            Err(crate::permissions::UNAVAILABLE.to_owned())
        } else {
            validation::offer::validate(&offers, framework, &self.state)
        };
        if let Err(text) = valid {
            self.allocator.record_late_accept(id);
            self.accept_invalid(id, &offers, &call.operations, &text);
            return;
        }
        let Some(first) = offers.first().and_then(|offer| self.state.offers.get(offer)).cloned() else { return };
        info!(
            self,
            [id, first.agent_id],
            "Processing ACCEPT call for offers: [ {} ] on agent {} for framework {framework}",
            words::list(&offers),
            self.agent_name(&first.agent_id)
        );
        // Drivers decline with an empty launch.
        let is_used = call.operations.iter().any(|operation| tasks_of(operation).is_none_or(|tasks| !tasks.is_empty()));
        let mut operations = Vec::with_capacity(call.operations.len());
        for operation in call.operations {
            operations.extend(self.prepare(id, &first.agent_id, operation, &first.role));
        }
        let mut offered = Resources::new();
        for offer in &offers {
            self.record_response(offer, is_used);
            if let Some((_, _, resources)) = self.remove_offer(offer) {
                offered += &resources;
            }
        }
        self.state.counters.framework(id).offers_accepted += offers.len() as u64;
        let mut budget = Budget::new(&offered);
        for operation in operations {
            self.perform_operation(id, &first.agent_id, operation, &mut budget);
        }
        if !budget.conversions.is_empty()
            && let Err(text) = self.allocator.update_allocation(id, &first.agent_id, &offered, &budget.conversions)
        {
            warning!(self, [id], "Allocation of framework {id} on agent {}: {text}", first.agent_id);
        }
        let (made, declined) = budget.rest(&offered);
        let filters = call.filters.unwrap_or_default();
        if !made.is_empty() {
            self.recover_resources(id, &first.agent_id, &made, None);
        }
        self.recover_resources(id, &first.agent_id, &declined, Some(&filters));
    }

    /// Whether the call has operations, and the authorizer plug-in is unavailable. Its offers are then treated as invalid, which
    /// frameworks handle by launching again.
    pub(super) fn cannot_authorize(&self, id: &FrameworkId, call: &call::Accept) -> bool {
        !call.operations.is_empty() && self.framework_lacks_permissions(id)
    }

    fn count_launches(&mut self, operations: &[Operation]) {
        for operation in operations.iter().filter(|operation| operation.r#type() == operation::Type::Launch) {
            if operation.launch.as_ref().is_some_and(|launch| !launch.task_infos.is_empty()) {
                self.state.counters.messages_launch_tasks += 1;
            } else {
                self.state.counters.messages_decline_offers += 1;
            }
        }
    }

    /// None of the operations is performed; offers that are still there go back.
    fn accept_invalid(&mut self, id: &FrameworkId, offers: &[OfferId], operations: &[Operation], text: &str) {
        warning!(self, [id, (Field::Reason, text)], "ACCEPT call used invalid offers '[ {} ]': {text}", words::list(offers));
        for offer in offers {
            // Only its own: upstream takes back those of other frameworks as well.
            if self.state.offers.get(offer).is_some_and(|offer| offer.framework_id == *id) {
                self.discard_offer(offer, None);
            }
        }
        let state = self.dropped_state(id);
        let message = format!("Task launched with invalid offers: {text}");
        let update = MasterUpdate::new(state, task_status::Reason::InvalidOffers, message);
        for operation in operations {
            match tasks_of(operation) {
                Some(tasks) => self.refuse_tasks(id, tasks, &update),
                None => {
                    let text = format!("Operation attempted with invalid offers: {text}");
                    self.drop_operation(id, operation, &text);
                }
            }
        }
    }

    /// TASK_DROPPED, or TASK_LOST for a framework that does not know that.
    pub(crate) fn dropped_state(&self, id: &FrameworkId) -> TaskState {
        let aware = self.framework(id).is_some_and(|framework| framework.capabilities.partition_aware);
        if aware { TaskState::TaskDropped } else { TaskState::TaskLost }
    }

    /// Tells the end of tasks that never began.
    pub(super) fn refuse_tasks(&mut self, id: &FrameworkId, tasks: &[TaskInfo], update: &MasterUpdate) {
        for task in tasks {
            self.hint_on_refused_task(id, task, update);
            self.end_unlaunched_tasks(id, std::slice::from_ref(task), update);
        }
    }

    /// [`Self::refuse_tasks`] without hints about offers and resources.
    pub(crate) fn end_unlaunched_tasks(&mut self, id: &FrameworkId, tasks: &[TaskInfo], update: &MasterUpdate) {
        for task in tasks {
            let agent = AgentId::from(&task.slave_id);
            let update = self.make_update(id, Some(&agent), &TaskId::from(&task.task_id), None, update);
            self.count_end(&update.status);
            let what = format!("{} for task {}", update.status.reason().as_str_name(), task.task_id.value);
            self.note_rejection(id, &task.name, &what, update.status.message());
            info!(self, [update, self.refusal("LAUNCH", update.status.reason().as_str_name())], "{}", words::task_end(&update));
            self.forward_own(id, update);
        }
    }

    /// Brings an operation into the form in which it is validated and sent on: resources in the new
    /// format and allocated to the offer's role. `None` if it cannot be performed, which was told.
    fn prepare(&mut self, id: &FrameworkId, agent: &AgentId, mut operation: Operation, role: &str) -> Option<Operation> {
        let kind = operation.r#type();
        let valid = resources::validate_and_upgrade(&mut operation);
        let reason = match kind {
            operation::Type::Launch => task_status::Reason::TaskInvalid,
            operation::Type::LaunchGroup => task_status::Reason::TaskGroupInvalid,
            operation::Type::Reserve
            | operation::Type::Unreserve
            | operation::Type::Create
            | operation::Type::Destroy
            | operation::Type::GrowVolume
            | operation::Type::ShrinkVolume
            | operation::Type::CreateDisk
            | operation::Type::DestroyDisk => {
                let sourced = operation.reserve.as_ref().is_some_and(|reserve| !reserve.source.is_empty());
                let valid = valid.and(if sourced {
                    Err("Reservation updates are not yet implemented for the scheduler API.".to_owned())
                } else {
                    Ok(())
                });
                if let Err(text) = valid {
                    self.drop_operation(id, &operation, &format!("Operation attempted with invalid resources: {text}"));
                    return None;
                }
                resources::each_resource(&mut operation, |resource| allocate(std::slice::from_mut(resource), role));
                return self.may_have_feedback(id, agent, &operation).then_some(operation);
            }
            operation::Type::Unknown => {
                warning!(self, [id], "Ignoring unknown operation of framework {id}");
                return None;
            }
        };
        match valid.and_then(|()| complete_launch(&mut operation, id, role)) {
            Ok(tasks) => self.hooks.decorations.apply_resources(tasks),
            Err(text) => {
                let update = MasterUpdate::new(TaskState::TaskError, reason, text);
                let tasks = tasks_of(&operation).map(<[TaskInfo]>::to_vec).unwrap_or_default();
                self.refuse_tasks(id, &tasks, &update);
                return None;
            }
        }
        Some(operation)
    }

    fn perform_operation(&mut self, id: &FrameworkId, agent: &AgentId, mut operation: Operation, budget: &mut Budget) {
        match operation.r#type() {
            operation::Type::Launch => {
                for task in operation.launch.take().map(|launch| launch.task_infos).unwrap_or_default() {
                    self.launch(id, agent, task, budget);
                }
            }
            operation::Type::LaunchGroup => {
                if let Some(group) = operation.launch_group.take() {
                    self.launch_group(id, agent, group, budget);
                }
            }
            operation::Type::Reserve
            | operation::Type::Unreserve
            | operation::Type::Create
            | operation::Type::Destroy
            | operation::Type::GrowVolume
            | operation::Type::ShrinkVolume
            | operation::Type::CreateDisk
            | operation::Type::DestroyDisk
            | operation::Type::Unknown => self.convert(id, agent, operation, budget),
        }
    }
}

/// Fills in what a framework may leave out of a LAUNCH or LAUNCH_GROUP, and returns its tasks.
pub(crate) fn complete_launch<'a>(operation: &'a mut Operation, id: &FrameworkId, role: &str) -> Result<&'a mut [TaskInfo], String> {
    let kind = operation.r#type();
    if operation.id.is_some() {
        return Err(format!("The `id` field cannot be set on {} operations", kind.as_str_name()));
    }
    match (kind, &mut operation.launch, &mut operation.launch_group) {
        (operation::Type::Launch, Some(launch), _) => {
            for task in &mut launch.task_infos {
                prepare_task(task, id, role);
            }
            Ok(&mut launch.task_infos)
        }
        (operation::Type::LaunchGroup, _, Some(group)) => {
            allocate(&mut group.executor.resources, role);
            for task in &mut group.task_group.tasks {
                allocate(&mut task.resources, role);
                let executor = task.executor.get_or_insert_with(|| group.executor.clone());
                allocate(&mut executor.resources, role);
            }
            Ok(&mut group.task_group.tasks)
        }
        _ => Ok(&mut []),
    }
}

/// The tasks of an operation that launches some.
pub(crate) fn tasks_of(operation: &Operation) -> Option<&[TaskInfo]> {
    match operation.r#type() {
        operation::Type::Launch => Some(operation.launch.as_ref().map_or(&[], |launch| &launch.task_infos)),
        operation::Type::LaunchGroup => {
            Some(operation.launch_group.as_ref().map_or(&[], |group| &group.task_group.tasks))
        }
        operation::Type::Unknown
        | operation::Type::Reserve
        | operation::Type::Unreserve
        | operation::Type::Create
        | operation::Type::Destroy
        | operation::Type::GrowVolume
        | operation::Type::ShrinkVolume
        | operation::Type::CreateDisk
        | operation::Type::DestroyDisk => None,
    }
}

fn prepare_task(task: &mut TaskInfo, id: &FrameworkId, role: &str) {
    allocate(&mut task.resources, role);
    if let Some(executor) = &mut task.executor {
        allocate(&mut executor.resources, role);
        executor.framework_id.get_or_insert_with(|| id.to_proto());
    }
    if let Some(check) = &mut task.health_check {
        infer_type(check);
    }
}

/// Old clients do not say of which type a health check is.
fn infer_type(check: &mut HealthCheck) {
    if check.r#type.is_some() {
        return;
    }
    let kind = match (&check.command, &check.http) {
        (Some(_), None) => health_check::Type::Command,
        (None, Some(_)) => health_check::Type::Http,
        (Some(_), Some(_)) | (None, None) => return,
    };
    check.r#type = Some(kind as i32);
}

pub(crate) fn allocate(resources: &mut [Resource], role: &str) {
    for resource in resources {
        resource.allocation_info.get_or_insert_with(|| proto::mesos::resource::AllocationInfo {
            role: Some(role.to_owned()),
        });
    }
}
