//! Keeps the findings of a running agent current, and tells garbage collection what to spare.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use containerizer::ContainerId;

use super::{Finding, Places, REMEDY, Survey};

const INTERVAL: Duration = Duration::from_secs(60);

/// Why a path is not collected.
#[derive(Debug, thiserror::Error)]
pub enum Kept {
    #[error("{0}; {REMEDY}")]
    Diverted(Finding),
    #[error("cannot check it for diverted writes: {}", stout::strerror(.0))]
    Unchecked(#[from] io::Error),
}

/// Surveys the host in the background, so that recovery does not wait for thousands of old sandboxes.
#[derive(Debug)]
pub struct Monitor {
    places: Places,
    survey: Mutex<Option<Arc<Survey>>>,
    findings: Mutex<BTreeSet<Finding>>,
}

impl Monitor {
    /// Repeats its checks only while there is something to repair or to watch.
    pub fn start(places: Places) -> Arc<Monitor> {
        let monitor = Arc::new(Monitor {
            places,
            survey: Mutex::default(),
            findings: Mutex::default(),
        });
        let weak = Arc::downgrade(&monitor);
        tokio::spawn(async move {
            while let Some(monitor) = weak.upgrade() {
                match tokio::task::spawn_blocking(move || monitor.refresh()).await {
                    Ok(Ok(true)) => {}
                    Ok(Ok(false)) | Err(_) => return,
                    Ok(Err(error)) => tracing::warn!(
                        "Failed to check for hidden mounts: {}",
                        stout::strerror(&error)
                    ),
                }
                tokio::time::sleep(INTERVAL).await;
            }
        });
        monitor
    }

    /// The first caller makes the survey, and the others wait for it.
    fn survey(&self) -> io::Result<Arc<Survey>> {
        let mut slot = self.survey.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(survey) = &*slot {
            return Ok(Arc::clone(survey));
        }
        let survey = Arc::new(Survey::new(self.places.clone())?);
        *slot = Some(Arc::clone(&survey));
        Ok(survey)
    }

    /// Logs new findings. Returns whether the result can still change.
    fn refresh(&self) -> io::Result<bool> {
        let survey = self.survey()?;
        // Asked first, because a task can write just before it ends.
        let may_get_worse = survey.may_get_worse();
        let current = survey.findings()?;
        let previous = self.findings();
        self.findings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone_from(&current);
        for finding in current.difference(&previous) {
            tracing::warn!("Data may be in two places: {finding}; {REMEDY}");
        }
        Ok(may_get_worse || !current.is_empty())
    }

    /// The result of the last check.
    pub fn findings(&self) -> BTreeSet<Finding> {
        self.findings
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Whether a call may remove a container's sandbox.
    pub async fn check_container_removal(self: &Arc<Self>, id: &ContainerId) -> Result<(), Kept> {
        // Each command check removes its previous container, which has no volumes. It must not wait for the survey.
        if id.parent.is_none() || id.is_check() {
            return Ok(());
        }
        let monitor = Arc::clone(self);
        let id = id.clone();
        let search = tokio::task::spawn_blocking(move || monitor.survey()?.diverted_in_nested(&id));
        match search.await.map_err(io::Error::other)?? {
            Some(found) => Err(Kept::Diverted(Finding::DivertedWrites(found))),
            None => Ok(()),
        }
    }

    /// Whether `path`, which is relative to the work directory, may be collected. Blocks.
    pub fn check_removal(&self, path: &Path) -> Result<(), Kept> {
        // A kept sandbox needs its checkpoints, by which the next agent finds its mount points.
        let path = path.strip_prefix("meta").unwrap_or(path);
        let Ok(path) = path.strip_prefix("slaves") else {
            return Ok(());
        };
        match self.survey()?.diverted_near(path)? {
            Some(found) => Err(Kept::Diverted(Finding::DivertedWrites(found))),
            None => Ok(()),
        }
    }
}
