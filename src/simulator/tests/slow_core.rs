//! A slow core and slow readers are not faults, and the simulator notices if they cause harm.

use simulator::{Outcome, Scenario, Tracing, generate, run};

const UNREACHABLE: &str = "no agent becomes unreachable without a cause";

fn passing(text: &str) -> Outcome {
    let outcome = run(&text.parse().expect("a scenario"), Tracing::Summary);
    assert!(outcome.violation.is_none(), "{}", outcome.trace.join("\n"));
    outcome
}

#[test]
fn generated_seeds_find_false_unreachable_agents_if_pings_wait_for_the_core() {
    let (mut slow, mut found) = (0, 0);
    for text in (0..100).map(|seed| generate(seed).to_string()) {
        if !text.contains(" busy ") {
            continue;
        }
        slow += 1;
        let old = text.replacen("cluster", "cluster pings-wait-for-core", 1);
        let old: Scenario = old.parse().expect("a scenario");
        let violation = run(&old, Tracing::Off).violation;
        if violation.is_some_and(|violation| violation.invariant == UNREACHABLE) {
            found += 1;
            passing(&text);
        }
    }
    println!("{found} of 100 seeds; {slow} have a slow core");
    assert!(found >= 3, "{found} of {slow}");
}

#[test]
fn an_offer_outlasts_a_slow_core() {
    for after in 0..6 {
        let outcome = passing(&format!(
            "cluster auth\nframework f0 v1 think=1500 failover=10\n\
             5000 busy leader for=25000 after={after}\n5001 launch f0 a0 t0 command\n40000 reconcile f0"
        ));
        assert_eq!(outcome.counts["slow batch"], 1);
        assert!(outcome.counts.contains_key("command task"));
    }
}

#[test]
fn a_scheduler_that_stops_reading_is_held_and_keeps_its_tasks() {
    for api in ["v0", "v1"] {
        let outcome = passing(&format!(
            "cluster\nframework f0 {api} failover=10 event-size=100\n\
             2000 launch f0 a0 t0 command runs=8000\n2000 launch f0 a0 t1 pod runs=8000\n\
             2000 launch f0 a0 t2 command\n8000 stop-reading f0 for=9000\n8001 reconcile f0"
        ));
        assert!(outcome.counts.contains_key("calls held for a slow reader"));
        assert!(!outcome.counts.contains_key("queue overflow"));
    }
}
