//! The order of effects in each situation. The simulator tries random orders.

use container_core::recovery::{Claim, Found, Process, decide};
use container_core::{
    Cause, Containers, Effect, Event, Key, Owner, Refusal, Runtime, State, Step, Ticket, Time,
};

const NOW: Time = Time::ZERO;
const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;

/// Its methods return the effects as text.
#[derive(Default)]
struct Driver(Containers);

impl Driver {
    fn running(ids: &[&str]) -> Driver {
        let mut driver = Driver::default();
        ids.iter()
            .for_each(|id| driver.launch_until(id, Runtime::Mesos, None));
        driver
    }

    fn admit(&mut self, id: &str, runtime: Runtime) -> Result<Key, Refusal> {
        let owner = if id.contains('.') {
            Owner::Caller
        } else {
            Owner::Agent
        };
        self.0.launch(NOW, id, runtime, owner)
    }

    fn launch_until(&mut self, id: &str, runtime: Runtime, last: Option<Step>) {
        self.admit(id, runtime).unwrap();
        while let State::Launching(step) = self.0.get(id).unwrap().state()
            && Some(step) != last
        {
            self.done(id, step);
        }
        self.effects();
    }

    fn find_orphans(&mut self, ids: &[&str], runtime: Runtime, process: Process) -> String {
        let found = ids.iter().map(|id| Found {
            id: (*id).to_owned(),
            runtime,
            claim: Claim::None,
            process,
            is_marked: false,
        });
        self.0.recover(NOW, &decide(found.collect()));
        self.effects()
    }

    fn launch(&mut self, id: &str, runtime: Runtime) -> String {
        self.admit(id, runtime).unwrap();
        self.effects()
    }

    fn effects(&mut self) -> String {
        let describe = |effect| {
            Some(match effect {
                Effect::Run(key, step) => format!("{step:?} {}", key.id),
                Effect::Cancel(key) => format!("cancel {}", key.id),
                Effect::Watch(key) => format!("watch {}", key.id),
                Effect::Signal { key, signal, .. } => format!("signal {} {signal}", key.id),
                Effect::StartGracePeriod(_)
                | Effect::StartReportTimer(..)
                | Effect::StartOrphanTimer => return None,
                Effect::Lingers(key) => format!("lingers {}", key.id),
                Effect::Reply(_, reply) => format!("reply {reply:?}"),
                Effect::Launched(key, _, result) => format!("launched {} {result:?}", key.id),
                Effect::Ended(key, _) => format!("ended {}", key.id),
                Effect::ExecutorExited(id, _) => format!("exited {id}"),
                Effect::Forget(key) => format!("forget {}", key.id),
            })
        };
        Vec::from_iter(self.0.take_effects().into_iter().filter_map(describe)).join(", ")
    }

    fn handle(&mut self, event: Event) -> String {
        self.0.handle(NOW, event);
        self.effects()
    }

    fn report(&mut self, id: &str, event: impl FnOnce(Key) -> Event) -> String {
        self.handle(event(self.0.get(id).unwrap().key().clone()))
    }

    fn done(&mut self, id: &str, step: Step) -> String {
        self.report(id, |key| match step {
            Step::Kill => Event::Killed(key, Box::default()),
            Step::KillEarly => Event::KilledEarly(key, Box::default()),
            _ => Event::Done(key, step, Ok(())),
        })
    }

    fn fail(&mut self, id: &str, step: Step) -> String {
        self.report(id, |key| Event::Done(key, step, Err("no".to_owned())))
    }

    fn kill(&mut self, id: &str, signal: i32) -> String {
        self.handle(Event::Kill {
            ticket: Ticket(0),
            id: id.to_owned(),
            signal,
        })
    }

    fn update(&mut self, id: &str) -> String {
        self.handle(Event::Update {
            ticket: Ticket(0),
            id: id.to_owned(),
        })
    }
}

#[test]
fn a_kill_is_recorded_before_it_is_answered_and_descendants_end_first() {
    let mut d = Driver::running(&["p", "p.a", "p.a.check", "p.ab"]);
    assert_eq!(d.kill("p.a", SIGTERM), "signal p.a 15");
    assert_eq!(d.kill("p.a", SIGKILL), "RecordKill p.a, Kill p.a.check");
    assert_eq!(d.done("p.a", Step::RecordKill), "reply Done");
    assert_eq!(d.kill("p.a", SIGKILL), "reply Done");
    assert_eq!(
        d.admit("p.a.new", Runtime::Mesos),
        Err(Refusal::ParentEnding("p.a".to_owned()))
    );
    assert_eq!(d.done("p.a.check", Step::Kill), "CleanUp p.a.check");
    assert_eq!(
        d.done("p.a.check", Step::CleanUp),
        "ended p.a.check, forget p.a.check, Kill p.a"
    );
}

#[test]
fn a_kill_that_cannot_be_recorded_is_answered_when_the_processes_are_gone() {
    let mut d = Driver::running(&["p"]);
    d.kill("p", SIGKILL);
    assert_eq!(d.fail("p", Step::RecordKill), "Kill p");
    assert_eq!(d.done("p", Step::Kill), "reply Done, CleanUp p");
}

#[test]
fn a_hung_descendant_delays_the_cleanup_but_not_the_death_of_its_parent() {
    let mut d = Driver::running(&["p", "p.a"]);
    d.kill("p", SIGKILL);
    d.done("p", Step::RecordKill);
    d.done("p.a", Step::Kill);
    assert_eq!(d.report("p", Event::GracePeriodOver), "KillEarly p");
    assert_eq!(d.done("p", Step::KillEarly), "");
    assert_eq!(
        d.done("p.a", Step::CleanUp),
        "ended p.a, forget p.a, Kill p"
    );
}

#[test]
fn a_launch_killed_in_any_step_keeps_its_id_until_the_step_and_the_cleanup_return() {
    for step in [
        Step::Sandbox,
        Step::Provision,
        Step::Prepare,
        Step::Fork,
        Step::Isolate,
        Step::Fetch,
    ] {
        let mut d = Driver::running(&["p"]);
        d.launch_until("p.a", Runtime::Mesos, Some(step));
        assert_eq!(
            d.kill("p.a", SIGTERM),
            "signal p.a 15, cancel p.a, reply Done"
        );
        assert_eq!(
            d.report("p.a", Event::GracePeriodOver),
            "lingers p.a, launched p.a Err(Abandoned(None)), ended p.a"
        );
        assert_eq!(
            d.admit("p.a", Runtime::Mesos),
            Err(Refusal::NotCleanedUp("p.a".to_owned()))
        );
        assert_eq!(d.done("p.a", step), "Kill p.a");
        assert_eq!(d.done("p.a", Step::Kill), "CleanUp p.a");
        assert_eq!(d.done("p.a", Step::CleanUp), "forget p.a");
    }
}

#[test]
fn a_launch_whose_command_may_have_started_is_never_abandoned() {
    let mut d = Driver::default();
    d.launch_until("c", Runtime::Docker, Some(Step::Fork));
    assert_eq!(
        d.handle(Event::Destroy {
            id: "c".to_owned(),
            by: Owner::Agent
        }),
        "cancel c"
    );
    assert_eq!(d.report("c", Event::GracePeriodOver), "");
    assert_eq!(d.done("c", Step::Fork), "launched c Ok(()), Kill c");
}

#[test]
fn a_failed_launch_is_answered_after_its_cleanup() {
    let mut d = Driver::default();
    d.launch_until("c", Runtime::Mesos, Some(Step::Isolate));
    assert_eq!(d.fail("c", Step::Isolate), "Kill c");
    d.done("c", Step::Kill);
    assert_eq!(d.report("c", Event::GracePeriodOver), "");
    assert_eq!(
        d.done("c", Step::CleanUp),
        r#"launched c Err(Failed("no")), ended c, forget c"#
    );
}

#[test]
fn updates_run_one_at_a_time_and_delay_only_the_cleanup() {
    let mut d = Driver::running(&["c"]);
    assert_eq!(
        [d.update("c"), d.update("c"), d.update("c")],
        ["Update c", "", ""]
    );
    assert_eq!(d.fail("c", Step::Update), r#"reply Failed("no"), Update c"#);
    assert_eq!(d.report("c", Event::Exited), "Kill c");
    assert_eq!(d.done("c", Step::Kill), "");
    assert_eq!(
        d.fail("c", Step::Update),
        "reply Done, reply Done, CleanUp c"
    );
}

#[test]
fn a_reused_id_waits_for_its_holders_and_ignores_reports_about_its_earlier_use() {
    let mut d = Driver::running(&["c"]);
    let earlier = d.0.get("c").unwrap().key().clone();
    assert!(!d.0.hold("c"));
    d.report("c", Event::Exited);
    d.done("c", Step::Kill);
    d.done("c", Step::CleanUp);
    assert!(d.0.hold("c") && d.0.hold("c"));
    d.admit("c", Runtime::Mesos).unwrap();
    assert_eq!(d.handle(Event::HoldReleased("c".to_owned())), "");
    assert_eq!(d.handle(Event::HoldReleased("c".to_owned())), "Provision c");
    assert_eq!(d.handle(Event::Exited(earlier.clone())), "");
    assert_eq!(d.handle(Event::Done(earlier, Step::Provision, Ok(()))), "");
}

#[test]
fn recovery_keeps_what_is_wanted_and_ends_the_rest_independently() {
    use Process::{Exited, NeverForked, Running};
    #[rustfmt::skip]
    let table = [
        ("alone", Claim::Standalone, Running, false, None),
        ("dead", Claim::Executor, Exited, false, Some(Cause::FoundExited)),
        ("dead.a", Claim::None, Running, false, Some(Cause::Orphaned)),
        ("killed", Claim::Executor, Running, true, Some(Cause::Destroyed)),
        ("new", Claim::Executor, NeverForked, false, Some(Cause::NeverForked)),
        ("p", Claim::Executor, Running, false, None),
        ("p.a", Claim::None, Running, false, None),
        ("p.b", Claim::None, Running, true, Some(Cause::Orphaned)),
        ("p.c", Claim::None, Exited, false, Some(Cause::FoundExited)),
        ("stray", Claim::None, Running, false, Some(Cause::Orphaned)),
    ];
    let found = table.map(|(id, claim, process, is_marked, _)| Found {
        id: id.to_owned(),
        runtime: Runtime::Mesos,
        claim,
        process,
        is_marked,
    });
    let decisions = decide(found.into_iter().rev().collect());
    assert_eq!(
        Vec::from_iter(decisions.iter().map(|one| one.cause)),
        table.map(|row| row.4)
    );
    let mut d = Driver::default();
    d.0.recover(NOW, &decisions);
    assert_eq!(
        d.effects(),
        "watch alone, lingers dead, lingers dead.a, lingers killed, lingers new, watch p, watch p.a, lingers p.b, lingers p.c, \
         lingers stray, Kill dead.a, Kill killed, Kill new, Kill p.b, Kill p.c, Kill stray"
    );
    assert_eq!(d.update("dead"), "reply Done");
    assert_eq!(d.done("new", Step::Kill), "CleanUp new");
    assert_eq!(
        d.report("new", Event::GracePeriodOver),
        "ended new, exited new"
    );
    assert_eq!(d.done("p.c", Step::Kill), "CleanUp p.c, ended p.c");
}

#[test]
fn only_new_executors_wait_for_orphans_and_only_for_their_processes() {
    for runtime in [Runtime::Mesos, Runtime::Docker] {
        let mut d = Driver::running(&["kept"]);
        assert_eq!(
            d.find_orphans(&["a", "b"], runtime, Process::Running),
            "lingers a, lingers b, Kill a, Kill b"
        );
        d.find_orphans(&["ended"], Runtime::Docker, Process::Exited);
        assert_eq!(d.launch("z", Runtime::Docker), "");
        assert_eq!(d.launch("y", Runtime::Mesos), "");
        assert_eq!(d.launch("kept.check", Runtime::Mesos), "Sandbox kept.check");
        assert_eq!(d.update("kept"), "Update kept");
        assert_eq!(d.done("a", Step::Kill), "CleanUp a");
        assert_eq!(
            d.done("b", Step::Kill),
            "CleanUp b, Provision z, Provision y"
        );
    }
}

#[test]
fn a_launch_that_waits_for_orphans_is_killed_at_once_and_never_starts() {
    let mut d = Driver::default();
    d.find_orphans(&["a"], Runtime::Mesos, Process::NeverForked);
    assert_eq!(d.launch("new", Runtime::Mesos), "");
    assert_eq!(d.kill("new", SIGKILL), "reply Done, Kill new");
    assert_eq!(d.done("new", Step::Kill), "CleanUp new");
    assert_eq!(d.done("a", Step::Kill), "CleanUp a");
    assert!(
        d.done("new", Step::CleanUp)
            .ends_with("exited new, forget new")
    );
}

#[test]
fn a_hung_cleanup_in_an_orphan_delays_launches_only_until_its_early_kill() {
    let mut d = Driver::default();
    d.find_orphans(&["p", "p.a"], Runtime::Mesos, Process::Running);
    d.done("p.a", Step::Kill);
    assert_eq!(d.launch("new", Runtime::Mesos), "");
    assert_eq!(d.report("p", Event::GracePeriodOver), "KillEarly p");
    assert_eq!(d.done("p", Step::KillEarly), "ended p, Provision new");
}

#[test]
fn a_search_for_orphans_delays_only_docker_and_not_for_ever() {
    for end in [Event::OrphanSearchFinished, Event::OrphanTimerExpired] {
        let mut d = Driver::default();
        d.handle(Event::OrphanSearchStarted);
        assert_eq!(d.launch("d", Runtime::Docker), "");
        assert_eq!(d.launch("m", Runtime::Mesos), "Provision m");
        assert_eq!(d.handle(end), "Provision d");
    }
}

#[test]
fn orphans_are_awaited_from_the_search_until_they_stop_or_their_time_is_over() {
    for stops in [true, false] {
        let mut d = Driver::default();
        assert!(!d.0.awaits_orphans());
        d.handle(Event::OrphanSearchStarted);
        assert!(d.0.awaits_orphans());

        d.find_orphans(&["a"], Runtime::Docker, Process::Running);
        d.handle(Event::OrphanSearchFinished);
        d.handle(Event::OrphanTimerExpired);
        assert!(d.0.awaits_orphans());

        if stops {
            d.done("a", Step::Kill);
        } else {
            d.handle(Event::OrphanTimerExpired);
        }
        assert!(!d.0.awaits_orphans());
    }
}

#[test]
fn orphans_that_are_found_late_get_their_whole_time_and_no_more() {
    let mut d = Driver::default();
    d.handle(Event::OrphanSearchStarted);
    d.launch("new", Runtime::Docker);
    d.find_orphans(&["a"], Runtime::Docker, Process::Running);
    assert_eq!(d.handle(Event::OrphanSearchFinished), "");
    assert_eq!(d.handle(Event::OrphanTimerExpired), "");
    assert_eq!(d.handle(Event::OrphanTimerExpired), "Provision new");
}

#[test]
fn an_end_is_reported_although_the_cleanup_or_an_update_hangs() {
    for runtime in [Runtime::Mesos, Runtime::Docker] {
        for update_hangs in [false, true] {
            let mut d = Driver::default();
            d.launch_until("c", runtime, None);
            if update_hangs {
                d.update("c");
            }
            d.report("c", Event::Exited);
            d.done("c", Step::Kill);
            if !update_hangs {
                d.update("c");
            }
            assert_eq!(d.report("c", Event::GracePeriodOver), "");
            assert_eq!(
                d.report("c", Event::ReportDue),
                "lingers c, reply Done, ended c, exited c"
            );
        }
    }
}

#[test]
fn an_overdue_report_still_waits_for_all_processes() {
    let mut d = Driver::running(&["p", "p.a"]);
    d.report("p", Event::Exited);
    d.report("p", Event::GracePeriodOver);
    assert_eq!(d.report("p", Event::ReportDue), "");
    assert_eq!(d.done("p", Step::KillEarly), "");
    assert_eq!(
        d.done("p.a", Step::Kill),
        "CleanUp p.a, lingers p, ended p, exited p"
    );
}

#[test]
fn isolators_get_no_update_before_they_have_prepared_the_container() {
    let mut d = Driver::default();
    d.launch_until("c", Runtime::Mesos, Some(Step::Provision));
    assert_eq!(d.update("c"), "reply Done");
    d.done("c", Step::Provision);
    assert_eq!(d.update("c"), "");
    assert_eq!(d.done("c", Step::Prepare), "Fork c, Update c");
}

#[test]
fn an_update_waits_until_docker_has_started_the_container() {
    let mut d = Driver::default();
    d.launch_until("c", Runtime::Docker, Some(Step::Fork));
    assert_eq!(d.update("c"), "");
    assert!(d.done("c", Step::Fork).ends_with("Update c"));
    assert_eq!(d.done("c", Step::Update), "reply Done");
}

#[test]
fn signal_0_reaches_only_a_running_container_and_ends_none() {
    let mut d = Driver::running(&["p"]);
    d.launch_until("p.a", Runtime::Mesos, Some(Step::Fetch));
    assert!(d.kill("p.a", 0).starts_with("reply Failed"));
    d.done("p.a", Step::Fetch);
    d.done("p.a", Step::Release);
    assert_eq!(d.kill("p.a", 0), "signal p.a 0");
    d.report("p.a", Event::Exited);
    assert!(d.kill("p.a", 0).starts_with("reply Failed"));
}
