//! The tasks that a restart would end, and those that could fail at their next launch.

use std::collections::{HashMap, HashSet};

use client::model::{Framework, Task, TaskState};
use serde_json::Value;

use super::inventory::{Host, Inventory};
use super::launches::{self, Launch};
use super::report::{Finding, Report, Severity, TaskName};
use super::volumes::OfTasks;
use crate::migrate::fleet::Machine;
use crate::restart::{self, Facts};

const UNSEEN: &str = "The APIs do not show the commands, variables, URIs and files of tasks, nor jobs that the leader has forgotten. \
                      Guards such as sandbox_links and image_secrets can stop such tasks too: try them on one agent first";

pub fn check<'a>(
    frameworks: &'a [Framework<Task>],
    machines: &'a [Machine],
    inventory: &'a Inventory<'a>,
    volumes: &OfTasks<'_>,
    report: &mut Report<'a>,
) {
    let leader = machines.iter().find(|machine| machine.is_leader());
    let has_acls = leader.is_none_or(|leader| {
        leader.flag("acls").is_some() || leader.flag("authorizers") != Some("local")
    });
    let rules = Rules {
        inventory,
        leader: leader.filter(|_| has_acls),
    };

    // A job with a thousand ended runs is listed once, and not at all beside its running task.
    let mut listed = HashSet::new();
    for (framework, task) in running_then_ended(frameworks, &inventory.ended) {
        let agent = inventory.host(&task.slave_id).map(|host| host.machine);
        let name = TaskName {
            id: &task.id,
            name: &task.name,
            framework_id: &framework.id,
            framework_name: &framework.name,
            agent_id: &task.slave_id,
            hostname: agent.map(|agent| agent.name.as_str()),
            has_ended: !task.state.is_active(),
        };

        let restart = at_restart(framework, task, agent).filter(|_| !name.has_ended);
        let of_launch = rules.at_launch(framework, task);
        let of_volumes = volumes.get(&name).iter().cloned();
        let mut findings = Vec::from_iter(restart.into_iter().chain(of_launch).chain(of_volumes));

        let key = |finding: &Finding| (finding.cause, name.framework_name, name.name);
        findings.retain(|finding| !name.has_ended || !listed.contains(&key(finding)));
        for finding in findings {
            listed.insert(key(&finding));
            report.add_task(finding, name);
        }
    }

    report.add(Finding::not_checked(UNSEEN));
    if has_acls {
        report.add(Finding::not_checked(
            "Frameworks and tasks that the leader's ACLs may hide from this principal",
        ));
    }
}

/// Of the ended tasks, the newest come first.
fn running_then_ended<'a>(
    frameworks: &'a [Framework<Task>],
    ended: &'a [Task],
) -> impl Iterator<Item = (&'a Framework<Task>, &'a Task)> {
    let running = frameworks.iter().flat_map(|framework| {
        let active = framework.tasks.iter().filter(|task| task.state.is_active());
        active.map(move |task| (framework, task))
    });

    let by_id: HashMap<_, _> = frameworks.iter().map(|one| (&one.id, one)).collect();
    let ended = ended.iter().rev();
    running.chain(ended.filter_map(move |task| Some((*by_id.get(&task.framework_id)?, task))))
}

struct Rules<'a> {
    inventory: &'a Inventory<'a>,
    /// The leader, if it may have ACLs.
    leader: Option<&'a Machine>,
}

impl Rules<'_> {
    /// The findings for a task and for its executor, one for each cause.
    fn at_launch(&self, framework: &Framework<Task>, task: &Task) -> Vec<Finding> {
        let host = self.inventory.host(&task.slave_id);
        let executor = self.inventory.executor(task);
        let executor_user = executor.and_then(|one| one.user());
        let executor_user = executor_user.unwrap_or(&framework.user);

        // The default applies to the top-level container, which is the executor's if there is one.
        let has_own_executor = !task.executor_id.is_empty();
        let container = task.container.value();
        let of_task = Launch {
            container: or_default(&container, host.filter(|_| !has_own_executor)),
            health_check: &task.health_check.value(),
            user: task.user.as_deref().unwrap_or(executor_user),
            volumes: self.inventory.volumes(task),
            has_own_executor,
            is_certain: task.state.is_active(),
            is_default_executor: false,
            agent: host.map(|host| host.machine),
            leader: self.leader,
        };
        let mut findings = launches::check(&of_task);

        let Some(executor) = executor else {
            return findings;
        };
        let container = executor.container.value();
        let of_executor = Launch {
            container: or_default(&container, host),
            health_check: &Value::Null,
            user: executor_user,
            volumes: &executor.volumes,
            is_certain: false,
            is_default_executor: executor.is_default(),
            ..of_task
        };
        for finding in launches::check(&of_executor) {
            if findings.iter().all(|known| known.cause != finding.cause) {
                findings.push(finding);
            }
        }
        findings
    }
}

fn or_default<'a>(container: &'a Value, host: Option<&'a Host<'_>>) -> &'a Value {
    match host {
        Some(host) if container.is_null() => &host.settings.default_container,
        _ => container,
    }
}

fn at_restart(
    framework: &Framework<Task>,
    task: &Task,
    agent: Option<&Machine>,
) -> Option<Finding> {
    let cause = restart::cause(&Facts {
        lacks_checkpoint: !framework.checkpoint,
        is_staging: task.state == TaskState::Staging,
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
