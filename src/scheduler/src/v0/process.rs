//! The thread of a driver: carries out what [`super::core`] decides, and calls the scheduler.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use libprocess::{Event, LinkMode, Mailbox, SpawnError, Upid};
use proto::mesos::{Credential, FrameworkInfo, Status};
use stout::flags::FlagsError;
use tokio::sync::mpsc;

use super::complete::complete;
use super::core::{Callback, Command, Core, Effect, Input, Now, Options};
use super::message::Received;
use super::{Driver, Scheduler, Shared};

use crate::detector::{self, Detector, DetectorError};
use crate::program::{Program, ProgramError, environment, program};

/// How long the last messages of a driver may take to leave the program.
const FAREWELL: Duration = Duration::from_secs(2);

/// Why a driver cannot start.
#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error("Failed to create a master detector for '{0}': {1}")]
    Detector(String, #[source] DetectorError),
    #[error(transparent)]
    Flags(#[from] FlagsError),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Process(#[from] SpawnError),
}

/// A process of the program's libprocess, and who leads.
pub(super) struct Prepared {
    program: Arc<Program>,
    detector: Box<dyn Detector>,
    mailbox: Mailbox,
    id: String,
    options: Options,
}

pub(super) fn prepare(master: &str, options: Options) -> Result<Prepared, StartError> {
    let options = options.with_environment(&environment())?;
    let program = program()?;
    let detector = program.runtime.block_on(detector::parse(master));
    let detector = detector.map_err(|error| StartError::Detector(stout::secrets::address(master), error))?;
    let id = format!("scheduler-{}", uuid::Uuid::new_v4());
    let mailbox = program.node.spawn_process(&id)?;
    Ok(Prepared { program, detector, mailbox, id, options })
}

pub(super) struct Process {
    /// Weak: a driver that nobody holds any more ends.
    driver: Weak<Shared>,
    scheduler: Box<dyn Scheduler>,
    core: Core,
    program: Arc<Program>,
    id: String,
    credential: Option<Credential>,
    authenticating: Option<tokio::task::JoinHandle<()>>,
    outcomes: mpsc::UnboundedSender<Input>,
}

/// Tells who joins that nothing comes any more, however the thread ends.
struct Over(Weak<Shared>);

impl Drop for Over {
    fn drop(&mut self) {
        if let Some(shared) = self.0.upgrade() {
            shared.abort();
            shared.over();
        }
    }
}

impl Process {
    /// Calls `scheduler` on a thread of its own.
    pub(super) fn spawn(
        driver: Weak<Shared>,
        scheduler: Box<dyn Scheduler>,
        framework: FrameworkInfo,
        prepared: Prepared,
        commands: mpsc::UnboundedReceiver<Command>,
    ) -> std::io::Result<()> {
        let Prepared { program, detector, mailbox, id, options } = prepared;
        let (outcomes, authenticated) = mpsc::unbounded_channel();
        let over = Over(driver.clone());
        let credential = options.credential.clone();
        let core = Core::new(complete(framework), options);
        let process = Process { driver, scheduler, core, program, id, credential, authenticating: None, outcomes };
        tracing::info!("Version: {}", stout::MESOS_VERSION);
        let run = move || {
            let _over = over;
            let program = process.program.clone();
            program.runtime.block_on(process.run(detector, mailbox, commands, authenticated));
        };
        std::thread::Builder::new().name("scheduler".to_owned()).spawn(run)?;
        Ok(())
    }

    fn status(&self) -> Option<Status> {
        self.driver.upgrade().map(|shared| shared.life().status)
    }

    fn running(&self) -> bool {
        self.status() == Some(Status::DriverRunning)
    }

    async fn run(
        mut self,
        mut detector: Box<dyn Detector>,
        mut mailbox: Mailbox,
        mut commands: mpsc::UnboundedReceiver<Command>,
        mut authenticated: mpsc::UnboundedReceiver<Input>,
    ) {
        let mut latest = None;
        loop {
            let deadline = self.core.next_timeout();
            let wait = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now).into());
            let input = tokio::select! {
                // What the scheduler asked for goes out before the driver ends.
                biased;
                command = commands.recv() => match command {
                    Some(command) => Input::Command(command),
                    None => break,
                },
                Some(outcome) = authenticated.recv() => outcome,
                detected = detector.detect(&latest), if !self.core.aborted() => match detected {
                    Ok(detected) => {
                        latest = detected.clone();
                        Input::Detected(detected)
                    }
                    Err(error) => Input::DetectionFailed(error.to_string()),
                },
                event = mailbox.recv() => match event {
                    Some(event) => match self.input(event) {
                        Some(input) => input,
                        None => continue,
                    },
                    None => break,
                },
                () = wait, if deadline.is_some() => Input::Timeout,
            };
            let stopped = matches!(input, Input::Command(Command::Stop { .. }));
            let aborted = self.core.aborted();
            if matches!(input, Input::Command(_)) || self.running() {
                self.apply(input);
            }
            if stopped {
                break;
            }
            if self.core.aborted() && !aborted {
                self.say_farewell().await;
                drop(Over(self.driver.clone()));
            }
        }
        if let Some(attempt) = self.authenticating.take() {
            attempt.abort();
        }
        self.say_farewell().await;
        self.program.node.terminate(&self.id);
    }

    /// The program may end as soon as the driver is joined.
    async fn say_farewell(&self) {
        // A master that does not read is not waited for.
        let _ = tokio::time::timeout(FAREWELL, self.program.node.flush()).await;
    }

    fn input(&self, event: Event) -> Option<Input> {
        let Event::Message(message) = event else { return None };
        match Received::decode(&message.name, message.body) {
            Ok(received) => Some(Input::Received(message.from, received?)),
            Err(error) => {
                tracing::error!("Failed to deserialize '{}' from {}: {error}", message.name, message.from);
                None
            }
        }
    }

    fn apply(&mut self, input: Input) {
        let (high, _) = uuid::Uuid::new_v4().as_u64_pair();
        let now = Now { instant: Instant::now(), random: (high >> 16) as f64 / (1u64 << 48) as f64 };
        for effect in self.core.handle(now, input) {
            match effect {
                Effect::Link(to) => self.program.node.link_to_leader(&self.id, &to),
                Effect::Authenticate(master, attempt, timeout) => self.authenticate(master, attempt, timeout),
                Effect::SendIfRunning(..) if !self.running() => {}
                Effect::Send(to, message) | Effect::SendIfRunning(to, message) => {
                    if self.core.is_leader(&to) {
                        self.program.node.link(&self.id, &to, LinkMode::Reuse);
                    }
                    self.program.node.send(&self.id, &to, &message.name, message.body);
                }
                Effect::Callback(callback) => self.call(callback),
                Effect::Abort => {
                    if let Some(shared) = self.driver.upgrade() {
                        shared.abort();
                    }
                }
            }
        }
    }

    fn authenticate(&mut self, master: Upid, attempt: u64, timeout: stout::Duration) {
        if let Some(earlier) = self.authenticating.take() {
            earlier.abort();
        }
        let Some(credential) = self.credential.clone() else { return };
        let (node, client, outcomes) = (self.program.node.clone(), self.program.node.upid(&self.id), self.outcomes.clone());
        self.authenticating = Some(tokio::spawn(async move {
            let attempted = security::authenticate(&node, &master, &client, &credential);
            let result = match tokio::time::timeout(timeout.to_std(), attempted).await {
                Ok(result) => result.map_err(|error| error.to_string()),
                Err(_) => Err("Authentication timed out".to_owned()),
            };
            // The driver may have ended.
            let _ = outcomes.send(Input::Authenticated(attempt, result));
        }));
    }

    fn call(&mut self, callback: Callback) {
        let Some(shared) = self.driver.upgrade() else { return };
        let (scheduler, driver) = (&mut self.scheduler, &Driver(shared));
        match callback {
            Callback::Registered(id, master) => scheduler.registered(driver, id, master),
            Callback::Reregistered(master) => scheduler.reregistered(driver, master),
            Callback::Disconnected => scheduler.disconnected(driver),
            Callback::ResourceOffers(offers) => scheduler.resource_offers(driver, offers),
            Callback::OfferRescinded(offer) => scheduler.offer_rescinded(driver, offer),
            Callback::StatusUpdate(mut status) => {
                // Only what the driver itself says of a task has no time yet.
                let since_epoch = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
                status.timestamp.get_or_insert_with(since_epoch);
                scheduler.status_update(driver, *status);
            }
            Callback::FrameworkMessage(executor, agent, data) => {
                scheduler.framework_message(driver, executor, agent, &data);
            }
            Callback::AgentLost(agent) => scheduler.agent_lost(driver, agent),
            Callback::ExecutorLost(executor, agent, status) => {
                scheduler.executor_lost(driver, executor, agent, status);
            }
            Callback::Error(message) => scheduler.error(driver, &message),
        }
    }
}
