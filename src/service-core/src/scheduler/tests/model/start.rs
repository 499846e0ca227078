//! Starts schedulers in the model, with what the master's lists would tell them.

use super::*;
use crate::scheduler::{Start, Task, Update};

pub fn template(goal: Goal, options: &str) -> Template {
    let replicas = match goal {
        Goal::Replicas(count) => format!(" --replicas {count}"),
        Goal::Once | Goal::Stop => String::new(),
    };
    Template::new(&Definition::of(&format!(
        "--name web{replicas} --health-cmd true {options}"
    )))
}

impl World {
    /// Restarts the scheduler with `--update` and these options.
    pub fn update_to(&mut self, options: &str) {
        self.history.get_or_insert_default();
        self.template = template(self.goal, options);
        self.failed_version
            .take_if(|version| *version != self.template.version);
        self.has_acknowledged_failure = false;
        self.start_scheduler(self.processes.keys().cloned().collect());
    }

    /// Like [`World::update_to`], in a process that knows the present version.
    pub fn reload(&mut self, options: &str) {
        self.history
            .get_or_insert_default()
            .push(self.template.clone().into());
        self.update_to(options);
    }

    /// Restarts the scheduler with another number of replicas.
    pub fn scale_to(&mut self, replicas: usize, options: &str) {
        self.goal = Goal::Replicas(replicas);
        self.update_to(options);
    }

    pub fn restart_scheduler(&mut self) {
        self.start_scheduler(BTreeSet::new());
    }

    fn start_scheduler(&mut self, earlier: BTreeSet<String>) {
        self.disconnect();
        self.is_suppressed = true;

        let listed = self.processes.iter().filter(|(_, process)| {
            matches!(
                self.links[process.agent],
                Link::Connected | Link::Disconnected
            ) && !process.known_to_master.state().is_terminal()
        });
        let checked = listed.clone().filter(|(_, process)| process.has_check);
        let tasks = listed.map(|(id, process)| Task {
            hostname: Some(process.agent.to_string()),
            size: Some([0.1, TASK_MEMORY, 0.0]),
            launch_count: Some(process.launch_count),
            ..Task::new(id, &process.agent.to_string())
        });
        let ended = self.processes.iter();
        let ended = ended.filter(|(_, process)| process.known_to_master.state().is_terminal());
        let start = Start {
            ended: ended.map(|(id, _)| id.clone()).collect(),
            checked: checked.map(|(id, _)| id.clone()).collect(),
            earlier,
            tasks: tasks.collect(),
            update: match (&self.failed_version, self.history.is_some()) {
                (Some(_), _) => Update::Failed,
                (None, true) => Update::Idle,
                (None, false) => Update::Off,
            },
            agent_timeout: None,
            was_stopped: false,
            history: self.history.clone().unwrap_or_default(),
        };

        self.below(2);
        self.scheduler =
            Scheduler::new(self.goal, self.template.clone().into(), start, self.random);
    }

    /// Gives the tasks IDs without a version.
    pub fn remove_versions(&mut self) {
        for (id, mut process) in std::mem::take(&mut self.processes) {
            let id = id.replace(&format!("{}-", self.template.version), "");
            process.actual.task_id.value.clone_from(&id);
            process.known_to_master = process.actual.clone();
            self.processes.insert(id, process);
        }
    }

    /// As if the tasks had been launched without a health check.
    pub fn remove_checks(&mut self) {
        for process in self.processes.values_mut() {
            process.has_check = false;
            process.actual.healthy = None;
            process.known_to_master.healthy = None;
        }
    }

    pub fn crash_one(&mut self, program: &str) {
        let found = self
            .processes
            .values_mut()
            .find(|process| process.program == program);
        found.unwrap().change(TaskFailed, None);
    }

    /// The master hears of each task's next update, but no scheduler does.
    pub fn run_without_scheduler(&mut self) {
        self.disconnect();
        self.advance_processes();
    }

    /// Ends all tasks as a reboot of their machines does.
    pub fn reboot(&mut self) {
        for process in self.processes.values_mut() {
            process.actual.set_source(Source::Agent);
            process.actual.message =
                Some("Executor terminated; the agent's machine has rebooted".into());
            process.change(TaskFailed, None);
        }
    }

    /// This many tasks fail a check that never kills them.
    pub fn fail_checks(&mut self, count: usize) {
        for process in self.processes.values_mut().take(count) {
            process.is_lenient = true;
            process.change(TaskRunning, Some(false));
        }
    }

    /// The number of live tasks with this program.
    pub fn count(&self, program: &str) -> usize {
        self.processes
            .values()
            .filter(|process| process.program == program && !process.actual.state().is_terminal())
            .count()
    }
}
