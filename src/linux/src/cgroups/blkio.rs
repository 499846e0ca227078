//! `blkio`: what was read from and written to each disk.
//!
//! Upstream: `cgroups::blkio` in `src/linux/cgroups.cpp`. Kernel: `Documentation/admin-guide/cgroup-v1/blkio-controller.rst`.

use super::cgroup::{Cgroup, CgroupError, Version};

/// The controller's files.
#[derive(Debug, Clone, Copy)]
pub struct Blkio<'a>(pub &'a Cgroup);

/// A disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Device {
    /// Which driver.
    pub major: u64,
    /// Which disk of it.
    pub minor: u64,
}

/// What was done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// All of the others.
    Total,
    /// Reading.
    Read,
    /// Writing.
    Write,
    /// Somebody waited for it.
    Sync,
    /// Nobody waited.
    Async,
    /// Blocks that are not needed any more.
    Discard,
}

/// One number of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counter {
    /// `None` for all disks.
    pub device: Option<Device>,
    /// `None` where the file does not tell operations apart.
    pub operation: Option<Operation>,
    /// In the unit of the file.
    pub value: u64,
}

fn operation(text: &str) -> Option<Operation> {
    Some(match text {
        "Total" => Operation::Total,
        "Read" => Operation::Read,
        "Write" => Operation::Write,
        "Sync" => Operation::Sync,
        "Async" => Operation::Async,
        "Discard" => Operation::Discard,
        _ => return None,
    })
}

/// `8:0 Read 4096`, `8:0 17` or `Total 4096`.
fn counter(line: &str) -> Option<Counter> {
    let mut fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let value = fields.pop()?.parse().ok()?;
    let device = match fields.first().and_then(|field| field.split_once(':')) {
        Some((major, minor)) => {
            fields.remove(0);
            Some(Device { major: major.parse().ok()?, minor: minor.parse().ok()? })
        }
        None => None,
    };
    let operation = match fields.as_slice() {
        [] => None,
        [one] => Some(operation(one)?),
        _ => return None,
    };
    Some(Counter { device, operation, value })
}

/// From lines such as `8:0 rbytes=4096 wbytes=0 rios=1`, with the totals that version 1 has.
fn io_stat(text: &str, keys: [&str; 3]) -> Vec<Counter> {
    let total = |device, value| Counter { device, operation: Some(Operation::Total), value };
    let (mut counters, mut all) = (Vec::new(), 0u64);
    for fields in text.lines().map(str::split_ascii_whitespace) {
        // Some kernels leave out the line end after a disk without numbers.
        let numbers = fields.clone().rev().find_map(|field| field.split_once(':'));
        let device = numbers.and_then(|(major, minor)| Some(Device { major: major.parse().ok()?, minor: minor.parse().ok()? }));
        if device.is_none() {
            continue;
        }
        let mut sum = 0u64;
        for (key, operation) in keys.into_iter().zip([Operation::Read, Operation::Write, Operation::Discard]) {
            let value = fields.clone().find_map(|field| field.strip_prefix(key)?.parse().ok()).unwrap_or(0);
            counters.push(Counter { device, operation: Some(operation), value });
            sum = sum.saturating_add(value);
        }
        counters.push(total(device, sum));
        all = all.saturating_add(sum);
    }
    counters.push(total(None, all));
    counters
}

impl Blkio<'_> {
    /// The numbers of a file such as `blkio.throttle.io_serviced`. Version 2 has those of throttling in `io.stat`.
    pub fn counters(self, file: &str) -> Result<Vec<Counter>, CgroupError> {
        if self.0.version() == Version::V2 {
            let keys = if file.ends_with("bytes") { ["rbytes=", "wbytes=", "dbytes="] } else { ["rios=", "wios=", "dios="] };
            return Ok(io_stat(&self.0.read("io.stat")?, keys));
        }
        let text = self.0.read(file)?;
        text.lines().map(|line| counter(line).ok_or_else(|| self.0.unexpected(file, line))).collect()
    }
}
