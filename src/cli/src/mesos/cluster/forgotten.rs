//! Ended tasks that only their agents remember, as after a change of leader.

use std::time::Duration;

use libprocess::http::percent_encode;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::Cluster;
use crate::mesos::client::Server;
use crate::mesos::model::{Agent, AgentReport, Task};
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

/// Sends one request to each agent, a few at a time. Returns the responses that came in time.
async fn ask_all<T: Send + 'static, F>(
    cluster: &Cluster,
    agents: &[&Agent],
    request: impl Fn(Server, String) -> F,
) -> Vec<T>
where
    F: Future<Output = Result<T, Failure>> + Send + 'static,
{
    let deadline = Instant::now() + cluster.master.access.timeout.unwrap_or(TIMEOUT);
    let (mut waiting, mut asked, mut responses) = (agents.iter(), JoinSet::new(), Vec::new());
    loop {
        for agent in waiting.by_ref().take(PARALLEL - asked.len()) {
            let mut server = cluster.agent(agent);
            server.access.timeout.get_or_insert(TIMEOUT / 3);
            asked.spawn(request(server, agent.id.clone()));
        }
        let Ok(Some(response)) = timeout_at(deadline, asked.join_next()).await else {
            return responses;
        };
        responses.extend(response.ok().and_then(Result::ok));
    }
}

/// The selected tasks of these agents, and the number of agents that did not answer.
pub async fn tasks_on(
    cluster: &Cluster,
    agents: &[&Agent],
    is_selected: impl Fn(&Task) -> bool + Clone + Send + 'static,
) -> (Vec<Task>, usize) {
    let request = |agent: Server, id: String| {
        let (master, is_selected) = (cluster.master.clone(), is_selected.clone());
        async move {
            let report: AgentReport = read(agent, master, &id, "/state").await?;
            Ok(Vec::from_iter(report.into_tasks().filter(is_selected)))
        }
    };
    let responses = ask_all(cluster, agents, request).await;
    let unanswered = agents.len() - responses.len();
    (responses.into_iter().flatten().collect(), unanswered)
}

/// The tasks of these agents with reasons and messages, and the number of agents that did not
/// answer. Only the v1 API has those, which may need the password. So name only the agents that
/// have had the task in question.
pub async fn explained_on(cluster: &Cluster, agents: &[&Agent]) -> (Vec<Task>, usize) {
    let request = |agent: Server, _| async move { agent.explained_tasks().await };
    let responses = ask_all(cluster, agents, request).await;
    let unanswered = agents.len() - responses.len();
    (responses.into_iter().flatten().collect(), unanswered)
}

/// The agents' tasks whose ID or name has this prefix, the newest last.
pub async fn search(cluster: &Cluster, prefix: &str) -> Result<Vec<Task>, Failure> {
    let (agents, prefix) = (cluster.agents().await?, prefix.to_owned());
    let begins = move |task: &Task| task.id.starts_with(&prefix) || task.name.starts_with(&prefix);
    let (mut found, unanswered) = tasks_on(cluster, &Vec::from_iter(&agents), begins).await;
    if found.is_empty() && unanswered > 0 {
        note(&format!(
            "Warning: {} could not be searched for ended tasks",
            counted(unanswered, "agent")
        ));
    }
    found.sort_by(|a, b| a.started().total_cmp(&b.started()));
    Ok(found)
}
