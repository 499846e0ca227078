//! From LAUNCH_GROUP to TASK_RUNNING.

use launch::log::Severity;
use proto::mesos::framework_info::capability;
use proto::mesos::{ContainerId, TaskGroupInfo, TaskId, TaskState, TaskStatus};
use stout::Duration;

use super::ending::End;
use super::interrupted::Inquiry;
use super::{Child, DefaultExecutor, Effect, Launch, Question, RETRY_INTERVAL, Waiting};
use crate::agent_api::{Answer, Unanswered};
use crate::clock::Now;
use crate::agent_api::calls;
use crate::uuid::show;

/// How long the end of a task stays unreported while others of its group are still launching.
/// The agent can add 20 seconds, and the sum must stay below 30.
const GROUP_LAUNCH_PATIENCE: Duration = Duration::from_secs(8);

impl DefaultExecutor {
    /// Asks the agent for a container for each task.
    pub(super) fn launch_group(&mut self, now: Now, group: TaskGroupInfo) {
        if self.session.is_shutting_down() {
            let text = "Ignoring the launch group operation as the executor is shutting down";
            return self.log(Severity::Warning, text);
        }
        let Some(parent) = self.container.clone() else { return };
        if self.children.is_empty() {
            // It was about to end.
            self.give_up = None;
        }
        self.groups += 1;
        for task in group.tasks {
            let uuid = self.session.next_uuid();
            let container = ContainerId { value: show(&uuid), parent: Some(Box::new(parent.clone())) };
            let starting = self.status(&task, &container, TaskState::TaskStarting);
            self.children.push(Child {
                task: task.clone(),
                container: container.clone(),
                group: self.groups,
                launch: Launch::Asked,
                waiting: Waiting::No,
                wait_refusal: None,
                missing_since: None,
                was_disconnected: false,
                inquiry: None,
                kill: None,
                completion: None,
                acknowledged: false,
                group_ends: false,
                last_status: TaskStatus::default(),
                pause: crate::checks::Pause::default(),
            });
            self.forward(now, starting);
            let call = calls::launch(&task, &container, &self.container_ip);
            self.ask(Question::Launch(task.task_id), call);
        }
    }

    pub(super) fn launch_answered(&mut self, now: Now, task: &TaskId, answer: Result<Answer, Unanswered>) {
        let Some(child) = self.child(task) else { return };
        let group = child.group;
        match answer {
            Ok(answer) if answer.code == 200 => child.launch = Launch::Answered(Ok(())),
            Ok(answer) => {
                let text = answer.text();
                let cause = if text.is_empty() { format!("The agent responded with '{} {}'", answer.code, answer.reason) } else { text.clone() };
                child.launch = Launch::Answered(Err(cause));
                let what = format!("while launching child container {} of task '{}'", child.container.value, task.value);
                self.log(Severity::Error, format!("Received '{} {}' ({text}) {what}", answer.code, answer.reason));
            }
            Err(Unanswered::Unreachable(why)) => {
                let text = "Unable to establish connection with the agent to complete the launch group operation";
                self.log(Severity::Warning, format!("{text}: {why}"));
                return self.drop_task(now, task);
            }
            Err(Unanswered::Interrupted(why)) => {
                child.launch = Launch::Interrupted;
                child.inquiry = Some((now.instant + RETRY_INTERVAL.to_std(), Inquiry::Probe));
                if child.waiting == Waiting::No {
                    child.waiting = Waiting::Again(now.instant + RETRY_INTERVAL.to_std());
                }
                let text = "Unable to receive a response from the agent for the LAUNCH_CONTAINER call";
                return self.log(Severity::Warning, format!("{text}: {why}"));
            }
        }
        if let Some(child) = self.child(task).filter(|child| child.waiting == Waiting::No) {
            child.waiting = Waiting::Again(now.instant + GROUP_LAUNCH_PATIENCE.to_std());
        }
        self.wait_for(|child| child.task.task_id == *task && child.kill.is_some());
        self.group_answered(now, group);
    }

    /// Tells that the tasks run, once the agent has answered for all of the group.
    pub(super) fn group_answered(&mut self, now: Now, group: u64) {
        let undecided = |child: &Child| child.group == group && matches!(child.launch, Launch::Asked | Launch::Interrupted);
        let tasks = self.tasks(|child| child.group == group && child.kill.is_none() && matches!(child.launch, Launch::Answered(_)));
        if self.session.is_shutting_down() || tasks.is_empty() || self.children.iter().any(undecided) {
            return;
        }
        for id in &tasks {
            let Some(child) = self.child(id) else { continue };
            if let Launch::Answered(Err(text)) = std::mem::replace(&mut child.launch, Launch::Launched) {
                child.launch = Launch::Refused(text);
            } else {
                self.runs(now, id);
            }
        }
        let names: Vec<&str> = tasks.iter().map(|task| task.value.as_str()).collect();
        self.info(format!("Finished launching tasks [ {} ]", names.join(", ")));
        self.wait_for(|child| child.group == group);
    }

    fn runs(&mut self, now: Now, id: &TaskId) {
        let Some(child) = self.child(id) else { return };
        let (task, container) = (child.task.clone(), child.container.clone());
        let limit = task.max_completion_time.as_ref().map_or(0, |limit| limit.nanoseconds);
        if limit > 0 {
            let limit = Duration::from_nanos(limit);
            child.completion = Some((now.instant + limit.to_std(), limit));
        }
        if task.check.is_some() || task.health_check.is_some() {
            let task = Box::new(task.clone());
            self.effects.push(Effect::StartChecks { task, container: container.clone() });
        }
        self.effects.push(Effect::LinkSandbox { task: id.clone(), container: container.clone() });
        let running = self.status(&task, &container, TaskState::TaskRunning);
        self.forward(now, running);
    }

    /// Gives up a task whose launch never reached the agent. Those of other tasks in its group may have.
    fn drop_task(&mut self, now: Now, task: &TaskId) {
        self.terminated(now, task, End::new(self.dropped_state(), None));
    }

    /// The state of a task that never started, through no fault of its own.
    fn dropped_state(&self) -> TaskState {
        let capabilities = self.framework.iter().flat_map(|framework| &framework.capabilities);
        let aware = capabilities.into_iter().any(|one| one.r#type() == capability::Type::PartitionAware);
        if aware { TaskState::TaskDropped } else { TaskState::TaskLost }
    }
}
