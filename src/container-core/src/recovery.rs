//! What becomes of the containers that a restarted agent finds.
//!
//! The driver describes each as [`Found`], calls [`decide`], lets the isolators recover, and passes the decisions to
//! [`Containers::recover`](crate::Containers::recover). It leaves out other agents' containers, and nested containers whose
//! termination is stored.

use std::collections::BTreeMap;

use crate::container::Cause;
use crate::protocol::Owner;
use crate::step::Runtime;

/// What the files say about a container's purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// The agent's checkpoints list it as an executor's.
    Executor,
    /// Its runtime directory marks it as standalone.
    Standalone,
    /// Neither: it is nested, or an orphan.
    None,
}

/// What has become of a container's first process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    /// No process ID was checkpointed.
    NeverForked,
    Exited,
    /// It runs, or cannot be inspected.
    Running,
}

/// A container from before the restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    pub id: String,
    pub runtime: Runtime,
    pub claim: Claim,
    pub process: Process,
    /// Its kill was recorded, or it is a session, which does not outlive the agent.
    pub is_marked: bool,
}

/// What becomes of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    pub id: String,
    pub runtime: Runtime,
    pub owner: Owner,
    /// Why it ends. `None` if it keeps running.
    pub cause: Option<Cause>,
    /// It is a top-level orphan that may have processes.
    pub delays_launches: bool,
}

/// The IDs of the parent, the grandparent and so on.
pub(crate) fn ancestors(id: &str) -> impl Iterator<Item = &str> {
    id.rmatch_indices('.').map(|(end, _)| &id[..end])
}

/// Decides for each container, ancestors first.
pub fn decide(mut found: Vec<Found>) -> Vec<Decision> {
    found.sort_by(|a, b| a.id.cmp(&b.id));
    let mut decided: BTreeMap<String, Decision> = BTreeMap::new();
    for Found {
        id,
        runtime,
        claim,
        process,
        is_marked,
    } in found
    {
        let ancestor = ancestors(&id).find_map(|ancestor| decided.get(ancestor));
        let is_wanted =
            claim != Claim::None || ancestor.is_some_and(|ancestor| ancestor.cause.is_none());
        let owner = if claim == Claim::Executor {
            Owner::Agent
        } else {
            Owner::Caller
        };
        let cause = match (owner, process) {
            (Owner::Caller, _) if !is_wanted || is_marked => Some(Cause::Orphaned),
            (Owner::Caller, Process::NeverForked) => Some(Cause::Orphaned),
            (Owner::Agent, Process::NeverForked) => Some(Cause::NeverForked),
            (_, Process::Exited) => Some(Cause::FoundExited),
            (_, Process::Running) => is_marked.then_some(Cause::Destroyed),
        };
        // In a Mesos container, other processes can outlive the first.
        let may_run = runtime == Runtime::Mesos || process == Process::Running;
        let delays_launches = cause == Some(Cause::Orphaned) && ancestor.is_none() && may_run;
        decided.insert(
            id.clone(),
            Decision {
                id,
                runtime,
                owner,
                cause,
                delays_launches,
            },
        );
    }
    decided.into_values().collect()
}
