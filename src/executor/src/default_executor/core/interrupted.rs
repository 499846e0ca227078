//! Finds out what became of a launch whose response was lost, usually in a restart of the agent.
//!
//! A second launch could run the task twice, so the executor asks with WAIT. The agent responds at once if the container
//! is unknown or has ended, and the task then ends with its group. For a running container there is no response. That
//! silence counts only if the agent responds to a call that was sent after the WAIT.

use proto::mesos::{ContainerId, TaskId};

use super::{DefaultExecutor, Launch, Question, RETRY_INTERVAL, Ticket, Waiting};
use crate::agent_api::{Answer, Unanswered, calls};
use crate::clock::Now;

impl DefaultExecutor {
    /// Asks about a container that does not exist. This changes nothing, and needs no further permission.
    pub(super) fn ping(&mut self, task: &TaskId, wait: Ticket) {
        let nothing = ContainerId {
            value: "ping".to_owned(),
            parent: self.container.clone().map(Box::new),
        };
        self.ask(Question::Ping(task.clone(), wait), calls::wait(&nothing));
    }

    pub(super) fn ping_answered(
        &mut self,
        now: Now,
        task: &TaskId,
        wait: Ticket,
        answer: Result<Answer, Unanswered>,
    ) {
        let open = Waiting::Asked(wait, None);
        let Some(child) = self.child(task).filter(|child| child.waiting == open) else {
            return;
        };
        let next = now.instant + RETRY_INTERVAL.to_std();
        if answer.is_ok_and(|answer| answer.code != 503) {
            child.waiting = Waiting::Asked(wait, Some(next));
        } else {
            child.waiting = Waiting::Again(next);
            self.forget(|question| *question == Question::Wait(task.clone()));
        }
    }

    pub(super) fn launch_confirmed(&mut self, now: Now, task: &TaskId) {
        let Some(child) = self.child(task) else {
            return;
        };
        if let Waiting::Asked(_, confirmation) = &mut child.waiting {
            *confirmation = None;
        }
        child.launch = Launch::Answered(Ok(()));
        let group = child.group;
        self.group_answered(now, group);
    }
}
