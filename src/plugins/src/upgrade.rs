//! Upgrades with `plugin_overlap`: the old process serves until the new one is ready, and finishes its calls.

use std::pin::Pin;
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use tokio::time::sleep;

use crate::Error;
use crate::instance::Instance;
use crate::process::Process;
use crate::program_file::{self, Version};
use crate::start::End;
use crate::supervisor::Supervisor;

/// The pause after a new program has failed. The cause may be temporary, such as a service that it needs.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// A new process that has answered `Initialize` and gets no calls yet. [`Plugin::reaching`](crate::Plugin::reaching) calls it.
#[derive(Debug, Clone)]
pub struct Successor(pub(crate) Arc<Instance>);

impl Successor {
    /// The generation that it will have.
    pub fn generation(&self) -> u64 {
        self.0.generation
    }
}

/// Runs at the moment of the switch, and must not call the plug-in. It is dropped if the upgrade fails.
pub type Commit = Box<dyn FnOnce() + Send>;

/// A caller that must prepare a new process before that takes over.
pub trait Handover: Send + Sync {
    /// An error keeps the old process.
    fn prepare(
        self: Arc<Self>,
        successor: Successor,
    ) -> Pin<Box<dyn Future<Output = Result<Commit, Error>> + Send>>;
}

type Ready = (Arc<Instance>, Vec<Commit>);

impl Supervisor {
    fn overlaps(&self) -> bool {
        self.modules.iter().all(|module| module.settings.overlap)
    }

    pub(crate) fn warn_of_partial_overlap(&self) {
        if !self.overlaps() && self.modules.iter().any(|module| module.settings.overlap) {
            tracing::warn!(
                "Upgrades of plug-in program '{}' will not overlap: only some of its modules set 'plugin_overlap'",
                self.file.display()
            );
        }
    }

    /// Waits for a new file, and then until a process of it, in `slot`, can take over from `current`. Without overlap, the new file
    /// is an error: the current process has to end first.
    pub(crate) async fn successor(
        &self,
        current: &Instance,
        version: &mut Option<Version>,
        slot: &mut Option<Process>,
    ) -> Result<Ready, End> {
        program_file::replaced(&self.file, *version).await;
        if !self.overlaps() {
            return Err(End::Replaced);
        }
        let (file, mut backoff) = (self.file.display(), MIN_BACKOFF);
        tracing::info!("Plug-in program '{file}' was replaced on disk; starting a second process");
        loop {
            *version = Version::of(&self.file).await;
            let end = tokio::select! {
                ready = self.prepare_successor(current, slot) => match ready {
                    Ok(ready) => return Ok(ready),
                    Err(end) => end.explained(slot.as_mut()).await,
                },
                () = program_file::replaced(&self.file, *version) => End::Replaced,
            };
            if let Some(process) = slot.take() {
                process.stop().await;
            }
            if matches!(end, End::Replaced) {
                continue;
            }
            tracing::warn!(
                "Keeping the old process of plug-in program '{file}': the new one {end}"
            );
            tokio::select! {
                () = sleep(backoff) => backoff = (backoff * 2).min(MAX_BACKOFF),
                () = program_file::replaced(&self.file, *version) => backoff = MIN_BACKOFF,
            }
        }
    }

    async fn prepare_successor(
        &self,
        current: &Instance,
        slot: &mut Option<Process>,
    ) -> Result<Ready, End> {
        let next = self.start(slot).await?;
        let dropped = self
            .used()
            .iter()
            .find(|(module, kind)| current.declares(module, *kind) && !next.declares(module, *kind))
            .cloned();
        if let Some((module, kind)) = dropped {
            return Err(End::KindDropped(module, kind));
        }
        let mut commits = Vec::new();
        for handover in self.handovers() {
            let prepared = handover.prepare(Successor(next.clone())).await;
            commits.push(prepared.map_err(End::Handover)?);
        }
        Ok((next, commits))
    }

    fn handovers(&self) -> Vec<Arc<dyn Handover>> {
        let all = self.handovers.lock();
        let all = all.unwrap_or_else(PoisonError::into_inner);
        all.iter().filter_map(Weak::upgrade).collect()
    }
}
