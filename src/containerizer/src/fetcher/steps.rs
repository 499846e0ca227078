//! The steps of one fetch: ask for sizes, claim cache entries, wait for a slot, run the helper, report to the cache.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use proto::mesos::slave::ContainerConfig;
use tokio::sync::OwnedSemaphorePermit;

use super::cache::{Cache, Claim};
use super::own_directory::OwnDirectory;
use super::{Sizes, interrupted, size, uri};
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Job, Queue};
use crate::container::timeline::{self, Phase};
use crate::{Config, Error, ErrorKind};

/// The fetcher of one agent.
#[derive(Debug)]
pub struct Fetcher {
    config: Arc<Config>,
    directory: Arc<OwnDirectory>,
    cache: Arc<Cache>,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// Only for `work` that changes nothing, because a blocking call in it keeps running.
async fn unless_cancelled<T>(work: impl Future<Output = T>) -> Result<T, Error> {
    tokio::select! {
        done = work => Ok(done),
        () = queues::cancelled() => Err(cancelled()),
    }
}

fn cancelled() -> Error {
    Error::of_kind(ErrorKind::Cancelled, "The fetch was cancelled")
}

impl Fetcher {
    /// Deletes what this agent cached before its restart. Blocks.
    pub fn new(config: &Config) -> Fetcher {
        let directory = OwnDirectory::new(&config.fetcher_cache_dir, &config.work_dir);
        Fetcher {
            config: Arc::new(config.clone()),
            cache: Cache::new(directory.path(), config.fetcher_cache_size.bytes()),
            directory: Arc::new(directory),
            succeeded: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        }
    }

    /// How many fetches have succeeded, and how many have failed.
    pub fn fetches(&self) -> (u64, u64) {
        (
            self.succeeded.load(Ordering::Relaxed),
            self.failed.load(Ordering::Relaxed),
        )
    }

    /// Bytes in the cache.
    pub fn cache_size(&self) -> u64 {
        self.cache.size()
    }

    /// Fetches a container's URIs into its sandbox. To stop it, cancel its job and keep awaiting it.
    pub async fn fetch(&self, container: &str, config: Arc<ContainerConfig>) -> Result<(), String> {
        let result = if !config.command_info.uris.is_empty() {
            self.fetch_uris(container, &config)
                .await
                .map_err(|error| match error.kind() {
                    ErrorKind::Cancelled => interrupted(&config),
                    _ => error.into(),
                })
        } else if super::has_other_user(&config) {
            blocking::run(Dependency::Local, move || super::fetch_nothing(&config)).await?
        } else {
            Ok(())
        };
        let counter = if result.is_ok() {
            &self.succeeded
        } else {
            &self.failed
        };
        counter.fetch_add(1, Ordering::Relaxed);
        result
    }

    async fn fetch_uris(
        &self,
        container: &str,
        config: &Arc<ContainerConfig>,
    ) -> Result<(), Error> {
        let _span = timeline::during(Phase::Fetch);
        uri::validate(&config.command_info).map_err(|error| format!("Could not fetch: {error}"))?;
        let mut claims = self.claim(config).await?;
        let result = self.run_helper(container, config, &mut claims).await;
        if claims
            .iter()
            .any(|claim| matches!(claim, Claim::Download(_)))
        {
            // In a new job: other launches wait for this, even if ours is cancelled.
            let succeeded = result.is_ok();
            Job::shared()
                .run(self.in_cache(move |_| super::finish(&claims, succeeded)))
                .await?;
        }
        result
    }

    async fn in_cache<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Cache>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (cache, dependency) = (
            Arc::clone(&self.cache),
            Dependency::file_system(&self.config.fetcher_cache_dir),
        );
        blocking::run_as("cache", dependency, move || work(&cache)).await
    }

    async fn claim(&self, config: &Arc<ContainerConfig>) -> Result<Vec<Claim>, Error> {
        let uris = &config.command_info.uris;
        if !uris.iter().any(|uri| uri.cache()) {
            return Ok(uris.iter().map(|_| Claim::Bypass).collect());
        }
        let sizes = unless_cancelled(self.sizes(config)).await??;
        let (directory, config) = (Arc::clone(&self.directory), Arc::clone(config));
        self.in_cache(move |cache| super::claim(&directory, cache, &config, &sizes))
            .await
    }

    /// The sizes of the files that the cache will have to download.
    async fn sizes(&self, config: &ContainerConfig) -> Result<Sizes, Error> {
        let cached = config.command_info.uris.iter().filter(|uri| uri.cache());
        let (user, mut uris) = (
            super::user(config),
            BTreeSet::from_iter(cached.map(|uri| uri.value.clone())),
        );
        let missing = self.in_cache(move |cache| {
            uris.retain(|uri| !cache.knows(user.as_deref(), uri));
            uris
        });
        let stall_seconds = self.config.fetcher_stall_timeout.as_nanos() / 1_000_000_000;
        let mut sizes = Sizes::new();
        for uri in missing.await? {
            let size = match self.local_path(&uri) {
                Err(error) => Err(error),
                Ok(Some(path)) => {
                    blocking::run(Dependency::file_system(&path), move || size::local(&path))
                        .await?
                }
                Ok(None) => {
                    let _slot = self.slot(config).await;
                    size::remote(&uri, &super::surroundings(&self.config), stall_seconds).await
                }
            };
            sizes.insert(uri, size);
        }
        Ok(sizes)
    }

    fn local_path(&self, uri: &str) -> Result<Option<std::path::PathBuf>, String> {
        let path = launch::fetcher::local_path(uri, Some(&self.config.frameworks_home))?;
        Ok(path.map(Into::into))
    }

    /// Waits until the container may use its servers and file systems.
    async fn slot(&self, config: &ContainerConfig) -> Option<OwnedSemaphorePermit> {
        let uris = || {
            config
                .command_info
                .uris
                .iter()
                .map(|uri| uri.value.as_str())
        };
        let servers: BTreeSet<&str> = uris()
            .filter_map(|uri| uri.split_once("://")?.1.split('/').next())
            .collect();
        let paths = uris()
            .filter_map(|uri| self.local_path(uri).ok()?)
            .collect();
        let file_systems = queues::file_systems(&paths).await;
        queues::enter(Queue::Fetch(&format!("{servers:?} {file_systems}"))).await
    }

    async fn run_helper(
        &self,
        container: &str,
        config: &ContainerConfig,
        claims: &mut [Claim],
    ) -> Result<(), Error> {
        // In this order, so that a fetch with a slot waits for no other.
        // The wait counts as queued: if the other launch is killed, this one starts from nothing.
        unless_cancelled(queues::wait(super::await_downloads(claims))).await?;
        let _slot = unless_cancelled(self.slot(config)).await?;
        let (agent, info) = (
            Arc::clone(&self.config),
            super::order(&self.config, &self.cache, config, claims),
        );
        let volumes = super::deep_volumes(config);
        let start = move || super::start(&agent, info, &volumes);
        let fetch = blocking::run(Dependency::Local, start).await??;
        if unless_cancelled(fetch.handle.ended()).await.is_ok() {
            return Ok(fetch.wait(container).await?);
        }
        let pid = fetch.handle.pid();
        blocking::run_as("fetcher", Dependency::SlowKill, move || super::kill(pid)).await?;
        fetch.wait(container).await.map_err(|_| cancelled())
    }
}
