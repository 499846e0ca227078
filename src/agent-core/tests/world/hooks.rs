//! A hook that gives every task and status the label `hooked`, and answers when the test says so.

use agent_core::Event;
use agent_core::hooks::HookCall;
use proto::mesos;

use super::World;

fn labels() -> mesos::Labels {
    let label = mesos::Label {
        key: "hooked".to_owned(),
        value: None,
    };
    mesos::Labels {
        labels: vec![label],
    }
}

pub fn answer(call: HookCall) -> Option<Event> {
    match call {
        HookCall::TaskLabels { ticket, tasks, .. } => {
            let labels = tasks
                .iter()
                .map(|task| ((&task.task_id).into(), labels()))
                .collect();
            Some(Event::TaskLabels { ticket, labels })
        }
        HookCall::TaskStatus {
            ticket, mut status, ..
        } => {
            status.labels = Some(labels());
            // Hooks cannot change this.
            status.state = mesos::TaskState::TaskError as i32;
            Some(Event::StatusDecorated { ticket, status })
        }
        HookCall::ExecutorRemoved { .. } => None,
    }
}

pub fn line(call: &HookCall) -> String {
    match call {
        HookCall::TaskLabels { tasks, .. } => {
            let ids: Vec<&str> = tasks
                .iter()
                .map(|task| task.task_id.value.as_str())
                .collect();
            format!("hook labels {}", ids.join(" "))
        }
        HookCall::TaskStatus { status, .. } => format!(
            "hook status {} {}",
            status.task_id.value,
            status.state().as_str_name()
        ),
        HookCall::ExecutorRemoved { executor, .. } => {
            format!("hook removed {}", executor.executor_id.value)
        }
    }
}

impl World {
    pub fn answer_hook(&mut self, at: usize) {
        let answer = self.hook_answers.remove(at);
        self.event(answer);
    }

    /// As a mandatory hook.
    pub fn fail_label_hook(&mut self) {
        let Event::TaskLabels { ticket, .. } = self.hook_answers.remove(0) else {
            panic!("the oldest call is not for labels");
        };
        let message = "The hook is down".to_owned();
        self.event(Event::TaskLabelsFailed { ticket, message });
    }

    pub fn answer_hooks(&mut self) {
        while !self.hook_answers.is_empty() {
            self.answer_hook(0);
        }
    }
}
