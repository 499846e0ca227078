//! Applies the rule of [`crate::lasting_volumes`] to the leader's tasks, and says what only an
//! agent's machine shows.

use std::collections::{BTreeSet, HashMap};

use super::inventory::{Host, Inventory};
use super::report::{Finding, Report, TaskName};
use crate::lasting_volumes::{self, Concern, Group, Launch, Origin, Skipped};
use crate::migrate::fleet::Machine;
use crate::workload::Volume;

const IMAGE_VOLUMES: &str = "Whether a VOLUME of a Docker image hides the volume of a task, whose \
    data is then in an anonymous volume. Run mesos-preflight on these agents";
const LEFT_OUT: &str = "The persistent volumes that these agents have left out because of files \
    in a sandbox or an image, or that tasks lack since Apache Mesos started them. Run mesos \
    doctor, which lists them under volumes_unmounted";

/// The findings of each task, by its framework's ID, its own ID, and whether it has ended.
#[derive(Default)]
pub struct OfTasks<'a>(HashMap<(&'a str, &'a str, bool), Vec<Finding>>);

impl<'a> OfTasks<'a> {
    pub fn get<'b>(&'b self, task: &TaskName<'b>) -> &'b [Finding] {
        let all: &HashMap<(&str, &str, bool), _> = &self.0;
        let found = all.get(&(task.framework_id, task.id, task.has_ended));
        found.map_or(&[], Vec::as_slice)
    }

    /// An executor without a task is listed under its agent.
    fn add(&mut self, group: &Group<'a>, host: &Host<'a>, report: &mut Report<'a>) {
        let tasks = group.tasks.iter().map(Some).chain([None]);
        for (launch, task) in group.launches(&host.settings).zip(tasks) {
            let concerns = launch.concerns().into_iter();
            let Some(task) = task else {
                for Concern { text, .. } in concerns {
                    let executor = group.executor_id.escape_debug();
                    let finding = Finding::warning(format!("executor '{executor}': {text}"));
                    report.add_machine(finding, host.machine);
                }
                continue;
            };

            let findings =
                concerns.map(|one| Finding::warning(one.text).with_cause("next_launch", one.cause));
            let findings = Vec::from_iter(findings);
            if !findings.is_empty() {
                let key = (group.framework_id, &*task.id, !task.state.is_active());
                self.0.insert(key, findings);
            }
        }
    }
}

/// Reports what concerns whole agents, and returns the rest.
pub fn check<'a>(
    machines: &'a [Machine],
    inventory: &'a Inventory<'a>,
    report: &mut Report<'a>,
) -> OfTasks<'a> {
    let mut of_tasks = OfTasks::default();
    let mut seen = BTreeSet::new();
    let mut in_docker = BTreeSet::new();

    for group in lasting_volumes::groups(&inventory.workload) {
        let Some(host) = inventory.host(group.agent_id) else {
            continue;
        };
        of_tasks.add(&group, host, report);
        seen.extend(group.volumes().map(|one| (group.agent_id, one.id.as_str())));

        let has_data = |launch: Launch<'_>| launch.has_data_in_docker();
        if group.launches(&host.settings).any(has_data) {
            in_docker.insert(group.agent_id);
        }
    }
    for group in lasting_volumes::ended(&inventory.workload) {
        if let Some(host) = inventory.host(group.agent_id) {
            of_tasks.add(&group, host, report);
        }
    }

    for machine in machines {
        let Some(agent) = machine.agent() else {
            continue;
        };
        let origin = Origin::of(&machine.build);
        if origin != Origin::Current && in_docker.contains(agent.id.as_str()) {
            report.add_machine(Finding::not_checked(IMAGE_VOLUMES), machine);
        }

        // Also if the leader hides the tasks, it shows the volumes that are in use on each agent.
        let used = Vec::from_iter(agent.used_resources_full.iter().filter_map(Volume::of));
        if origin == Origin::Earlier && !used.is_empty() {
            report.add_machine(Finding::not_checked(LEFT_OUT), machine);
        }

        let is_hidden = |volume: &&Volume| !seen.contains(&(&agent.id, &volume.id));
        let hidden = used.iter().filter(is_hidden);
        let skipped = hidden.filter_map(Skipped::by_path);
        for volume in skipped.filter(|_| origin.may_be_apache()) {
            let concern = Concern::skipped(&volume.lack(origin));
            report.add_machine(Finding::warning(concern.text), machine);
        }
    }
    of_tasks
}
