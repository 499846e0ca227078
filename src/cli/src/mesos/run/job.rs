//! `mesos run` without `--replicas`: one task, its output and its exit status.

use std::time::Duration;

use mesos_sdk::v1::types::task_status::Reason;
use mesos_sdk::v1::types::{TaskState, TaskStatus};
use service_core::runner::host::Subscription as _;
use service_core::runner::{Runner, Session};
use service_core::{Definition, volume_claims};
use tokio::time::{Instant, timeout};

use super::host::Host;
use super::lists;
use super::reporting::streams::Streams;
use super::reporting::{input, messages};
use super::signals::Signals;
use super::subscription::framework_info;
use crate::exit_status;
use crate::mesos::cluster::Cluster;
use crate::mesos::output::{escaped, note, time};
use crate::mesos::{Failure, Kind};
use service_core::definition::uris;
use service_core::job::live_run;
use service_core::lists::Framework;
use service_core::scheduler::{Goal, Input, Phase, Report, Start};
use service_core::template::Template;

/// The task survives a broken connection for this long, and a killed `mesos run` no longer.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an interrupted run waits for the task's end and its last output.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// As in `docker run`: the failure is not the command's own.
const NO_STATUS: u8 = 125;
/// As in `timeout`.
const TIMED_OUT: u8 = 124;
const OUT_OF_MEMORY: u8 = 137;
const BROKEN_PIPE: u8 = 141;

const NOT_LAUNCHED: &str = "Error: the task was not launched within its --start-timeout";
const AGENT_PASSWORD_HINT: &str = "To read output, the principal needs a password in the agent's \
    --http_credentials, and the ACL access_sandboxes. If that password differs from the master's, \
    put it under [agent] in the settings file, and omit --principal";

struct Job<'a> {
    definition: &'a Definition,
    is_verbose: bool,
    session: Session<Host>,
    streams: Streams,
    has_started: bool,
    has_timed_out: bool,
    has_given_up: bool,
    is_framework_removed: bool,
    is_output_incomplete: bool,
    status: Option<Box<TaskStatus>>,
}

/// `service` is the one of `--from`.
pub async fn run(
    cluster: Cluster,
    definition: &Definition,
    service: Option<&Definition>,
    is_verbose: bool,
) -> Result<u8, Failure> {
    let started = Instant::now();
    let mut runner = Runner::new(Host::new(cluster).await?);
    if definition.is_pinned() {
        let limit = definition.start_timeout.unwrap_or(Duration::MAX);
        let Ok(result) = timeout(limit, await_volumes(&runner, definition, service)).await else {
            note(NOT_LAUNCHED);
            return Ok(NO_STATUS);
        };
        result?;
        // A host reads the master's address once, and its file may have changed during the wait.
        runner = Runner::new(Host::new(runner.host.cluster()).await?);
    }

    let mut signals = Signals::new()?;
    let has_warned = input::warn_if_present();
    let name = framework_name(definition);
    let framework = framework_info(&runner.host.cluster(), definition, name, FAILOVER_TIMEOUT)?;
    let template = Template::new(&Definition {
        start_timeout: (definition.start_timeout).map(|all| all.saturating_sub(started.elapsed())),
        ..definition.clone()
    });
    let mut job = Job {
        definition,
        is_verbose,
        session: Session::start(
            runner,
            None,
            framework,
            Goal::Once,
            template.into(),
            Start::default(),
        )?,
        streams: Streams::new(is_verbose),
        has_started: false,
        has_timed_out: false,
        has_given_up: false,
        is_framework_removed: false,
        is_output_incomplete: false,
        status: None,
    };
    let result = tokio::select! {
        result = job.follow() => match result {
            Ok(()) => Ok(job.exit_status()),
            Err(failure) if failure.kind == Kind::OutputClosed => {
                job.kill(&mut signals).await;
                Ok(BROKEN_PIPE)
            }
            Err(failure) => Err(failure),
        },
        status = signals.receive() => {
            if !job.has_ended() {
                if job.has_started {
                    note("Killing the task. Press Ctrl-C again to stop waiting");
                }
                job.kill(&mut signals).await;
            }
            Ok(status)
        }
    };
    let may_still_run =
        job.status.is_none() && (job.has_started || job.session.scheduler.live().count() > 0);
    if !job.is_framework_removed && !job.session.teardown().await && may_still_run {
        note(&format!(
            "Warning: the master does not respond, so the task may still run. To end it: mesos framework teardown {}",
            job.session.framework_id
        ));
    }

    // The program that writes to the pipe may have been slow.
    if !has_warned {
        input::warn_if_present();
    }
    result
}

/// No service can have this name.
fn framework_name(definition: &Definition) -> String {
    format!("run:{}", definition.name)
}

/// Fails if a run of the recurring `job` may be live. `definition` is that of the run by hand.
pub async fn refuse_overlap(
    cluster: &mut Cluster,
    job: &Definition,
    definition: &Definition,
) -> Result<(), Failure> {
    let (name, manual_name) = (&job.name, framework_name(definition));
    let lists = lists::read(cluster, &[name, &manual_name]).await?;
    match live_run(&lists, name, &manual_name, time::now() as i64) {
        Some(cause) => Err(Failure::new(escaped(&format!(
            "Job {name} cannot run now, because {cause}. See 'mesos service show {name}'"
        )))),
        None => Ok(()),
    }
}

async fn await_volumes(
    runner: &Runner<Host>,
    definition: &Definition,
    service: Option<&Definition>,
) -> Result<(), Failure> {
    // The task would wait for a service's volume, and then keep a replica from starting.
    let lists = runner.lists(service.map(|one| &one.name)).await?;
    let is_own = |framework: &Framework| service.is_some_and(|one| one.name == framework.name);
    let (own, others): (Vec<_>, Vec<_>) = lists.frameworks.iter().partition(|one| is_own(one));
    // A job holds its volumes only during a run.
    let is_idle_job = |framework: &Framework| framework.job().is_some() && framework.is_empty();
    let running = (own.into_iter()).filter(|one| !one.is_stopped() && !is_idle_job(one));
    if let Some(service) = service
        && volume_claims::check_conflict(definition, None, running).is_err()
    {
        return Err(Failure::new(format!(
            "Service {0} uses its persistent volume. Stop it with replicas = 0, and wait with \
             'mesos service show {0} --wait'. Or add --no-persistent-volumes",
            service.name
        )));
    }
    volume_claims::check_conflict(definition, None, others)
        .map_err(|conflict| Failure::new(escaped(&format!("Cannot start the task: {conflict}"))))?;
    runner.await_torn_down_replicas(definition, &lists).await;
    Ok(())
}

impl Job<'_> {
    fn has_ended(&self) -> bool {
        self.is_framework_removed || self.session.scheduler.is_finished()
    }

    /// Returns when the task has ended and its output is printed.
    async fn follow(&mut self) -> Result<(), Failure> {
        loop {
            while let Some(report) = self.session.execute().await? {
                self.show(report);
            }
            if self.has_ended() {
                break;
            }
            tokio::select! {
                input = self.session.receive() => match input? {
                    Some(input) => self.session.decide(input),
                    None => self.is_framework_removed = true,
                },
                Some(failure) = self.streams.next_failure() => self.output_failed(failure)?,
            }
        }
        self.streams.finish();
        while let Some(failure) = self.streams.next_failure().await {
            self.output_failed(failure)?;
        }
        Ok(())
    }

    async fn kill(&mut self, signals: &mut Signals) {
        self.session.decide(Input::Interrupt);
        let limit = KILL_TIMEOUT + self.definition.grace_period.unwrap_or_default();

        // However this ends, the teardown follows.
        tokio::select! {
            _ = timeout(limit, self.follow()) => {}
            _ = signals.receive() => {}
        }
    }

    fn show(&mut self, report: Report) {
        match report {
            Report::Changed(task) => {
                if self.is_verbose || !task.ports.is_empty() && task.phase == Phase::Running {
                    note(&messages::state(&task));
                }
                if task.phase == Phase::Running {
                    self.has_started = true;
                    self.streams.start(&self.session, &task);
                }
            }
            Report::Unreachable(task) => note(&format!(
                "{} is unreachable on {}. Waiting for its agent",
                task.id,
                task.location()
            )),
            Report::Ended(task, status) => {
                // The sandbox may say why it did not start.
                self.streams.start(&self.session, &task);
                self.status = status;
            }
            Report::TimedOut => self.has_timed_out = true,
            Report::NotLaunched => self.has_given_up = true,
            Report::StoredImage(task, cause) => note(&messages::stored_image(&task, &cause)),
            _ => {}
        }
    }

    fn output_failed(&mut self, failure: Failure) -> Result<(), Failure> {
        if failure.kind == Kind::OutputClosed {
            return Err(failure);
        }
        if self.has_started && !self.is_output_incomplete {
            self.is_output_incomplete = true;
            note(&format!(
                "Error: the task's output is incomplete. {failure}"
            ));
            if failure.refusal.is_some_and(|refusal| refusal.status == 401) {
                note(AGENT_PASSWORD_HINT);
            }
        }
        Ok(())
    }

    /// Also explains every end other than the command's own exit.
    fn exit_status(&self) -> u8 {
        if self.is_framework_removed {
            note("Error: the framework was removed, which killed the task");
            return NO_STATUS;
        }
        if self.has_given_up {
            match self.session.subscription.cause_of_wait() {
                Some(waiting) => note(&escaped(&format!("{NOT_LAUNCHED}: {}", waiting.cause))),
                None => note(NOT_LAUNCHED),
            }
            return NO_STATUS;
        }
        let Some(status) = &self.status else {
            note("Error: the task's agent did not return, so its result is unknown");
            return NO_STATUS;
        };
        if status.state() == TaskState::TaskFinished {
            return if self.is_output_incomplete {
                NO_STATUS
            } else {
                0
            };
        }
        let is_killed = self.has_timed_out && status.state() == TaskState::TaskKilled;
        if is_killed || status.reason() == Reason::MaxCompletionTimeReached {
            note("Error: the task reached its --time-limit, and was killed");
            return TIMED_OUT;
        }
        let code = exit_status::of(status).filter(|code| *code != 0);
        let is_plain_exit = code.is_some_and(|code| {
            let subject = status
                .message()
                .strip_suffix(&format!(" exited with status {code}"));
            matches!(subject, Some("Command" | "Container"))
        });
        if !is_plain_exit || status.state() != TaskState::TaskFailed {
            note(&format!(
                "Error: {}",
                messages::end(status, self.definition)
            ));
            if status.reason() == Reason::ExecutorTerminated
                && status.state() == TaskState::TaskFailed
            {
                note(&format!(
                    "The executor's log may say why: mesos task logs --stderr {}",
                    status.task_id.value
                ));
            }
        } else if let Some(cause) = messages::missing_support(status, self.definition) {
            note(&format!("Note: {cause}"));
        } else if matches!(&self.definition.command[..], [word] if word.contains(' '))
            && self.definition.program().is_some()
        {
            note(
                "The command runs without a shell. For a script, use: mesos run -- sh -c 'SCRIPT'",
            );
        } else if let Some(program) = self.definition.program() {
            self.explain_failed_exec(program);
        }
        if status.reason() == Reason::ContainerLimitationMemory {
            note(messages::MORE_MEMORY);
            return OUT_OF_MEMORY;
        }
        code.unwrap_or(NO_STATUS)
    }

    fn explain_failed_exec(&self, program: &str) {
        let streams = &self.streams;
        if streams.reports_failed_exec(program, "No such file") {
            note(&messages::missing_program(program, self.definition));
        } else if streams.reports_failed_exec(program, "Permission denied")
            && uris::has_archive(&self.definition.uri)
        {
            note(&messages::unpacked_program(program));
        }
    }
}
