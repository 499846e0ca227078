//! Whether the new agent would accept the tokens of the running HTTP executors.
//!
//! An executor gets its token in a variable at its launch, and never another one.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use agent::flags::AgentFlags;

use super::executor_names;
use crate::preflight::Report;
use crate::preflight::checkpoints::Run;
use crate::preflight::executors::{Executors, Key};

/// Why the new agent would refuse an executor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    NoToken,
    OtherKey,
}

/// Returns the executors that it would refuse. Those without a process are left to the caller.
pub fn check(
    flags: &AgentFlags,
    runs: &[Run<'_>],
    processes: &Executors,
    report: &mut Report,
) -> BTreeMap<Key, Refusal> {
    let mut refusals = BTreeMap::new();
    if !flags.security.authenticate_http_executors {
        return refusals;
    }

    let key = read_key(flags);
    let (mut accepted, mut unknown) = (0, Vec::new());
    for run in runs.iter().filter(|run| run.uses_http()) {
        let Some(tokens) = processes.get(&run.key).map(|process| &process.tokens) else {
            continue;
        };

        // Tasks get no token, and can outlive their executor while no agent runs.
        if tokens.is_empty() && is_alive(run) {
            refusals.insert(run.key.clone(), Refusal::NoToken);
            continue;
        }

        let Some(key) = key.as_ref().filter(|_| !tokens.is_empty()) else {
            unknown.push(&run.key);
            continue;
        };
        if tokens.iter().any(|token| is_valid(token, key)) {
            accepted += 1;
        } else {
            refusals.insert(run.key.clone(), Refusal::OtherKey);
        }
    }

    let mut authenticators = flags.security.authenticators().split(',');
    if accepted > 0 && authenticators.all(|name| name == "basic") {
        report.problem(format!(
            "a restart ends the tasks of {accepted} running HTTP executors: --http_authenticators \
             lacks jwt, so the agent refuses their tokens. Add jwt, or remove that flag"
        ));
    } else if accepted > 0 {
        report.fine(format!(
            "--jwt_secret_key accepts the tokens of {accepted} running HTTP executors"
        ));
    }
    if let Some(names) = executor_names(&unknown) {
        report.not_checked(format!(
            "the token of {names}, because the token or --jwt_secret_key cannot be read"
        ));
    }
    refusals
}

fn read_key(flags: &AgentFlags) -> Option<Vec<u8>> {
    let path = Path::new(&flags.security.jwt_secret_key.as_ref()?.0);
    // The check of the flags has already emptied a pipe.
    path.is_file().then(|| std::fs::read(path))?.ok()
}

fn is_valid(token: &str, key: &[u8]) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let seconds = i64::try_from(now.unwrap_or_default().as_secs()).unwrap_or(i64::MAX);
    security::jwt::verify(token, key, seconds).is_ok()
}

/// A zombie has no program.
fn is_alive(run: &Run<'_>) -> bool {
    let pid = run.run.forked_pid;
    pid.is_some_and(|pid| std::fs::read_link(format!("/proc/{pid}/exe")).is_ok())
}
