//! Turns the flags into a [`Plan`], or into all that keeps a master from starting, in the order in which Apache Mesos would
//! find it. The daemon, `mesos-local` and `mesos-preflight` all use it.
//!
//! Planning may read files and log. It creates nothing and runs no program, so it cannot tell whether a port is free, whether
//! ZooKeeper answers, or whether the registry can be read.
//!
//! Upstream: `main` in `src/master/main.cpp`, `Master::initialize` in `src/master/master.cpp`.

mod core_config;
mod examine;
mod security;

#[cfg(test)]
mod tests;

use daemon::modules::Named;
pub use daemon::plan::{ErrorKind, PlanError};
use daemon::plan::{Errors, cannot_make, check_audit_log, check_log_dir};
use libprocess::processes::SnapshotRateLimit;
use stout::flags::Warning;

pub(crate) use self::core_config::{CorePlan, master_info};
pub use self::examine::{examine, flags_of_process};
pub(crate) use self::security::SecurityPlan;
use crate::flags::{MasterFlags, Registry};
use crate::program::StartError;

/// What is known about the machine of a master. A check that needs an unknown fact is skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    is_local: bool,
}

impl Machine {
    /// The machine of this process.
    pub fn local() -> Machine {
        Machine { is_local: true }
    }

    /// Another machine, whose files and environment are unknown.
    pub fn unknown() -> Machine {
        Machine { is_local: false }
    }

    /// Whether this process sees its files and environment.
    pub fn is_local(&self) -> bool {
        self.is_local
    }
}

/// What a master starts with. Only a plan for [`Machine::local`] can be started.
pub struct Plan {
    pub(crate) machine: Machine,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) core: CorePlan,
    pub(crate) registry: Registry,
    /// Where the leader is elected. Without it, this master leads alone.
    pub(crate) election: Option<zookeeper::Url>,
    /// No program has been started.
    pub(crate) plugins: plugins::Host,
    pub(crate) allocation_policy: Option<plugins::Plugin>,
    pub(crate) security: SecurityPlan,
    pub(crate) snapshot_rate_limit: SnapshotRateLimit,
}

impl Plan {
    /// Checks the flags against each other and against what is known of `machine`. Changes nothing.
    pub fn new(flags: &MasterFlags, machine: &Machine) -> Result<Plan, Vec<PlanError>> {
        let mut errors = Errors::default();
        let plan = draft(flags, machine, &mut errors);
        let errors = errors.take();
        plan.filter(|_| errors.is_empty()).ok_or(errors)
    }

    /// What is accepted but has no effect, besides what loading the flags reports.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }
}

/// Runs every check, and returns `None` if a failed one leaves a part of the plan missing.
fn draft(flags: &MasterFlags, machine: &Machine, errors: &mut Errors) -> Option<Plan> {
    errors.keep(flags.logging.level());
    errors.keep(flags.address.check());
    errors.keep(flags.election.check());
    let sorter = errors.keep(flags.allocation.sorter());
    let registry = errors.keep(flags.registry.storage(flags.election.zk.is_some()));
    let removal_rate = errors.keep(flags.agents.removal_rate());
    let removal_share = errors.keep(
        flags
            .agents
            .check()
            .and_then(|()| flags.agents.recovery_removal_share()),
    );
    errors.keep(flags.security.check());
    errors.keep(daemon::cram_md5_only(
        "authenticators",
        &flags.security.authenticators,
    ));
    errors.keep(flags.allocation.check());
    errors.extend(flags.address.listen().errors(machine.is_local()));

    let plugins = plugins(flags, machine, errors);
    errors.keep(check_work_dir(registry.as_ref(), machine));
    let election = errors.keep(election(flags));
    let allocation = core_config::allocation(&flags.allocation, errors);
    let security = security::plan(&flags.security, plugins.as_ref(), machine, errors);
    let snapshot_rate_limit = errors.keep(daemon::plan::snapshot_rate_limit(machine.is_local()));
    if machine.is_local() {
        errors.keep(check_log_dir(&flags.logging));
        errors.extend(
            flags
                .security
                .audit_log
                .iter()
                .filter_map(|path| check_audit_log(&path.0, &flags.logging).err()),
        );
    }

    let (plugins, (security, access)) = (plugins.unwrap_or_default(), security?);
    let removal = core_config::Removal {
        rate: removal_rate?,
        share: removal_share?,
    };
    Some(Plan {
        machine: machine.clone(),
        warnings: flags.security.warnings(),
        core: CorePlan::new(flags, sorter?, removal, allocation?, access),
        registry: registry?,
        election: election?,
        allocation_policy: flags
            .allocation
            .policy_module()
            .and_then(|name| plugins.plugin(name, plugins::Kind::AllocationPolicy)),
        plugins,
        security,
        snapshot_rate_limit: snapshot_rate_limit?,
    })
}

/// Checks the modules, and the flags that name hooks and an allocation policy. `None` if the modules are unknown.
fn plugins(flags: &MasterFlags, machine: &Machine, errors: &mut Errors) -> Option<plugins::Host> {
    let operation = &flags.operation;
    let named = Named::read_on(
        machine.is_local(),
        operation.modules.as_deref(),
        operation.modules_dir.as_deref(),
    )?;
    errors.add(ErrorKind::Module, named.errors.iter().cloned());
    errors.add(
        ErrorKind::Module,
        crate::hooks::errors(operation.hooks.as_deref(), &named),
    );
    errors.add(
        ErrorKind::Module,
        crate::allocation_policy::error(&flags.allocation, &named),
    );
    Some(named.host(plugins::Daemon::Master, flags.registry.work_dir.as_deref()))
}

fn check_work_dir(registry: Option<&Registry>, machine: &Machine) -> Result<(), PlanError> {
    if let Some(Registry::ReplicatedLog { work_dir, .. }) = registry
        && machine.is_local()
        && let Some(reason) = cannot_make(work_dir.as_ref())
    {
        return Err(PlanError::file(
            StartError::WorkDirectory(work_dir.clone(), reason).to_string(),
        ));
    }
    Ok(())
}

fn election(flags: &MasterFlags) -> Result<Option<zookeeper::Url>, PlanError> {
    let url = flags
        .election
        .zk
        .as_ref()
        .map(|zk| zookeeper::Url::for_election(&zk.value));
    url.transpose()
        .map_err(|error| PlanError::flag(format!("Failed to create a master contender: {error}")))
}
