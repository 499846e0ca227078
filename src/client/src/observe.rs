//! Observes a cluster through its leader, as input for the assessment in `outcomes`.

use std::collections::HashMap;
use std::time::{SystemTime, UNIX_EPOCH};

use outcomes::runner::Runner;
use outcomes::version::Versions;
use outcomes::{Gap, Observation, Question, Quorum, declared};
use proto::mesos::{self, v1};
use serde::Deserialize;

use crate::model::{
    AgentState, ClusterState, FrameworkState, Label, Metrics, Source, Task, TaskState,
};
use crate::{Failure, Kind, Server};

/// The leader's responses, which an [`Observation`] borrows.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// By the leader's clock, before the state was read.
    pub time: f64,
    pub state: ClusterState,
    /// From before and after the state was read. `None` if they are hidden.
    pub metrics: Option<[Metrics; 2]>,
    pub quorum: Option<Quorum>,
    pub gaps: Vec<Gap>,
}

impl Server {
    /// Reads all that the assessment needs, except for [`Server::quorum`].
    pub async fn observe(&self) -> Result<Observed, Failure> {
        let time = self.leader_time().await?;
        let leader = self.address();
        let before = self.metrics().await;
        let state = self.cluster_state().await?;
        if self.address() != leader {
            return Err(
                Kind::Unreachable.because("The leading master changed while its state was read")
            );
        }
        let mut observed = Observed {
            time,
            state,
            ..Observed::default()
        };
        match (before, self.metrics().await) {
            (Ok(before), Ok(after)) => observed.metrics = Some([before, after]),
            (Err(failure), _) | (_, Err(failure)) => {
                if failure.kind == Kind::Unreachable {
                    return Err(failure);
                }
                observed.gaps.push(Gap {
                    question: Question::Visibility,
                    unsupported: false,
                    detail: format!("it is unknown whether ACLs hide tasks. {failure}"),
                });
            }
        }
        Ok(observed)
    }

    /// Follows redirects to the leader, and returns its time to within a second.
    pub async fn leader_time(&self) -> Result<f64, Failure> {
        let seconds = |time: SystemTime| {
            time.duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs_f64()
        };
        let response = self
            .open("/master/slaves", "/master/slaves?slave_id=none")
            .await?;
        let date = response
            .header("Date")
            .and_then(|date| httpdate::parse_http_date(date).ok());
        let own = seconds(SystemTime::now());
        Ok(date
            .map(seconds)
            .map_or(own, |date| own.clamp(date, date + 1.0)))
    }

    /// Has this master probe the replicas of the registry, which can take seconds. Apache Mesos responds with `NotFound`.
    pub async fn quorum(&self) -> Result<Option<Quorum>, Failure> {
        #[derive(Deserialize)]
        struct Master {
            address: String,
            replica: String,
        }
        #[derive(Deserialize)]
        struct Report {
            quorum: Option<usize>,
            masters: Vec<Master>,
        }
        let report: Report = self.get("/master/doctor").await?;
        Ok(report.quorum.map(|size| {
            let mut quorum = Quorum {
                size,
                ..Quorum::default()
            };
            for master in report.masters {
                match master.replica.as_str() {
                    "voting" => quorum.voting += 1,
                    "unknown" => quorum.unknown.push(master.address),
                    _ => quorum.not_voting.push(master.address),
                }
            }
            quorum
        }))
    }
}

impl Observed {
    pub fn observation(&self) -> Observation<'_> {
        let mut now = Observation {
            time: self.time,
            quorum: self.quorum.clone(),
            gaps: self.gaps.clone(),
            ..self.state.observation()
        };
        if let Some([before, after]) = &self.metrics {
            let running = |metrics: &Metrics| metrics.count("master/tasks_running");
            now.running_tasks = running(before)
                .min(running(after))
                .map(|count| count as usize);
            add_offers(&mut now.frameworks, after);
        }
        now
    }
}

/// Reads the metrics `master/frameworks/NAME/ID/...`, in which the name is percent-encoded.
fn add_offers(frameworks: &mut [outcomes::Framework<'_>], metrics: &Metrics) {
    let mut by_id: HashMap<_, _> = frameworks
        .iter_mut()
        .map(|one| (one.id.clone(), one))
        .collect();
    for key in metrics.0.keys() {
        let parts: Vec<_> = key.split('/').collect();
        let ["master", "frameworks", _, id, ref rest @ ..] = parts[..] else {
            continue;
        };
        match (by_id.get_mut(id), rest) {
            (Some(framework), ["offers", "sent"]) => framework.offers_sent = metrics.count(key),
            (Some(framework), ["roles", .., "suppressed"]) => {
                *framework.suppressed.get_or_insert(true) &= metrics.is_set(key) == Some(true)
            }
            _ => {}
        }
    }
}

impl ClusterState {
    /// Only agents, frameworks and tasks.
    pub fn observation(&self) -> Observation<'_> {
        let frameworks = self.frameworks.iter().map(|one| outcomes::Framework {
            id: one.id.as_str().into(),
            name: one.name.as_str().into(),
            subscribed: one.state == FrameworkState::Active,
            completed: one.state == FrameworkState::Completed,
            declared_replicas: declared::framework_replicas(one.labels.iter().map(Label::pair)),
            is_per_host: declared::is_per_host(one.labels.iter().map(Label::pair)),
            declared_at: one.registered_time.max(one.reregistered_time),
            versions: Versions::read(one.labels.iter().map(Label::pair)),
            runner: Runner::read(
                one.labels.iter().map(Label::pair),
                &one.hostname,
                one.state == FrameworkState::Active,
            ),
            subscribed_at: one.registered_time.max(one.reregistered_time),
            ..Default::default()
        });
        let registered = self.agents.iter().filter(|one| !one.pid.is_empty());
        let agents = registered.map(|one| outcomes::Agent {
            id: one.id.as_str().into(),
            hostname: one.hostname.as_str().into(),
            connected: !one.is_away(),
            active: one.state == AgentState::Active,
            registered: one.registered_time.max(one.session[1] as f64 / 1e9),
        });
        Observation {
            frameworks: frameworks.collect(),
            agents: agents.collect(),
            tasks: self.tasks.iter().map(Task::observation).collect(),
            ..Observation::default()
        }
    }
}

impl Task {
    pub fn observation(&self) -> outcomes::Task<'_> {
        let last = self.statuses.last();
        // The state is ahead of the statuses while one of them waits for its acknowledgement.
        let current = last.filter(|status| status.state == self.state);
        let state = match &self.state {
            _ if self.is_unreachable => &TaskState::Unreachable,
            state if self.is_completed && state.is_active() => &TaskState::Unknown,
            state => state,
        };
        let reason = current
            .and_then(|status| v1::task_status::Reason::from_str_name(status.reason.as_ref()?));
        let has_health_result = self.statuses.iter().any(|status| status.healthy.is_some());
        let mut observed = outcomes::Task {
            id: self.id.as_str().into(),
            name: self.name.as_str().into(),
            framework_id: self.framework_id.as_str().into(),
            agent_id: self.slave_id.as_str().into(),
            state: mesos::TaskState::from_str_name(state.as_str())
                .unwrap_or(mesos::TaskState::TaskUnknown),
            has_health_check: self.health_check.is_present() || has_health_result,
            has_health_result,
            healthy: current.and_then(|status| status.healthy),
            has_run: self
                .statuses
                .iter()
                .any(|status| status.state == TaskState::Running),
            started: self.started(),
            updated: last
                .and_then(|status| status.timestamp.as_f64())
                .unwrap_or(0.0),
            reason: reason.and_then(|reason| (reason as i32).try_into().ok()),
            source: current.and_then(|status| match status.source.as_ref()? {
                Source::Master => Some(mesos::task_status::Source::Master),
                Source::Agent => Some(mesos::task_status::Source::Slave),
                Source::Executor => Some(mesos::task_status::Source::Executor),
                Source::Other(_) => None,
            }),
            message: current
                .and_then(|status| status.message.as_deref())
                .unwrap_or_default()
                .into(),
            ..Default::default()
        };

        for (key, value) in self.labels.iter().map(Label::pair) {
            observed.read_label(key, value);
        }
        observed
    }
}
