//! The ID, summary and remedy of each group. docs/reference/doctor.md#mesos-explain-offers lists the IDs.

use master_core::explain::{Cause, Mismatch, Reason};
use serde::Serialize;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Kind {
    pub(super) reason: &'static str,
    pub(crate) summary: &'static str,
    pub(super) remedy: &'static str,
    /// False if the framework has the offer, or is about to get it.
    pub(super) blocks: bool,
}

const fn blocking(reason: &'static str, summary: &'static str, remedy: &'static str) -> Kind {
    Kind {
        reason,
        summary,
        remedy,
        blocks: true,
    }
}

impl Kind {
    pub(super) const HIDDEN: Self = blocking(
        "hidden",
        "The reason involves a role or quota that you may not view.",
        "Use a principal that the ACLs view_roles and get_quotas allow.",
    );

    const MISSING_CAPABILITY: Self = blocking(
        "missing_capability",
        "The framework lacks a capability.",
        "Add it to FrameworkInfo.capabilities.",
    );

    /// Without the task's size, a framework that declines agents as too small looks like any other
    /// that declines.
    pub(super) fn without_size(cause: &Cause) -> Self {
        match cause {
            Cause::Allocator(Reason::Filtered { .. }) => Self {
                remedy: "The task may fit on no agent. To check, give its size in --resources, \
                    or in the web UI's form, such as 'cpus:4;mem:8192'. If it fits, wait, or have \
                    the scheduler call REVIVE or use a shorter refuse_seconds.",
                ..Self::of(cause)
            },
            _ => Self::of(cause),
        }
    }

    pub(crate) fn of(cause: &Cause) -> Self {
        match cause {
            Cause::Completed => blocking(
                "completed",
                "The framework has been removed.",
                "Subscribe again without the framework ID.",
            ),
            Cause::Disconnected => blocking(
                "disconnected",
                "The framework's scheduler is not connected.",
                "Start the scheduler, and check that it reaches the leading master and subscribes with this framework ID.",
            ),
            Cause::NoRoles => blocking(
                "no_roles",
                "The framework is subscribed to no role.",
                "Set FrameworkInfo.roles.",
            ),
            Cause::NoAgents => blocking(
                "no_agents",
                "The cluster has no agents.",
                "Start an agent, or read its log if one runs.",
            ),
            Cause::LeaderRecovering { .. } => blocking(
                "leader_recovering",
                "The new leader makes no offers until enough agents have reregistered, because quota is set.",
                "Start the missing agents, or wait for --allocator_recovery_timeout.",
            ),
            Cause::AgentDisconnected => blocking(
                "agent_disconnected",
                "The agent is not connected to the leading master.",
                "Start the agent, or check the network between it and the master.",
            ),
            Cause::Draining => blocking(
                "draining",
                "The agent is draining or drained.",
                "Run 'mesos agent undrain' once it is drained.",
            ),
            Cause::ExecutorLimit => blocking(
                "executor_limit",
                "The agent runs as many executors as the master allows.",
                "End an executor, or raise --max_executors_per_agent.",
            ),
            Cause::Allocator(reason) => Self::of_allocator(reason),
        }
    }

    fn of_allocator(reason: &Reason) -> Self {
        match reason {
            Reason::Inactive => blocking(
                "inactive",
                "The scheduler's driver was aborted, or its credential was revoked.",
                "Restore the credential, or restart the scheduler with a valid one and the same framework ID.",
            ),
            Reason::Suppressed => blocking(
                "suppressed",
                "The framework has suppressed offers.",
                "The scheduler must call REVIVE.",
            ),
            Reason::AgentDeactivated => blocking(
                "agent_deactivated",
                "An operator has deactivated the agent.",
                "Run 'mesos agent reactivate'.",
            ),
            Reason::NotWhitelisted => blocking(
                "whitelist",
                "The agent is not on the master's whitelist.",
                "Add its host name to the --whitelist file.",
            ),
            Reason::Mismatch(mismatch) => Self::of_mismatch(*mismatch),
            Reason::Capability(_) => Self::MISSING_CAPABILITY,
            Reason::TooSmall { .. } => blocking(
                "too_small",
                "The agent's total resources are too small for the request.",
                "Ask for less, or add a larger agent.",
            ),
            Reason::InUse { .. } => blocking(
                "too_little_free",
                "Running tasks leave too few free resources.",
                "End tasks, ask for less, or add agents.",
            ),
            Reason::Reserved { .. } => blocking(
                "reserved",
                "The resources are reserved for other roles.",
                "Subscribe to one of these roles, or remove the reservation.",
            ),
            Reason::QuotaLimit { .. } => blocking(
                "quota_limit",
                "The request would exceed the role's quota limit.",
                "Raise the limit with 'mesos quota set', or release tasks, offers or reservations of the role.",
            ),
            Reason::Headroom { .. } => blocking(
                "quota_headroom",
                "The resources are kept free for quota guarantees.",
                "Lower these guarantees with 'mesos quota set', give this role a guarantee, or add agents.",
            ),
            Reason::Filtered { .. } => blocking(
                "filtered",
                "The framework declined these resources, and its filter has not expired.",
                "Wait, or have the scheduler call REVIVE or use a shorter refuse_seconds.",
            ),
            Reason::OfferedElsewhere { .. } => blocking(
                "offered_elsewhere",
                "The resources are held in an unanswered offer.",
                "The holder must accept or decline it. --offer_timeout makes the master rescind old offers.",
            ),
            Reason::Behind(rival) if rival.is_preferred_by_policy => blocking(
                "allocation_policy",
                "The allocation policy serves another framework or role first.",
                "If this lasts, have that framework SUPPRESS or decline with a longer refuse_seconds, give this role a guarantee, or change the policy (--allocator). With --offer_policy=adaptive, a framework that keeps declining is served last until it revives.",
            ),
            Reason::Behind(_) => blocking(
                "fair_share",
                "The next allocation serves another framework or role first.",
                "If this lasts, have that framework SUPPRESS or decline with a longer refuse_seconds, or raise this role's weight or guarantee.",
            ),
            Reason::Offered { .. } => Self {
                blocks: false,
                ..blocking(
                    "offered",
                    "The framework holds an offer.",
                    "If nothing starts, the scheduler's log says why it does not use the offer.",
                )
            },
            Reason::Due => Self {
                blocks: false,
                ..blocking(
                    "due",
                    "Nothing blocks an offer.",
                    "Wait for the next allocation (--allocation_interval).",
                )
            },
        }
    }

    fn of_mismatch(mismatch: Mismatch) -> Self {
        match mismatch {
            Mismatch::Gpus => Self {
                remedy: "With 'mesos run', add --gpus. Other schedulers must subscribe with \
                    that capability.",
                ..Self::MISSING_CAPABILITY
            },
            Mismatch::Region => blocking(
                "region",
                "The agent is in a different region from the master.",
                "Add REGION_AWARE to FrameworkInfo.capabilities.",
            ),
            Mismatch::MultiRole | Mismatch::HierarchicalRole => blocking(
                "agent_capability",
                "The agent lacks a capability that the framework needs.",
                "Upgrade the agent.",
            ),
            Mismatch::Constraint => blocking(
                "offer_constraint",
                "The framework's offer constraints exclude the agent.",
                "Change the scheduler's constraints or the agent's --attributes.",
            ),
        }
    }
}
