//! The last minute of each plug-in, sampled from its metrics.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Kind, Labels};
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(1);
const SAMPLES: usize = 60;

/// A restart may take this many seconds, and the first start as long as the supervisor allows.
const RESTART_SECONDS: u64 = 10;
const FIRST_START_SECONDS: u64 = 60;

/// Fewer restarts or timeouts than this are not reported.
const REPEATED: f64 = 3.0;

#[derive(Clone, Copy, Default)]
struct Sample {
    up: bool,
    starts: f64,
    timeouts: f64,
}

#[derive(Default)]
struct History {
    samples: VecDeque<Sample>,
    seconds_down: u64,
}

impl History {
    /// Adds a sample, and describes what is wrong with the plug-in.
    fn add(&mut self, now: Sample) -> Option<String> {
        self.seconds_down = if now.up { 0 } else { self.seconds_down + 1 };
        if self.samples.len() == SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(now);
        let (oldest, down) = (self.samples.front()?, self.seconds_down);
        let restarts = now.starts - oldest.starts.max(1.0);
        let timeouts = now.timeouts - oldest.timeouts;
        if now.starts == 0.0 {
            (down >= FIRST_START_SECONDS).then(|| format!("has not started in {down} s"))
        } else if down >= RESTART_SECONDS {
            Some(format!("has been down for {down} s"))
        } else if timeouts >= REPEATED {
            Some(format!("missed {timeouts} deadlines within a minute"))
        } else {
            (restarts >= REPEATED).then(|| format!("restarted {restarts} times within a minute"))
        }
    }
}

fn sample(host: &plugins::Host) -> BTreeMap<String, Sample> {
    let metrics: BTreeMap<_, _> = host.metrics().into_iter().collect();
    let modules = metrics
        .keys()
        .filter_map(|name| name.strip_prefix("plugins/")?.strip_suffix("/starts"));
    let sample_of = |module: &str| {
        let value = |name| metrics.get(&format!("plugins/{module}/{name}")).copied();
        let sample = Sample {
            up: value("up")? > 0.0,
            starts: value("starts")?,
            timeouts: value("errors/timeout")?,
        };
        Some((module.to_owned(), sample))
    };
    modules.filter_map(sample_of).collect()
}

/// An outage must not hide that launches go unchecked: upgrades cause both at once.
fn describe(outage: Option<String>, missing_methods: Option<String>) -> Option<String> {
    match (outage, missing_methods) {
        (Some(outage), Some(missing)) => Some(format!("{outage}, and {missing}")),
        (outage, missing) => outage.or(missing),
    }
}

/// The plug-ins of this daemon that do not work.
#[derive(Clone)]
pub struct Outages(Arc<watch::Sender<BTreeMap<String, String>>>);

impl Outages {
    /// Starts sampling, and adds the series `mesos_plugins_failing`.
    pub fn watch(host: &plugins::Host, metrics: &Metrics) -> Self {
        let outages = Self(Arc::default());
        if !host.is_empty() {
            tokio::spawn(outages.clone().follow(host.clone()));
        }
        let counted = outages.clone();
        metrics.collector(None, move |_, all| {
            let help = "Plug-ins that are down, keep restarting, keep missing deadlines or lack a mandatory method.";
            all.family("mesos_plugins_failing", Kind::Gauge, help)
                .set(Labels::default(), counted.0.borrow().len() as f64);
        });
        outages
    }

    /// What is wrong, by module.
    pub fn current(&self) -> BTreeMap<String, String> {
        self.0.borrow().clone()
    }

    async fn follow(self, host: plugins::Host) {
        let mut histories = BTreeMap::<String, History>::new();
        loop {
            let failing = sample(&host).into_iter().filter_map(|(module, sample)| {
                let outage = histories.entry(module.clone()).or_default().add(sample);
                let problems = describe(outage, host.missing_methods(&module))?;
                Some((module, problems))
            });
            self.0.send_replace(failing.collect());
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is a number of seconds, whether the plug-in is up, and its starts so far.
    fn after(steps: &[(usize, bool, u8)]) -> Option<String> {
        let mut history = History::default();
        let samples = steps.iter().flat_map(|&(seconds, up, starts)| {
            let sample = Sample {
                up,
                starts: starts.into(),
                timeouts: 0.0,
            };
            std::iter::repeat_n(sample, seconds)
        });
        samples.fold(None, |_, sample| history.add(sample))
    }

    #[test]
    fn a_slow_start_and_one_restart_are_no_outage() {
        assert_eq!(after(&[(50, false, 0)]), None);
        assert_eq!(after(&[(5, false, 0), (5, true, 1), (9, false, 1)]), None);
    }

    #[test]
    fn an_outage_ends_with_the_next_start() {
        let down = after(&[(5, true, 1), (12, false, 1)]);
        assert_eq!(down.as_deref(), Some("has been down for 12 s"));
        assert_eq!(after(&[(5, true, 1), (12, false, 1), (1, true, 2)]), None);
    }

    #[test]
    fn restarts_do_not_hide_a_missing_method() {
        let restarts = after(&[(5, true, 1), (5, true, 4)]);
        let missing = Some("lacks a method".to_owned());

        assert_eq!(
            describe(restarts, missing.clone()).as_deref(),
            Some("restarted 3 times within a minute, and lacks a method")
        );
        assert_eq!(describe(None, missing.clone()), missing);
    }

    #[test]
    fn restarts_count_for_a_minute() {
        let looping = after(&[(5, true, 1), (59, true, 4)]);
        assert_eq!(
            looping.as_deref(),
            Some("restarted 3 times within a minute")
        );
        assert_eq!(after(&[(5, true, 1), (60, true, 4)]), None);
    }
}
