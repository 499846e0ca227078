//! `perf_event`: what the program `perf` counts in containers, for the events in `--perf_events`. Without events containers
//! have a cgroup that the operator can point `perf` at.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/perf_event.cpp`, `src/linux/perf.cpp`.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use linux::cgroups::Cgroup;
use proto::json::{Number, Value};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{PerfStatistics, ResourceStatistics};

use super::subsystem::Subsystem;
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::{PerfSampling, Settings, path};

/// The controller.
#[derive(Debug)]
pub struct PerfEvent {
    root: String,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    /// The last sample of each container, with its cgroup.
    samples: Mutex<HashMap<ContainerId, (PathBuf, PerfStatistics)>>,
    /// Wakes the sampling thread when the controller goes.
    ended: Condvar,
}

impl Shared {
    fn samples(&self) -> MutexGuard<'_, HashMap<ContainerId, (PathBuf, PerfStatistics)>> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PerfEvent {
    fn drop(&mut self) {
        self.shared.ended.notify_all();
    }
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// Runs `perf` with these arguments and gives its output.
fn perf(arguments: &[String]) -> Result<String, String> {
    let output = crate::host::program::call("perf").args(arguments).run();
    let output = output.map_err(|error| format!("Failed to launch perf process: {error}"))?;
    if !output.status.success() {
        return Err(format!("Failed to execute perf: {}: {}", output.status, output.stderr.lines().next().unwrap_or_default()));
    }
    Ok(output.text())
}

/// The events of one or more cgroups as arguments.
fn arguments<'a>(sampling: &PerfSampling, cgroups: impl IntoIterator<Item = &'a Path> + Clone) -> Vec<String> {
    let duration = sampling.duration.as_secs_f64().to_string();
    let general = ["stat", "--all-cpus", "--field-separator", ",", "--log-fd", "1"].map(str::to_owned);
    let events = sampling.events.iter().flat_map(|event| {
        cgroups.clone().into_iter().flat_map(move |cgroup| {
            let cgroup = cgroup.to_string_lossy().into_owned();
            ["--event".to_owned(), event.clone(), "--cgroup".to_owned(), cgroup]
        })
    });
    general.into_iter().chain(events).chain(["--".to_owned(), "sleep".to_owned(), duration]).collect()
}

/// One line for each event of each cgroup: `value,unit,event,cgroup,...`.
fn parse(output: &str, timestamp: f64, duration: Duration) -> Result<HashMap<PathBuf, PerfStatistics>, String> {
    let mut found: HashMap<PathBuf, BTreeMap<String, Value>> = HashMap::new();
    for line in output.lines().filter(|line| !line.is_empty()) {
        let wrong = |why: &str| format!("Failed to parse perf sample line '{line}': {why}");
        let fields: Vec<&str> = line.split(',').collect();
        let (value, event, cgroup) = match fields.as_slice() {
            [value, event, cgroup] => (value, event, cgroup),
            [value, _, event, cgroup, ..] => (value, event, cgroup),
            _ => return Err(wrong("Unexpected number of fields")),
        };
        // Lines without event are more about the one before.
        if event.is_empty() || *value == "<not supported>" {
            continue;
        }
        let number = match *value {
            "<not counted>" => Number::Unsigned(0),
            text if text.contains('.') => Number::Floating(text.parse().map_err(|_| wrong("not a number"))?),
            text => Number::Unsigned(text.parse().map_err(|_| wrong("not a number"))?),
        };
        let name = event.to_ascii_lowercase().replace('-', "_");
        found.entry(PathBuf::from(cgroup)).or_default().insert(name, Value::Number(number));
    }
    let samples = found.into_iter().map(|(cgroup, mut fields)| {
        fields.insert("timestamp".to_owned(), Value::Number(Number::Floating(timestamp)));
        fields.insert("duration".to_owned(), Value::Number(Number::Floating(duration.as_secs_f64())));
        let sample = proto::json::from_value(&Value::Object(fields));
        sample.map(|sample| (cgroup, sample)).map_err(|error| error.to_string())
    });
    samples.collect()
}

fn sample(shared: &Shared, sampling: &PerfSampling) -> Result<(), String> {
    let cgroups: Vec<PathBuf> = shared.samples().values().map(|(cgroup, _)| cgroup.clone()).collect();
    if cgroups.is_empty() {
        return Ok(());
    }
    let timestamp = now();
    let output = perf(&arguments(sampling, cgroups.iter().map(PathBuf::as_path)))?;
    let mut found = parse(&output, timestamp, sampling.duration)?;
    for (cgroup, last) in shared.samples().values_mut() {
        *last = found.remove(cgroup).unwrap_or_else(|| last.clone());
    }
    Ok(())
}

/// Samples until the controller is gone.
fn keep_sampling(shared: &Weak<Shared>, sampling: &PerfSampling) {
    while let Some(shared) = shared.upgrade() {
        let next = Instant::now() + sampling.interval;
        if let Err(error) = sample(&shared, sampling) {
            tracing::error!("Failed to get the perf sample: {error}");
        }
        let left = next.saturating_duration_since(Instant::now());
        let samples = shared.samples();
        // Woken early only at the end; then nobody else has `shared`.
        drop(shared.ended.wait_timeout(samples, left));
    }
}

/// A sample must end before the next one begins.
pub fn check_times(sampling: &crate::host::cgroups::PerfSampling) -> Result<(), String> {
    let (duration, interval) = (sampling.duration, sampling.interval);
    if duration > interval {
        return Err(format!("Sampling perf for duration ({duration:?}) > interval ({interval:?}) is not supported."));
    }
    Ok(())
}

impl PerfEvent {
    /// Tries the events that the operator wants.
    pub fn new(settings: &Settings) -> Result<PerfEvent, String> {
        let shared = Arc::new(Shared::default());
        if let Some(sampling) = settings.perf.clone() {
            perf(&["--version".to_owned()]).map_err(|_| "Perf is not supported")?;
            check_times(&sampling)?;
            let events = sampling.events.iter().flat_map(|event| ["--event".to_owned(), event.clone()]);
            let trial: Vec<String> = ["stat".to_owned()].into_iter().chain(events).chain(["true".to_owned()]).collect();
            perf(&trial).map_err(|_| format!("Invalid perf events: {{ {} }}", sampling.events.join(", ")))?;
            let own = Arc::downgrade(&shared);
            let thread = std::thread::Builder::new().name("perf".to_owned());
            thread
                .spawn(move || keep_sampling(&own, &sampling))
                .map_err(|error| format!("Failed to start a thread: {}", stout::strerror(&error)))?;
        }
        Ok(PerfEvent { root: settings.root.clone(), shared })
    }

    fn begin(&self, id: &ContainerId) {
        let none = PerfStatistics { timestamp: now(), duration: 0.0, ..PerfStatistics::default() };
        self.shared.samples().insert(id.clone(), (path(&self.root, id), none));
    }
}

impl Subsystem for PerfEvent {
    fn name(&self) -> &'static str {
        "perf_event"
    }

    fn recover(&self, id: &ContainerId, _: &Cgroup) -> Result<(), Error> {
        self.begin(id);
        Ok(())
    }

    fn prepare(&self, id: &ContainerId, _: &Cgroup, _: &ContainerConfig) -> Result<(), Error> {
        self.begin(id);
        Ok(())
    }

    fn usage(&self, id: &ContainerId, _: &Cgroup, _: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        let perf = self.shared.samples().get(id).map(|(_, last)| last.clone()).ok_or_else(|| Error::unknown_container("Unknown container"))?;
        Ok(ResourceStatistics { perf: Some(perf), ..ResourceStatistics::default() })
    }

    fn cleanup(&self, id: &ContainerId) {
        self.shared.samples().remove(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: PerfTest.Parse
    #[test]
    fn lines_of_perf_become_statistics_of_each_cgroup() {
        let output = "12.5,msec,task-clock,mesos/a,1,100.00,0.1,CPUs utilized\n\
                      7,,context-switches,mesos/a,1,100.00,,\n,,,,,,2.0,more\n<not supported>,,cycles,mesos/a,0,100.00,,\n\
                      <not counted>,,context-switches,mesos/b,0,0.00,,\n";
        let found = parse(output, 3.0, Duration::from_secs(1)).unwrap();
        let a = &found[Path::new("mesos/a")];
        assert_eq!((a.task_clock, a.context_switches, a.cycles, a.duration), (Some(12.5), Some(7), None, 1.0));
        assert_eq!(found[Path::new("mesos/b")].context_switches, Some(0));
        assert!(parse("x,,cycles,a", 0.0, Duration::ZERO).unwrap_err().contains("not a number"));
    }
}
