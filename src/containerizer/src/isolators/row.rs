//! The columns of the table of isolators.

use std::sync::Arc;

use stout::Release;

use super::docker_volume::Volumes;
use crate::Config;
use crate::isolator::Isolator;
use crate::provisioner::Provisioner;

/// What a constructor can use.
pub(crate) struct Context<'a> {
    pub config: &'a Config,
    pub provisioner: &'a Arc<Provisioner>,
    /// Set by `docker/volume`, whose volumes the module dvdi shares.
    pub docker_volumes: Option<Volumes>,
}

/// `None` if the isolator has nothing to do in this configuration.
pub(crate) type Created = Result<Option<Box<dyn Isolator>>, String>;

/// A check that changes nothing.
type Check = fn(&Config) -> Result<(), String>;

/// Isolators that exclude each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    Filesystem,
    Network,
}

/// When an isolator is used although `--isolation` neither names nor implies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unnamed {
    Never,
    /// If no other isolator of its group is named.
    GroupDefault,
    Always,
    /// Always, and `--isolation` cannot name it: a flag of its own enables it.
    Internal,
}

/// What an isolator requires of the other flags and of the agent's user.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Requirement {
    Root,
    LinuxLauncher,
    /// One of these isolators.
    AnyOf(&'static [&'static str]),
}

/// What an isolator needs of the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KernelFeature {
    /// A kind of namespace.
    Namespace {
        /// Its name in `/proc/PID/ns`.
        name: &'static str,
        /// The kernel option that provides it.
        option: &'static str,
    },
    /// Filters for system calls.
    SeccompFilters,
    /// Without them, the isolator works only partly.
    AmbientCapabilities,
}

/// The cgroup controllers behind an isolator `cgroups/*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Controllers {
    /// Those of the other rows that the kernel has.
    Available,
    These(&'static [&'static str]),
}

/// One isolator. A row starts with `..Row::new(name, constructor)`, and sets the columns that apply.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    /// As in `--isolation`.
    pub name: &'static str,
    /// Deprecated names that stand for it.
    pub old_names: &'static [&'static str],
    /// The release that added it.
    pub since: Release,
    /// Why Apache Mesos 1.11.0 would not start with it on this machine, to follow the words "Apache Mesos".
    pub extension: fn(&Config) -> Option<String>,
    pub group: Option<Group>,
    pub unnamed: Unnamed,
    /// Isolators that are enabled with it.
    pub implies: &'static [&'static str],
    /// Each with its error message. The first that is not met is reported.
    pub requires: &'static [(Requirement, &'static str)],
    pub kernel: &'static [KernelFeature],
    /// All rows that have some share one isolator, which the first enabled one checks and creates.
    pub controllers: Option<Controllers>,
    /// Checks the isolator's own flags, without looking at the machine.
    pub check_flags: Check,
    /// Checks files and devices. It is skipped for another machine.
    pub check_machine: Check,
    pub create: fn(&mut Context<'_>) -> Created,
}

impl Row {
    pub const fn new(name: &'static str, create: fn(&mut Context<'_>) -> Created) -> Row {
        Row {
            name,
            old_names: &[],
            since: Release::OLDEST,
            extension: |_| None,
            group: None,
            unnamed: Unnamed::Never,
            implies: &[],
            requires: &[],
            kernel: &[],
            controllers: None,
            check_flags: |_| Ok(()),
            check_machine: |_| Ok(()),
            create,
        }
    }
}

/// The result of a constructor that has created `isolator`.
pub(crate) fn created(isolator: impl Isolator + 'static) -> Created {
    Ok(Some(Box::new(isolator)))
}
