//! Runs the simulator from the command line.

#[path = "../../master/src/mimalloc.rs"]
mod mimalloc;

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;

use simulator::{COUNTED, Outcome, Scenario, Tracing, generate, report, run};

const USAGE: &str = "\
usage: simulate seeds FIRST COUNT    run many seeds on all cores, and print failures and counts
       simulate show SEED            print the scenario of a seed
       simulate shrink SEED|FILE     print the shortest failing scenario with its trace
       simulate trace SEED|FILE      print every message and log line of one run";

/// A run of this many seeds must have seen every fault and operation.
const ENOUGH_FOR_COUNTS: u64 = 1000;
/// The number of failing seeds that are listed for each invariant.
const LISTED: usize = 10;

/// Much of a run's time goes to allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::Mimalloc = mimalloc::Mimalloc;

/// Runs the seeds on all cores, and passes on their outcomes in the order of the seeds.
fn run_all(first: u64, count: u64, mut take: impl FnMut(u64, Outcome)) {
    let started = &AtomicU64::new(0);
    let (sender, receiver) = mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            let sender = sender.clone();
            scope.spawn(move || {
                let indexes = std::iter::repeat_with(|| started.fetch_add(1, Ordering::Relaxed));
                indexes
                    .take_while(|index| *index < count)
                    .map(|index| first + index)
                    .try_for_each(|seed| {
                        sender.send((seed, run(&generate(seed), Tracing::Off))).ok()
                    })
            });
        }
        drop(sender);
        let (mut next, mut early) = (first, BTreeMap::new());
        for (seed, outcome) in receiver {
            early.insert(seed, outcome);
            while let Some(outcome) = early.remove(&next) {
                take(next, outcome);
                next += 1;
            }
        }
    });
}

fn seeds(first: u64, count: u64) -> bool {
    let mut counts: BTreeMap<_, u64> = COUNTED.iter().map(|what| (*what, 0)).collect();
    let mut failures: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    run_all(first, count, |seed, outcome| {
        outcome
            .counts
            .into_iter()
            .for_each(|(what, count)| *counts.entry(what).or_default() += count);
        if let Some(violation) = outcome.violation {
            let seeds = failures.entry(violation.invariant).or_default();
            seeds.push(seed);
            if seeds.len() <= LISTED {
                println!(
                    "FAILED: seed {seed}: {}: {}",
                    violation.invariant, violation.detail
                );
            }
        }
    });
    counts
        .iter()
        .for_each(|(what, count)| println!("{count:10}  {what}"));
    failures
        .iter()
        .for_each(|(invariant, seeds)| println!("{} seeds break: {invariant}", seeds.len()));
    let missing: Vec<_> = counts
        .iter()
        .filter(|(_, seen)| **seen == 0 && count >= ENOUGH_FOR_COUNTS)
        .collect();
    missing
        .iter()
        .for_each(|(what, _)| println!("FAILED: never happened: {what}"));
    println!(
        "{count} seeds from {first}, {} failed",
        failures.values().map(Vec::len).sum::<usize>()
    );
    failures.is_empty() && missing.is_empty()
}

fn load(source: &str) -> Result<Scenario, Box<dyn Error>> {
    match source.parse() {
        Ok(seed) => Ok(generate(seed)),
        Err(_) => Ok(stout::text::of_file(std::fs::read(source))
            .map_err(|error| format!("{source}: {error}"))?
            .parse()?),
    }
}

/// Returns whether every invariant held.
fn command(arguments: &[&str]) -> Result<bool, Box<dyn Error>> {
    match arguments {
        ["seeds", first, count] => match (first.parse::<u64>(), count.parse()) {
            (Ok(first), Ok(count)) if first.checked_add(count).is_some() => Ok(seeds(first, count)),
            _ => Err(USAGE.into()),
        },
        ["show", source] => {
            print!("{}", load(source)?);
            Ok(true)
        }
        ["shrink", source] => {
            let scenario = load(source)?;
            print!("{}", report(&scenario));
            Ok(run(&scenario, Tracing::Off).violation.is_none())
        }
        ["trace", source] => {
            let outcome = run(&load(source)?, Tracing::Everything);
            // The reader may be `head`.
            let _ = writeln!(std::io::stdout(), "{}", outcome.trace.join("\n"));
            Ok(outcome.violation.is_none())
        }
        _ => Err(USAGE.into()),
    }
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match command(&arguments.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(passed) => ExitCode::from(u8::from(!passed)),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}
