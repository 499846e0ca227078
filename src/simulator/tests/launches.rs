//! Generated seeds find a lost KILL, and an executor that is shut down for the master's wrong guess.

use simulator::{Tracing, generate, run};

/// Requires a seed with these steps that breaks the invariant with the defect, and passes without it.
fn find(defect: &str, steps: &[&str], invariant: &str) {
    let violation = |text: &str| run(&text.parse().expect("a scenario"), Tracing::Off).violation;
    let found = (0..1000).find(|seed| {
        let text = generate(*seed).to_string();
        let defective = text.replacen("cluster", &format!("cluster {defect}"), 1);
        steps.iter().all(|step| text.contains(step))
            && violation(&defective).is_some_and(|violation| violation.invariant == invariant)
    });
    let seed = found.expect("a seed that finds the defect");
    println!("seed {seed} finds {defect}");
    assert_eq!(violation(&generate(seed).to_string()), None);
}

#[test]
fn generated_seeds_find_a_kill_that_is_forgotten_with_an_unreachable_agent() {
    find(
        "kills-are-forgotten",
        &[" isolate a", " kill f"],
        "an accepted KILL, SHUTDOWN or TEARDOWN takes effect",
    );
}

#[test]
fn generated_seeds_find_an_agent_that_shuts_down_a_forgotten_executor() {
    find(
        "executors-are-not-adopted",
        &[" repeat-exit "],
        "a wrong guess about an executor ends no task",
    );
}

#[test]
fn generated_seeds_find_a_download_that_outlives_its_task() {
    find(
        "launches-ignore-holders",
        &[" new command volume", " fetch for="],
        "no download writes to the volume of another task",
    );
}
