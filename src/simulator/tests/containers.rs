//! Containers whose steps hang, and agents that restart meanwhile.

use simulator::{Outcome, Tracing, generate, run};

const START: &str = "cluster\nframework f0 v1 checkpoint\n";

fn play(text: &str) -> Outcome {
    run(&text.parse().expect("a scenario"), Tracing::Summary)
}

/// Returns the trace.
fn passing(text: &str) -> String {
    let outcome = play(text);
    let trace = outcome.trace.join("\n");
    assert!(outcome.violation.is_none(), "{trace}");
    trace
}

/// Some generated seed must break the invariant with the defect, and pass without it. To save time, only seeds with
/// checkpointing, pods and all of `words` are played.
fn seeds_find(defect: &str, invariant: &str, words: &[&str]) {
    let can_show = |text: &String| {
        ["checkpoint", " pod "]
            .iter()
            .chain(words)
            .all(|word| text.contains(word))
    };
    let shows = |text: &String| {
        let outcome = play(&text.replacen("cluster", &format!("cluster {defect}"), 1));
        outcome
            .violation
            .is_some_and(|violation| violation.invariant == invariant)
    };
    let scenarios = (0..5000).map(|seed| generate(seed).to_string());
    passing(
        &scenarios
            .filter(can_show)
            .find(shows)
            .expect("a seed that finds the defect"),
    );
}

#[test]
fn generated_seeds_find_a_kill_that_a_restart_forgets() {
    seeds_find(
        "kills-are-not-recorded",
        "an acknowledged kill takes effect",
        &["kill nested for", "stubborn", "crash"],
    );
}

#[test]
fn generated_seeds_find_a_recovery_that_awaits_a_cleanup() {
    seeds_find(
        "recovery-awaits-cleanup",
        "reregistration waits for no cleanup",
        &["clean-up nested for", "crash"],
    );
}

#[test]
fn other_tasks_start_and_end_while_a_step_hangs_across_a_restart() {
    for step in [
        "sandbox",
        "prepare",
        "isolate",
        "fetch",
        "record-kill",
        "kill",
        "clean-up",
    ] {
        let trace = passing(&format!(
            "{START}1000 launch f0 a0 old pod\n5000 hang a0 {step} nested for=100000\n\
             5000 launch f0 a0 stuck pod stubborn\n10000 kill f0 stuck\n20000 crash a0 for=500\n\
             30000 launch f0 a0 new pod\n40000 kill f0 old\n50000 reconcile f0"
        ));
        let (during, _) = trace.split_once("STEP reconcile").expect("the last step");
        for event in [
            &format!("hang {step} of"),
            "TASK_RUNNING for new ",
            "TASK_KILLED for old ",
        ] {
            assert!(during.contains(event), "no '{event}':\n{trace}");
        }
    }
}

#[test]
fn a_new_executor_waits_for_an_orphan_whose_kill_hangs() {
    for kind in ["command", "command docker", "pod"] {
        for hang in [8000, 100_000] {
            // Without checkpointing, the restart makes the old executor an orphan.
            let scenario = |options: &str| {
                format!(
                    "cluster {options}\nframework f0 v1\n1000 launch f0 a0 old {kind} stubborn\n\
                 5000 hang a0 kill for={hang}\n6000 crash a0 for=100\n8000 launch f0 a0 new {kind}\n40000 reconcile f0"
                )
            };
            // The seed decides whether the kill hangs before or after it takes effect.
            let overlaps = |seed: &u32| {
                let outcome = play(&scenario(&format!("seed={seed} launches-ignore-orphans")));
                outcome
                    .violation
                    .is_some_and(|violation| violation.invariant.contains("orphans"))
            };
            let seed = (0..20).find(overlaps).expect(kind);
            passing(&scenario(&format!("seed={seed}")));
        }
    }
}

#[test]
fn a_status_passes_a_hung_cleanup_and_the_next_task_waits_for_the_volume() {
    for (kind, end) in [
        ("pod", "kill f0 old"),
        ("command", "crash-executor a0"),
        ("command docker", "crash-executor a0"),
    ] {
        for restart in ["", "36000 crash a0 for=100"] {
            let scenario = |options: &str, hang: u32| {
                format!(
                    "cluster {options}\nframework f0 v1 checkpoint role=b\n3000 convert f0 a0 operator\n5000 convert f0 a0 operator\n\
                     7000 launch f0 a0 old {kind} volume\n10000 hang a0 clean-up for={hang}\n10000 {end}\n{restart}\n\
                     45000 launch f0 a0 new command volume\n150000 reconcile f0"
                )
            };
            // The seed decides whether the cleanup hangs before or after it takes effect.
            let overlaps = |seed: &u32| {
                let outcome = play(&scenario(
                    &format!("seed={seed} launches-ignore-holders"),
                    60_000,
                ));
                outcome
                    .violation
                    .is_some_and(|violation| violation.invariant.contains("holds"))
            };
            let seed = format!("seed={}", (0..20).find(overlaps).expect(kind));
            assert!(passing(&scenario(&seed, 60_000)).contains("TASK_RUNNING for new "));
            assert!(passing(&scenario(&seed, 130_000)).contains("is still held by container"));
        }
    }
}
