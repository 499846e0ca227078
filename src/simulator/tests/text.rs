//! Scenarios that people write by hand.

use simulator::{Scenario, Tracing, generate, run};

const START: &str = "cluster agents=2\nframework f0 v1 checkpoint aware\n";

#[test]
fn line_ends_blanks_and_comments_do_not_change_a_scenario() {
    let clean = format!("{START}1000 launch f0 a1 t command\n");
    let expected: Scenario = clean.parse().expect("a scenario");
    for end in ["\r\n", "\r", " \t\n\n", " # a comment\n"] {
        let saved = clean.replace('\n', end);
        assert_eq!(saved.parse::<Scenario>().expect(end), expected);
    }
}

#[test]
fn every_generated_scenario_parses() {
    for scenario in (0..500).map(generate) {
        let parsed: Result<Scenario, _> = scenario.to_string().parse();
        assert_eq!(parsed.expect("a scenario"), scenario);
    }
}

#[test]
fn a_mistake_is_named_with_its_line() {
    for (line, cause) in [
        ("launch f0 a0 t command", "does not start with"),
        ("cluster gc", "second 'cluster'"),
        ("framework f0 v0", "f0 is declared twice"),
        ("framework f9 v0", "'f9' is not"),
        ("framework f1 v1 chekpoint", "'chekpoint' is not an option"),
        ("framework f1 v1 think=0", "'0' is not a number from 1"),
        ("1", "a command is missing"),
        ("1 cluster", "has no time"),
        ("1 Kill f0 t", "no command 'Kill'"),
        ("1 kill f0", "expected 'kill F NAME'"),
        ("1 kill f1 t", "'f1' is not a declared framework"),
        ("1 launch f0 a2 t pod", "'a2' is not an agent"),
        ("1 launch f0 a0 t docker", "not command or pod or custom"),
        ("1 pause a0 four=1", "'four' is not an option"),
        ("1 pause a0 for=5s", "'5s' is not a number"),
        ("1 hang a0 cleanup", "'cleanup' is not a step"),
        ("1 replace a0", "'a0' is not a master"),
        ("1 quota a guarantees=cpus", "'cpus' is not a list"),
        ("99999999999999999 finish a0", "does not start with"),
    ] {
        let parsed = format!("{START}{line}").parse::<Scenario>();
        let error = parsed.expect_err(line).to_string();
        assert!(error.starts_with("line 3: "), "{error}");
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn the_tasks_of_a_checkpointing_framework_survive_faults() {
    for fault in [
        "reset leader a0",
        "reset a0 leader",
        "crash a0 for=1000",
        "crash leader for=1000",
        "crash f0 for=1000",
        "expire a0 for=1000",
        "full-disk a0 for=10000",
        "broken-disk a0 for=100000 restart",
        "broken-disk a0 for=100000 hangs",
        "pause a0 for=40000",
        "isolate a0 for=40000 reset",
    ] {
        let text = format!(
            "{START}1000 launch f0 a0 t0 command\n1000 launch f0 a0 t1 pod\n\
             1000 launch f0 a0 t2 custom\n20000 {fault}"
        );
        let outcome = run(&text.parse().expect("a scenario"), Tracing::Summary);
        let trace = outcome.trace.join("\n");
        assert!(outcome.violation.is_none(), "{trace}");
        let (_, ending) = trace.split_once("END frameworks reconcile").expect(fault);
        for task in ["t0", "t1", "t1b", "t2"] {
            let answer = format!("f0 receives TASK_RUNNING for {task} ");
            assert!(ending.contains(&answer), "{task} is gone:\n{trace}");
        }
    }
}
