//! Links survive stalls and notice successors, and generated seeds find the defects of release 0.5.0.

use simulator::{Outcome, Tracing, generate, run};

fn passing(text: &str) -> Outcome {
    let outcome = run(&text.parse().expect("a scenario"), Tracing::Summary);
    assert!(outcome.violation.is_none(), "{}", outcome.trace.join("\n"));
    outcome
}

/// To save time, only the seeds that have all these words are run.
fn assert_seeds_find(defect: &str, words: &[&str], invariant: &str) {
    let finds = |seed: &u64| {
        let text = generate(*seed).to_string();
        let defective = text.replacen("cluster", &format!("cluster {defect}"), 1);
        let violation = || run(&defective.parse().expect("a scenario"), Tracing::Off).violation;
        words.iter().all(|word| text.contains(word))
            && violation().is_some_and(|violation| violation.invariant == invariant)
    };
    let seed = (0..3000).find(finds).expect("a seed finds the defect");
    println!("seed {seed} finds {defect}");
    passing(&generate(seed).to_string());
}

#[test]
fn seeds_find_a_link_that_outlives_a_reboot() {
    assert_seeds_find(
        "successors-inherit-links",
        &["silent"],
        "another process at a peer's address is a disconnection",
    );
}

#[test]
fn seeds_find_a_repeated_exit_message() {
    assert_seeds_find(
        "exits-are-repeated",
        &["answers"],
        "no message takes effect twice or out of order",
    );
}

#[test]
fn seeds_find_a_shutdown_that_reaches_a_successor() {
    assert_seeds_find(
        "shutdowns-reach-successors",
        &["silent", "gone"],
        "no process gets its predecessor's messages",
    );
}

const SERVICE: &str = "framework f0 v0 role=a\n1000 launch f0 a0 t0 command";

#[test]
fn calls_on_forgotten_connections_take_effect_and_end_no_task() {
    for ends in ["leader a0", "a0 leader", "leader f0", "f0 leader"] {
        for loss in ["", "answers"] {
            let outcome = passing(&format!(
                "cluster backoff\n{SERVICE}\n9000 forget {ends} {loss}\n9001 convert f0 a0\n9002 launch f0 a0 t1 command\n40000 reconcile f0"
            ));
            assert_eq!(outcome.counts["replaced connection"], 1, "{ends} {loss}");
            // The third is the launch at the end of every run.
            assert_eq!(outcome.counts["command task"], 3, "{ends} {loss}");
            assert!(!outcome.counts.contains_key("TASK_LOST"), "{ends} {loss}");
        }
    }
}

#[test]
fn a_silent_reboot_disconnects_an_agent_that_cannot_register() {
    for peers in ["", "anonymous"] {
        let outcome = passing(&format!(
            "cluster backoff {peers}\n{SERVICE}\n15000 reboot a0 for=9500 silent\n15001 partition a0 leader for=30000"
        ));
        let broke = outcome
            .trace
            .iter()
            .find(|line| line.contains("loses its connection to a0"));
        let time = broke.and_then(|line| line.split_whitespace().next());
        let seconds: f64 = time.expect("a broken link").parse().expect("a time");
        assert!(seconds < 32.0, "{}", outcome.trace.join("\n"));
        assert_eq!(
            outcome.counts.contains_key("replaced connection"),
            peers == "anonymous"
        );
    }
}

#[test]
fn an_acknowledged_update_does_not_make_an_ended_task_a_stray() {
    let outcome = passing(
        "cluster seed=59810 agents=1 latency=10 cleanup=3000 anonymous
         framework f0 v0 role=a checkpoint
         418 launch f0 a0 t1 command runs=318
         1242 forget a0 leader answers",
    );
    assert_eq!(outcome.counts["replaced connection"], 1);
}

#[test]
fn a_new_agent_does_not_inherit_the_id_of_a_delayed_reregistration() {
    passing(
        "cluster seed=33844 agents=3 cost=300000
         framework f0 v0 role=a
         15086 launch f0 a2 t0 custom executor=1 again=1
         32123 busy leader for=27275
         39635 crash a2 for=1601
         43213 busy leader for=15000 after=13
         43336 reboot a2 for=22333 empty
         65669 partition a2 leader for=20000",
    );
}

#[test]
fn resets_between_living_processes_lose_no_call_and_end_no_task() {
    for ends in ["leader a0", "a0 leader", "leader f0", "f0 leader"] {
        for when in ["", "after=0", "after=1"] {
            let outcome = passing(&format!(
                "cluster auth
                 {SERVICE}
                 9000 reset {ends} {when}
                 9001 launch f0 a0 t1 command
                 40000 reconcile f0"
            ));
            assert_eq!(outcome.counts["resumed session"], 1, "{ends} {when}");
            assert_eq!(outcome.counts["command task"], 3, "{ends} {when}");
            assert!(!outcome.counts.contains_key("TASK_LOST"), "{ends} {when}");
        }
    }
}

#[test]
fn a_reset_breaks_a_link_that_cannot_be_resumed() {
    for (peers, refusal) in [("anonymous", ""), ("", "break")] {
        let text = format!("cluster {peers}\n{SERVICE}\n9000 reset leader a0 {refusal}");
        assert!(passing(&text).counts.contains_key("TASK_LOST"), "{text}");
    }
}

#[test]
fn a_short_refusal_and_resets_during_a_resumption_end_no_task() {
    for ends in ["leader a0", "a0 leader", "leader f0", "f0 leader"] {
        for attempts in ["refuse=700", "again=3"] {
            let outcome = passing(&format!(
                "cluster auth
                 {SERVICE}
                 9000 reset {ends} {attempts}
                 9001 launch f0 a0 t1 command"
            ));
            assert_eq!(outcome.counts["resumed session"], 1, "{ends} {attempts}");
            assert_eq!(outcome.counts["command task"], 3, "{ends} {attempts}");
            assert!(
                !outcome.counts.contains_key("TASK_LOST"),
                "{ends} {attempts}"
            );
        }
    }
}

/// Whether the task ended before the cluster's final checks.
fn was_killed(outcome: &Outcome) -> bool {
    let mut scenario = outcome
        .trace
        .iter()
        .take_while(|line| !line.contains("END frameworks reconcile"));
    scenario.any(|line| line.contains("task t0 exits"))
}

#[test]
fn a_kill_arrives_although_the_drivers_new_connections_are_silent_or_refused() {
    let silence = "8999 partition f0 leader for=5000\n9000 reset f0 leader";
    for fault in [silence, "9000 reset f0 leader refuse=1000"] {
        let outcome = passing(&format!("cluster\n{SERVICE}\n{fault}\n9100 kill f0 t0"));
        assert!(was_killed(&outcome), "{fault}");
    }
}

#[test]
fn a_launch_that_a_reset_keeps_from_its_executor_runs_once() {
    for direction in ["to", "from"] {
        let outcome = passing(&format!(
            "cluster
             framework f0 v0 role=a checkpoint
             1000 launch f0 a0 t0 custom
             9000 reset-executor a0 {direction}
             9001 launch f0 a0 t1 custom"
        ));
        assert_eq!(outcome.counts["launch that misses its executor"], 1);
        let starts = outcome
            .trace
            .iter()
            .filter(|line| line.contains("task t1 starts"));
        assert_eq!(starts.count(), 1, "{direction}");
    }
}

#[test]
fn a_call_arrives_after_a_gateway_has_reset_a_keepalive_probe() {
    let outcome = passing(
        "cluster agents=1
         framework f0 v0 role=a think=60000
         9000 flush-nat f0 leader
         20000 reconcile f0",
    );
    assert_eq!(outcome.counts["reset of a keepalive probe"], 1);
    assert_eq!(outcome.counts["resumed session"], 1);
}

#[test]
fn pings_that_a_reregistration_has_overtaken_end_no_task() {
    let outcome = passing(&format!(
        "cluster anonymous
         {SERVICE}
         9000 slow-dial leader a0 for=25000
         9001 crash a0 for=8000
         22000 launch f0 a0 t1 command"
    ));
    assert!(outcome.counts["message overtaken by a link"] > 0);
    assert_eq!(outcome.counts["command task"], 3);
}

#[test]
fn the_exit_of_a_rebooted_process_precedes_the_registration_of_its_successor() {
    for peer in ["a0", "f0"] {
        let outcome = passing(&format!(
            "cluster agents=1
             framework f0 v0 role=a think=60000 failover=100
             9000 forget leader {peer}
             9001 reboot {peer} for=10"
        ));
        assert_eq!(outcome.counts["exit before a registration"], 1, "{peer}");
    }
}

#[test]
fn a_driver_that_loses_its_teardown_is_noticed() {
    let service = SERVICE.replace("role=a", "role=a failover=3600");
    passing(&format!("cluster seed=1 agents=1\n{service}"));

    let defective = format!("cluster seed=1 agents=1 teardowns-are-lost\n{service}");
    let outcome = run(&defective.parse().expect("a scenario"), Tracing::Summary);
    let violation = outcome.violation.expect("the framework's task still runs");
    assert!(violation.invariant.contains("left"), "{violation:?}");
}
