//! The built-in QoS controller, which ends revocable executors while the machine's load is too high.
//!
//! Upstream: `src/slave/qos_controllers/load.cpp`.

use std::time::Duration;

use agent_core::Event;
use daemon::modules::Parameters;

use crate::shell::{Input, Inputs};

/// How often the load is looked at: the kernel computes it that often.
const LOAD_INTERVAL: Duration = Duration::from_secs(5);

/// `--qos_controller`: how busy this machine may be, by its average load of 5 and of 15 minutes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LoadLimits {
    five: Option<f64>,
    fifteen: Option<f64>,
    interval: Duration,
}

impl LoadLimits {
    /// Reads the module's parameters. `interval` is `--qos_correction_interval_min`.
    pub fn new(parameters: Parameters, interval: Duration) -> Result<LoadLimits, String> {
        let interval = interval.max(LOAD_INTERVAL);
        let mut limits = LoadLimits {
            five: None,
            fifteen: None,
            interval,
        };
        for (key, value) in parameters {
            let limit = match key.as_str() {
                "load_threshold_5min" => &mut limits.five,
                "load_threshold_15min" => &mut limits.fifteen,
                _ => continue,
            };
            *limit = Some(
                value
                    .parse()
                    .map_err(|_| format!("'{value}' of '{key}' is not a number"))?,
            );
        }
        Ok(limits)
    }

    /// Whether what `/proc/loadavg` says is too much.
    fn exceeded(&self, load: &str) -> bool {
        let averages: Vec<f64> = load
            .split_whitespace()
            .take(3)
            .filter_map(|average| average.parse().ok())
            .collect();
        let above = |at: usize, limit: Option<f64>| {
            averages
                .get(at)
                .zip(limit)
                .is_some_and(|(load, limit)| *load > limit)
        };
        above(1, self.five) || above(2, self.fifteen)
    }

    /// Tells the agent whenever the machine is too busy, as long as there is one.
    pub async fn watch(self, agent: Inputs) {
        let mut interval = tokio::time::interval(self.interval);
        while !agent.is_closed() {
            interval.tick().await;
            match std::fs::read_to_string("/proc/loadavg") {
                Ok(load) if self.exceeded(&load) => {
                    tracing::info!(
                        "The load average {} exceeds a threshold of the QoS controller",
                        load.trim()
                    );
                    let _ = agent.send(Input::Event(Event::Overloaded)).await;
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::error!("Failed to fetch system load: {}", stout::strerror(&error))
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_average_above_its_limit_is_too_much() {
        let limits = LoadLimits::new(
            vec![("load_threshold_5min".to_owned(), "3.5".to_owned())],
            Duration::ZERO,
        )
        .unwrap();
        assert!(limits.exceeded("0.00 3.51 0.00 1/234 5678"));
        assert!(!limits.exceeded("9.99 3.50 9.99 1/234 5678"));
        assert!(!limits.exceeded("nonsense"));
    }
}
