//! Remembers what `image_links` and `image_directory` have found, so that launches of one image
//! share a probe.
//!
//! An image's ID is a digest of its content, so a result never becomes wrong. Nothing is stored on
//! disk: a restarted agent probes each image again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

use super::image_directory::Content;
use super::image_links::Links;
use crate::error::Error;

/// How long a launch waits for the probe of another. `docker create` has no timeout, and one call
/// that hangs must not block every later launch of its image.
const SHARED_WAIT: Duration = Duration::from_secs(60);
/// Beyond this, everything is forgotten, because each deployment can bring a new image or path.
const MAX_PATHS: usize = 4096;

/// The resolved paths of all images, and the probes that are running.
#[derive(Debug, Clone, Default)]
pub struct KnownLinks(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By image ID and path.
    resolved: BTreeMap<(String, PathBuf), PathBuf>,
    /// By image ID and real path. It is forgotten with the links, which are always asked first.
    contents: BTreeMap<(String, PathBuf), Content>,
    /// Each channel closes when its probe ends.
    running: BTreeMap<Question, watch::Receiver<()>>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    image: String,
    paths: BTreeSet<PathBuf>,
}

impl State {
    fn answer(&self, question: &Question) -> Option<Links> {
        let known = |path: &PathBuf| {
            let real = self.resolved.get(&(question.image.clone(), path.clone()))?;
            Some((path.clone(), real.clone()))
        };
        question.paths.iter().map(known).collect()
    }

    fn remember(&mut self, image: &str, links: &Links) {
        if self.resolved.len() + links.len() > MAX_PATHS {
            self.resolved.clear();
            self.contents.clear();
        }
        for (path, real) in links {
            let key = (image.to_owned(), path.clone());
            self.resolved.insert(key, real.clone());
        }
    }
}

/// What a launch does about its question.
enum Turn<'a> {
    Known(Links),
    Wait(watch::Receiver<()>),
    Probe(Shared<'a>),
}

/// Other launches wait for the holder's probe until this is dropped.
struct Shared<'a> {
    known: &'a KnownLinks,
    question: &'a Question,
    _open: watch::Sender<()>,
}

impl Drop for Shared<'_> {
    fn drop(&mut self) {
        self.known.lock().running.remove(self.question);
    }
}

impl KnownLinks {
    /// The real path of each of `paths` in the image with that ID. Awaits `probe` only if a path is
    /// new, and no other launch resolves it meanwhile.
    pub(super) async fn resolve(
        &self,
        image: &str,
        paths: &[PathBuf],
        probe: impl Future<Output = Result<Links, Error>>,
    ) -> Result<Links, Error> {
        let question = Question {
            image: image.to_owned(),
            paths: paths.iter().cloned().collect(),
        };

        let _shared = match self.turn(&question) {
            Turn::Known(links) => return Ok(links),
            Turn::Probe(shared) => Some(shared),
            Turn::Wait(mut running) => {
                let _ = tokio::time::timeout(SHARED_WAIT, running.changed()).await;
                if let Some(links) = self.lock().answer(&question) {
                    return Ok(links);
                }

                // A failed probe can fail the task, so a launch does not inherit a failure.
                None
            }
        };

        let links = probe.await?;
        self.lock().remember(image, &links);
        Ok(links)
    }

    /// What the image with that ID has at `path`. Awaits `probe` only if that is unknown.
    pub(super) async fn content(
        &self,
        image: &str,
        path: &Path,
        probe: impl Future<Output = Result<Content, Error>>,
    ) -> Result<Content, Error> {
        let key = (image.to_owned(), path.to_owned());
        if let Some(content) = self.lock().contents.get(&key) {
            return Ok(*content);
        }

        let content = probe.await?;
        self.lock().contents.insert(key, content);
        Ok(content)
    }

    fn turn<'a>(&'a self, question: &'a Question) -> Turn<'a> {
        let mut state = self.lock();
        if let Some(links) = state.answer(question) {
            return Turn::Known(links);
        }
        if let Some(running) = state.running.get(question) {
            return Turn::Wait(running.clone());
        }

        let (open, running) = watch::channel(());
        state.running.insert(question.clone(), running);
        Turn::Probe(Shared {
            known: self,
            question,
            _open: open,
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
