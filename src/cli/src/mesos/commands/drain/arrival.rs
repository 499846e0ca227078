//! Waits until a drained agent is back from its reboot, and fit for tasks.
//!
//! The leader's list proves nothing, because it can show a rebooting agent as connected for over a
//! minute. So the agent itself must answer, and doctor must have checked it since it registered.

use std::time::Duration;

use client::Server;
use libprocess::http::{HeaderMap, StatusCode};
use outcomes::drain::DrainObstacle;
use outcomes::runbooks;
use tokio::time::{sleep, timeout};

use super::INTERVALS;
use super::obstacles::{Obstacles, Waiter};
use super::probes::server;
use crate::mesos::cluster::diagnosis::Diagnosis;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState, name_and_id, name_or};
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind};

/// With these findings, the agent's tasks would fail. Doctor marks others with `stops_work`.
const FAULTS: [&str; 4] = [
    "data_disk_failing",
    "disk_read_only",
    "docker_down",
    "work_dir_replaced",
];
/// With these, the agent has yet to register.
const ABSENCES: [&str; 2] = ["agents_refused", "dead_agents"];
/// A page that only the agents which report to doctor have.
const MARKER: &str = "/help/metrics/prometheus";

const START_AGENT: &str = "Check that the machine is up and that this one can reach it, and read \
    the agent's log. A starting agent does not answer until Docker does";
pub const NEW_ID: &str = "Frameworks find persistent volumes by the agent's ID: see 'The agent \
    has a new ID' in docs/runbooks/agent-lost.md";

enum Progress {
    /// As the leader now lists it.
    Back(Box<Agent>),
    Blocked(DrainObstacle),
}

fn blocked(agent: &Agent, cause: &str) -> Progress {
    let name = name_or(&agent.hostname, &agent.id);
    Progress::Blocked(DrainObstacle {
        remedy: Some(START_AGENT),
        ..DrainObstacle::from(format!("agent {name}: {cause}"))
    })
}

/// Returns the agent as the leader then lists it. Outlasts a change of leader.
pub async fn wait(
    cluster: &mut Cluster,
    agent: &Agent,
    at_start: &Snapshot,
    limit: Duration,
) -> Result<Agent, Failure> {
    let mut obstacles = Obstacles::new(Duration::ZERO);
    let polling = async {
        let mut interval = INTERVALS.0;
        loop {
            match check(cluster, agent, at_start).await {
                Ok(Progress::Back(agent)) => return Ok(*agent),
                Ok(Progress::Blocked(obstacle)) => obstacles.update(vec![obstacle]),
                Err(failure) => {
                    obstacles.record_failure(&failure);
                    cluster.outlast(failure).await?;
                }
            }

            sleep(interval).await;
            interval = INTERVALS.1.min(interval * 2);
        }
    };

    let outcome = timeout(limit, polling).await;
    outcome.map_err(|_| obstacles.expired(limit, &Waiter::Arrival))?
}

async fn check(
    cluster: &Cluster,
    drained: &Agent,
    at_start: &Snapshot,
) -> Result<Progress, Failure> {
    let mut listed = cluster.master.admitted_agents(Some(&drained.id)).await?;
    let Some(agent) = listed.pop().filter(|agent| !agent.pid.is_empty()) else {
        return why_unregistered(cluster, drained, at_start).await;
    };

    let server = server(cluster, &agent);
    match server.agent_report().await {
        Ok(report) if report.id == agent.id => {}
        // It has no ID while it registers as a new agent.
        Ok(report) if report.id.is_empty() => return Ok(blocked(&agent, "it has no ID yet")),
        Ok(report) => return Err(new_id(drained, &report.id)),
        // No wait can help, and the ID would stay unknown.
        Err(failure) if failure.kind == Kind::Denied => return Err(failure),
        Err(failure) => return Ok(blocked(&agent, &format!("it is not back. {failure}"))),
    }

    if agent.state == AgentState::Draining {
        let text = format!("agent {}: it is still draining", agent.hostname);
        return Ok(Progress::Blocked(text.into()));
    }
    ask_doctor(cluster, agent, &server).await
}

async fn why_unregistered(
    cluster: &Cluster,
    drained: &Agent,
    at_start: &Snapshot,
) -> Result<Progress, Failure> {
    let agents = cluster.all_agents().await?;
    let state = agents.iter().find(|one| one.id == drained.id);
    let state = state.map(|agent| &agent.state);
    if state == Some(&AgentState::Gone) {
        let name = name_and_id(&drained.hostname, &drained.id);
        return Err(Failure::new(format!("Agent {name} is gone")));
    }

    // One machine can have several agents, so a namesake that was there before proves nothing.
    let is_new = |agent: &Agent| at_start.agents.iter().all(|known| known.id != agent.id);
    let successor = agents.iter().find(|one| {
        let is_in_its_place = match drained.address() {
            "" => one.hostname == drained.hostname && is_new(one),
            address => one.address() == address,
        };
        one.id != drained.id && !one.pid.is_empty() && is_in_its_place
    });
    Ok(match (successor, state) {
        (Some(successor), _) => return Err(new_id(drained, &successor.id)),
        (None, Some(state)) => blocked(drained, &format!("it is {state}")),
        (None, None) => blocked(drained, "the leader does not list it"),
    })
}

fn new_id(drained: &Agent, id: &str) -> Failure {
    let text = format!(
        "Agent {} has returned with the new ID {id}, and gets tasks because that ID is not drained",
        name_and_id(&drained.hostname, &drained.id)
    );
    Failure::new(escaped(&text)).and(NEW_ID)
}

async fn ask_doctor(cluster: &Cluster, agent: Agent, server: &Server) -> Result<Progress, Failure> {
    let Some(report) = Diagnosis::read(cluster, &agent.id).await? else {
        return Ok(unchecked(agent, "this master has no doctor"));
    };

    let fault = (report.lines()).find(|(id, line)| line.stops_work || FAULTS.contains(id));
    if let Some((finding, line)) = fault {
        let runbook = runbooks::path(finding);
        let text = format!("Doctor reports {finding}: {}", line.evidence);
        let failure = Failure::new(escaped(&text));
        return Err(failure.and(&format!("No agent was reactivated. See {runbook}")));
    }
    if let Some((_, line)) = report.lines().find(|(id, _)| ABSENCES.contains(id)) {
        // The rest of the line has times that change at every reading.
        let fact = line.evidence.split(';').next().unwrap_or_default();
        return Ok(blocked(&agent, fact));
    }

    Ok(match report.agent_checked {
        _ if !report.complete => blocked(&agent, "no working leader has examined it"),
        Some(true) => Progress::Back(Box::new(agent)),
        _ if !reports_to_doctor(server).await => unchecked(agent, "its build does not report them"),
        _ => blocked(&agent, "doctor has not checked its disks yet"),
    })
}

async fn reports_to_doctor(server: &Server) -> bool {
    let response = server.probe(MARKER, HeaderMap::new()).await;
    !response.is_ok_and(|one| matches!(one.status, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND))
}

fn unchecked(agent: Agent, cause: &str) -> Progress {
    let name = &agent.hostname;
    note(&escaped(&format!(
        "Not checked: the disks and Docker of {name}, because {cause}"
    )));
    Progress::Back(Box::new(agent))
}
