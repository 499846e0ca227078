//! Findings from the assessment of outcomes: work that does not get done, whatever the cause.

use master_core::ids::{FrameworkId, TaskId};
use master_core::state::Framework;
use outcomes::{
    Cause, Check, Examination, Observation, Question, RECOVERY_SECONDS, Subject, Verdict,
};

use super::evidence::{Evidence, Object};
use super::observation::{observe, runner_of};
use super::remedy::Remedy;
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::Scene;

/// The time for a replica to become healthy.
const STARTUP_SECONDS: f64 = 600.0;

const ROLL_BACK_COMMAND: &str = "For a service that runs from a command line, read the log of its \
    'mesos run'. To roll back, stop that process and run the previous command with --update.";
const ROLL_BACK_FILE: &str = "For a service of a file, read 'journalctl -u mesos-services' on the \
    named machine. To roll back, restore the file on all machines, and run 'systemctl reload \
    mesos-services' there. Do not stop the unit, because it schedules all services of the files.";
const FIND_REPLICAS: &str = "Run 'mesos service show SERVICE' and 'mesos task show TASK'. If a \
    replica is not launched, run 'mesos explain offers FRAMEWORK' and read the scheduler's log.";
const CHANGE_FILE: &str = "For a service of a file, that log is 'journalctl -u mesos-services' on \
    the named machine. To change such a service, edit its file on all machines, and run \
    'systemctl reload mesos-services' there.";

pub(super) struct Work<'a> {
    pub(super) scene: &'a Scene<'a>,
    pub(super) observation: Observation<'a>,
    pub(super) examination: Examination,
}

impl<'a> Work<'a> {
    /// This is the costly part of a report, because it may read all tasks.
    pub(super) fn assess(scene: &'a Scene<'a>) -> Self {
        let observation = observe(scene);
        Self {
            scene,
            examination: outcomes::examine(&observation),
            observation,
        }
    }

    fn checks(&self) -> impl Iterator<Item = &Check> {
        self.examination.assessment.checks.iter()
    }

    fn framework(&self, id: &str) -> Option<&'a Framework> {
        let (state, id) = (self.scene.visible, FrameworkId::from(id));
        state
            .frameworks
            .get(&id)
            .or(state.completed_frameworks.get(&id))
            .map(|one| &**one)
    }

    /// The end of a line about a service of `mesos run` whose scheduler reports a wait.
    fn waiting(&self, framework_id: &str) -> String {
        let runner = self.framework(framework_id).and_then(runner_of);
        let waiting = runner.and_then(|runner| runner.waiting);
        waiting.map_or_default(|waiting| format!("; {waiting}"))
    }

    fn failed(&self, cause: Cause) -> impl Iterator<Item = &Check> {
        self.checks()
            .filter(move |check| check.cause == Some(cause))
    }

    /// The frameworks whose schedulers are disconnected or inactive.
    pub(super) fn unsubscribed(&self) -> impl Iterator<Item = &'a Framework> {
        self.failed(Cause::Unsubscribed)
            .filter_map(|check| match &check.subject {
                Subject::Framework { id, .. } => self.framework(id),
                _ => None,
            })
    }

    /// The object of a service is the task that shows its failure, or else its framework.
    fn object(&self, check: &Check) -> Option<Object> {
        match &check.subject {
            Subject::Cluster => None,
            Subject::Agent { id, hostname } => Some(Object::new("agent", id, hostname)),
            Subject::Framework { id, .. } => self.framework(id).map(Object::framework),
            Subject::Service {
                framework_id, name, ..
            } => {
                let framework = self.framework(framework_id)?;
                let Some(id) = check.task.as_deref().map(TaskId::from) else {
                    return Some(Object::service(framework, name.clone()));
                };

                let live = framework
                    .tasks
                    .get(&id)
                    .or(framework.unreachable_tasks.get(&id));
                let task =
                    live.or_else(|| framework.completed_tasks.iter().find(|task| task.id == id))?;
                Some(Object::task(framework, task))
            }
        }
    }

    fn evidence(&self, cause: Cause) -> impl Iterator<Item = Evidence> {
        self.failed(cause)
            .filter_map(|check| Some(self.object(check)?.with(check.to_string())))
    }

    pub(super) fn agents(&self, report: &mut Report) {
        report.add(
            "launches_failing",
            Warning,
            "Launches fail on these agents, which keep receiving new tasks.",
            self.evidence(Cause::AgentFails),
            "Run 'mesos task show TASK' and read the agent's log. If many agents are named, look for what they share, such as a registry. \
             If tasks start on other agents, 'mesos agent deactivate AGENT' stops new launches on this one and leaves its tasks running.",
        );
    }

    pub(super) fn frameworks(&self, report: &mut Report) {
        if self.scene.survey.is_some() {
            report.add(
                "offers_blocked",
                Warning,
                "Nothing can be offered to these frameworks, although the cluster is not full.",
                self.evidence(Cause::NoOffers),
                "'mesos explain offers FRAMEWORK' gives the cause and the remedy for each agent.",
            );
        }
        report.add(
            "launches_rejected",
            Warning,
            "The master keeps rejecting tasks or operations of these frameworks.",
            self.evidence(Cause::Rejected),
            "Fix the task's definition, the ACLs or the hook that the reason names. For invalid offers, compare --offer_timeout with the \
             scheduler's response time. The master's log has each rejection.",
        );
    }

    pub(super) fn updates(&self, report: &mut Report) {
        let updates = &self.examination.updates;
        report.service_updates.clone_from(updates);

        let stuck = updates.iter().filter(|update| update.is_stuck());
        let evidence = stuck.filter_map(|update| {
            let framework = self.framework(&update.framework_id)?;
            let waiting = self.waiting(&update.framework_id);
            let text = format!("service {}: {update}{waiting}", update.service);
            Some(Object::service(framework, update.service.clone()).with(text))
        });
        report.add(
            "service_updates_stuck",
            Warning,
            "Updates of these services have failed or stalled. A lost replica can be replaced with \
             the new version, which may not work.",
            evidence,
            Remedy::ForFilesInstead(ROLL_BACK_COMMAND, ROLL_BACK_FILE),
        );
    }

    pub(super) fn services(&self, report: &mut Report) {
        let unclear = self.examination.unclear_exits.iter().map(|check| {
            format!(
                "whether {} is meant to exit: {}",
                check.subject, check.detail
            )
        });
        report.add_not_checked(unclear, "service");
        report.add(
            "crash_loop",
            Warning,
            "Tasks keep failing.",
            self.evidence(Cause::CrashLoop),
            "Run 'mesos task show TASK' for the reason and the end of stderr.",
        );
        report.add(
            "work_stalled",
            Warning,
            "Jobs no longer finish, or tasks end before they run.",
            self.evidence(Cause::Stalled),
            "Run 'mesos task show TASK' to see what the task waits for. If the job is running, \
             read 'mesos task logs TASK'.",
        );
        let replicas = self
            .checks()
            .filter(|check| check.question == Question::Replicas);
        let caveat = if self.scene.state.recovered_agents.is_empty() {
            ""
        } else {
            ", not counting agents that have yet to reregister"
        };
        let lasting = replicas.filter_map(|check| {
            let limit = if check.verdict == Verdict::Failed {
                RECOVERY_SECONDS
            } else {
                STARTUP_SECONDS
            };
            let age = Some(self.scene.time() - check.since.filter(|since| *since > 0.0)?)
                .filter(|age| *age >= limit)?;
            let waiting = match &check.subject {
                Subject::Service { framework_id, .. } => self.waiting(framework_id),
                _ => String::new(),
            };
            let text = format!("{check} (for {}{caveat}){waiting}", span(age));
            Some(self.object(check)?.with(text))
        });
        report.add(
            "services_unhealthy",
            Warning,
            "Replicas of these services are unhealthy or missing.",
            lasting,
            Remedy::ForFilesAlso(FIND_REPLICAS, CHANGE_FILE),
        );
    }
}
