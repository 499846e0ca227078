//! Findings clear when a replica works and the failures have stopped.

use super::*;

fn start(cluster: &mut Cluster) {
    let task = launch(cluster, "web", 0, TaskRunning);
    task.has_health_check = true;
    task.has_health_result = true;
    task.healthy = Some(true);
}

fn crash(cluster: &mut Cluster, times: usize) {
    for _ in 0..times {
        launch(cluster, "web", 1, TaskFailed).has_health_check = true;
    }
}

fn stays_clear(mut cluster: Cluster) {
    for _ in 0..700 {
        assert_eq!(causes(&cluster), [], "at {}", cluster.time);
        cluster.time += 1.0;
    }
}

#[test]
fn a_repair_clears_although_the_old_version_crashed_again() {
    for late_crashes in [0, 1, 9] {
        let mut cluster = with("other", 1, TaskRunning);
        crash(&mut cluster, 4);
        start(&mut cluster);
        crash(&mut cluster, late_crashes);
        assert!(causes(&cluster).contains(&Cause::CrashLoop));

        cluster.time += 31.0;
        stays_clear(cluster);
    }
}

#[test]
fn only_a_new_failure_brings_a_finding_back() {
    let mut cluster = cluster();
    crash(&mut cluster, 4);
    start(&mut cluster);
    cluster.time += 31.0;

    kill(&mut cluster, 4, Some(Reason::SlaveDraining));
    start(&mut cluster);
    stays_clear(cluster.clone());

    crash(&mut cluster, 1);
    assert!(causes(&cluster).contains(&Cause::CrashLoop));
}

#[test]
fn a_loop_with_a_doubling_delay_is_found_beside_healthy_replicas() {
    let mut cluster = cluster();
    start(&mut cluster);
    cluster.time += 60.0;
    crash(&mut cluster, 3);
    for delay in [10.0, 20.0, 40.0, 80.0, 160.0] {
        cluster.time += delay;
        assert!(causes(&cluster).contains(&Cause::CrashLoop), "{delay}");
        crash(&mut cluster, 1);
    }
}

#[test]
fn a_loop_in_which_each_replica_works_for_two_minutes_is_found() {
    let mut cluster = cluster();
    for number in 0..9 {
        start(&mut cluster);
        cluster.time += 120.0;
        assert_eq!(causes(&cluster).contains(&Cause::CrashLoop), number >= 3);
        kill(&mut cluster, number, None);
        cluster.tasks[number].state = TaskFailed;
    }
}

#[test]
fn a_replica_stays_missed_after_its_replacements_crashed() {
    let mut cluster = cluster();
    start(&mut cluster);
    cluster.time += 60.0;
    start(&mut cluster);
    kill(&mut cluster, 1, None);
    cluster.tasks[1].state = TaskFailed;
    crash(&mut cluster, 3);

    cluster.time += 60.0;
    assert_eq!(causes(&cluster), [Cause::NotRelaunched]);
}

#[test]
fn a_rollback_clears_for_doctor_but_the_gate_needs_a_launch_that_works() {
    let mut cluster = cluster();
    start(&mut cluster);
    let before = Baseline::of(&cluster);
    for _ in 0..3 {
        cluster.time += 50.0;
        launch(&mut cluster, "web", 1, TaskFailed).has_run = false;
    }
    assert_eq!(causes(&cluster), [Cause::Stalled, Cause::CrashLoop]);

    cluster.time += 160.0;
    stays_clear(cluster.clone());
    assert_eq!(verdict(&before, &cluster), Verdict::Failed);

    start(&mut cluster);
    cluster.time += 31.0;
    assert_eq!(verdict(&before, &cluster), Verdict::Passed);
}

#[test]
fn the_one_survivor_of_a_deployment_does_not_clear_its_crashes() {
    let mut cluster = with("web", 1, TaskRunning);
    crash(&mut cluster, 3);
    cluster.time += 300.0;
    assert_eq!(causes(&cluster), [Cause::NotRelaunched, Cause::CrashLoop]);
}
