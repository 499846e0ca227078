//! The facts about a machine that a configuration is checked against.

use std::path::Path;

use linux::kernel::Kernel;

use crate::host::cgroup_access::CgroupLack;
use crate::host::detect;

/// What is known about the machine of an agent. A check that needs an unknown fact is skipped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Machine {
    /// The features of its kernel.
    pub kernel: Option<Kernel>,
    /// Whether the agent runs as root.
    pub is_root: Option<bool>,
    /// The number of CPUs.
    pub cpus: Option<u64>,
    /// The size of its memory in bytes.
    pub memory: Option<u64>,
    /// What its container withholds of the cgroups.
    pub cgroup_lack: Option<CgroupLack>,
    is_local: bool,
}

impl Machine {
    /// The machine of this process.
    pub fn local() -> Machine {
        Machine {
            kernel: Some(Kernel::probe()),
            is_root: Some(nix::unistd::geteuid().is_root()),
            cpus: detect::cpus(),
            memory: detect::memory(),
            cgroup_lack: CgroupLack::evident(Path::new(linux::cgroups::DEFAULT_BASE)),
            is_local: true,
        }
    }

    /// Another machine, about which nothing is known.
    pub fn unknown() -> Machine {
        Machine::default()
    }

    /// Whether this process sees its files, devices, cgroups and environment.
    pub fn is_local(&self) -> bool {
        self.is_local
    }

    /// Completes an error about a missing Linux launcher, whose default depends on the cgroups.
    pub fn explain_launcher(&self, error: &str) -> String {
        match self.cgroup_lack {
            Some(lack @ CgroupLack::ReadOnly) => format!("{error}. {lack}"),
            Some(CgroupLack::PrivateNamespace) | None => error.to_owned(),
        }
    }

    /// The size in bytes of the file system that holds `directory`, or will hold it once it is created.
    pub fn disk_size(&self, directory: &Path) -> Option<u64> {
        let mut candidates = directory.ancestors().filter(|_| self.is_local);
        detect::disk(candidates.find(|path| path.exists())?).map(|(total, _)| total)
    }
}
