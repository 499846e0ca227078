//! A command check in a container of its own: remove the container of the last one, start the new one, take its
//! output, ask for its exit status.
//!
//! What hinders the check itself, such as an agent that restarts, is no result: it is tried again after the interval.
//!
//! Upstream: `CheckerProcess::nestedCommandCheck` and what follows it.

use proto::mesos::agent::Response;
use proto::mesos::{CommandInfo, ContainerId};

use super::probe::{Ending, command_outcome};
use super::session_output::SessionOutput;
use crate::agent_api::{AgentApi, Answer, Exchange, Unanswered, calls};
use crate::net::{Interest, Ready};
use crate::uuid::{UuidSource, show};

/// What the end of the container will mean.
enum Verdict {
    /// What it exits with.
    ExitStatus,
    /// This timeout, unless the command had exited and the agent was late to say so.
    TimedOut(String),
    /// This, whatever it exits with.
    Known(Ending),
}

enum Step {
    Removing(Exchange),
    Running(Exchange),
    /// For the container to end, so that it can be removed.
    Waiting(Exchange, Verdict),
}

/// A check that is under way.
pub struct Session {
    agent: AgentApi,
    command: CommandInfo,
    container: ContainerId,
    /// What has to be removed before the next check.
    leftover: Option<ContainerId>,
    step: Step,
    output: SessionOutput,
}

fn unavailable(why: impl ToString) -> Ending {
    Ending::Unavailable(why.to_string())
}

impl Session {
    /// Begins a check within the container `parent`.
    pub fn start(
        agent: &AgentApi,
        parent: &ContainerId,
        command: &CommandInfo,
        leftover: Option<ContainerId>,
    ) -> Result<Session, Ending> {
        let uuid = UuidSource::random().map_err(|error| unavailable(stout::strerror(&error)))?.next_uuid();
        let container = ContainerId { value: format!("check-{}", show(&uuid)), parent: Some(Box::new(parent.clone())) };
        let (step, leftover) = match leftover {
            Some(old) => (agent.ask(&calls::remove(&old)).map(Step::Removing), Some(old)),
            None => (agent.ask_for_stream(&calls::session(&container, command)).map(Step::Running), Some(container.clone())),
        };
        let step = step.map_err(unavailable)?;
        Ok(Session { agent: agent.clone(), command: command.clone(), container, leftover, step, output: SessionOutput::default() })
    }

    /// What to wait for.
    pub fn interest(&self) -> Interest {
        match &self.step {
            Step::Removing(exchange) | Step::Running(exchange) | Step::Waiting(exchange, _) => exchange.interest(),
        }
    }

    /// The container that the next check has to remove.
    pub fn leftover(self) -> Option<ContainerId> {
        self.leftover
    }

    /// Whether the agent has yet to start the command.
    pub fn is_starting(&self) -> bool {
        match &self.step {
            Step::Removing(_) => true,
            Step::Running(exchange) => !exchange.has_begun(),
            Step::Waiting(..) => false,
        }
    }

    /// The end of the check.
    pub fn progress(&mut self, ready: &Ready) -> Option<Ending> {
        let answer = match &mut self.step {
            Step::Removing(exchange) | Step::Running(exchange) | Step::Waiting(exchange, _) => exchange.progress(ready)?,
        };
        let answer = match answer {
            Ok(answer) => answer,
            Err(why) => return Some(unavailable(why)),
        };
        if let (Step::Waiting(..), Some(task)) = (&self.step, &self.container.parent)
            && wait_status(&answer).is_some_and(|status| status != 0)
        {
            self.output.report_failure(task);
        }
        match &mut self.step {
            Step::Removing(_) if answer.code == 200 => {
                self.leftover = Some(self.container.clone());
                let call = calls::session(&self.container, &self.command);
                let asked = self.agent.ask_for_stream(&call);
                self.go_on(asked.map(Step::Running))
            }
            Step::Removing(_) => Some(unavailable(refusal("removing the container of the last check", &answer))),
            Step::Running(_) if answer.code == 200 => {
                self.output = SessionOutput::parse(&answer.body);
                self.wait(Verdict::ExitStatus)
            }
            Step::Running(_) => self.wait(Verdict::Known(unavailable(refusal("launching the check", &answer)))),
            Step::Waiting(_, verdict) => Some(match std::mem::replace(verdict, Verdict::ExitStatus) {
                Verdict::Known(ending) => ending,
                Verdict::ExitStatus => exit_status(&answer),
                Verdict::TimedOut(why) => after_timeout(&answer, why),
            }),
        }
    }

    /// It takes too long: closing the connection makes the agent end the container.
    pub fn expire(&mut self, why: String) -> Option<Ending> {
        match self.step {
            Step::Removing(_) => Some(unavailable(why)),
            // A slow secret resolver says nothing about the task.
            Step::Running(_) if self.is_starting() && has_secret_references(&self.command) => {
                self.wait(Verdict::Known(unavailable(format!("{why} before its secrets were resolved"))))
            }
            // The command gets its whole timeout once it has started.
            Step::Running(_) if self.is_starting() => None,
            Step::Running(ref exchange) => {
                self.output = SessionOutput::parse(exchange.received());
                self.wait(Verdict::TimedOut(why))
            }
            Step::Waiting(..) => None,
        }
    }

    fn wait(&mut self, verdict: Verdict) -> Option<Ending> {
        let asked = self.agent.ask(&calls::wait(&self.container));
        self.go_on(asked.map(|exchange| Step::Waiting(exchange, verdict)))
    }

    fn go_on(&mut self, next: Result<Step, Unanswered>) -> Option<Ending> {
        match next {
            Ok(step) => {
                self.step = step;
                None
            }
            Err(why) => Some(unavailable(why)),
        }
    }
}

fn has_secret_references(command: &CommandInfo) -> bool {
    let variables = command.environment.iter().flat_map(|environment| &environment.variables);
    variables.filter_map(|variable| variable.secret.as_ref()).any(|secret| secret.reference.is_some())
}

fn refusal(what: &str, answer: &Answer) -> String {
    format!("Received '{} {}' ({}) while {what}", answer.code, answer.reason, answer.text())
}

fn wait_status(answer: &Answer) -> Option<i32> {
    proto::decode::<Response>(answer.body.clone()).ok()?.wait_nested_container?.exit_status
}

/// The agent kills a command that was still running, so one with an exit code has ended by itself.
fn after_timeout(answer: &Answer, why: String) -> Ending {
    let exited = |status| libc::WIFEXITED(status) && libc::WEXITSTATUS(status) != 128 + libc::SIGKILL;
    if answer.code == 503 || wait_status(answer).is_some_and(exited) { exit_status(answer) } else { Ending::Result(Err(why)) }
}

fn exit_status(answer: &Answer) -> Ending {
    // The agent is recovering, has a wrong ACL, or cannot reach a plug-in. That says nothing about the task.
    if answer.code != 200 {
        return unavailable(refusal("waiting for the check", answer));
    }
    match wait_status(answer) {
        None => Ending::Result(Err("Unable to get the exit code".to_owned())),
        // Most likely because the task ended meanwhile.
        Some(status) if libc::WIFSIGNALED(status) && libc::WTERMSIG(status) == libc::SIGKILL => {
            unavailable("the container of the check was killed")
        }
        Some(status) => Ending::Result(command_outcome(status)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_wait_for_a_check_is_not_a_failed_check() {
        let ending = |code| exit_status(&Answer { code, reason: String::new(), body: Default::default() });
        assert!(matches!(ending(503), Ending::Unavailable(_)));
        assert!(matches!(ending(403), Ending::Unavailable(_)));
    }
}
