//! The state of an update of `mesos run`.

use outcomes::UpdateState::{self, Failed, Stalled, Updating};
use outcomes::version::{FAILED_VERSION_LABEL, Versions, of_labels};

use super::*;

const OPTION: (&str, &str) = ("mesos.run.image", "2");

fn new_version() -> String {
    of_labels([OPTION].into_iter())
}

fn subscribe(cluster: &mut Cluster, more_labels: &[(&str, &str)]) {
    let framework = &mut cluster.frameworks[0];
    framework.versions = Versions::read(more_labels.iter().copied().chain([OPTION]));
    framework.subscribed_at = cluster.time;
}

fn replica(cluster: &mut Cluster, version: &str, state: TaskState) {
    let task = launch(cluster, &format!("web.{version}"), 0, state);
    task.service_label = Some("web".into());
}

/// Two old replicas have run for an hour.
fn updating() -> Cluster {
    let mut cluster = cluster();
    (0..2).for_each(|_| replica(&mut cluster, "old", TaskRunning));
    cluster.time += 3600.0;
    subscribe(&mut cluster, &[]);
    cluster
}

fn state_after(cluster: &mut Cluster, seconds: f64) -> Option<UpdateState> {
    cluster.time += seconds;
    let service = outcomes::services(cluster).remove(0);
    let listed = outcomes::updates(cluster).pop();

    assert_eq!(service.update, listed.map(|update| update.state));
    assert_eq!(
        service.problems.iter().any(|text| text.contains("update")),
        matches!(service.update, Some(Stalled | Failed))
    );
    service.update
}

#[test]
fn an_update_stalls_without_steps_and_ends_with_its_last_old_replica() {
    let mut cluster = updating();
    assert_eq!(state_after(&mut cluster, 59.0), Some(Updating));
    assert_eq!(state_after(&mut cluster, 1.0), Some(Stalled));

    replica(&mut cluster, &new_version(), TaskRunning);
    assert_eq!(state_after(&mut cluster, 59.0), Some(Updating));
    assert_eq!(state_after(&mut cluster, 1.0), Some(Stalled));

    kill(&mut cluster, 0, None);
    assert_eq!(state_after(&mut cluster, 59.0), Some(Updating));
    kill(&mut cluster, 1, None);
    assert_eq!(state_after(&mut cluster, 600.0), None);
}

#[test]
fn a_slow_start_or_a_long_grace_period_is_no_stall() {
    let mut cluster = updating();
    replica(&mut cluster, &new_version(), TaskState::TaskStaging);
    assert_eq!(state_after(&mut cluster, 3600.0), Some(Updating));

    cluster.tasks[2].state = TaskRunning;
    cluster.tasks[0].state = TaskState::TaskKilling;
    assert_eq!(state_after(&mut cluster, 3600.0), Some(Updating));
}

#[test]
fn a_failure_counts_for_its_own_version_while_an_old_replica_remains() {
    let mut cluster = updating();
    subscribe(&mut cluster, &[(FAILED_VERSION_LABEL, "other")]);
    assert_eq!(state_after(&mut cluster, 0.0), Some(Updating));

    subscribe(&mut cluster, &[(FAILED_VERSION_LABEL, &new_version())]);
    assert_eq!(state_after(&mut cluster, 0.0), Some(Failed));

    (0..2).for_each(|task| kill(&mut cluster, task, None));
    assert_eq!(state_after(&mut cluster, 0.0), None);
}

#[test]
fn an_id_without_a_version_is_current_and_other_frameworks_have_no_updates() {
    let mut cluster = updating();
    for task in &mut cluster.tasks {
        task.id = task.id.replace('-', "").into();
    }
    assert_eq!(state_after(&mut cluster, 0.0), None);

    let mut cluster = updating();
    assert_eq!(state_after(&mut cluster, 0.0), Some(Updating));

    cluster.frameworks[0].versions = Versions::read([("team", "shop")].into_iter());
    assert_eq!(state_after(&mut cluster, 0.0), None);
}

#[test]
fn a_bad_version_counts_against_an_agent_only_if_a_later_launch_works_elsewhere() {
    let mut cluster = cluster();
    launch(&mut cluster, "web", 1, TaskRunning);
    launch(&mut cluster, "web", 2, TaskRunning);
    (0..5).for_each(|_| launch(&mut cluster, "web", 0, TaskFailed).has_run = false);
    assert_eq!(causes(&cluster), [Cause::CrashLoop]);

    launch(&mut cluster, "web", 1, TaskRunning);
    assert!(causes(&cluster).contains(&Cause::AgentFails));
}
