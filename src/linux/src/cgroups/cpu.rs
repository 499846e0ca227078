//! `cpu`: shares of the processors when they are busy, and a hard limit.
//!
//! Cgroups v2 has weights instead of shares. As in systemd, the default of 1024 shares is the default weight of 100.

use std::ffi::CStr;
use std::time::Duration;

use cgroups_rs::cpu::CpuController;

use super::cgroup::{Cgroup, CgroupError, Version};
use crate::attributes;

/// On the cgroup of a Docker container, where it outlives the agent: 1 for [`linear_weight`], 0 for [`quadratic_weight`].
const LINEAR_SCALE: &CStr = c"trusted.mesos.linear_weight";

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

/// The scale of runc before 1.3: 1024 shares are weight 39.
fn linear_weight(shares: u64) -> u64 {
    1 + (shares.clamp(2, 262_144) - 2) * 9999 / 262_142
}

/// The scale of later runtimes. In logarithms, it is the parabola on which 2, 1024 and 262,144 shares are the weights 1, 100 and 10,000.
fn quadratic_weight(shares: u64) -> u64 {
    let log = (shares.clamp(2, 262_144) as f64).log2();
    (10_f64.powf((log - 1.0) * (log + 126.0) / 612.0).ceil() as u64).clamp(1, 10_000)
}

impl Cpu<'_> {
    /// 1024 shares have one meaning only: their relation to those of others.
    pub fn set_shares(self, shares: u64) -> Result<(), CgroupError> {
        self.set_shares_or_weight(shares, (shares.saturating_mul(100).saturating_add(512) / 1024).clamp(1, 10_000))
    }

    /// As [`Cpu::set_shares`], on the scale of the other Docker containers. The first call must be for the shares that the container
    /// started with: the weight that Docker's runtime gave it tells which scale that is.
    pub fn set_docker_shares(self, shares: u64) -> Result<(), CgroupError> {
        if self.0.version() == Version::V1 {
            return self.set_shares(shares);
        }
        let (linear, quadratic) = (linear_weight(shares), quadratic_weight(shares));
        let current = self.shares_or_weight()? as f64;
        let distance = |weight: u64| (weight as f64 / current).ln().abs();
        let is_linear = attributes::read(self.0.path(), LINEAR_SCALE).unwrap_or_else(|| {
            let is_linear = u64::from(distance(linear) < distance(quadratic));
            // Without the attribute, the next call guesses again.
            let _ = attributes::write(self.0.path(), LINEAR_SCALE, is_linear);
            is_linear
        });
        self.set_shares_or_weight(shares, if is_linear == 1 { linear } else { quadratic })
    }

    /// `cpu.shares` or `cpu.weight`.
    pub fn shares_or_weight(self) -> Result<u64, CgroupError> {
        self.0.read_number(self.0.file("cpu.shares", "cpu.weight"))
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
