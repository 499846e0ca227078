//! `memory`: limits and usage.
//!
//! Version 2 has no soft limit of the old kind. As runc does, `memory.low` stands for it: what a container asked for is
//! taken from it last. Its swap has a limit of its own instead of one for memory and swap together.

use cgroups_rs::memory::MemController;

use super::cgroup::{Cgroup, CgroupError, Version};

/// The controller's files. Limits and usage are in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Memory<'a>(pub &'a Cgroup);

/// What memory is used for, with all cgroups below; bytes. `None` is what the kernel does not say.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemStat {
    /// Of files.
    pub cache: Option<u64>,
    /// Of processes.
    pub rss: Option<u64>,
    /// Of files that are mapped.
    pub mapped_file: Option<u64>,
    /// In swap.
    pub swap: Option<u64>,
    /// That cannot be taken away.
    pub unevictable: Option<u64>,
}

/// A limit as `cgroups-rs` takes it: -1 is none.
fn signed(limit: Option<u64>) -> i64 {
    limit.map_or(-1, |limit| i64::try_from(limit).unwrap_or(i64::MAX))
}

impl Memory<'_> {
    fn controller(self) -> MemController {
        self.0.controller(MemController::new)
    }

    /// What the cgroup is pushed back to when memory is short.
    pub fn set_soft_limit(self, limit: u64) -> Result<(), CgroupError> {
        self.0.written(self.0.file("memory.soft_limit_in_bytes", "memory.low"), self.controller().set_soft_limit(signed(Some(limit))))
    }

    /// In version 2 a soft limit counts only as far as those above it reach. This cgroup gets `sum`, that of its children's,
    /// and the cgroups above it at least as much.
    pub fn cover_soft_limits(self, sum: u64) -> Result<(), CgroupError> {
        if self.0.version() == Version::V1 {
            return Ok(());
        }
        let upwards = self.0.path().ancestors().map(|path| Cgroup::new(path.to_owned(), Version::V2));
        for cgroup in upwards.take_while(|cgroup| cgroup.has("memory.low")) {
            if cgroup == *self.0 || Memory(&cgroup).soft_limit()? < sum {
                Memory(&cgroup).set_soft_limit(sum)?;
            }
        }
        Ok(())
    }

    /// See [`Memory::set_soft_limit`].
    pub fn soft_limit(self) -> Result<u64, CgroupError> {
        self.0.read_number(self.0.file("memory.soft_limit_in_bytes", "memory.low"))
    }

    /// What the cgroup cannot go beyond; without one it is a very large number.
    pub fn limit(self) -> Result<u64, CgroupError> {
        self.0.read_number(self.0.file("memory.limit_in_bytes", "memory.max"))
    }

    /// `None` takes the limit away.
    pub fn set_limit(self, limit: Option<u64>) -> Result<(), CgroupError> {
        self.0.written(self.0.file("memory.limit_in_bytes", "memory.max"), self.controller().set_limit(signed(limit)))
    }

    /// Raises the limit, and keeps the amount of swap that is allowed. In version 1 that limit includes memory, and cannot be the lower one.
    pub fn raise_limit(self, limit: Option<u64>) -> Result<(), CgroupError> {
        if self.0.version() == Version::V1 && self.counts_swap() {
            let swap = self.0.read_number("memory.memsw.limit_in_bytes")?.saturating_sub(self.limit()?);
            self.set_swap_limit(limit.map(|limit| limit.saturating_add(swap)))?;
        }
        self.set_limit(limit)
    }

    /// Whether swap can be limited.
    pub fn counts_swap(self) -> bool {
        self.0.has(self.0.file("memory.memsw.limit_in_bytes", "memory.swap.max"))
    }

    /// Makes swap count as memory: together they cannot go beyond `limit`, which is the limit of memory, too.
    pub fn set_swap_limit(self, limit: Option<u64>) -> Result<(), CgroupError> {
        let limit = if self.0.version() == Version::V1 { limit } else { limit.map(|_| 0) };
        self.0.written(self.0.file("memory.memsw.limit_in_bytes", "memory.swap.max"), self.controller().set_memswap_limit(signed(limit)))
    }

    /// Used at the moment, files included.
    pub fn usage(self) -> Result<u64, CgroupError> {
        self.0.read_number(self.0.file("memory.usage_in_bytes", "memory.current"))
    }

    /// Memory and swap used at the moment.
    pub fn usage_with_swap(self) -> Result<u64, CgroupError> {
        match self.0.version() {
            Version::V1 => self.0.read_number("memory.memsw.usage_in_bytes"),
            Version::V2 => Ok(self.usage()?.saturating_add(self.0.read_number("memory.swap.current")?)),
        }
    }

    /// The most that was ever used.
    pub fn max_usage(self) -> Result<u64, CgroupError> {
        self.0.read_number(self.0.file("memory.max_usage_in_bytes", "memory.peak"))
    }

    /// Whether a v1 cgroup has ever been at its limit, with or without swap.
    pub fn has_reached_limit(self) -> bool {
        ["memory", "memory.memsw"].into_iter().any(|prefix| {
            let number = |name| self.0.read_number(&format!("{prefix}.{name}")).ok();
            let peak_and_limit = number("max_usage_in_bytes").zip(number("limit_in_bytes"));
            number("failcnt").is_some_and(|count| count > 0) || peak_and_limit.is_some_and(|(peak, limit)| peak >= limit)
        })
    }

    /// What memory is used for.
    pub fn stat(self) -> Result<MemStat, CgroupError> {
        let stat = self.0.read_table("memory.stat")?;
        Ok(match self.0.version() {
            Version::V1 => MemStat {
                cache: stat.get("total_cache"),
                rss: stat.get("total_rss"),
                mapped_file: stat.get("total_mapped_file"),
                swap: stat.get("total_swap"),
                unevictable: stat.get("total_unevictable"),
            },
            Version::V2 => MemStat {
                cache: stat.get("file"),
                rss: stat.get("anon"),
                mapped_file: stat.get("file_mapped"),
                swap: self.0.read_number("memory.swap.current").ok(),
                unevictable: stat.get("unevictable"),
            },
        })
    }

    /// Lets the kernel end processes when memory runs out, which is what it does unless somebody changed that.
    pub fn enable_oom_killer(self) -> Result<(), CgroupError> {
        match self.0.version() {
            Version::V1 if self.0.read_table("memory.oom_control")?.get("oom_kill_disable") == Some(1) => {
                self.0.write("memory.oom_control", "0")
            }
            Version::V1 | Version::V2 => Ok(()),
        }
    }
}
