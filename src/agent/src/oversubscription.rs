//! Polls the plug-ins of `--resource_estimator` and `--qos_controller`, and passes their answers to the core.
//!
//! A plug-in's first call comes after the agent has recovered, and each interval starts when a call
//! ends.
//!
//! Upstream: `Slave::forwardOversubscribed`, `Slave::qosCorrections`, `Slave::usage`.

use std::time::Duration;

use agent_core::ids::ContainerId;
use agent_core::state::{AgentState, Executor, ExecutorState};
use agent_core::{Event, Snapshot};
use containerizer::Containerizer;
use plugins::v1::{CorrectRequest, EstimateRequest, qos_controller, resource_estimator};
use plugins::{Host, Kind, Plugin};
use proto::evolve::reinterpret;
use proto::mesos::resource::{RevocableInfo, reservation_info};
use proto::mesos::{self, resource_usage, v1};
use validation::secrets::{Redact, Secrets};

use crate::flags::AgentFlags;
use crate::shell::{Handle, Input};
use crate::views;

const DEADLINE: Duration = Duration::from_secs(10);

/// Each call measures all containers, so the flags cannot make the intervals shorter than this.
const MIN_ESTIMATE_INTERVAL: Duration = Duration::from_millis(100);
const MIN_CORRECTION_INTERVAL: Duration = Duration::from_secs(1);

/// Limits of an estimate. They keep the master's sums from overflowing.
const MAX_RESOURCES: usize = 100;
const MAX_AMOUNT: f64 = 1e10;

/// Starts polling those of the two modules that are plug-ins.
pub fn start(flags: &AgentFlags, host: &Host, agent: &Handle, containerizer: &Containerizer) {
    let flags = &flags.resources;
    let poller = |name: &Option<String>, kind, interval| {
        let plugin = host.plugin(name.as_deref()?, kind)?;
        Some(Poller {
            plugin,
            agent: agent.clone(),
            containerizer: containerizer.clone(),
            interval,
            failure: None,
        })
    };
    let interval = flags
        .oversubscribed_resources_interval
        .to_std()
        .max(MIN_ESTIMATE_INTERVAL);
    if let Some(estimator) = poller(&flags.resource_estimator, Kind::ResourceEstimator, interval) {
        tokio::spawn(estimator.estimate());
    }
    let interval = flags
        .qos_correction_interval_min
        .to_std()
        .max(MIN_CORRECTION_INTERVAL);
    if let Some(controller) = poller(&flags.qos_controller, Kind::QosController, interval) {
        tokio::spawn(controller.correct());
    }
}

/// Makes one call, and checks the response.
pub async fn estimate(
    plugin: &Plugin,
    usage: v1::ResourceUsage,
) -> Result<Vec<mesos::Resource>, plugins::Error> {
    let request = EstimateRequest { usage };
    let answer = plugin.call(resource_estimator::ESTIMATE, &request, DEADLINE);
    revocable(&answer.await?.resources).map_err(|why| plugin.invalid(why))
}

/// Makes one call.
pub async fn correct(
    plugin: &Plugin,
    usage: v1::ResourceUsage,
) -> Result<plugins::v1::CorrectResponse, plugins::Error> {
    let request = CorrectRequest { usage };
    let answer = plugin.call(qos_controller::CORRECT, &request, DEADLINE);
    answer.await
}

struct Poller {
    plugin: Plugin,
    agent: Handle,
    containerizer: Containerizer,
    interval: Duration,
    /// The error of the previous call, so that it is logged once.
    failure: Option<plugins::Error>,
}

impl Poller {
    /// After a failure the estimate is empty: revocable tasks keep running, and no more are admitted.
    async fn estimate(mut self) {
        while let Some(usage) = self.usage().await {
            let estimate = estimate(&self.plugin, usage).await;
            let estimate = self
                .report(estimate, "Offering no further revocable resources")
                .unwrap_or_default();
            let _ = self
                .agent
                .inputs()
                .send(Input::Event(Event::Oversubscribable(estimate)))
                .await;
            tokio::time::sleep(self.interval).await;
        }
    }

    /// After a failure nothing is evicted.
    async fn correct(mut self) {
        while let Some(usage) = self.usage().await {
            let answer = correct(&self.plugin, usage).await;
            let evict = self
                .report(answer, "Making no QoS corrections")
                .unwrap_or_default()
                .evict;
            if !evict.is_empty() {
                let containers = evict
                    .iter()
                    .map(|id| ContainerId::with_parents(&reinterpret(id)))
                    .collect();
                let _ = self
                    .agent
                    .inputs()
                    .send(Input::Event(Event::Evict(containers)))
                    .await;
            }
            tokio::time::sleep(self.interval).await;
        }
    }

    fn report<T>(&mut self, result: Result<T, plugins::Error>, consequence: &str) -> Option<T> {
        match (&result, &self.failure) {
            (Err(error), previous) if previous.as_ref() != Some(error) => {
                tracing::warn!("{consequence}: {error}")
            }
            (Ok(_), Some(_)) => tracing::info!("Plug-in '{}' answers again", self.plugin.name()),
            _ => {}
        }
        self.failure = result.as_ref().err().cloned();
        result.ok()
    }

    /// Waits until the agent has recovered. `None` when it has ended.
    async fn usage(&self) -> Option<v1::ResourceUsage> {
        let snapshot = self
            .agent
            .watch()
            .wait_for(|snapshot| snapshot.state != AgentState::Recovering)
            .await
            .ok()?
            .clone();
        if self.agent.inputs().is_closed() {
            return None;
        }
        let containerizer = self.containerizer.clone();
        tokio::task::spawn_blocking(move || reinterpret(&measure(&snapshot, &containerizer)))
            .await
            .ok()
    }
}

/// Blocks.
fn measure(snapshot: &Snapshot, containerizer: &Containerizer) -> mesos::ResourceUsage {
    let executors: Vec<_> = views::live_executors(snapshot)
        .filter(|executor| executor.state != ExecutorState::Terminated)
        .collect();
    let statistics =
        containerizer.usage(executors.iter().map(|executor| executor.container.as_str()));
    mesos::ResourceUsage {
        executors: executors
            .into_iter()
            .zip(statistics)
            .map(|(executor, statistics)| describe(executor, statistics))
            .collect(),
        total: snapshot.total_resources.to_vec(),
    }
}

fn describe(
    executor: &Executor,
    statistics: Option<mesos::ResourceStatistics>,
) -> resource_usage::Executor {
    let tasks = executor
        .launched_tasks
        .values()
        .map(|task| resource_usage::executor::Task {
            name: task.name.clone(),
            id: task.task_id.clone(),
            resources: task.resources.clone(),
            labels: task.labels.clone(),
        });
    resource_usage::Executor {
        executor_info: executor.info.redacted(Secrets::Hidden),
        allocated: executor.allocated_resources().to_proto(),
        statistics,
        container_id: executor.container.to_proto(),
        tasks: tasks.collect(),
    }
}

/// Checks an estimate, and marks its resources as revocable.
fn revocable(estimate: &[v1::Resource]) -> Result<Vec<mesos::Resource>, String> {
    if estimate.len() > MAX_RESOURCES {
        return Err(format!("it has more than {MAX_RESOURCES} resources"));
    }
    let mut estimate: Vec<mesos::Resource> = estimate.iter().map(reinterpret).collect();
    resources::validate(&estimate)?;
    resources::upgrade_resources(&mut estimate);
    for resource in &mut estimate {
        if !resource
            .scalar
            .is_some_and(|amount| amount.value <= MAX_AMOUNT)
        {
            return Err(format!(
                "'{}' is not a scalar of at most {MAX_AMOUNT}",
                resource.name
            ));
        }
        let dynamic = resource
            .reservations
            .iter()
            .any(|one| one.r#type() != reservation_info::Type::Static);
        if dynamic
            || resource.disk.is_some()
            || resource.provider_id.is_some()
            || resource.allocation_info.is_some()
        {
            return Err(format!(
                "'{}' has a dynamic reservation, disk details, a provider or an allocation",
                resource.name
            ));
        }
        resource.revocable = Some(RevocableInfo::default());
    }
    Ok(estimate)
}
