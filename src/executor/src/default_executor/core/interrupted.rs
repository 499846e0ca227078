//! Finds out what became of a launch whose response was lost, usually in a restart of the agent.
//!
//! A second launch could run the task twice, so the executor probes the container with signal 0 until that succeeds.
//! The WAIT reports a container that is unknown or has ended, unless it is [refused](super::refusals).

use proto::mesos::TaskId;

use super::{DefaultExecutor, Launch, Question, RETRY_INTERVAL, Waiting};
use crate::agent_api::{Answer, Unanswered, calls};
use crate::clock::Now;

/// What to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Inquiry {
    Probe,
    /// Older agents accept the probe for a container that they are destroying, so the WAIT has had time to report that.
    Confirm,
}

impl DefaultExecutor {
    pub(super) fn inquire(&mut self, now: Now, task: &TaskId) {
        let Some(child) = self.child(task) else {
            return;
        };
        match child.inquiry.take() {
            Some((_, Inquiry::Probe)) => {
                let call = calls::kill(&child.container, 0);
                self.ask(Question::Probe(task.clone()), call);
            }
            Some((_, Inquiry::Confirm)) => {
                child.launch = Launch::Answered(Ok(()));
                let group = child.group;
                self.group_answered(now, group);
            }
            None => {}
        }
    }

    pub(super) fn probe_answered(
        &mut self,
        now: Now,
        task: &TaskId,
        answer: Result<Answer, Unanswered>,
    ) {
        self.end_if_missing(
            now,
            task,
            answer.as_ref().is_ok_and(|answer| answer.code == 404),
        );
        let Some(child) = self
            .child(task)
            .filter(|child| child.launch == Launch::Interrupted)
        else {
            return;
        };
        let next = match answer.map(|answer| answer.code) {
            Ok(200) => Inquiry::Confirm,
            // Without the permission to signal, a WAIT that stays open is the only evidence.
            Ok(403)
                if matches!(child.waiting, Waiting::Asked(_))
                    && child.refusal_code(now).is_none() =>
            {
                Inquiry::Confirm
            }
            _ => Inquiry::Probe,
        };
        child.inquiry = Some((now.instant + RETRY_INTERVAL.to_std(), next));
    }

    /// What an agent has said does not count after its restart.
    pub(super) fn restart_inquiries(&mut self, now: Now) {
        self.forget(|question| matches!(question, Question::Probe(_)));
        for child in &mut self.children {
            if child.launch == Launch::Interrupted {
                child.inquiry = Some((now.instant, Inquiry::Probe));
            }
        }
    }
}
