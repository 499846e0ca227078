//! The master as a maker of records: how agents and frameworks are named in sentences, who has called, and the records
//! that several handlers make.

use std::fmt::{self, Display};

use proto::mesos::FrameworkInfo;
use proto::mesos::internal::StatusUpdate;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::quota::QuotaConfig;
use record::words::{list, task_end, written};
use record::{About, Detail, Field, Fields, Outcome, Record, Sink, Source, info};

use crate::ids::{AgentId, ExecutorId, FrameworkId, Pid, TaskId};
use crate::operator::quota_of;
use crate::state::{Agent, Framework};
use crate::tasks::is_over;
use crate::{Effect, Master};

/// For what the allocator says in 1.11.0.
pub(crate) const ALLOCATOR: Source = Source("hierarchical.cpp");

/// For what its handlers of operators' calls say.
pub(crate) const HTTP: Source = Source("http.cpp");

record::about!(TaskId => Task, ExecutorId => Executor);

impl About for Pid {
    fn describe(&self, fields: &mut Fields) {
        self.address.describe(fields);
    }
}

impl Display for Agent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ({})", self.id, self.pid, self.info.hostname())
    }
}

impl Display for Framework {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.id, self.info.name)?;
        self.pid().map_or(Ok(()), |pid| write!(f, " at {pid}"))
    }
}

pub(crate) fn abilities(info: &FrameworkInfo) -> String {
    let checkpointing = if info.checkpoint() {
        "enabled"
    } else {
        "disabled"
    };
    let names = info
        .capabilities
        .iter()
        .map(|capability| capability.r#type().as_str_name());
    format!(
        "checkpointing {checkpointing} and capabilities [ {} ]",
        list(names)
    )
}

/// The resources that an operation names.
pub(crate) fn operands(operation: &Operation) -> String {
    let mut named = Vec::new();
    resources::each_resource(&mut operation.clone(), |resource| {
        named.push(resource.clone())
    });
    record::words::resources(&named)
}

impl Sink for Master {
    fn detail(&self) -> Detail {
        self.detail
    }

    fn put(&mut self, record: Record) {
        self.emit(Effect::Log(record));
    }
}

impl Master {
    /// Which records are made from now on. No decision depends on it.
    pub fn set_detail(&mut self, detail: Detail) {
        self.detail = detail;
    }

    pub(crate) fn agent_name<'a>(&'a self, id: &'a AgentId) -> &'a dyn Display {
        match self.agent(id) {
            Some(agent) => agent,
            None => id,
        }
    }

    pub(crate) fn framework_name<'a>(&'a self, id: &'a FrameworkId) -> &'a dyn Display {
        match self.framework(id) {
            Some(framework) => framework,
            None => id,
        }
    }

    pub(crate) fn operation_owner(&self, framework: Option<&FrameworkId>) -> String {
        framework.map_or_else(
            || "an operator API call".to_owned(),
            |id| format!("framework {}", self.framework_name(id)),
        )
    }

    /// The fields that send a record to the audit file: the present caller has had its way.
    pub(crate) fn accepted(&self, call: &str) -> Fields {
        self.verdict_on(call, Outcome::Accepted)
    }

    /// The same for a refusal.
    pub(crate) fn refusal(&self, call: &str, reason: &str) -> Fields {
        let mut fields = self.verdict_on(call, Outcome::Refused);
        fields.set(Field::Reason, reason);
        fields
    }

    fn verdict_on(&self, call: &str, outcome: Outcome) -> Fields {
        let caller = self.caller.as_ref();
        let principal =
            caller.and_then(|caller| Some((Field::Principal, caller.0.as_ref()?.value.as_ref()?)));
        Fields::of(&[
            &(Field::Call, call),
            &principal,
            &caller.map(|caller| caller.1),
            &outcome,
        ])
    }

    pub(crate) fn record_subscription(&mut self, verb: &str, id: &FrameworkId) {
        let Some(framework) = self.framework(id) else {
            return;
        };
        info!(
            self,
            [id, self.accepted("SUBSCRIBE")],
            "{verb} framework {framework} with roles {{ {} }} suppressed",
            list(&framework.suppressed_roles)
        );
    }

    pub(crate) fn record_task_end(&mut self, update: &StatusUpdate) {
        if is_over(update.status.state()) {
            info!(self, [update], "{}", task_end(update));
        }
    }

    /// Calls of operators are audited when they are answered.
    pub(crate) fn record_operation(
        &mut self,
        framework: Option<&FrameworkId>,
        agent: &Agent,
        operation: &Operation,
    ) {
        let (kind, operands) = (operation.r#type().as_str_name(), operands(operation));
        let (verb, what) = match operation.r#type() {
            operation::Type::Reserve | operation::Type::Unreserve => ("Applying", "for resources"),
            operation::Type::Create | operation::Type::Destroy => ("Applying", "for volumes"),
            operation::Type::CreateDisk => ("Processing", "with source"),
            _ => ("Processing", "for volume"),
        };
        info!(
            self,
            [
                agent.id,
                framework,
                (Field::Object, &operands),
                framework.map(|_| self.accepted(kind))
            ],
            "{verb} {kind} operation {what} {operands} from {} to agent {agent}",
            self.operation_owner(framework)
        );
    }

    pub(crate) fn record_quotas(&mut self, configs: &[QuotaConfig]) {
        for config in configs {
            let (role, allocator::Quota { guarantees, limits }) = (&config.role, quota_of(config));
            info!(self, in ALLOCATOR, [], "Updated quota for role '{role}',  guarantees: {guarantees} limits: {limits}");
        }
    }

    /// What is on an agent that returns or begins to drain: this master's log may have none of the launches.
    pub(crate) fn record_holders(&mut self, agent: &Agent) {
        if agent.tasks.is_empty() && agent.executors.is_empty() && agent.operations.is_empty() {
            return;
        }
        let holders = written(|f| {
            for (framework, tasks) in &agent.tasks {
                write!(f, " tasks [ {} ] of framework {framework};", list(tasks))?;
            }
            for (framework, executors) in &agent.executors {
                for executor in executors.keys() {
                    write!(f, " executor '{executor}' of framework {framework};")?;
                }
            }
            write!(f, " {} operations", agent.operations.len())
        });
        info!(self, [agent.id], "Agent {agent} is held by{holders}");
    }

    /// What operators decided under earlier leaders, whose logs say who it was.
    pub(crate) fn record_inherited(&mut self) {
        for (id, decision) in self.decisions.clone() {
            let state = decision
                .drain_info
                .map_or("deactivated", |info| info.state().as_str_name());
            info!(
                self,
                [id],
                "Agent {id} is {state} since a call to an earlier leader"
            );
        }
        for machine in self.state.machines.clone().values() {
            let (id, mode) = (&machine.id, machine.mode().as_str_name());
            info!(
                self,
                [],
                "Machine {} ({}) is {mode} since a call to an earlier leader",
                id.hostname(),
                id.ip()
            );
        }
    }
}
