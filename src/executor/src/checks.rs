//! Checks and health checks of one task.
//!
//! Where a command runs is the [`Place`]; TCP and HTTP checks connect to the loopback interface. HTTPS, redirects and
//! unusual responses are left to `curl`, which upstream uses for every HTTP check.
//! A result of a check is reported when it differs from the one before, health when it becomes good and whenever
//! it is bad.
//!
//! Upstream: `src/checks/{checker,checker_process,health_checker}.cpp`.

mod blockage;
mod checker;
mod docker_exec;
mod health;
mod http;
mod output;
mod pause;
mod probe;
mod session;
mod session_output;
mod spec;

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use docker::Docker;
use launch::{error, warning};
use proto::mesos::{CheckStatusInfo, ContainerId, TaskInfo};

use crate::agent_api::AgentApi;
pub use crate::helper::ImageTask;
use crate::net::{Interest, Ready};
use checker::{Checker, Finding};
use health::Health;
pub(crate) use pause::Pause;
use spec::Spec;

/// Where the commands of checks run.
#[derive(Debug, Clone)]
pub enum Place {
    /// In this process's container.
    Here {
        /// Variables, besides the check's own.
        environment: BTreeMap<String, String>,
    },
    /// In the image of the task.
    Image(Box<ImageTask>),
    /// In containers that the agent starts within that of the task.
    Nested {
        /// Who starts them.
        agent: AgentApi,
        /// The task's.
        container: ContainerId,
    },
    /// In a container of docker.
    Docker {
        /// How to talk to it.
        docker: Docker,
        /// The container's name.
        container: String,
        /// Variables for docker's program.
        environment: BTreeMap<String, String>,
        /// The container's network namespace.
        network: Option<Arc<File>>,
        /// The numbers of the task's user and group.
        user: (u32, u32),
    },
}

impl Place {
    /// The user and the group that connections are made as, if this process is root and the task is not.
    fn user(&self) -> Option<(u32, u32)> {
        let user = match self {
            Place::Docker { user, .. } => *user,
            Place::Image(task) => task.user,
            Place::Here { .. } | Place::Nested { .. } => return None,
        };
        (user.0 != 0 && nix::unistd::geteuid().is_root() && guards::Guard::CheckUser.is_on()).then_some(user)
    }

    /// The user that connections are made as.
    fn uid(&self) -> u32 {
        self.user().map_or_else(|| nix::unistd::geteuid().as_raw(), |(uid, _)| uid)
    }

    /// Where connections are made from, if that is not this process's network.
    fn network(&self) -> Option<&Arc<File>> {
        match self {
            Place::Docker { network, .. } => network.as_ref(),
            Place::Here { .. } | Place::Image(_) | Place::Nested { .. } => None,
        }
    }
}

/// What is news.
#[derive(Debug, Clone, PartialEq)]
pub enum Report {
    /// The task's check has a new result.
    Check(Box<CheckStatusInfo>),
    /// The task's health changed or is still bad.
    Health {
        /// Whether it is well.
        healthy: bool,
        /// Whether it was ill often enough.
        kill: bool,
    },
}

/// The checks of one task.
#[derive(Default)]
pub struct Checks {
    check: Option<(Checker, CheckStatusInfo)>,
    health: Option<(Checker, Health)>,
    /// Whether an obstacle has lasted long enough for a status.
    is_pause_notable: bool,
}

impl Checks {
    /// Starts what the task asks for. A check that makes no sense is logged, and the task runs without it.
    pub fn start(&mut self, now: Instant, task: &TaskInfo, place: &Place) {
        let task_id = &task.task_id.value;
        match task.check.as_ref().map(Spec::of_check) {
            Some(Ok(spec)) => {
                let empty = spec.empty_status();
                self.check = Some((Checker::new(now, spec, task_id, place), empty));
            }
            Some(Err(why)) => error!("Failed to create checker: {why}"),
            None => {}
        }
        match task.health_check.as_ref().map(|check| (Spec::of_health_check(check), check)) {
            Some((Ok(spec), check)) => {
                let health = Health::new(now, check);
                self.health = Some((Checker::new(now, spec, task_id, place), health));
            }
            Some((Err(why), _)) => error!("Failed to create health checker: {why}"),
            None => {}
        }
    }

    /// Ends all checking.
    pub fn stop(&mut self) {
        *self = Checks::default();
    }

    /// Ends what is under way, and checks nothing until [`Checks::resume`].
    pub fn pause(&mut self) {
        self.each(Checker::pause);
    }

    /// As [`Checks::pause`], but only for checks that run a command.
    pub(crate) fn pause_commands(&mut self, now: Instant, why: &str) {
        self.each(|checker| {
            if checker.is_command() {
                checker.pause();
                checker.note_obstacle(now, why.to_owned());
            }
        });
    }

    /// Ends [`Checks::pause_commands`] for a task that starts only now, so that its delay and its
    /// grace period begin again.
    pub(crate) fn restart_commands(&mut self, now: Instant) {
        self.each(|checker| {
            if checker.is_command() {
                checker.restart(now);
            }
        });
        if let Some((_, health)) = self.health.as_mut().filter(|(checker, _)| checker.is_command()) {
            health.restart(now);
        }
    }

    /// TCP checks connect to what `route` gives for their port, if that is anything.
    pub(crate) fn redirect_tcp(&mut self, route: impl Fn(u16) -> Option<SocketAddr>) {
        self.each(|checker| checker.redirect_tcp(&route));
    }

    /// The message for the task's statuses while its command checks cannot run.
    pub(crate) fn pause_message(&self) -> Option<String> {
        let obstacle = self.obstacle().filter(|_| self.is_pause_notable)?;
        Some(format!("The task's command checks are paused: {}", obstacle.why))
    }

    fn pause_notable_at(&self) -> Option<Instant> {
        self.obstacle().map(|obstacle| obstacle.since + pause::NOTABLE_PAUSE)
    }

    /// What has kept a check from running for the longest time, if anything does.
    fn obstacle(&self) -> Option<&checker::Obstacle> {
        self.checkers().filter_map(Checker::obstacle).min_by_key(|obstacle| obstacle.since)
    }

    /// Checks again, at once.
    pub fn resume(&mut self, now: Instant) {
        self.each(|checker| checker.resume(now));
    }

    fn each(&mut self, act: impl Fn(&mut Checker)) {
        let check = self.check.as_mut().map(|(checker, _)| checker);
        check.into_iter().chain(self.health.as_mut().map(|(checker, _)| checker)).for_each(act);
    }

    fn checkers(&self) -> impl Iterator<Item = &Checker> {
        let check = self.check.as_ref().map(|(checker, _)| checker);
        check.into_iter().chain(self.health.as_ref().map(|(checker, _)| checker))
    }

    /// Adds the descriptors to wait for.
    pub fn interests(&self, interests: &mut Vec<Interest>) {
        interests.extend(self.checkers().flat_map(Checker::interests));
    }

    /// When [`Checks::progress`] is due.
    pub fn deadline(&self) -> Option<Instant> {
        let pause = self.pause_notable_at().filter(|_| !self.is_pause_notable);
        self.checkers().filter_map(Checker::deadline).chain(pause).min()
    }

    /// Starts checks that are due, ends those that take too long, and reports results.
    pub fn progress(&mut self, now: Instant, ready: &Ready) -> Vec<Report> {
        self.report(now, |checker| checker.progress(now, ready))
    }

    /// A child of the executor ended.
    pub fn reaped(&mut self, now: Instant, pid: i32, status: i32) -> Vec<Report> {
        self.report(now, |checker| checker.reaped(now, pid, status))
    }

    fn report(&mut self, now: Instant, step: impl Fn(&mut Checker) -> Option<Finding>) -> Vec<Report> {
        let mut reports = Vec::new();
        if let Some((checker, before)) = &mut self.check
            && let Some(finding) = step(checker)
        {
            let status = match finding {
                Finding::Ended(Ok(status)) => {
                    checker.blockage.succeeded();
                    status
                }
                Finding::Ended(Err(why)) => {
                    warning!("{} for task '{}' failed: {why}", checker.name(), checker.task_id());
                    checker.spec().empty_status()
                }
                Finding::Overdue => checker.spec().empty_status(),
            };
            if status != *before {
                *before = status;
                reports.push(Report::Check(Box::new(status)));
            }
        }
        if let Some((checker, health)) = &mut self.health
            && let Some(finding) = step(checker)
        {
            let subject = format!("{} for task '{}'", checker.name(), checker.task_id());
            let verdict = match finding {
                Finding::Ended(outcome) => health.judge(now, outcome, &subject, &mut checker.blockage),
                Finding::Overdue => health.excuse(now, &subject),
            };
            reports.extend(verdict.map(|verdict| Report::Health { healthy: verdict.healthy, kill: verdict.kill }));
        }
        self.is_pause_notable = self.pause_notable_at().is_some_and(|at| at <= now);
        reports
    }
}
