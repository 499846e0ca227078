//! Evidence for tests.

use std::collections::HashMap;

use serde_json::json;

use super::evidence::Evidence;
use super::finding::Verdict;
use super::witness::{AgentView, Witness};
use crate::migrate::snapshot::model::{
    Agent, Framework, Holdings, Operations, Snapshot, Task, TaskKey,
};
use crate::migrate::snapshot::sighting::{self, Cause, Sighting};

/// The agent `a` with the task `t` of the framework `f`, before and after a batch.
pub struct Scene {
    pub before: Snapshot,
    pub now: Snapshot,
    pub ended: Vec<Sighting>,
    pub witness: Option<Witness>,
}

pub fn key() -> TaskKey {
    TaskKey {
        framework_id: "f".into(),
        id: "t".into(),
        agent_id: "a".into(),
    }
}

pub fn run(state: &str, source: &str, reason: &str) -> Sighting {
    let cause = Cause {
        by_executor: source == "executor",
        reason: format!("REASON_{reason}"),
        ..Cause::default()
    };
    Sighting {
        key: key(),
        state: format!("TASK_{state}").into(),
        container: Some("c".into()),
        time_ms: 50,
        cause: (!source.is_empty()).then_some(cause),
        ..Sighting::default()
    }
}

/// Reserved disk for the role `db`: 1 MB for each volume, or without a volume for "".
pub fn holdings(volumes: &[&str]) -> Holdings {
    let disk = |id: &&str| {
        let reservations = json!([{ "type": "DYNAMIC", "role": "db" }]);
        let mut disk = json!({ "name": "disk", "type": "SCALAR", "scalar": { "value": 1 }, "reservations": reservations });
        if !id.is_empty() {
            disk["disk"] = json!({ "persistence": { "id": id } });
        }
        disk
    };
    Holdings::of(&volumes.iter().map(disk).collect::<Vec<_>>()).unwrap()
}

impl Scene {
    pub fn new() -> Self {
        let framework = Framework {
            roles: vec!["db".into()],
            checkpoint: true,
            connected: true,
            operations: Some(Operations::default()),
            ..Framework::default()
        };
        let before = Snapshot {
            agents: [(
                "a".into(),
                Agent {
                    pid: "slave(1)@h:5051".into(),
                    ..Agent::default()
                },
            )]
            .into(),
            frameworks: [("f".into(), framework)].into(),
            tasks: vec![Task {
                key: key(),
                state: "TASK_RUNNING".into(),
                container: Some("c".into()),
                ..Task::default()
            }],
            loss_count: Some(0),
            ..Snapshot::default()
        };
        Self {
            now: before.clone(),
            before,
            ended: Vec::new(),
            witness: None,
        }
    }

    pub fn agent(&mut self) -> &mut Agent {
        self.now.agents.get_mut("a").unwrap()
    }

    pub fn framework(&mut self) -> &mut Framework {
        self.now.frameworks.get_mut("f").unwrap()
    }

    pub fn view(&mut self) -> &mut AgentView {
        self.witness.as_mut().unwrap().state.as_mut().unwrap()
    }

    pub fn restart(mut self) -> Self {
        self.agent().session = "new".into();
        self
    }

    pub fn fail_over(mut self) -> Self {
        self.now.term = "new".into();
        self
    }

    /// The agent answers, and lists these tasks.
    pub fn ask(mut self, tasks: &[Sighting]) -> Self {
        let view = AgentView {
            id: "a".into(),
            tasks: sighting::index(tasks.to_vec()),
            ..AgentView::default()
        };
        let restarted = self
            .now
            .agents
            .get("a")
            .is_some_and(|agent| agent.session == "new");
        self.witness = Some(Witness {
            restarted,
            registered: true,
            is_terminating_executors: false,
            state: Some(view),
        });
        self
    }

    pub fn forget(mut self) -> Self {
        self.now.tasks.clear();
        self
    }

    pub fn end(mut self, end: Sighting) -> Self {
        self.ended.push(end);
        self.forget()
    }

    pub fn hold(mut self, before: &[&str], now: &[&str]) -> Self {
        self.before.agents.get_mut("a").unwrap().holdings = holdings(before);
        self.agent().holdings = holdings(now);
        self
    }

    pub fn count(mut self, reserve: u64, unreserve: u64, destroy: u64) -> Self {
        self.framework().operations = Some(Operations {
            reserve,
            unreserve,
            destroy,
        });
        self
    }

    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    pub fn verdicts(&self) -> Vec<(&'static str, Verdict)> {
        self.findings()
            .iter()
            .map(|finding| (finding.kind.name(), finding.verdict))
            .collect()
    }

    pub fn findings(&self) -> Vec<super::finding::Finding> {
        let witnesses: HashMap<_, _> = self
            .witness
            .iter()
            .map(|witness| ("a".to_owned(), witness.clone()))
            .collect();
        let ended = &sighting::index(self.ended.clone());
        let evidence = Evidence {
            before: &self.before,
            now: &self.now,
            ended,
            witnesses: &witnesses,
        };
        evidence.compare()
    }
}

pub fn running() -> [Sighting; 1] {
    [run("RUNNING", "executor", "")]
}
