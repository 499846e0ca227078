//! `cpu`: shares of the processors when they are busy, and a hard limit.
//!
//! Cgroups v2 has weights instead of shares. As in systemd, the default of 1024 shares is the default weight of 100.

use std::time::Duration;

use cgroups_rs::cpu::CpuController;

use super::cgroup::{Cgroup, CgroupError, Version};

/// The controller's files.
#[derive(Debug, Clone, Copy)]
pub struct Cpu<'a>(pub &'a Cgroup);

/// How often the hard limit was reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Throttling {
    /// Periods in which there was something to run.
    pub periods: Option<u64>,
    /// Those in which the limit was reached.
    pub throttled: Option<u64>,
    /// How long processes waited because of it.
    pub time: Option<Duration>,
}

impl Cpu<'_> {
    /// 1024 shares have one meaning only: their relation to those of others.
    pub fn set_shares(self, shares: u64) -> Result<(), CgroupError> {
        self.set_shares_or_weight(shares, (shares.saturating_mul(100).saturating_add(512) / 1024).clamp(1, 10_000))
    }

    /// As [`Cpu::set_shares`], on the scale that runc before 1.3 gives to Docker containers.
    pub fn set_docker_shares(self, shares: u64) -> Result<(), CgroupError> {
        self.set_shares_or_weight(shares, 1 + (shares.clamp(2, 262_144) - 2) * 9999 / 262_142)
    }

    fn set_shares_or_weight(self, shares: u64, weight: u64) -> Result<(), CgroupError> {
        let value = if self.0.version() == Version::V1 { shares } else { weight };
        self.0.written(self.0.file("cpu.shares", "cpu.weight"), self.0.controller(CpuController::new).set_shares(value))
    }

    /// How long the cgroup may run in each period; `None` for as long as it likes.
    pub fn set_quota(self, quota: Option<Duration>, period: Duration) -> Result<(), CgroupError> {
        let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let cpu = self.0.controller(CpuController::new);
        let set = cpu.set_cfs_quota_and_period(Some(quota.map_or(-1, micros)), Some(micros(period).unsigned_abs()));
        self.0.written(self.0.file("cpu.cfs_quota_us", "cpu.max"), set)
    }

    /// Since the cgroup was made.
    pub fn throttling(self) -> Result<Throttling, CgroupError> {
        let stat = self.0.read_table("cpu.stat")?;
        let nanoseconds = stat.get("throttled_time").map(Duration::from_nanos);
        Ok(Throttling {
            periods: stat.get("nr_periods"),
            throttled: stat.get("nr_throttled"),
            time: nanoseconds.or_else(|| stat.get("throttled_usec").map(Duration::from_micros)),
        })
    }
}
