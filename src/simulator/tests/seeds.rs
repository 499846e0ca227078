//! Fixed seeds. `scripts/test --release seeds` runs many more, optimized.

use simulator::{Scenario, Tracing, generate, report, run};

/// For each of the two tests below. Together they take about 30 CPU-seconds in a debug build.
const SEEDS: u64 = 200;

/// What each range of seeds must reach.
const REACHED: [&str; 9] = [
    "slow user lookup",
    "slow disk",
    "merged write of resources",
    "agent waits for hooks",
    "decorated task",
    "call behind a waiting launch",
    "hook timeout",
    "wrong answer of a hook",
    "hook for a lost agent",
];

fn pass(seeds: std::ops::Range<u64>) {
    let mut unseen = REACHED.to_vec();
    for seed in seeds {
        let scenario = generate(seed);
        let outcome = run(&scenario, Tracing::Off);
        assert!(
            outcome.violation.is_none(),
            "seed {seed} fails:\n{}",
            report(&scenario)
        );
        unseen.retain(|what| !outcome.counts.contains_key(what));
    }
    assert!(unseen.is_empty(), "never happened: {unseen:?}");
}

#[test]
fn the_first_seeds_break_no_invariant() {
    pass(0..SEEDS);
}

#[test]
fn the_next_seeds_break_no_invariant() {
    pass(SEEDS..2 * SEEDS);
}

#[test]
fn a_scenario_replays_exactly_from_its_text() {
    for seed in 0..3 {
        let scenario = generate(seed);
        let parsed: Scenario = scenario.to_string().parse().expect("a scenario");
        let (first, second) = (
            run(&scenario, Tracing::Everything),
            run(&parsed, Tracing::Everything),
        );
        assert!(first.trace.len() > 100);
        assert_eq!(first.trace, second.trace, "seed {seed}");
        assert_eq!(
            first.counts,
            run(&scenario, Tracing::Off).counts,
            "tracing changes seed {seed}"
        );
    }
}

#[test]
fn losing_two_of_three_disks_is_detected_and_shrinks_to_those_steps() {
    let text = "cluster agents=2 gc\n\
                framework f0 v1 checkpoint\n\
                1000 launch f0 a0 t0 command stubborn\n\
                1500 reset leader a1\n\
                2000 replace m0 for=100\n\
                2001 replace m1 for=100\n\
                2002 crash m2 for=100\n\
                2500 pause a0 for=300";
    let scenario: Scenario = text.parse().expect("a scenario");
    let violation = run(&scenario, Tracing::Off).violation.expect("a violation");
    assert_eq!(
        violation.invariant,
        "the leader stays unless a master has a fault"
    );
    let shrunk = simulator::shrink(&scenario);
    assert!(shrunk.step_count() <= 3, "{shrunk}");
    assert_eq!(shrunk.to_string().matches("replace").count(), 2, "{shrunk}");
}
