//! Rolling drains of the agents `a`, `b` and `c`, above all when a guess is wrong. Replacements start on `z`.

#[path = "drain/each.rs"]
mod each;
#[path = "drain/endings.rs"]
mod endings;
#[path = "drain/marathon.rs"]
mod marathon;
#[path = "drain/moves.rs"]
mod moves;
#[path = "drain/preview.rs"]
mod preview;
#[path = "drain/returns.rs"]
mod returns;
#[path = "drain/room.rs"]
mod room;
#[path = "drain/rule.rs"]
mod rule;
#[path = "drain/stranded.rs"]
mod stranded;
#[path = "drain/unique.rs"]
mod unique;

use std::time::Duration;

use outcomes::drain::{
    AgentIds, ClusterReading, DrainObstacle, Guard, Settings, Step, outages, relied_on,
};
use outcomes::{Agent, Framework, Task};
use proto::mesos::TaskState::{self, TaskFailed, TaskFinished, TaskKilled, TaskRunning};
use proto::mesos::task_status::Reason;

struct Site {
    reading: ClusterReading<'static>,
    guard: Guard,
    has_health_checks: bool,
    hardware: room::Hardware,
}

fn ids(agents: &str) -> AgentIds {
    agents.chars().map(String::from).collect()
}

fn settings() -> Settings {
    Settings {
        selected: ids("abc"),
        min_healthy_seconds: 10.0,
        job_seconds: 600.0,
        can_kill: true,
        max_grace_period: Some(Duration::from_secs(60)),
        ..Settings::default()
    }
}

fn text(obstacles: &[DrainObstacle]) -> String {
    let lines: Vec<_> = obstacles.iter().map(|one| one.text.as_str()).collect();
    lines.join("; ")
}

impl Site {
    /// Each task is `NAME@AGENT` or `FRAMEWORK/NAME@AGENT`, and has run for an hour.
    fn new(tasks: &str, has_health_checks: bool) -> Self {
        let mut site = Self {
            reading: ClusterReading::default(),
            guard: Guard::default(),
            has_health_checks,
            hardware: room::Hardware::default(),
        };
        site.reading.now.time = 1e6;
        for task in tasks.split_whitespace() {
            site.launch(task);
        }
        site.reading.now.time += 3600.0;
        site.run_again(&[]);
        site
    }

    fn checked(tasks: &str) -> Self {
        Self::new(tasks, true)
    }

    fn unchecked(tasks: &str) -> Self {
        Self::new(tasks, false)
    }

    fn run_again(&mut self, ignored: &[&str]) {
        self.run_with(Settings {
            ignored: ignored.iter().map(ToString::to_string).collect(),
            ..settings()
        });
    }

    fn run_with(&mut self, settings: Settings) {
        self.reading.elapsed = 0.0;
        self.guard = Guard::new(settings);
    }

    fn launch(&mut self, description: &str) -> usize {
        let (framework, rest) = description.split_once('/').unwrap_or(("shop", description));
        let (name, agent) = rest.split_once('@').unwrap();
        let now = &mut self.reading.now;
        if !now.frameworks.iter().any(|known| known.id == framework) {
            now.frameworks.push(Framework {
                id: framework.to_owned().into(),
                subscribed: true,
                ..Framework::default()
            });
        }
        now.tasks.push(Task {
            id: format!("t{}", now.tasks.len()).into(),
            name: name.to_owned().into(),
            framework_id: framework.to_owned().into(),
            agent_id: agent.to_owned().into(),
            state: TaskRunning,
            has_health_check: self.has_health_checks,
            healthy: self.has_health_checks.then_some(true),
            has_run: true,
            started: now.time,
            updated: now.time,
            ..Task::default()
        });
        now.tasks.len() - 1
    }

    fn task(&mut self, number: usize) -> &mut Task<'static> {
        &mut self.reading.now.tasks[number]
    }

    fn update(&mut self, number: usize, state: TaskState) {
        self.task(number).state = state;
        self.task(number).updated = self.reading.now.time;
    }

    /// Takes a reading before and after this many seconds.
    fn is_restored_after(&mut self, seconds: f64) -> bool {
        let state = self.hardware.state(&self.reading.now);
        self.guard.missing(&self.reading, &state);
        self.reading.now.time += seconds;
        self.reading.elapsed += seconds;
        self.guard.missing(&self.reading, &state).is_empty()
    }

    fn next_step(&mut self, agents: &str) -> Step {
        let state = self.hardware.state(&self.reading.now);
        self.guard.next_step(&self.reading, &ids(agents), &state)
    }

    #[track_caller]
    fn drain(&mut self, agent: &str) {
        assert_eq!(self.next_step(agent), Step::Drain);
        self.drain_without_guard(agent);
    }

    fn drain_without_guard(&mut self, agent: &str) {
        self.reading.draining.insert(agent.to_owned());
        for task in &mut self.reading.now.tasks {
            if task.agent_id == agent && task.state == TaskRunning {
                task.state = TaskKilled;
                task.reason = Some(Reason::SlaveDraining);
                task.updated = self.reading.now.time;
            }
        }
        self.is_restored_after(1.0);
    }

    #[track_caller]
    fn refuses(&mut self, agents: &str, cause: &str) {
        let obstacles = match self.next_step(agents) {
            Step::Wait(obstacles) => text(&obstacles),
            step => panic!("{step:?}"),
        };
        assert!(obstacles.contains(cause), "{obstacles:?}");
    }

    fn waits_for_jobs(&mut self) -> bool {
        !self
            .guard
            .unfinished_jobs(&self.reading, &ids("a"))
            .is_empty()
    }
}

#[test]
fn each_possible_grouping_keeps_a_replica() {
    for tasks in [
        "web-0@a web-1@a",
        "redis-6379@a redis-6379@a redis-6380@z",
        "redis-6379-0@a redis-6379-1@a redis-6380-0@z",
        "db1@a db1@a db2@z",
        "x/web@a y/web@a",
        "x/web-1@a y/web-2@a",
        "x/redis-6379@a y/redis-6379@a w/redis-6380@z",
        "x/redis-6379@a y/redis-6379@a x/redis-6380@z y/redis-6380@z",
        "x/db1@a y/db1@a x/db2@z y/db2@z",
        "redis-0-6379@a redis-1-6379@a redis-0-6380@z redis-1-6380@z",
        "prod/web@a prod/web@a test/web@z",
    ] {
        Site::checked(tasks).refuses("a", "last healthy replica");
    }
    Site::checked("web@a web@b").refuses("ab", "last healthy replica");
}

#[test]
fn counted_tasks_are_replaced_under_new_numbers() {
    for mut site in [
        Site::unchecked("x/task-0@a x/task-1@b y/task-0@a y/task-1@b"),
        Site::checked("x/task-0@a x/task-1@b y/task-0@b y/task-1@a"),
    ] {
        site.drain("a");
        site.launch("x/task-2@z");
        site.launch("y/task-2@z");
        assert!(site.is_restored_after(10.0));
        site.drain("b");
    }
}

#[test]
fn the_survivors_of_each_grouping_are_probed() {
    let site = Site::checked("db1@a db1@z db2@b db2@c db2@d");
    assert_eq!(relied_on(&site.reading.now, &ids("a")), ids("z"));
}

#[test]
fn a_launch_of_a_similar_service_replaces_nothing() {
    let mut site = Site::checked("redis-6379@a redis-6379@b redis-6380@z");
    site.drain("a");
    site.launch("redis-6380@z");
    assert!(!site.is_restored_after(10.0));
}

#[test]
fn a_label_joins_and_separates_services() {
    let labeled = |tasks, labels: [&'static str; 2]| {
        let mut site = Site::checked(tasks);
        site.task(0).service_label = Some(labels[0].into());
        site.task(1).service_label = Some(labels[1].into());
        site
    };
    labeled("primary@a standby@a", ["db", "db"]).refuses("a", "service db");
    labeled("task@a task@a", ["db", "web"]).drain("a");
}

#[test]
fn ignoring_one_possible_service_leaves_the_others_protected() {
    let mut site = Site::checked("redis-6379@a redis-6379@a redis-6380@b redis-6380@b");
    site.run_again(&["redis-6379"]);
    site.drain("a");
    site.refuses("b", "redis-6380");
}

#[test]
fn a_replica_whose_framework_ends_with_it_is_awaited_in_another() {
    let mut site = Site::checked("x/web@a y/web@b");
    assert!(outages(&site.reading.now, &[ids("a")]).is_empty());
    assert_eq!(outages(&site.reading.now, &[ids("ab")]).len(), 1);
    site.drain("a");
    site.reading.now.frameworks[0].completed = true;
    site.refuses("b", "several frameworks: 1 of 2");
    site.run_again(&[]);
    site.refuses("b", "several frameworks: 1 of 2");
    site.launch("w/web@z");
    assert!(site.is_restored_after(10.0));
}

#[test]
fn only_a_true_single_replica_is_interrupted() {
    Site::checked("web@a").drain("a");
    for state in [TaskFailed, TaskFinished, TaskState::TaskUnreachable] {
        let mut site = Site::checked("web@a web@z");
        site.update(1, state);
        site.refuses("a", "last healthy replica");
    }
    let mut relaunched = Site::checked("web@z");
    relaunched.update(0, TaskFailed);
    relaunched.launch("web@a");
    relaunched.drain("a");
}

#[test]
fn a_doubtful_replica_is_no_survivor() {
    let after = |change: fn(&mut Site), cause| {
        let mut site = Site::checked("web@a web@z");
        change(&mut site);
        site.refuses("a", cause);
    };
    after(|site| site.task(1).healthy = Some(false), "last healthy");
    after(|site| site.update(1, TaskRunning), "must stay healthy");
    after(|site| site.reading.draining = ids("z"), "1 of 2");
    after(|site| site.reading.claimed = ids("z"), "just deactivated");
    after(
        |site| {
            site.reading.now.agents.push(Agent {
                id: "z".into(),
                ..Agent::default()
            })
        },
        "last healthy",
    );
}

#[test]
fn nothing_is_stopped_while_its_scheduler_is_away() {
    let mut site = Site::checked("web@a");
    site.reading.now.frameworks[0].subscribed = false;
    site.refuses("a", "not subscribed");
}

#[test]
fn a_presumed_job_that_does_not_finish_is_protected_as_a_service() {
    let mut site = Site::unchecked("worker@a worker@b worker@z");
    site.update(2, TaskFinished);
    assert!(site.waits_for_jobs());
    site.is_restored_after(600.0);
    assert!(!site.waits_for_jobs());
    site.refuses("ab", "has not finished");
    site.drain("a");
    site.refuses("b", "1 of 2");
    site.launch("worker@z");
    assert!(site.is_restored_after(10.0));
}

#[test]
fn a_first_job_gets_time_to_finish() {
    let mut site = Site::unchecked("");
    site.launch("report@a");
    site.is_restored_after(90.0);
    assert!(site.waits_for_jobs());
    site.update(0, TaskFinished);
    assert!(!site.waits_for_jobs());
    site.drain("a");
    assert!(site.is_restored_after(0.0));
}

#[test]
fn a_replacement_that_ends_early_replaces_nothing() {
    for has_health_checks in [true, false] {
        for state in [TaskFailed, TaskFinished] {
            let mut site = Site::new("web@a web@b", has_health_checks);
            site.drain("a");
            let replacement = site.launch("web@z");
            assert!(!site.is_restored_after(8.0));
            site.update(replacement, state);
            assert!(!site.is_restored_after(60.0));
            site.run_again(&[]);
            site.refuses("b", "1 of 2");
        }
    }
}

#[test]
fn neither_a_slow_clock_nor_a_failed_check_between_readings_shortens_the_probation() {
    let mut site = Site::checked("web@a web@b");
    site.drain("a");
    let replacement = site.launch("web@z");
    site.task(replacement).updated -= 100.0;
    assert!(!site.is_restored_after(8.0));
    site.task(replacement).updated += 7.0;
    assert!(!site.is_restored_after(8.0));
    assert!(site.is_restored_after(2.0));
}

#[test]
fn a_late_crash_stops_later_agents_and_lengthens_the_probation() {
    let mut site = Site::checked("web@a web@c web@z");
    site.drain("a");
    let replacement = site.launch("web@z");
    assert!(site.is_restored_after(15.0));
    site.drain("b");
    site.update(replacement, TaskFailed);
    site.refuses("c", "2 of 3");
    site.launch("web@z");
    assert!(!site.is_restored_after(20.0));
    assert!(site.is_restored_after(20.0));
}

#[test]
fn a_scheduler_may_scale_down_but_not_abandon_a_displaced_replica() {
    let mut site = Site::checked("web@a web@z");
    site.drain("a");
    let replacement = site.launch("web@z");
    site.task(replacement).healthy = None;
    site.update(1, TaskKilled);
    assert!(!site.is_restored_after(10.0));
    site.task(replacement).healthy = Some(true);
    assert!(site.is_restored_after(10.0));
}

#[test]
fn a_resumed_drain_needs_one_replacement_for_each_replica_however_often_it_moved() {
    for (tasks, is_restored) in [("web@a web@z", true), ("web@a web@b web@z", false)] {
        let mut site = Site::checked(tasks);
        site.drain_without_guard("a");
        site.launch("web@b");
        site.drain_without_guard("b");
        site.launch("web@z");
        assert_eq!(site.is_restored_after(10.0), is_restored);
    }
}

#[test]
fn a_resumed_drain_tells_scaling_down_from_an_abandoned_launch() {
    let mut site = Site::checked("web@a web@z");
    site.drain_without_guard("a");
    let replacement = site.launch("web@z");
    site.update(replacement, TaskKilled);
    site.task(replacement).has_run = false;
    assert!(!site.is_restored_after(1.0));
    site.task(replacement).has_run = true;
    assert!(site.is_restored_after(1.0));
    let retry = site.launch("web@z");
    site.task(retry).healthy = None;
    assert!(!site.is_restored_after(20.0));
    site.update(retry, TaskFailed);
    assert!(!site.is_restored_after(20.0));
}

#[test]
fn an_earlier_drain_of_the_agent_does_not_count() {
    let mut site = Site::unchecked("web@a web@z");
    site.drain_without_guard("a");
    let job = site.launch("job@a");
    site.update(job, TaskFinished);
    assert!(site.is_restored_after(1.0));
}
