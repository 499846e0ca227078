//! `blkio`: what containers read from and write to disks. Nothing is limited.
//!
//! Kernels from 5.0 on have no CFQ scheduler, for which upstream gives no statistics at all. Here there are those of
//! throttling then.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/blkio.cpp`.

use std::collections::BTreeMap;

use linux::cgroups::{self, Cgroup, Counter, Device, Operation};
use proto::mesos::cgroup_info::blkio::{self, Statistics, Value, cfq, throttling};
use proto::mesos::{ResourceStatistics, device};

use super::subsystem::Subsystem;

use crate::error::Error;
use crate::ContainerId;

/// The controller.
#[derive(Debug)]
pub struct Blkio;

fn value(counter: &Counter) -> Value {
    let operation = match counter.operation {
        None => blkio::Operation::Unknown,
        Some(Operation::Total) => blkio::Operation::Total,
        Some(Operation::Read) => blkio::Operation::Read,
        Some(Operation::Write) => blkio::Operation::Write,
        Some(Operation::Sync) => blkio::Operation::Sync,
        Some(Operation::Async) => blkio::Operation::Async,
        Some(Operation::Discard) => blkio::Operation::Discard,
    };
    Value { op: Some(operation as i32), value: Some(counter.value) }
}

fn number(device: Option<Device>) -> Option<device::Number> {
    device.map(|device| device::Number { major_number: device.major, minor_number: device.minor })
}

/// The totals, which have no device, come last.
fn by_device<S: Default>(
    files: &[(&str, fn(&mut S, &Counter))],
    read: impl Fn(&str) -> Result<Vec<Counter>, Error>,
    set_device: fn(&mut S, Option<device::Number>),
) -> Result<Vec<S>, Error> {
    let (mut devices, mut total): (BTreeMap<Device, S>, S) = Default::default();
    for (file, add) in files {
        for counter in read(file)? {
            let statistics = match counter.device {
                Some(device) => devices.entry(device).or_default(),
                None => &mut total,
            };
            add(statistics, &counter);
        }
    }
    let devices = devices.into_iter().map(|(device, mut statistics)| {
        set_device(&mut statistics, number(Some(device)));
        statistics
    });
    Ok(devices.chain([total]).collect())
}

const THROTTLING: [(&str, fn(&mut throttling::Statistics, &Counter)); 2] = [
    ("blkio.throttle.io_serviced", |all, counter| all.io_serviced.push(value(counter))),
    ("blkio.throttle.io_service_bytes", |all, counter| all.io_service_bytes.push(value(counter))),
];

const CFQ: [(&str, fn(&mut cfq::Statistics, &Counter)); 8] = [
    ("time", |all, counter| all.time = Some(counter.value)),
    ("sectors", |all, counter| all.sectors = Some(counter.value)),
    ("io_service_bytes", |all, counter| all.io_service_bytes.push(value(counter))),
    ("io_serviced", |all, counter| all.io_serviced.push(value(counter))),
    ("io_service_time", |all, counter| all.io_service_time.push(value(counter))),
    ("io_wait_time", |all, counter| all.io_wait_time.push(value(counter))),
    ("io_merged", |all, counter| all.io_merged.push(value(counter))),
    ("io_queued", |all, counter| all.io_queued.push(value(counter))),
];

fn statistics(cgroup: &Cgroup) -> Result<Statistics, Error> {
    let read = |file: &str| cgroups::Blkio(cgroup).counters(file).map_err(Error::from);
    let scheduler = |suffix: &str| {
        by_device(&CFQ, |name| read(&format!("blkio.{name}{suffix}")), |all, device| all.device = device)
    };
    let cfq = cgroup.has("blkio.io_queued");
    Ok(Statistics {
        cfq: if cfq { scheduler("")? } else { Vec::new() },
        cfq_recursive: if cfq { scheduler("_recursive")? } else { Vec::new() },
        throttling: by_device(&THROTTLING, read, |all, device| all.device = device)?,
    })
}

impl Subsystem for Blkio {
    fn name(&self) -> &'static str {
        "blkio"
    }

    fn usage(&self, _: &ContainerId, cgroup: &Cgroup, _: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        let blkio_statistics = Some(statistics(cgroup)?);
        Ok(ResourceStatistics { blkio_statistics, ..ResourceStatistics::default() })
    }
}
