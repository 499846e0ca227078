//! From results of a health check to health.

use std::time::Instant;

use launch::{info, wait_status, warning};
use proto::mesos::{CheckStatusInfo, HealthCheck, check_info};
use stout::Duration;

use super::blockage::Blockage;
use super::checker::Outcome;
use crate::hung_sandbox::Mark;

/// What the task's state of health is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verdict {
    /// Whether it is well.
    pub healthy: bool,
    /// Whether it was ill often enough.
    pub kill: bool,
}

/// The record of one task.
#[derive(Debug)]
pub struct Health {
    start: Instant,
    grace: Duration,
    limit: u32,
    /// Whether it never was well.
    initializing: bool,
    /// The last verdict.
    is_healthy: Option<bool>,
    failures: u32,
}

impl Health {
    /// A task that started now.
    pub fn new(now: Instant, check: &HealthCheck) -> Health {
        let grace = Duration::from_secs_f64(check.grace_period_seconds()).unwrap_or(Duration::ZERO);
        Health { start: now, grace, limit: check.consecutive_failures(), initializing: true, is_healthy: None, failures: 0 }
    }

    /// Takes a result; gives a verdict if the task's health is news. `subject` names the check and its task.
    pub fn judge(&mut self, now: Instant, outcome: Outcome, subject: &str, blockage: &mut Blockage) -> Option<Verdict> {
        let Err(why) = outcome.and_then(|status| interpret(&status)) else {
            blockage.succeeded();
            self.initializing = false;
            self.failures = 0;
            let was_healthy = self.is_healthy.replace(true) == Some(true);
            return (!was_healthy).then_some(Verdict { healthy: true, kill: false });
        };

        // The line comes first, because a disk that has stalled shows only in a write that hangs.
        warning!("{subject} failed: {why}");
        let is_excused = blockage.excuses(Mark::request);
        if self.is_in_grace_period(now) {
            info!("Ignoring failure of {subject}: still in grace period");
            return None;
        }
        if is_excused {
            return self.excuse(now, subject);
        }

        self.failures += 1;
        warning!("{subject} failed {} times consecutively", self.failures);
        self.is_healthy = Some(false);
        Some(Verdict { healthy: false, kill: self.failures >= self.limit })
    }

    /// Takes a failure that does not count. It is reported unless the last verdict was bad already,
    /// because frameworks such as Marathon count such statuses, and kill the task themselves.
    pub fn excuse(&mut self, now: Instant, subject: &str) -> Option<Verdict> {
        if self.is_in_grace_period(now) || self.is_healthy.replace(false) == Some(false) {
            return None;
        }
        warning!("Not counting failures of {subject} while the sandbox takes no writes");
        Some(Verdict { healthy: false, kill: false })
    }

    /// The grace period begins again.
    pub fn restart(&mut self, now: Instant) {
        self.start = now;
    }

    fn is_in_grace_period(&self, now: Instant) -> bool {
        self.initializing && self.grace > Duration::ZERO && now - self.start <= self.grace.to_std()
    }
}

fn interpret(status: &CheckStatusInfo) -> Result<(), String> {
    match status.r#type() {
        check_info::Type::Command => match status.command.as_ref().map_or(0, |command| command.exit_code()) {
            0 => Ok(()),
            code => Err(format!("Command {}", wait_status::describe(wait_status::from_exit_code(code)))),
        },
        check_info::Type::Http => match status.http.as_ref().map_or(0, |http| http.status_code()) {
            200..400 => Ok(()),
            code => Err(format!("Unexpected HTTP response code: {code}")),
        },
        check_info::Type::Tcp if !status.tcp.as_ref().is_some_and(|tcp| tcp.succeeded()) => {
            Err("TCP connection failed".to_owned())
        }
        check_info::Type::Tcp | check_info::Type::Unknown => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ILL: Verdict = Verdict { healthy: false, kill: false };
    const WELL: Verdict = Verdict { healthy: true, kill: false };

    fn exit(code: i32) -> Outcome {
        let text = format!(r#"{{"type":"COMMAND","command":{{"exit_code":{code}}}}}"#);
        Ok(proto::json::from_str(text.as_bytes()).unwrap())
    }

    fn health(start: Instant, grace: f64, limit: u32) -> Health {
        let check = HealthCheck {
            grace_period_seconds: Some(grace),
            consecutive_failures: Some(limit),
            ..HealthCheck::default()
        };
        Health::new(start, &check)
    }

    #[test]
    fn good_health_is_news_once_and_after_bad() {
        let now = Instant::now();
        let mut health = health(now, 0.0, 3);
        let mut judge = |outcome| health.judge(now, outcome, "check", &mut Blockage::default());
        assert_eq!(judge(exit(0)), Some(WELL));
        assert_eq!(judge(exit(0)), None);
        assert_eq!(judge(exit(1)), Some(ILL));
        assert_eq!(judge(Err("timed out".to_owned())), Some(ILL));
        assert_eq!(judge(exit(0)), Some(WELL));
    }

    // upstream: HealthCheckTest.ConsecutiveFailures
    #[test]
    fn a_task_that_fails_often_enough_in_a_row_is_killed() {
        let now = Instant::now();
        let mut health = health(now, 0.0, 3);
        let mut judge = |code| health.judge(now, exit(code), "check", &mut Blockage::default());
        assert_eq!([judge(1), judge(1), judge(1)], [Some(ILL), Some(ILL), Some(Verdict { healthy: false, kill: true })]);
    }

    #[test]
    fn a_sandbox_that_hangs_gives_one_report_for_each_relapse_and_no_kill() {
        let now = Instant::now();
        let (mut health, mut blockage, frozen) = (health(now, 0.0, 1), Blockage::default(), Mark::default());
        blockage.excuses(|| frozen.clone());
        let mut judge = |code| {
            blockage.begin_attempt();
            health.judge(now, exit(code), "check", &mut blockage)
        };
        assert_eq!([0, 1, 1].map(&mut judge), [Some(WELL), Some(ILL), None]);
        assert_eq!([0, 1, 1].map(&mut judge), [Some(WELL), Some(ILL), None]);

        frozen.set_written();
        assert_eq!(judge(1), Some(Verdict { healthy: false, kill: true }));
    }

    // upstream: HealthCheckTest.GracePeriod
    #[test]
    fn failures_before_the_first_success_do_not_count_in_the_grace_period() {
        let start = Instant::now();
        let later = |seconds| start + std::time::Duration::from_secs(seconds);
        let mut health = health(start, 10.0, 1);
        let mut judge = |at, code| health.judge(at, exit(code), "check", &mut Blockage::default());
        assert_eq!(judge(later(9), 1), None);
        assert_eq!(judge(later(9), 0), Some(WELL));
        assert_eq!(judge(later(9), 1), Some(Verdict { healthy: false, kill: true }));
    }
}
