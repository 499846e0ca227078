//! The series about services. The counts are those of `mesos service list`.

use std::collections::{BTreeMap, BTreeSet};

use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use master_core::State;
use master_core::state::{Framework, Task};
use outcomes::runner::Runner;
use outcomes::{Condition, declared};

use crate::doctor::{read_definition, read_task};
use crate::views::labeled::Labeled;
use crate::views::viewer::Viewer;

pub(super) struct Services<'a> {
    pub state: &'a State,
    pub framework: &'a Framework,
    pub viewer: &'a Viewer,
}

impl Services<'_> {
    pub fn add(&self, all: &mut Exposition, labeled: &Labeled<'_>) {
        self.add_counts(all, labeled.declares_count);
        self.add_wrong_labels(all, labeled);
    }

    fn labels<'a>(&'a self, service: &'a str) -> [(&'a str, &'a str); 3] {
        [
            ("service", service),
            ("framework_id", self.framework.id.as_str()),
            ("framework_name", &self.framework.info.name),
        ]
    }

    fn sees(&self, task: &Task) -> bool {
        self.viewer.sees_task(task, &self.framework.info)
    }

    /// They give the count of a service that has no live task, unless its framework declares it.
    fn ended_tasks(&self) -> impl Iterator<Item = &Task> {
        let framework = self.framework;
        let declares_all = Runner::of(&framework.info, false).is_some();
        let unreachable = framework.unreachable_tasks.iter().map(|(_, task)| task);
        let ended = framework.completed_tasks.iter().chain(unreachable);
        ended.take_while(move |_| !declares_all).map(|task| &**task)
    }

    fn add_counts(&self, all: &mut Exposition, current_task_declares: bool) {
        let observed = outcomes::Framework {
            declared_replicas: declared::replicas_in(&self.framework.info),
            ..Default::default()
        };
        let declares = |task| read_definition(task).0.declared_replicas.is_some();
        if observed.declared_replicas.is_empty()
            && !current_task_declares
            && !self.ended_tasks().any(declares)
        {
            return;
        }

        let names = observed.declared_replicas.keys();
        let mut services: BTreeMap<_, _> = names.map(|name| (name.clone(), Vec::new())).collect();
        // A count without the hidden replicas would raise a false alert.
        let mut hidden = BTreeSet::new();
        let current = self.framework.tasks.values().map(|task| &**task);
        for task in current.chain(self.ended_tasks()) {
            let read = read_task(task, false);
            if !self.sees(task) {
                hidden.insert(read.service());
            } else if !read.declared_job {
                services.entry(read.service()).or_default().push(read);
            }
        }

        for (name, tasks) in services.iter().filter(|(name, _)| !hidden.contains(*name)) {
            let tasks: Vec<_> = tasks.iter().collect();
            let Some(wanted) = declared::wanted(Some(&observed), name, &tasks) else {
                continue;
            };
            let healthy = tasks.iter().filter(|task| self.is_healthy(task)).count();

            let help = "The replicas that the service declares.";
            all.family("mesos_service_replicas_wanted", Kind::Gauge, help)
                .set(Labels::new(self.labels(name)), wanted as f64);
            let help =
                "The replicas on connected agents that pass their health check or have none.";
            all.family("mesos_service_replicas_healthy", Kind::Gauge, help)
                .set(Labels::new(self.labels(name)), healthy as f64);
        }
    }

    fn is_healthy(&self, task: &outcomes::Task<'_>) -> bool {
        let agent = || self.state.agents.get(&*task.agent_id);
        task.condition() == Condition::Healthy && agent().is_some_and(|agent| agent.connected)
    }

    /// Prometheus cannot miss a target that it never had, so an alert must report these tasks.
    fn add_wrong_labels(&self, all: &mut Exposition, labeled: &Labeled<'_>) {
        let mut counts = BTreeMap::<_, usize>::new();
        for (task, request) in &labeled.requests {
            if !task.state.is_terminal()
                && self.sees(task)
                && let Err(wrong) = request.target(task, self.framework, self.viewer)
            {
                *counts.entry((&request.service, wrong)).or_default() += 1;
            }
        }

        for ((service, wrong), count) in counts {
            let help = "The tasks that /prometheus-targets leaves out because of this label.";
            let labels = self.labels(service).into_iter().chain([("label", wrong.0)]);
            all.family("mesos_service_targets_invalid", Kind::Gauge, help)
                .set(Labels::new(labels), count as f64);
        }
    }
}
