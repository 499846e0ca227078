//! Keeps one program running.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::instance::Instance;
use crate::process::Process;
use crate::program_file::{self, Version};
use crate::start::End;
use crate::upgrade::{Commit, Handover};
use crate::{Daemon, Kind, Module};

/// The time that calls in flight get before a replaced program is stopped, if its successor has to wait for that.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// A program that was up for this long restarts after the shortest backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// See the diagram in the crate's documentation.
#[derive(Debug, Clone)]
pub(crate) enum State {
    Starting,
    Up(Arc<Instance>),
    /// With the reason why the last start failed.
    Down(String),
}

#[derive(Debug)]
pub(crate) struct Supervisor {
    pub(crate) file: PathBuf,
    pub(crate) modules: Vec<Module>,
    pub(crate) daemon: Daemon,
    pub(crate) work_dir: Option<String>,
    pub(crate) state: watch::Sender<State>,
    /// The number of successful starts.
    pub(crate) generation: watch::Sender<u64>,
    /// The modules, and the kinds as which the daemon calls them.
    pub(crate) used: Mutex<BTreeSet<(String, Kind)>>,
    pub(crate) handovers: Mutex<Vec<Weak<dyn Handover>>>,
}

/// What [`Supervisor::serve`] leaves behind.
struct Processes {
    current: Option<Process>,
    /// Starts beside the current one during an upgrade.
    next: Option<Process>,
    /// The file at the latest start.
    version: Option<Version>,
}

impl Supervisor {
    /// Runs until the runtime ends.
    pub(crate) async fn run(self: Arc<Self>) {
        self.warn_of_partial_overlap();
        let mut backoff = MIN_BACKOFF;
        loop {
            let mut processes = Processes {
                current: None,
                next: None,
                version: Version::of(&self.file).await,
            };
            let (began, generation) = (Instant::now(), *self.generation.borrow());
            let Err(end) = self.serve(&mut processes).await;
            let was_up = *self.generation.borrow() > generation;
            if matches!(end, End::Replaced) || was_up && began.elapsed() >= STABLE_AFTER {
                backoff = MIN_BACKOFF;
            }
            self.retire(processes.current, end, was_up).await;
            if let Some(next) = processes.next {
                next.stop().await;
            }
            tokio::select! {
                () = sleep(backoff) => backoff = (backoff * 2).min(MAX_BACKOFF),
                () = program_file::replaced(&self.file, processes.version) => backoff = MIN_BACKOFF,
            }
        }
    }

    /// Starts the program and offers it to callers, until a process has to end that has no successor.
    async fn serve(&self, processes: &mut Processes) -> Result<std::convert::Infallible, End> {
        let mut instance = tokio::select! {
            started = self.start(&mut processes.current) => started?,
            () = program_file::replaced(&self.file, processes.version) => return Err(End::Replaced),
        };
        self.publish(&instance, Vec::new(), processes.current.as_ref());
        while let Some(process) = &mut processes.current {
            let (next, commits) = tokio::select! {
                end = End::exit_of(process) => return Err(end),
                () = instance.link.lost() => break,
                () = instance.stuck.notified() => return Err(End::Stuck),
                next = self.successor(&instance, &mut processes.version, &mut processes.next) => next?,
            };
            self.publish(&next, commits, processes.next.as_ref());
            if let Some(old) = std::mem::replace(&mut processes.current, processes.next.take()) {
                tokio::spawn(stop_when_idle(instance, old));
            }
            instance = next;
        }
        Err(End::Disconnected)
    }

    pub(crate) fn used(&self) -> MutexGuard<'_, BTreeSet<(String, Kind)>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn publish(&self, instance: &Arc<Instance>, commits: Vec<Commit>, process: Option<&Process>) {
        // Under the lock, so that the callers that a commit releases find the new process.
        self.state.send_modify(|state| {
            self.generation.send_replace(instance.generation);
            *state = State::Up(instance.clone());
            commits.into_iter().for_each(|commit| commit());
        });
        tracing::info!(
            "Plug-in program '{}' is ready (pid {})",
            self.file.display(),
            process.map_or(0, Process::pid)
        );
    }

    /// Withdraws the program from callers, and ends its process.
    async fn retire(&self, mut process: Option<Process>, end: End, was_up: bool) {
        let expect_success = was_up || matches!(end, End::Replaced);
        let previous = expect_success.then(|| self.state.send_replace(State::Starting));
        let end = end.explained(process.as_mut()).await;
        if !expect_success {
            self.state
                .send_replace(State::Down(format!("its program {end}")));
        }
        let (file, replaced) = (self.file.display(), matches!(end, End::Replaced));
        if replaced {
            tracing::info!("Plug-in program '{file}' {end}; restarting it");
        } else {
            tracing::warn!("Plug-in program '{file}' {end}; restarting it");
        }
        if let Some(State::Up(instance)) = previous {
            instance.link.close();
            if replaced {
                let _ = timeout(DRAIN_TIMEOUT, instance.idle()).await;
            }
        }
        if let Some(process) = process {
            process.stop().await;
        }
    }
}

/// Ends a process that has a successor. Its calls are bounded by their deadlines, and those that it has not accepted go to the successor.
async fn stop_when_idle(instance: Arc<Instance>, process: Process) {
    instance.link.close();
    instance.idle().await;
    process.stop().await;
}
