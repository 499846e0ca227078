//! The tasks that a restart would end, and those that could fail at their next launch.

use std::collections::HashMap;

use cli::mesos::Failure;
use cli::mesos::cluster::Cluster;
use serde::Deserialize;
use serde_json::Value;

use super::launches::{self, Launch};
use super::report::{Finding, Report, Severity, TaskName};
use crate::migrate::fleet::Machine;
use crate::restart::{self, Facts};

const ACTIVE: [&str; 4] = [
    "TASK_STAGING",
    "TASK_STARTING",
    "TASK_RUNNING",
    "TASK_KILLING",
];
const UNSEEN: &str = "The APIs do not show the commands, variables, URIs and files of tasks, nor the containers of custom executors. \
                      Guards such as sandbox_links and image_secrets can stop such tasks too: try them on one agent first";

#[derive(Deserialize)]
pub struct Framework {
    id: String,
    name: String,
    user: String,
    checkpoint: bool,
    tasks: Vec<Task>,
}

#[derive(Deserialize)]
struct Task {
    id: String,
    name: String,
    state: String,
    slave_id: String,
    /// Empty for a command task.
    executor_id: String,
    user: Option<String>,
    /// Forks have enum values that the schema lacks, so these are not parsed as messages.
    #[serde(default)]
    container: Value,
    /// Masters before 1.8 do not show it.
    #[serde(default)]
    health_check: Value,
}

pub async fn read(cluster: &Cluster) -> Result<Vec<Framework>, Failure> {
    #[derive(Deserialize)]
    struct Listed {
        frameworks: Vec<Framework>,
    }
    Ok(cluster
        .master
        .get::<Listed>("/master/frameworks")
        .await?
        .frameworks)
}

pub fn check<'a>(frameworks: &'a [Framework], machines: &'a [Machine], report: &mut Report<'a>) {
    let agents: HashMap<_, _> = machines
        .iter()
        .filter_map(|machine| Some((machine.agent()?.id.as_str(), machine)))
        .collect();
    let leader = machines.iter().find(|machine| machine.is_leader());
    let has_acls = leader.is_none_or(|leader| {
        leader.flag("acls").is_some() || leader.flag("authorizers") != Some("local")
    });
    for framework in frameworks {
        for task in framework
            .tasks
            .iter()
            .filter(|task| ACTIVE.contains(&task.state.as_str()))
        {
            let agent = agents.get(task.slave_id.as_str()).copied();
            let name = TaskName {
                id: &task.id,
                name: &task.name,
                framework_id: &framework.id,
                framework_name: &framework.name,
                agent_id: &task.slave_id,
                hostname: agent.map(|agent| agent.name.as_str()),
            };
            let launch = Launch {
                container: &task.container,
                health_check: &task.health_check,
                user: task.user.as_deref().unwrap_or(&framework.user),
                has_own_executor: !task.executor_id.is_empty(),
                agent,
                leader: leader.filter(|_| has_acls),
            };
            for finding in at_restart(framework, task, agent)
                .into_iter()
                .chain(launches::check(&launch))
            {
                report.add_task(finding, name);
            }
        }
    }
    report.add(Finding::not_checked(UNSEEN));
    if has_acls {
        report.add(Finding::not_checked(
            "Frameworks and tasks that the leader's ACLs may hide from this principal",
        ));
    }
}

fn at_restart(framework: &Framework, task: &Task, agent: Option<&Machine>) -> Option<Finding> {
    let cause = restart::cause(&Facts {
        lacks_checkpoint: !framework.checkpoint,
        is_staging: task.state == "TASK_STAGING",
        recovery_timeout: agent
            .and_then(|agent| restart::parse_timeout(agent.flag("recovery_timeout")?)),
        ..Facts::default()
    })?;
    let severity = if cause.is_problem() {
        Severity::Problem
    } else {
        Severity::Warning
    };
    Some(Finding::new(severity, cause.describe("these tasks")).with_cause("restart", cause.id()))
}
