//! Tests the runner in one model of a cluster, on a virtual clock. [`scenarios`] has the cases of
//! one scheduler, and [`drain`] those of several during a drain. This file runs a whole group of
//! `mesos run --file` under seeded faults, and [`jobs`] one with a recurring job.
//!
//! ```text
//!  faults ─► files, signals ─► the real runner, in each process ─► host ─► cluster, zookeeper
//!                                                                   └────► checks
//! ```
//!
//! A seed injects [`faults`], and then [`recovery`] ends them and waits for the services. The
//! [`checks`] compare each decision with the true state. `RUN_SEEDS` sets the number of seeds, and
//! `RUN_FIRST_SEED` the first.

mod checks;
mod cluster;
mod drain;
mod faults;
mod files;
mod host;
mod jobs;
mod recovery;
mod scenarios;
mod simulation;
mod world;
mod zookeeper;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use simulation::Simulation;
use world::{Outcome, Path};

const DEFAULT_SEEDS: u64 = 100;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    let first = setting("RUN_FIRST_SEED", 0);
    first..first + setting("RUN_SEEDS", default)
}

fn run(mut simulation: Simulation) -> Outcome {
    let result = catch_unwind(AssertUnwindSafe(|| {
        simulation.inject_faults();
        simulation.recover();
    }));
    if result.is_err() {
        simulation.world().fail("a panic".to_owned());
    }
    std::mem::take(&mut simulation.world().outcome)
}

/// Returns how many seeds took each path. `new` takes a seed, and whether to trace it.
fn run_seeds(seeds: std::ops::Range<u64>, new: fn(u64, bool) -> Simulation) -> BTreeMap<Path, u64> {
    let count = seeds.end - seeds.start;
    let mut seeds_with = BTreeMap::<Path, u64>::new();
    let mut failures = Vec::new();

    for seed in seeds {
        let outcome = run(new(seed, false));
        for path in outcome.paths {
            *seeds_with.entry(path).or_default() += 1;
        }
        if outcome.violations.is_empty() {
            continue;
        }
        // A trace costs more than the run, so only the first failure is repeated with one.
        if failures.is_empty() {
            println!("Seed {seed}:\n{}", run(new(seed, true)).trace);
        }
        failures.push(format!("seed {seed}: {}", outcome.violations.join("; ")));
    }

    println!("Of {count} seeds, these many took each path: {seeds_with:#?}");
    assert!(
        failures.is_empty(),
        "{} seeds fail. Repeat one with RUN_SEEDS=1 and RUN_FIRST_SEED:\n{}",
        failures.len(),
        failures.join("\n")
    );
    seeds_with
}

#[test]
fn a_group_harms_no_service_under_faults_and_converges_after_them() {
    let seeds = seeds(DEFAULT_SEEDS);
    let seeds_with = run_seeds(seeds.clone(), Simulation::new);
    // Other ranges may miss a rare path by chance.
    if seeds.start == 0 && seeds.end >= DEFAULT_SEEDS {
        assert_coverage(&seeds_with, seeds.end);
    }
}

#[test]
fn a_group_keeps_one_replica_on_each_machine_under_faults() {
    let seeds = seeds(DEFAULT_SEEDS / 3);
    let seeds_with = run_seeds(seeds.clone(), Simulation::with_each);
    if seeds.start == 0 && seeds.end >= DEFAULT_SEEDS / 3 {
        for path in [Path::ReplacedOnHost, Path::UpdateFailed, Path::Converged] {
            assert!(seeds_with.contains_key(&path), "no seed takes {path:?}");
        }
    }
}

fn assert_coverage(seeds_with: &BTreeMap<Path, u64>, count: u64) {
    let per_mille = |path| seeds_with.get(path).unwrap_or(&0) * 1000 / count;
    for path in Path::REQUIRED {
        assert!(per_mille(path) >= 5, "hardly any seed takes {path:?}");
    }
    assert!(per_mille(&Path::Converged) >= 980, "many seeds end early");
}
