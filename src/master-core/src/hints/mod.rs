//! Log lines for the authors of frameworks: a common mistake, and its cure.
//!
//! Handlers come here on subscription, or after something has gone wrong. A hint decides nothing and changes no
//! response. Its topic is the `reason` of its record:
//!
//! * `unacknowledged_update`, `unacknowledged_operation`: an agent resends a status, and neither it
//!   nor the framework has just reconnected.
//! * `held_offer`: an offer gets no response between two pings of its agent: 15 to 30 s by default.
//! * `invalid_offer`: a task is launched on an offer that is no longer valid, or on offers of
//!   several agents or roles.
//! * `unknown_resource`: a rejected task requests a resource that its agent does not have.
//! * `reserved_resource`: a rejected task omits the reservation of a resource that is fully
//!   reserved.
//! * `unknown_capability`: a capability in `FrameworkInfo` has no known type.
//! * `gpu_agents`: a framework without `GPU_RESOURCES` subscribes, and every agent has GPUs.
//! * `no_failover_timeout`: tasks are killed because a framework without `failover_timeout`
//!   disconnected.
//! * `unknown_name`: a JSON call has a key or enum value that is not in the schema; the closest
//!   valid name is shown.

mod allowance;

use std::fmt::Arguments;

use proto::mesos::framework_info::capability::Type as Capability;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::task_status::Reason;
use proto::mesos::{Resource, TaskInfo};
use record::{About, Field, Fields, info, words};
use resources::Name;

pub use allowance::Allowance;

use crate::ids::{AgentId, FrameworkId};
use crate::state::{Framework, Offer, Operation};
use crate::tasks::MasterUpdate;
use crate::{Master, Resources, WallTime};

/// Agents repeat updates at once when they or the framework return, otherwise after 10 s. In nanoseconds.
const JUST_RETURNED: i64 = 9_000_000_000;

const STANDARD_RESOURCES: [&str; 5] = ["cpus", "mem", "disk", "ports", "gpus"];

impl Master {
    fn hint(
        &mut self,
        id: &FrameworkId,
        topic: &'static str,
        about: &[&dyn About],
        advice: Arguments<'_>,
    ) {
        if self.hints.take((id.clone(), topic), self.now.instant) {
            info!(
                self,
                [id, (Field::Reason, topic), Fields::of(about)],
                "Hint for framework {}: {advice}",
                self.framework_name(id)
            );
        }
    }

    /// A framework has subscribed, or changed its info.
    pub(crate) fn hint_on_capabilities(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id).cloned() else {
            return;
        };
        let mut stated = framework.info.capabilities.iter();
        if let Some(index) = stated.position(|stated| stated.r#type() == Capability::Unknown) {
            let known = (1..).map_while(|number: i32| Capability::try_from(number).ok());
            let known = words::list(known.map(|known| known.as_str_name()));
            let advice = format_args!(
                "capabilities[{index}] is unknown and has no effect. Known are {known}"
            );
            self.hint(id, "unknown_capability", &[], advice);
        }
        let agents = &self.state.agents;
        if self.config.filter_gpu_resources
            && !framework.capabilities.gpu_resources
            && !agents.is_empty()
            && agents
                .values()
                .all(|agent| agent.total_resources.gpus().is_some())
        {
            let advice = format_args!(
                "it gets no offers, because all agents have GPUs. Add the capability GPU_RESOURCES"
            );
            self.hint(id, "gpu_agents", &[], advice);
        }
    }

    /// Whether the framework has been reachable from the agent for long enough to acknowledge.
    fn could_acknowledge(&self, id: &FrameworkId, agent: &AgentId) -> bool {
        let (Some(framework), Some(agent)) = (self.framework(id), self.agent(agent)) else {
            return false;
        };
        let long_ago = |time: WallTime| self.now.wall.0.saturating_sub(time.0) > JUST_RETURNED;
        let returned = framework.reregistered_time;
        framework.connected()
            && (returned == framework.registered_time || long_ago(returned))
            && agent.reregistered_time.is_none_or(long_ago)
    }

    /// An agent has repeated an update that was forwarded before.
    pub(crate) fn hint_on_repeated_update(&mut self, id: &FrameworkId, update: &StatusUpdate) {
        let agent = update.slave_id.as_ref().map(AgentId::from);
        if !agent.is_some_and(|agent| self.could_acknowledge(id, &agent)) {
            return;
        }
        if let Some(framework) = self.framework_mut(id) {
            framework
                .unacknowledged
                .insert((&update.status.task_id).into());
        }
        let cure = match self.framework(id).and_then(|framework| framework.pid()) {
            Some(_) => {
                "Return from the callback, or call acknowledgeStatusUpdate if acknowledgements are explicit"
            }
            None => {
                "Send ACKNOWLEDGE with the agent_id, task_id and uuid of each status that has a uuid"
            }
        };
        let (state, task) = (
            update.status.state().as_str_name(),
            &update.status.task_id.value,
        );
        let advice = format_args!(
            "{state} of task {task} is not acknowledged, so the agent repeats it and holds back the task's later updates. {cure}"
        );
        self.hint(id, "unacknowledged_update", &[update], advice);
    }

    /// The same for the status of an operation.
    pub(crate) fn hint_on_repeated_status(&mut self, operation: &Operation) {
        let (Some(id), Some(name)) = (&operation.framework_id, &operation.info.id) else {
            return;
        };
        if self.could_acknowledge(id, &operation.agent_id) {
            let name = &name.value;
            let advice = format_args!(
                "the status of operation '{name}' is not acknowledged, so the agent repeats it. \
                 Send ACKNOWLEDGE_OPERATION_STATUS for each status that has a uuid"
            );
            self.hint(
                id,
                "unacknowledged_operation",
                &[&operation.agent_id],
                advice,
            );
        }
    }

    pub(crate) fn hint_on_held_offer(&mut self, offer: &Offer) {
        let id = &offer.id;
        let advice = format_args!(
            "it keeps offer {id}, whose resources are offered to nobody meanwhile, not even to itself. \
             ACCEPT or DECLINE every offer, and SUPPRESS while there is nothing to launch"
        );
        self.hint(
            &offer.framework_id,
            "held_offer",
            &[&offer.agent_id],
            advice,
        );
    }

    pub(crate) fn hint_on_refused_task(
        &mut self,
        id: &FrameworkId,
        task: &TaskInfo,
        refusal: &MasterUpdate,
    ) {
        let found = match refusal.reason {
            Reason::InvalidOffers => Some(("invalid_offer", INVALID_OFFER.to_owned())),
            Reason::TaskInvalid | Reason::TaskGroupInvalid => {
                let Some(agent) = self.agent(&AgentId::from(&task.slave_id)) else {
                    return;
                };
                let of_executor = task
                    .executor
                    .iter()
                    .flat_map(|executor| &executor.resources);
                let mut wanted = task.resources.iter().chain(of_executor);
                wanted.find_map(|wanted| unobtainable(wanted, &agent.total_resources))
            }
            _ => None,
        };
        if let Some((topic, advice)) = found {
            let name = &task.task_id.value;
            self.hint(
                id,
                topic,
                &[&task.task_id, &task.slave_id],
                format_args!("task {name} {advice}"),
            );
        }
    }

    /// A framework has lost its connection, and has no time to come back.
    pub(crate) fn hint_on_no_failover(&mut self, framework: &Framework) {
        if !framework.total_used_resources.is_empty() {
            let advice = format_args!(
                "its tasks are killed, because its connection has closed and its failover_timeout is 0. \
                 Set failover_timeout, and subscribe again with the same id"
            );
            self.hint(&framework.id, "no_failover_timeout", &[], advice);
        }
    }
}

const INVALID_OFFER: &str = "was launched on invalid offers. An offer ends with its first ACCEPT, DECLINE or RESCIND, \
    and with the subscription. Put all tasks for an offer into one ACCEPT, with offers of one agent and one role";

/// Topic and advice, if no offer of an agent with these resources can hold the wanted one.
fn unobtainable(wanted: &Resource, total: &Resources) -> Option<(&'static str, String)> {
    if wanted.scalar.is_some_and(|amount| amount.value == 0.0) {
        return None;
    }
    let (name, there) = (&wanted.name, total.named(&wanted.name));
    if there.is_empty() {
        let names = total.names();
        let names = || names.iter().map(Name::as_str);
        let meant = meant(name, STANDARD_RESOURCES.into_iter().chain(names()));
        let question = meant
            .map(|meant| format!("; did you mean '{meant}'?"))
            .unwrap_or_default();
        let names = words::list(names());
        let advice = format!(
            "asks for the resource '{name:.100}', but its agent has only {names}{question}"
        );
        return Some(("unknown_resource", advice));
    }
    #[allow(deprecated, reason = "older frameworks name a reservation by it")]
    let unreserved = wanted.reservations.is_empty() && wanted.role() == "*";
    (unreserved && there.unreserved().is_empty()).then(|| {
        let advice = format!(
            "asks for unreserved '{name}', but its agent has only reserved ones. \
             Copy the resource from the offer, with its role or reservations, and change the amount"
        );
        ("reserved_resource", advice)
    })
}

/// The known name of which this one is a longer, shorter or capitalized form.
fn meant<'a>(name: &str, mut known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let lower = name.to_lowercase();
    let meant = known.find(|known| known.starts_with(&lower) || lower.starts_with(known))?;
    (meant != name && name.len() > 2).then_some(meant)
}
