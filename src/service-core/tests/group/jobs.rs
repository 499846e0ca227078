//! A group that runs a job for every minute, in scripted cases and under seeded faults.

mod checks;

use std::collections::BTreeMap;
use std::rc::Rc;

use outcomes::job::{Outcome, Problem};
use service_core::definition::file;
use service_core::job::live_run;
use service_core::lists::UncheckedLists;

pub use self::checks::History;
use crate::cluster::Standing;
use crate::faults::{Fault, LOSS_OF_RECORDS, OUTAGES};
use crate::seeds;
use crate::simulation::Simulation;
use crate::world::{World, seconds};

pub const JOB: &str = "dump";
/// A program that ends with success.
pub const WORK: &str = "work";
/// In seconds.
const TIME_LIMIT: u64 = 200;
const EVERY_MINUTE: &str = "schedule = '* * * * *'";

impl Simulation {
    fn of_job(seed: u64, is_traced: bool, has_election: bool) -> Self {
        let mut all = Self::new(seed, is_traced);
        all.resize(if has_election { 3 } else { 1 });
        let mut world = all.world();
        world.facts.clear();
        (world.has_election, world.job.is_forgetful) = (has_election, !has_election);
        world.job.durations = &[2, 2, 10, 30, 58, 90, 400];
        drop(world);
        all.deploy_job(EVERY_MINUTE);
        all
    }

    /// Each deployment has another command.
    fn deploy_job(&mut self, keys: &str) {
        let mut world = self.world();
        let release = world.serial();
        let mut text =
            format!("[{JOB}]\nuser = 'nobody'\ncommand = ['{WORK}', '{release}']\n{keys}");
        if keys.contains("schedule") && !keys.contains("time-limit") {
            text += &format!("\ntime-limit = '{TIME_LIMIT}s'");
        }
        world.log(format_args!("DEPLOY {keys}"));
        let (_, job) = file::parse(&text).unwrap().remove(0);
        let files = Rc::new(BTreeMap::from([(JOB.to_owned(), job)]));
        for machine in &mut world.machines {
            (machine.files, machine.has_reload_request) = (files.clone(), true);
        }
    }

    fn change_job(&mut self) {
        let replicas = self.world().pick(&[0, 1, 1]);
        self.deploy_job(&format!("{EVERY_MINUTE}\nreplicas = {replicas}"));
    }

    /// Mostly on one machine, so that the next leader disagrees too.
    fn jump_clock(&mut self) {
        let (machine, mut world) = (self.pick_machine(), self.world());
        let error = world.pick(&[-3600, -130, -61, -5, 0, 5, 61, 130, 400]);
        world.log(format_args!("The clock of p{machine} is off by {error} s"));
        world.machines[machine].clock_error = error;
    }

    /// Ends the faults, and waits for three good runs in a row.
    fn recover_job(&mut self) {
        let mut world = self.world();
        world.job.durations = &[2];
        (world.lost_calls, world.has_delays) = (None, false);
        (world.machines.iter_mut()).for_each(|machine| machine.clock_error = 0);
        drop(world);
        // A reload that falls into an outage is lost.
        self.run_for(seconds(260));
        self.deploy_job(EVERY_MINUTE);

        let since = self.world().wall_time(0);
        let is_regular = |world: &World| {
            let (ledger, results) = (&world.job.ledger, &world.job.results);
            let mut latest = (0..3).map(|minutes| ledger.handled - 60 * minutes);
            ledger.current.is_none()
                && latest
                    .all(|slot| slot > since && results.get(&slot) == Some(&Outcome::Succeeded))
        };
        if !self.run_until(seconds(900), is_regular) {
            self.world().fail("the job does not recover".to_owned());
        }
        self.run_for(seconds(5));

        let mut world = self.world();
        world.check_all_slots();
        let listed = world.frameworks().frameworks;
        let own = listed.iter().find(|one| one.connected);
        if own.and_then(|one| one.job()).as_ref() != Some(&world.job.ledger) {
            world.fail("the label differs from the record".to_owned());
        }
    }
}

fn run(seed: u64, is_traced: bool) -> Simulation {
    let mut all = Simulation::of_job(seed, is_traced, !seed.is_multiple_of(8));
    let mut faults = OUTAGES.to_vec();
    faults.push(Simulation::change_job);
    // Without a record, only the clock keeps a slot from running twice.
    match seed % 8 {
        0 => {}
        1 => {
            all.world().job.is_forgetful = true;
            faults.push(LOSS_OF_RECORDS);
        }
        _ => faults.extend([Simulation::jump_clock as Fault; 3]),
    }

    for _ in 0..16 {
        // The moments around a launch are the delicate ones.
        if all.world().one_in(2) {
            let launches = all.world().job.ledger.current.clone();
            all.run_until(seconds(60), |world| world.job.ledger.current != launches);
        } else {
            all.pass_time(&[4, 20, 50]);
        }
        let fault = all.world().pick(&faults);
        fault(&mut all);
    }
    all.recover_job();
    all
}

#[test]
fn no_slot_runs_twice_and_none_is_missed_without_a_report() {
    let (mut causes, mut results) = (String::new(), Vec::new());
    let seeds = seeds(64);
    for seed in seeds.clone() {
        let all = run(seed, false);
        let world = all.world();
        if !world.outcome.violations.is_empty() {
            run(seed, true).world().assert_no_violation();
        }
        causes.extend(world.job.missed.iter().map(|(_, cause)| cause.as_str()));
        results.extend(world.job.results.values().copied());
    }

    println!("{} runs have ended", results.len());
    if seeds.end - seeds.start >= 64 {
        for cause in [
            "still live",
            "unreachable",
            "not returned",
            "clock",
            "no record",
        ] {
            assert!(causes.contains(cause), "no slot is missed with '{cause}'");
        }
        for result in [Outcome::Failed, Outcome::TimedOut, Outcome::Lost] {
            assert!(results.contains(&result), "no run is {result:?}");
        }
    }
}

/// A group without faults, 10 s after its first slot.
fn started(keys: &str, durations: &'static [u64]) -> (Simulation, i64) {
    let mut all = Simulation::of_job(1, true, true);
    let mut world = all.world();
    (world.lost_calls, world.has_delays, world.job.durations) = (None, false, durations);
    drop(world);
    all.deploy_job(&format!("{EVERY_MINUTE}\n{keys}"));
    all.run_for(seconds(50));
    let first = all.world().wall_time(0) - 10;
    (all, first)
}

impl Simulation {
    /// The minutes after `first` that were launched, and those that were reported as missed.
    fn minutes(&self, first: i64) -> (Vec<i64>, Vec<i64>) {
        let world = self.world();
        world.assert_no_violation();
        let is_missed = |minute: &i64| {
            let mut missed = world.job.missed.iter();
            missed.any(|(slots, _)| slots.contains(&(first + minute * 60)))
        };
        let launched = world.job.launched.iter().map(|slot| (slot - first) / 60);
        (launched.collect(), (0..100).filter(is_missed).collect())
    }

    fn stop_group_for(&mut self, time: u64) {
        let end = self.world().now + seconds(time);
        (0..self.size).for_each(|machine| self.restart(machine, true, end));
    }

    fn set_clocks(&mut self, error: i64, time: u64) {
        (self.world().machines.iter_mut()).for_each(|machine| machine.clock_error = error);
        self.run_for(seconds(time));
    }

    fn last_cause(&self) -> String {
        self.world().job.missed.last().unwrap().1.clone()
    }
}

#[test]
fn a_run_outlasts_its_process_and_after_an_outage_only_the_latest_slot_runs() {
    let (mut all, first) = started("", &[30]);
    all.stop_group_for(180);
    all.run_for(seconds(200));
    assert_eq!(all.minutes(first), (vec![0, 3], vec![1, 2]));
    assert_eq!(all.world().job.results[&first], Outcome::Succeeded);
    let world = all.world();
    assert_eq!((world.kills, world.master.frameworks.len()), (0, 1));
}

#[test]
fn nothing_is_caught_up_without_a_record() {
    let (mut all, first) = started("", &[2]);
    all.stop_group_for(120);
    all.world().zookeeper.records.clear();
    all.run_for(seconds(180));
    assert_eq!(all.minutes(first), (vec![0, 3], vec![1, 2]));
    assert!(all.last_cause().contains("no record"));
}

#[test]
fn nothing_is_caught_up_after_a_pause_or_a_changed_schedule() {
    for change in [
        &format!("{EVERY_MINUTE}\nreplicas = 0"),
        "schedule = '0 0 * * *'",
    ] {
        let (mut all, first) = started("", &[30]);
        all.deploy_job(change);
        all.run_for(seconds(120));
        all.deploy_job(EVERY_MINUTE);
        all.run_for(seconds(60));
        assert_eq!(all.minutes(first), (vec![0, 3], vec![]), "{change}");
        assert_eq!(all.world().job.results[&first], Outcome::Succeeded);
    }
}

#[test]
fn slots_are_skipped_for_as_long_as_the_previous_run_is_unreachable_or_unlisted() {
    for (has_failover, cause) in [(false, "was unreachable"), (true, "had not returned")] {
        let (mut all, first) = started("", &[30]);
        let mut world = all.world();
        let agent = world.replicas[0].agent;
        match has_failover {
            true => world.fail_over(),
            false => world.hold_agent(agent, Standing::Unreachable),
        }
        world.hold_agent(agent, Standing::Disconnected);
        drop(world);

        all.run_for(seconds(360));
        assert!(all.last_cause().contains(cause), "{}", all.last_cause());
        all.world().hold_agent(agent, Standing::Connected);
        all.run_for(seconds(60));
        assert_eq!(all.minutes(first), (vec![0, 7], (1..7).collect()));
        assert_eq!(all.world().job.results[&first], Outcome::Succeeded);
    }
}

#[test]
fn a_start_timeout_counts_from_each_slot_and_spares_a_launched_run() {
    let (mut all, first) = started("start-timeout = '20s'", &[40]);
    all.world().capacity.fill(0);
    all.run_for(seconds(80));
    assert_eq!(all.minutes(first), (vec![0], vec![1]));
    assert!(
        all.last_cause()
            .ends_with("no agent in time: no offer fits")
    );

    // Room comes after the timeout of one slot, and within that of another.
    all.world().capacity.fill(1);
    all.run_for(seconds(20));
    all.world().capacity.fill(0);
    all.run_for(seconds(20));
    all.world().capacity.fill(1);
    all.run_for(seconds(10));
    assert_eq!(all.minutes(first), (vec![0, 2], vec![1]));
    assert_eq!(all.world().kills, 0);
}

#[test]
fn a_clock_that_goes_back_repeats_no_slot_and_one_that_goes_forward_kills_no_run() {
    let (mut all, first) = started("", &[30]);
    all.set_clocks(-120, 180);
    all.set_clocks(3480, 60);
    assert_eq!(all.minutes(first), (vec![0, 1, 62], (2..62).collect()));
    assert_eq!(all.world().kills, 0);
}

#[test]
fn a_clock_that_was_a_year_ahead_is_reported_and_a_teardown_lets_the_job_resume() {
    let (mut all, first) = started("", &[2]);
    all.set_clocks(365 * 86_400, 30);
    all.set_clocks(0, 120);
    let mut world = all.world();
    let ledger = world.job.ledger.clone();
    let problems = ledger.problems(world.wall_time(0) as f64);
    assert!(problems.contains(&Problem::Ahead(ledger.handled)));

    world.tear_down(ledger.framework_id.as_ref().unwrap());
    world.job.is_forgetful = true;
    drop(world);
    all.run_for(seconds(5));
    all.deploy_job(EVERY_MINUTE);
    all.run_for(seconds(30));
    assert_eq!(all.minutes(first).0, [0, 3, 365 * 1440]);
}

#[test]
fn a_run_by_hand_is_refused_while_a_run_is_live_or_waits_for_an_offer() {
    let (mut all, _) = started("", &[20]);
    let obstacle = |all: &Simulation| {
        let world = all.world();
        let lists = UncheckedLists {
            has_registry: true,
            agents: world.admitted_agents(),
            frameworks: world.frameworks(),
        };
        live_run(
            &lists.trusted().unwrap(),
            JOB,
            "run:dump-job",
            world.wall_time(0),
        )
    };
    assert!(obstacle(&all).unwrap().ends_with("has not ended"));
    all.run_for(seconds(30));
    assert_eq!(obstacle(&all), None);

    all.world().capacity.fill(0);
    all.run_for(seconds(30));
    assert!(obstacle(&all).unwrap().ends_with("is waiting to start"));
    all.stop_group_for(60);
    all.run_for(seconds(5));
    assert_eq!(obstacle(&all), None);
}

#[test]
fn a_run_asks_the_registry_only_with_pull() {
    // The model's registry is down.
    for (keys, result) in [("", Outcome::Succeeded), ("pull = true", Outcome::Failed)] {
        let (all, first) = started(&format!("image = 'shop'\n{keys}"), &[2]);
        let world = all.world();
        assert_eq!(
            (world.launched.len(), world.job.results[&first]),
            (1, result)
        );
    }
}

#[test]
fn a_shorter_time_limit_spares_the_live_run() {
    let (mut all, first) = started("", &[40]);
    all.deploy_job(&format!("{EVERY_MINUTE}\ntime-limit = '5s'"));
    all.run_for(seconds(45));
    assert_eq!(all.world().job.results[&first], Outcome::Succeeded);
}

#[test]
fn a_job_cannot_become_a_service_even_while_the_master_does_not_list_it() {
    for is_listed in [true, false] {
        let (mut all, _) = started("", &[2]);
        if !is_listed {
            // The leader then holds the job, because its files differ from the record.
            all.stop_group_for(20);
            all.world().fail_over();
        }
        all.deploy_job("replicas = 1");
        all.run_for(seconds(45));
        assert_eq!(all.world().refused, Some(vec![JOB.to_owned()]));
        assert_eq!(all.world().launched.len(), 1);
    }
}
