//! The agent's metrics, computed together from one snapshot.
//!
//! Upstream: src/slave/metrics.cpp, src/slave/gc.cpp, src/slave/containerizer/fetcher.cpp and others.

use std::time::Instant;

use agent_core::Snapshot;
use agent_core::state::{AgentState, ExecutorState};
use containerizer::Containerizer;
use libprocess::metrics::Metrics;
use proto::mesos::TaskState;
use resources::Resources;
use tokio::sync::broadcast;

use crate::shell::Handle;
use crate::views;

/// Adds all metrics. `began` is when the agent started.
pub fn install(metrics: &Metrics, handle: &Handle, containerizer: &Containerizer, cache_size: stout::Bytes, began: Instant) {
    let recovery = recovery_time(handle, began);
    let (handle, containerizer) = (handle.clone(), containerizer.clone());
    let added = metrics.source("slave", move || {
        let snapshot = handle.state();
        let mut values = Values(Vec::new());
        values.add("slave/uptime_secs", began.elapsed().as_secs_f64());
        if let Some(seconds) = *recovery.borrow() {
            values.add("slave/recovery_time_secs", seconds);
        }
        agent(&mut values, &snapshot);
        containers(&mut values, &containerizer, cache_size);
        if containerizer.isolates("filesystem/linux") {
            values.count("containerizer/mesos/filesystem/containers_new_rootfs", with_images(&snapshot));
        }
        Box::pin(async move { values.0 })
    });
    if let Err(error) = added {
        tracing::error!("Failed to add metrics: {error}");
    }
}

/// Adds the timer `name` of how long it takes to get images.
pub fn measure_pulls(metrics: &Metrics, name: &str, mut pulls: broadcast::Receiver<std::time::Duration>) {
    match metrics.timer(name, Some(stout::Duration::from_hours(1))) {
        Ok(timer) => drop(tokio::spawn(async move {
            while let Ok(took) = pulls.recv().await {
                timer.record(took);
            }
        })),
        Err(error) => tracing::error!("Failed to add metrics: {error}"),
    }
}

/// Adds those of CSI plugins and who uses them, which come and go.
pub fn install_plugins(metrics: &Metrics, read: impl Fn() -> Vec<(String, u64)> + Send + Sync + 'static) {
    let added = metrics.source("csi_plugins", move || {
        let values = read().into_iter().map(|(name, value)| (name, value as f64)).collect();
        Box::pin(async move { values })
    });
    if let Err(error) = added {
        tracing::error!("Failed to add metrics: {error}");
    }
}

/// Seconds until the agent had recovered, once it has.
fn recovery_time(handle: &Handle, began: Instant) -> tokio::sync::watch::Receiver<Option<f64>> {
    let (sender, receiver) = tokio::sync::watch::channel(None);
    let mut states = handle.watch();
    tokio::spawn(async move {
        let recovered = states.wait_for(|snapshot| snapshot.state != AgentState::Recovering).await.is_ok();
        if recovered {
            sender.send_replace(Some(began.elapsed().as_secs_f64()));
        }
    });
    receiver
}

struct Values(Vec<(String, f64)>);

impl Values {
    fn add(&mut self, name: &str, value: f64) {
        self.0.push((name.to_owned(), value));
    }

    fn count(&mut self, name: &str, value: u64) {
        self.add(name, value as f64);
    }
}

fn agent(values: &mut Values, snapshot: &Snapshot) {
    let registered = matches!(snapshot.state, AgentState::Running);
    values.add("slave/registered", f64::from(u8::from(registered)));
    let allowed_age = snapshot.executor_directory_max_allowed_age.as_secs_f64();
    values.add("slave/executor_directory_max_allowed_age_secs", allowed_age);
    values.count("slave/frameworks_active", snapshot.frameworks.len() as u64);
    executors(values, snapshot);
    tasks(values, snapshot);
    resource_gauges(values, snapshot);
    values.count("resource_provider_manager/subscribed", snapshot.resource_providers.len() as u64);
    let counters = &snapshot.metrics;
    for (name, value) in [
        ("slave/recovery_errors", counters.recovery_errors),
        ("slave/tasks_finished", counters.tasks_finished),
        ("slave/tasks_failed", counters.tasks_failed),
        ("slave/tasks_killed", counters.tasks_killed),
        ("slave/tasks_lost", counters.tasks_lost),
        ("slave/tasks_gone", counters.tasks_gone),
        ("slave/executors_terminated", counters.executors_terminated),
        ("slave/executors_preempted", counters.executors_preempted),
        ("slave/valid_status_updates", counters.valid_status_updates),
        ("slave/invalid_status_updates", counters.invalid_status_updates),
        ("slave/valid_framework_messages", counters.valid_framework_messages),
        ("slave/invalid_framework_messages", counters.invalid_framework_messages),
        ("slave/container_launch_errors", counters.container_launch_errors),
        ("resource_provider_manager/events/subscribe", counters.resource_provider_subscriptions),
        ("resource_provider_manager/events/disconnect", counters.resource_provider_disconnections),
        ("gc/path_removals_succeeded", counters.gc_path_removals_succeeded),
        ("gc/path_removals_failed", counters.gc_path_removals_failed),
        ("gc/path_removals_pending", counters.gc_path_removals_pending),
    ] {
        values.count(name, value);
    }
}

fn executors(values: &mut Values, snapshot: &Snapshot) {
    let in_state = |state| views::live_executors(snapshot).filter(|executor| executor.state == state).count() as u64;
    values.count("slave/executors_registering", in_state(ExecutorState::Registering));
    values.count("slave/executors_running", in_state(ExecutorState::Running));
    values.count("slave/executors_terminating", in_state(ExecutorState::Terminating));
}

fn tasks(values: &mut Values, snapshot: &Snapshot) {
    let launched = |state: TaskState| {
        let tasks = views::live_executors(snapshot).flat_map(|executor| executor.launched_tasks.values());
        tasks.filter(|task| task.state() == state).count() as u64
    };
    let waiting: usize = snapshot.frameworks.values().flat_map(|f| &f.pending).map(|launch| launch.tasks.len()).sum();
    let queued: usize = views::live_executors(snapshot).map(|executor| executor.queued_tasks.len()).sum();
    let staging = launched(TaskState::TaskStaging) + (waiting + queued) as u64;
    values.count("slave/tasks_staging", staging);
    values.count("slave/tasks_starting", launched(TaskState::TaskStarting));
    values.count("slave/tasks_running", launched(TaskState::TaskRunning));
    values.count("slave/tasks_killing", launched(TaskState::TaskKilling));
}

/// How many executors run in a file system of an image.
fn with_images(snapshot: &Snapshot) -> u64 {
    let images = views::live_executors(snapshot).filter_map(|executor| executor.info.container.as_ref()?.mesos.as_ref()?.image.as_ref());
    images.count() as u64
}

fn resource_gauges(values: &mut Values, snapshot: &Snapshot) {
    let total = Resources::from_proto(&snapshot.total_resources);
    let used = views::allocated_resources(snapshot);
    let oversubscribed = Resources::from_proto(snapshot.oversubscribed_resources.as_deref().unwrap_or_default());
    let kinds = [("", total.non_revocable(), used.non_revocable()), ("_revocable", oversubscribed, used.revocable())];
    for (kind, total, used) in kinds {
        for name in ["cpus", "gpus", "mem", "disk"] {
            let amount = |resources: &Resources| resources.scalar(name).map_or(0.0, |scalar| scalar.value());
            let (total, used) = (amount(&total), amount(&used));
            values.add(&format!("slave/{name}{kind}_total"), total);
            values.add(&format!("slave/{name}{kind}_used"), used);
            values.add(&format!("slave/{name}{kind}_percent"), if total > 0.0 { used / total } else { 0.0 });
        }
    }
}

fn containers(values: &mut Values, containerizer: &Containerizer, cache_size: stout::Bytes) {
    let (succeeded, failed) = containerizer.fetches();
    values.count("containerizer/mesos/container_destroy_errors", containerizer.destroy_errors());
    values.count("containerizer/fetcher/task_fetches_succeeded", succeeded);
    values.count("containerizer/fetcher/task_fetches_failed", failed);
    values.count("containerizer/fetcher/cache_size_total_bytes", cache_size.bytes());
    values.count("containerizer/fetcher/cache_size_used_bytes", containerizer.cache_size());
    values.count("containerizer/mesos/provisioner/remove_container_errors", containerizer.provisioner_errors());
    containerizer.isolator_metrics().into_iter().for_each(|(name, value)| values.count(name, value));
    // Mounts are detached, which does not fail.
    values.add("containerizer/mesos/provisioner/bind/remove_rootfs_errors", 0.0);
}
