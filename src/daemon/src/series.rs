//! What each daemon tells Prometheus of itself: its build, its process, its log, its last reload.

use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use libprocess::http::Request;
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::Kind::{Counter, Gauge};
use libprocess::metrics::exposition::{Exposition, Labels, identifier};
use nix::sys::resource::{Resource, getrlimit};
use procfs::FromRead;
use procfs::process::Stat;

/// Adds them.
pub fn install(metrics: &Metrics) {
    let started = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs_f64();
    let build = crate::build_version();
    let build = Labels::new([
        ("version", build.version),
        ("release", logging::version::RELEASE.to_owned()),
        ("revision", build.git_sha.unwrap_or_default()),
        ("build_date", build.build_date),
    ]);
    metrics.collector(None, move |_, all| {
        all.family(
            "mesos_build_info",
            Gauge,
            "Always 1; the labels say what runs.",
        )
        .set(build.clone(), 1.0);
        let reloaded = crate::reload::SUCCEEDED.load(Ordering::Relaxed);
        for (name, kind, help, value) in [
            (
                "mesos_config_last_reload_successful",
                Gauge,
                "0 if a file was refused at the last SIGHUP, else 1.",
                f64::from(reloaded),
            ),
            (
                "mesos_log_lines_lost_total",
                Counter,
                "Log lines that were dropped or could not be written.",
                logging::lost_lines() as f64,
            ),
            (
                "mesos_time_seconds",
                Gauge,
                "The daemon's clock, in seconds since 1970.",
                crate::vitals::time(),
            ),
            (
                "process_start_time_seconds",
                Gauge,
                "When the daemon started, in seconds since 1970.",
                started,
            ),
        ] {
            all.family(name, kind, help).set(Labels::default(), value);
        }
        process(all);
    });
}

/// What cannot be read is left out.
fn process(all: &mut Exposition) {
    let stat = Stat::from_file("/proc/self/stat").ok();
    let field = |read: fn(&Stat) -> u64| stat.as_ref().map(|stat| read(stat) as f64);
    let seconds =
        || Some(field(|stat| stat.utime + stat.stime)? / procfs::ticks_per_second() as f64);
    let resident = || field(|stat| stat.rss * procfs::page_size());
    let limit = |resource| getrlimit(resource).ok().map(|(soft, _)| soft as f64);
    let open = std::fs::read_dir("/proc/self/fd")
        .ok()
        .map(|entries| entries.count() as f64);
    for (name, kind, help, value) in [
        (
            "cpu_seconds_total",
            Counter,
            "CPU time, user and system, in seconds.",
            seconds(),
        ),
        (
            "resident_memory_bytes",
            Gauge,
            "Resident memory, in bytes.",
            resident(),
        ),
        (
            "virtual_memory_bytes",
            Gauge,
            "Virtual memory, in bytes.",
            field(|stat| stat.vsize),
        ),
        (
            "virtual_memory_max_bytes",
            Gauge,
            "Limit of virtual memory, in bytes.",
            limit(Resource::RLIMIT_AS),
        ),
        (
            "threads",
            Gauge,
            "Threads.",
            field(|stat| stat.num_threads.unsigned_abs()),
        ),
        ("open_fds", Gauge, "Open files and connections.", open),
        (
            "max_fds",
            Gauge,
            "Limit of open files and connections.",
            limit(Resource::RLIMIT_NOFILE),
        ),
    ] {
        if let Some(value) = value {
            all.family(&format!("process_{name}"), kind, help)
                .set(Labels::default(), value);
        }
    }
}

/// The attributes or task labels that a scrape wants as labels: `?attributes=rack,zone`.
pub struct Wanted(Vec<String>);

impl Wanted {
    /// Those that this parameter names.
    pub fn by(request: &Request, parameter: &str) -> Self {
        let names = request
            .query
            .get(parameter)
            .unwrap_or_default()
            .split(',')
            .map(str::trim);
        Self(
            names
                .filter(|name| !name.is_empty())
                .map(identifier)
                .collect(),
        )
    }

    /// Whether none is.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this one is.
    pub fn has(&self, name: &str) -> bool {
        !self.is_empty() && self.0.contains(&identifier(name))
    }

    /// Adds `mesos_slave_attributes` for one agent, if any are wanted. On masters the agent has the label `slave`.
    pub fn add_attributes(
        &self,
        all: &mut Exposition,
        slave: Option<String>,
        attributes: &[proto::mesos::Attribute],
    ) {
        if self.is_empty() {
            return;
        }
        let chosen = attributes
            .iter()
            .filter(|attribute| self.has(&attribute.name))
            .filter_map(|attribute| {
                let text = attribute.text.as_ref().map(|text| text.value.clone());
                Some((
                    attribute.name.as_str(),
                    text.or_else(|| attribute.scalar.map(|scalar| scalar.value.to_string()))?,
                ))
            });
        let labels = Labels::new(slave.map(|pid| ("slave", pid)).into_iter().chain(chosen));
        all.family(
            "mesos_slave_attributes",
            Gauge,
            "Always 1; the labels are attributes of the agent.",
        )
        .set(labels, 1.0);
    }
}
