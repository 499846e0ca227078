//! Downloads that are kept for the next container that asks for the same URI as the same user.
//!
//! ```text
//! (new) --> downloading --> kept --> (evicted: least recently used first, never while in use)
//!                \-----> forgotten, those who waited fetch past the cache
//! ```
//!
//! The size of a file is reserved before it is fetched. What it really is, is accounted for afterwards: what does not
//! fit is not kept. No file is accessed under the lock, which runtime threads take too.
//!
//! Upstream: `FetcherProcess::Cache` in `src/slave/containerizer/fetcher.cpp`.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use crate::concurrency::queues::Job;

/// How a download ended; `None` while it goes on.
type Done = Option<bool>;

#[derive(Debug)]
struct Entry {
    /// The launch that downloads it.
    job: Job,
    path: PathBuf,
    /// Bytes accounted for.
    size: u64,
    references: u32,
    /// Rank in the order of use.
    used: u64,
    done: watch::Sender<Done>,
}

/// Users share no files.
fn key(user: Option<&str>, uri: &str) -> String {
    user.map_or_else(|| uri.to_owned(), |user| format!("{user}@{uri}"))
}

#[derive(Debug, Default)]
struct State {
    entries: HashMap<String, Entry>,
    serial: u64,
    clock: u64,
    size: u64,
    /// Files to delete once the lock is released.
    forgotten: Vec<PathBuf>,
}

/// The cache of one agent.
#[derive(Debug)]
pub struct Cache {
    directory: PathBuf,
    capacity: u64,
    state: Mutex<State>,
}

/// What to do about one URI.
#[derive(Debug)]
pub enum Claim {
    /// It is not to be cached, or cannot be.
    Bypass,
    /// The holder downloads it and says how that went.
    Download(Lease),
    /// It is there, or will be when `Lease::ready` says so.
    Retrieve(Lease),
}

/// Holds an entry, which is not evicted meanwhile.
#[derive(Debug)]
pub struct Lease {
    job: Job,
    cache: Arc<Cache>,
    key: String,
    path: PathBuf,
    done: watch::Receiver<Done>,
}

impl Lease {
    /// The name in the cache directory.
    pub fn filename(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Waits for the download; whether the file is there.
    pub async fn ready(&mut self) -> bool {
        self.job.join(async { self.done.wait_for(Option::is_some).await.is_ok_and(|done| *done == Some(true)) }).await
    }

    /// The download that this lease is for has ended. Blocks.
    pub fn finish(&self, downloaded: bool) {
        let actual = self.path.metadata().ok().filter(|_| downloaded).map(|metadata| metadata.len());
        self.cache.change(|state| self.cache.finish(state, &self.key, actual));
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut state = self.cache.lock();
        if let Some(entry) = state.entries.get_mut(&self.key).filter(|entry| entry.path == self.path) {
            entry.references = entry.references.saturating_sub(1);
        }
    }
}

impl Cache {
    /// An empty cache. Nobody else may use `directory`.
    pub fn new(directory: &Path, capacity: u64) -> Arc<Cache> {
        Arc::new(Cache { directory: directory.to_owned(), capacity, state: Mutex::default() })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, and then deletes the files of forgotten entries. Blocks.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let (result, forgotten) = (change(&mut state), std::mem::take(&mut state.forgotten));
        drop(state);
        for path in forgotten {
            let _ = std::fs::remove_file(path);
        }
        result
    }

    /// Bytes in use.
    pub fn size(&self) -> u64 {
        self.lock().size
    }

    /// Whether a file is there, or being downloaded. Forgets one that somebody has removed. Blocks.
    pub fn knows(&self, user: Option<&str>, uri: &str) -> bool {
        let key = key(user, uri);
        let found = self.lock().entries.get(&key).map(|entry| (entry.path.clone(), *entry.done.borrow()));
        let Some((path, done)) = found else { return false };
        if done.is_none() || path.exists() {
            return true;
        }
        self.change(|state| {
            if state.entries.get(&key).is_some_and(|entry| entry.path == path) {
                state.forget(&key);
            }
        });
        false
    }

    /// Where the files of a user are.
    pub fn directory(&self, user: Option<&str>) -> PathBuf {
        user.map_or_else(|| self.directory.clone(), |user| self.directory.join(user))
    }

    /// Claims the URIs of one container at once, so that two containers never wait for each other. URIs that are not
    /// to be cached are `None`. `size` gives the size of a file from memory. Blocks.
    pub fn claim(
        self: &Arc<Self>,
        user: Option<&str>,
        uris: &[Option<&str>],
        size: impl Fn(&str) -> Result<u64, String>,
    ) -> Vec<Claim> {
        for uri in uris.iter().flatten() {
            self.knows(user, uri);
        }
        self.change(|state| {
            let claims = uris.iter().map(|uri| match uri {
                None => Claim::Bypass,
                Some(uri) => self.claim_one(state, user, uri, &size).unwrap_or_else(|error| {
                    let error = stout::secrets::Redaction::of([uri]).apply(&error);
                    let uri = stout::secrets::uri(uri);
                    tracing::warn!(
                        "Reverting to fetching directly into the sandbox for '{uri}', due to failure to fetch \
                         through the cache, with error: {error}"
                    );
                    Claim::Bypass
                }),
            });
            claims.collect()
        })
    }

    fn claim_one(
        self: &Arc<Self>,
        state: &mut State,
        user: Option<&str>,
        uri: &str,
        size: &impl Fn(&str) -> Result<u64, String>,
    ) -> Result<Claim, String> {
        let key = key(user, uri);
        state.clock += 1;
        let clock = state.clock;
        if let Some(entry) = state.entries.get_mut(&key) {
            entry.references += 1;
            entry.used = clock;
            return Ok(Claim::Retrieve(self.lease(key.clone(), entry)));
        }
        let size = size(uri)?;
        self.make_room(state, size)?;
        state.serial += 1;
        let path = self.directory(user).join(filename(state.serial, uri));
        let entry = Entry { job: Job::current(), path, size, references: 1, used: clock, done: watch::Sender::new(None) };
        let lease = self.lease(key.clone(), &entry);
        state.size += size;
        state.entries.insert(key, entry);
        Ok(Claim::Download(lease))
    }

    fn lease(self: &Arc<Self>, key: String, entry: &Entry) -> Lease {
        Lease { job: entry.job.clone(), cache: Arc::clone(self), key, path: entry.path.clone(), done: entry.done.subscribe() }
    }

    /// Evicts what was used longest ago until `wanted` bytes fit.
    fn make_room(&self, state: &mut State, wanted: u64) -> Result<(), String> {
        while self.capacity.saturating_sub(state.size) < wanted {
            let idle = state.entries.iter().filter(|(_, entry)| entry.references == 0 && entry.done.borrow().is_some());
            let Some(victim) = idle.min_by_key(|(_, entry)| entry.used).map(|(key, _)| key.clone()) else {
                return Err("Failed to reserve space in the cache: Could not free up enough fetcher cache space".to_owned());
            };
            state.forget(&victim);
        }
        Ok(())
    }

    /// `actual` is the size of the file, if it was downloaded.
    fn finish(&self, state: &mut State, key: &str, actual: Option<u64>) {
        let Some(entry) = state.entries.get(key) else { return };
        let (reserved, done) = (entry.size, entry.done.clone());
        let kept = match actual {
            Some(actual) => {
                state.size = state.size.saturating_sub(reserved);
                if let Some(entry) = state.entries.get_mut(key) {
                    entry.size = 0;
                }
                let fits = self.make_room(state, actual).is_ok();
                if let (true, Some(entry)) = (fits, state.entries.get_mut(key)) {
                    entry.size = actual;
                    state.size += actual;
                }
                fits
            }
            None => false,
        };
        if !kept {
            state.forget(key);
        }
        done.send_replace(Some(kept));
    }
}

impl State {
    fn forget(&mut self, key: &str) {
        if let Some(entry) = self.entries.remove(key) {
            self.size = self.size.saturating_sub(entry.size);
            self.forgotten.push(entry.path);
            entry.done.send_replace(Some(false));
        }
    }
}

/// A unique name that still shows what it is, extension included.
fn filename(serial: u64, uri: &str) -> String {
    let base: Vec<char> = launch::fetcher::basename(uri).unwrap_or_default().chars().collect();
    let shown: String = match base.len() {
        0..=20 => base.iter().collect(),
        length => base.iter().take(10).chain(&['_']).chain(base.iter().skip(length - 10)).collect(),
    };
    format!("c{serial}-{shown}")
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Place(tempfile::TempDir);

    impl Place {
        fn new() -> Place {
            Place(tempfile::tempdir().unwrap())
        }

        fn cache(&self, capacity: u64) -> Arc<Cache> {
            Cache::new(self.0.path(), capacity)
        }
    }

    fn claim(cache: &Arc<Cache>, uri: &str, size: u64) -> Claim {
        cache.claim(None, &[Some(uri)], |_| Ok(size)).pop().unwrap()
    }

    fn download(cache: &Arc<Cache>, uri: &str, size: u64) -> bool {
        let Claim::Download(lease) = claim(cache, uri, size) else { return false };
        std::fs::create_dir_all(&cache.directory).unwrap();
        std::fs::write(&lease.path, vec![0; usize::try_from(size).unwrap()]).unwrap();
        lease.finish(true);
        true
    }

    // upstream: FetcherCacheTest.LocalCached
    #[tokio::test]
    async fn a_second_container_waits_for_the_download_of_the_first() {
        let place = Place::new();
        let cache = place.cache(100);
        let Claim::Download(first) = claim(&cache, "/a/file.tgz", 10) else { panic!() };
        let Claim::Retrieve(mut second) = claim(&cache, "/a/file.tgz", 10) else { panic!() };
        assert_eq!((first.filename().as_str(), second.filename()), ("c1-file.tgz", first.filename()));
        std::fs::write(&first.path, "0123456789").unwrap();
        first.finish(true);
        assert!(second.ready().await);
        assert_eq!(cache.size(), 10);
    }

    // upstream: FetcherCacheTest.LocalCachedMissing
    #[tokio::test]
    async fn a_failed_download_is_forgotten_and_tried_again() {
        let place = Place::new();
        let cache = place.cache(100);
        let Claim::Download(first) = claim(&cache, "/a", 10) else { panic!() };
        let Claim::Retrieve(mut second) = claim(&cache, "/a", 10) else { panic!() };
        first.finish(false);
        assert!(!second.ready().await);
        assert_eq!(cache.size(), 0);
        assert!(matches!(claim(&cache, "/a", 10), Claim::Download(_)));
    }

    // upstream: FetcherCacheTest.SimpleEviction, FetcherCacheTest.RemoveLRUCacheEntries
    #[test]
    fn the_least_recently_used_file_makes_room() {
        let place = Place::new();
        let cache = place.cache(25);
        assert!(download(&cache, "/a", 10) && download(&cache, "/b", 10));
        assert!(matches!(claim(&cache, "/a", 10), Claim::Retrieve(_)));
        assert!(download(&cache, "/c", 10));
        assert!(matches!(claim(&cache, "/a", 10), Claim::Retrieve(_)));
        assert!(matches!(claim(&cache, "/b", 10), Claim::Download(_)));
    }

    // upstream: FetcherCacheTest.FallbackFromEviction
    #[test]
    fn what_does_not_fit_goes_past_the_cache() {
        let place = Place::new();
        let cache = place.cache(15);
        let held = claim(&cache, "/a", 10);
        assert!(matches!(claim(&cache, "/b", 10), Claim::Bypass));
        drop(held);
        assert!(matches!(claim(&cache, "/huge", 1000), Claim::Bypass));
    }

    #[test]
    fn a_cached_file_that_disappeared_is_downloaded_again() {
        let place = Place::new();
        let cache = place.cache(100);
        assert!(download(&cache, "/a", 10));
        std::fs::remove_file(place.0.path().join("c1-a")).unwrap();
        assert!(matches!(claim(&cache, "/a", 10), Claim::Download(_)));
    }

    #[test]
    fn long_names_are_shortened_but_keep_their_extension() {
        assert_eq!(filename(3, "http://h/abcdefghijklmnopqrstuvwxyz.tar.gz"), "c3-abcdefghij_wxyz.tar.gz".replace("wxyz", "xyz"));
    }
}
