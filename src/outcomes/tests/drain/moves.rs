//! Declared jobs, and services that declare their count.

use std::time::Duration;

use outcomes::drain::{Move, Settings, Step};
use proto::mesos::TaskState::{TaskFailed, TaskFinished, TaskKilled};

use super::{Site, ids, settings};

impl Site {
    /// Every service wants the replicas that it has.
    pub(super) fn declared(tasks: &str) -> Self {
        let mut site = Self::checked(tasks);
        let now = &mut site.reading.now;
        for framework in &mut now.frameworks {
            for task in now
                .tasks
                .iter()
                .filter(|task| task.framework_id == framework.id)
            {
                *framework
                    .declared_replicas
                    .entry(task.service())
                    .or_default() += 1;
            }
        }
        site
    }

    pub(super) fn want(&mut self, service: &str, count: usize) {
        let framework = &mut self.reading.now.frameworks[0];
        framework
            .declared_replicas
            .insert(service.to_owned(), count);
    }

    #[track_caller]
    fn next_move(&mut self) -> Move {
        match self.next_step("a") {
            Step::Move(next) => next,
            step => panic!("{step:?}"),
        }
    }

    #[track_caller]
    pub(super) fn moves(&mut self, number: usize) {
        let next = self.next_move();
        assert_eq!(next.task_id, format!("t{number}"));
        self.guard.record_move(&self.reading, &next);
        assert!(!self.is_restored_after(1.0));
        self.update(number, TaskKilled);
    }

    #[track_caller]
    pub(super) fn replace(&mut self, description: &str) -> usize {
        let number = self.launch(description);
        assert!(!self.is_restored_after(9.0));
        assert!(self.is_restored_after(1.0));
        number
    }

    #[track_caller]
    pub(super) fn has_said(&mut self, reason: &str) {
        let notes = self.guard.take_notes();
        assert!(
            matches!(&notes[..], [note] if note.contains(reason)),
            "{notes:?}"
        );
    }
}

#[test]
fn replicas_move_one_at_a_time() {
    let mut site = Site::declared("api@a web@a web@a");
    for (number, replacement) in ["api@z", "web@z", "web@z"].into_iter().enumerate() {
        site.moves(number);
        site.refuses("a", "no replacement is under way");
        site.replace(replacement);
    }
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn a_repeated_run_costs_no_second_replica_of_any_service() {
    for tasks in ["web@a web@a web@z", "api@a api@z web@a web@z"] {
        let mut site = Site::declared(tasks);
        site.moves(0);
        site.run_again(&[]);
        site.refuses("a", "no replacement is under way");
    }
}

#[test]
fn a_shortage_is_awaited_although_the_leader_has_forgotten_its_cause() {
    let mut site = Site::declared("web@a web@z");
    site.want("web", 3);
    site.refuses("a", "2 of 3");

    site.run_again(&["web"]);
    site.drain("a");
}

#[test]
fn a_repeated_run_chooses_the_replica_that_may_already_be_stopping() {
    let mut site = Site::declared("web@a web@a");
    let first = site.next_move();
    site.reading.now.tasks.reverse();
    site.run_again(&[]);
    assert_eq!(site.next_move(), first);
}

#[test]
fn only_a_lower_count_releases_a_replacement() {
    for state in [TaskKilled, TaskFailed, TaskFinished] {
        let mut site = Site::declared("web@a web@z");
        site.moves(0);
        let replacement = site.replace("web@z");
        site.update(replacement, state);
        assert!(!site.is_restored_after(600.0));

        site.want("web", 1);
        site.drain("a");
    }
}

#[test]
fn nothing_moves_until_all_other_checks_have_passed() {
    let mut site = Site::checked("web@a web@a db@a db@a");
    site.want("web", 2);
    site.refuses("a", "service db");

    site.run_again(&["db"]);
    site.reading.now.frameworks[0].subscribed = false;
    site.refuses("a", "not subscribed");
    site.reading.now.frameworks[0].subscribed = true;
    site.moves(0);
}

#[test]
fn without_room_for_all_but_one_no_move_clears_the_way_for_the_drain() {
    for tasks in ["web@a web@a web@a", "api@a api@a web@a web@a web@y"] {
        let mut site = Site::declared(tasks);
        site.hardware.set_cpus(1.0);
        assert!(matches!(site.next_step("a"), Step::Wait(_)));
    }

    let mut site = Site::declared("web@a web@a web@a");
    site.moves(0);
    site.replace("web@z");
    site.hardware.set_cpus(1.0);
    site.refuses("a", "no room");
    site.run_again(&[]);
    site.refuses("a", "no room");
}

#[test]
fn necessary_moves_must_leave_room_for_undeclared_services() {
    let mut site = Site::checked("web@a web@a app@a");
    site.want("web", 2);
    site.hardware.set_cpus(2.0);
    site.refuses("a", "service app");

    site.hardware.set_cpus(3.0);
    site.moves(0);
}

#[test]
fn the_room_of_undeclared_services_is_checked_after_the_last_move_too() {
    let mut site = Site::checked("web@a web@y app@a");
    site.want("web", 2);
    site.moves(0);
    site.replace("web@z");
    site.hardware.set_cpus(1.0);
    site.refuses("a", "service app");
    site.run_again(&[]);
    site.refuses("a", "service app");
}

#[test]
fn nothing_moves_while_one_service_does_not_fit() {
    let mut site = Site::declared("api@a api@a api@a api@a web@a web@a web@y");
    site.hardware.set_cpus(2.0);
    site.refuses("a", "service api");

    site.run_again(&["api"]);
    site.moves(4);
    site.replace("web@z");
    site.moves(5);
}

#[test]
fn an_update_a_reactivation_or_another_drain_stops_all_kills() {
    let mut site = Site::declared("web@a web@a web@y web@z");
    site.reading.claimed = ids("y");
    site.refuses("a", "just deactivated");

    site.reading.now.agents.push(outcomes::Agent {
        id: "a".into(),
        connected: true,
        active: true,
        ..Default::default()
    });
    site.refuses("a", "reactivated");

    site.start_update();
    site.refuses("a", "is in progress");
}

#[test]
fn a_single_replica_that_cannot_move_is_drained_like_any_other() {
    let mut full = Site::declared("web@a");
    full.hardware.set_cpus(0.5);
    full.drain("a");
    full.has_said("no room");
    assert!(!full.is_restored_after(60.0));

    // A failed update beside it does not make it one of two replicas.
    let mut faulty = Site::declared("web@a");
    let new_version = faulty.launch("web@z");
    faulty.update(new_version, TaskFailed);
    faulty.task(0).healthy = Some(false);
    faulty.drain("a");
    faulty.has_said("not healthy");
}

#[test]
fn the_last_replicas_stay_without_the_means_to_kill_one() {
    let mut site = Site::declared("web@a web@a");
    site.run_with(Settings {
        denied: ["shop".to_owned()].into(),
        ..settings()
    });
    site.refuses("a", "last healthy replica");
    site.refuses("a", "last healthy replica");
    site.has_said("teardown_frameworks");

    site.run_with(Settings {
        can_kill: false,
        ..settings()
    });
    site.refuses("a", "last healthy replica");
    site.has_said("cannot kill single tasks");
}

#[test]
fn no_move_depends_on_the_agent_of_another_drain() {
    let mut site = Site::declared("web@a web@y");
    site.reading.claimed = ids("y");
    site.refuses("a", "just deactivated");
}

#[test]
fn namesakes_in_two_frameworks_move_in_turn() {
    let mut site = Site::declared("x/web@a y/web@a");
    site.moves(0);
    site.replace("x/web@z");
    site.moves(1);
}

#[test]
fn the_maximum_grace_period_never_lengthens_a_tasks_own() {
    let mut site = Site::declared("web@a web@a");
    let limit = Some(Duration::from_secs(60));
    assert_eq!(site.next_move().grace_period, limit);

    for (own_seconds, expected) in [(5, None), (600, limit)] {
        let policy = site.hardware.task.kill_policy.get_or_insert_default();
        policy.grace_period.get_or_insert_default().nanoseconds = own_seconds * 1_000_000_000;
        assert_eq!(site.next_move().grace_period, expected);
    }
}

#[test]
fn a_declared_job_is_awaited_at_any_age_and_needs_no_replacement() {
    for is_ignored in [false, true] {
        let mut site = Site::checked("backup@a backup@z");
        site.task(0).declared_job = true;
        site.is_restored_after(9000.0);
        site.refuses("a", "job backup: task t0 on a has not finished");

        if is_ignored {
            site.run_again(&["backup"]);
        } else {
            site.update(0, TaskFailed);
        }
        site.drain("a");
        assert!(site.is_restored_after(0.0));
    }
}

#[test]
fn a_declared_service_without_a_check_is_no_job_and_gets_a_warning() {
    let mut site = Site::unchecked("elsewhere@z backup@a");
    site.task(1).declared_job = true;
    site.launch("web@a");
    site.want("web", 1);
    assert!(!site.waits_for_jobs());
    site.refuses("a", "1 of 1 replicas are running");

    let services = site.preview().unchecked;
    assert!(matches!(&services[..], [one] if one.starts_with("service web")));
}
