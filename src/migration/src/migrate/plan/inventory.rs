//! What the plan reads beyond `/frameworks`: ended tasks, executors and the volumes of each task.
//!
//! A cluster can refuse any of these reads. The plan then continues, and says what it has not seen.

use std::collections::{BTreeSet, HashMap};

use client::Server;
use client::model::Task;

use super::report::{Finding, Report};
use super::text_format;
use crate::lasting_volumes::{Agent, Isolators, Origin};
use crate::migrate::fleet::Machine;
use crate::migrate::survey;
use crate::workload::{Executor, ExecutorKey, Volume, Workload};

/// An agent, with the flags that apply to its containers.
pub struct Host<'a> {
    pub machine: &'a Machine,
    pub settings: Agent,
}

pub struct Inventory<'a> {
    /// The newest last.
    pub ended: Vec<Task>,
    /// The leader's.
    pub workload: Workload,
    hosts: HashMap<&'a str, Host<'a>>,
    /// The place in `workload.tasks` of each task with volumes, by its framework's ID and its own.
    with_volumes: HashMap<(String, String), usize>,
    unseen: Vec<(Finding, Option<&'a Machine>)>,
}

impl<'a> Host<'a> {
    fn of(machine: &'a Machine) -> Self {
        let isolation = machine.flag("isolation");
        let isolators = isolation.map_or(Isolators::ALL, Isolators::parse);
        let default_container = machine.flag("default_container_info");

        let mut settings = Agent {
            origin: Origin::of(&machine.build),
            running: isolators,
            next: isolators,
            default_container: default_container
                .and_then(text_format::to_json)
                .unwrap_or_default(),
            is_guarded: Agent::is_guarded_with(machine.flag("disabled_guards")),
            switches_user: machine.flag("switch_user") != Some("false"),
            has_mesos_image: machine.flag("docker_mesos_image").is_some(),
            is_docker_unprivileged: machine.flag("docker_unprivileged") == Some("true"),
            ..Agent::default()
        };
        if let Some(directory) = machine.flag("sandbox_directory") {
            directory.clone_into(&mut settings.sandbox_directory);
        }
        Host { machine, settings }
    }
}

impl<'a> Inventory<'a> {
    pub async fn read(leader: &Server, machines: &'a [Machine]) -> Self {
        let mut unseen = Vec::new();
        let mut ended = leader.tasks(None).await.unwrap_or_else(|_| {
            let text = "Tasks that have ended, because the leader's /tasks cannot be read";
            unseen.push((Finding::not_checked(text), None));
            Vec::new()
        });
        ended.retain(|task| task.state.has_ended());

        let workload = Workload::read(leader, "").await.unwrap_or_else(|_| {
            let text = "Executors, and the volumes of each task, because the leader does not \
                        answer this principal's GET_STATE";
            unseen.push((Finding::not_checked(text), None));
            Workload::default()
        });

        let hosts = machines
            .iter()
            .filter_map(|machine| Some((machine.agent()?.id.as_str(), Host::of(machine))));
        let mut inventory = Inventory {
            ended,
            with_volumes: index_volumes(&workload),
            workload,
            hosts: hosts.collect(),
            unseen,
        };
        inventory.add_ended_executors().await;
        inventory
    }

    /// A master forgets an executor when it exits, so the agents of ended tasks are asked.
    async fn add_ended_executors(&mut self) {
        let keys = self.ended.iter().filter_map(executor_key);
        let wanted: BTreeSet<ExecutorKey> = keys
            .filter(|key| !self.workload.executors.contains_key(key))
            .collect();

        let ids: BTreeSet<&str> = wanted.iter().map(|key| key.0.as_str()).collect();
        let hosts = ids.into_iter().filter_map(|id| Some((id, self.host(id)?)));
        let (asked, servers): (Vec<_>, Vec<_>) = hosts
            .filter(|(_, host)| host.machine.flags.is_ok())
            .filter_map(|(id, host)| Some(((id, host.machine), host.machine.server.clone()?)))
            .unzip();

        let ask =
            |server: Server| async move { Ok(Workload::read(&server, "").await?.ended_executors) };
        let answers = survey::ask_all("Reading ended executors", servers, ask).await;
        for ((id, machine), answer) in asked.into_iter().zip(answers) {
            let Ok(executors) = answer else {
                let text = "Executors that have ended, because the agent does not answer GET_STATE";
                self.unseen
                    .push((Finding::not_checked(text), Some(machine)));
                continue;
            };

            for ((_, framework_id, executor_id), executor) in executors {
                let key = (id.to_owned(), framework_id, executor_id);
                if wanted.contains(&key) {
                    self.workload.ended_executors.insert(key, executor);
                }
            }
        }
    }

    pub fn tell_of_unseen(&self, report: &mut Report<'a>) {
        for (finding, machine) in &self.unseen {
            match machine {
                Some(machine) => report.add_machine(finding.clone(), machine),
                None => report.add(finding.clone()),
            }
        }
    }

    pub fn host(&self, agent_id: &str) -> Option<&Host<'a>> {
        self.hosts.get(agent_id)
    }

    /// `None` for a task with a command of its own, and if no daemon shows the executor.
    pub fn executor(&self, task: &Task) -> Option<&Executor> {
        let key = executor_key(task)?;
        let running = self.workload.executors.get(&key);
        running.or_else(|| self.workload.ended_executors.get(&key))
    }

    pub fn volumes(&self, task: &Task) -> &[Volume] {
        let key = (task.framework_id.clone(), task.id.clone());
        let found = self.with_volumes.get(&key);
        found.map_or(&[], |at| &self.workload.tasks[*at].volumes)
    }
}

fn executor_key(task: &Task) -> Option<ExecutorKey> {
    let (agent, framework) = (task.slave_id.clone(), task.framework_id.clone());
    (!task.executor_id.is_empty()).then(|| (agent, framework, task.executor_id.clone()))
}

/// If a framework has reused an ID, the running task counts.
fn index_volumes(workload: &Workload) -> HashMap<(String, String), usize> {
    let mut index = HashMap::new();
    for (at, task) in workload.tasks.iter().enumerate() {
        let key = (task.framework_id.clone(), task.id.clone());
        if !task.volumes.is_empty() && (task.state.is_active() || !index.contains_key(&key)) {
            index.insert(key, at);
        }
    }
    index
}
