//! What the master records about an agent that it refuses. Doctor reports it.

mod support;

use support::harness::Harness;

const REREGISTER: &str = "reregister slave(1)@10.0.0.1:5051 M-S0 cpus:4;mem:1024 host=db1";

/// The ID, host name and reason of the only refusal.
fn refusal(harness: &Harness) -> (Option<&str>, Option<&str>, &str) {
    let refusals: Vec<_> = harness.master.state().trouble.refusals().collect();
    let [(_, refusal)] = refusals[..] else {
        panic!("expected one refusal, found {}", refusals.len());
    };

    let id = refusal.agent.as_ref().map(|id| id.as_str());
    (id, refusal.hostname.as_deref(), &refusal.reason)
}

#[test]
fn a_gone_agent_that_returns_is_named() {
    let mut harness = Harness::new();
    harness.run("start");
    harness.run("register slave(1)@10.0.0.1:5051 cpus:4;mem:1024 host=db1");
    harness.run("store");
    harness.run("operator gone M-S0");
    harness.run("store");

    harness.run(REREGISTER);

    let reason = "agent M-S0 was marked gone";
    assert_eq!(refusal(&harness), (Some("M-S0"), Some("db1"), reason));
}

#[test]
fn an_agent_with_an_invalid_reregistration_is_named() {
    let mut harness = Harness::new();
    harness.run("start");

    // The message lacks the task's framework.
    harness.run(&format!("{REREGISTER} tasks=F/web/RUNNING/cpus:1"));

    let reason = "its registration is invalid";
    assert_eq!(refusal(&harness), (Some("M-S0"), Some("db1"), reason));
}
