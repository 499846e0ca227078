//! Ended tasks that only their agents remember, as after a change of leader.

use std::time::Duration;

use libprocess::http::percent_encode;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::Cluster;
use crate::mesos::client::Server;
use crate::mesos::model::{AgentReport, Task};
use crate::mesos::output::{counted, note};
use crate::mesos::{Failure, Kind};

const PARALLEL: usize = 32;
/// Default limit for the whole search.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Ends the error about a task that neither the master nor an agent lists.
pub const LIMIT: &str = "\nEnded tasks are forgotten: by default, masters and agents remember 50 \
    ended frameworks, and each job of 'mesos run' is one. The master's flag is \
    --max_completed_frameworks. Until --gc_delay is over, the sandbox stays on its agent, in \
    WORK_DIR/slaves/*/frameworks/*/executors/TASK_ID";

/// Reads an endpoint of an agent that the user did not name, directly or else through the master.
///
/// A mistyped name must not send the master's password to every agent. The master's proxy knows which agents may have it.
pub async fn read<T: DeserializeOwned>(
    mut agent: Server,
    master: Server,
    id: &str,
    endpoint: &str,
) -> Result<T, Failure> {
    agent
        .access
        .credential
        .take_if(|own| Some(&*own) == master.access.credential.as_ref());
    let failure = match agent.get(&format!("/{}{endpoint}", agent.process)).await {
        Err(failure) if matches!(failure.kind, Kind::Denied | Kind::Unreachable) => failure,
        answered => return answered,
    };
    let path = format!(
        "/master/agent-proxy?agent_id={}&endpoint={endpoint}",
        percent_encode(id)
    );
    match master.get(&path).await {
        // It may be the master that lacks the route, or has closed it.
        Err(other) if other.kind == Kind::NotFound || other.is_by_firewall_rule() => {
            Err(failure
                .and("A master of Mesos in Rust can forward this read: see its --agent_proxy"))
        }
        answered => answered,
    }
}

async fn state(mut agent: Server, master: Server, id: String) -> Result<AgentReport, Failure> {
    agent.access.timeout.get_or_insert(TIMEOUT / 3);
    read(agent, master, &id, "/state").await
}

/// The agents' tasks whose ID or name has this prefix, the newest last.
pub async fn search(cluster: &Cluster, prefix: &str) -> Result<Vec<Task>, Failure> {
    let agents = cluster.agents().await?;
    let deadline = Instant::now() + cluster.master.access.timeout.unwrap_or(TIMEOUT);
    let (mut waiting, mut unanswered) = (agents.iter(), agents.len());
    let (mut asked, mut found) = (JoinSet::new(), Vec::<Task>::new());
    loop {
        for agent in waiting.by_ref().take(PARALLEL - asked.len()) {
            asked.spawn(state(
                cluster.agent(agent),
                cluster.master.clone(),
                agent.id.clone(),
            ));
        }
        let Ok(Some(response)) = timeout_at(deadline, asked.join_next()).await else {
            break;
        };
        let Ok(Ok(state)) = response else { continue };
        unanswered -= 1;
        let tasks = state.into_tasks();
        found
            .extend(tasks.filter(|task: &Task| {
                task.id.starts_with(prefix) || task.name.starts_with(prefix)
            }));
    }
    if found.is_empty() && unanswered > 0 {
        note(&format!(
            "Warning: {} could not be searched for ended tasks",
            counted(unanswered, "agent")
        ));
    }
    found.sort_by(|a, b| a.started().total_cmp(&b.started()));
    Ok(found)
}
