//! A host without limits, and the rules for checks that depend on time.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use launch::program::{Call, Error, Output};
use proto::mesos::internal::slave::docker::Images;
use tokio::sync::OwnedSemaphorePermit;

use crate::Format;
use crate::host::{Access, BoxFuture, Host, Job, Queue};
use crate::store::layers::{Layers, max_age};

/// Runs everything at once, on the caller's thread.
pub struct Inline;

impl Job for Inline {
    fn run(&self, work: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        work
    }
    fn follow(&self) -> BoxFuture<'_, Infallible> {
        self.queued()
    }
}

impl Host for Inline {
    fn current_job(&self) -> Box<dyn Job> {
        Box::new(Inline)
    }
    fn new_job(&self) -> Box<dyn Job> {
        Box::new(Inline)
    }
    fn enter<'a>(&self, _: Queue<'a>) -> BoxFuture<'a, Option<OwnedSemaphorePermit>> {
        Box::pin(async { None })
    }
    fn queued(&self) -> BoxFuture<'static, Infallible> {
        Box::pin(std::future::pending())
    }
    fn layer_downloads(&self) -> usize {
        1
    }
    fn block(
        &self,
        _: Access,
        _: &Path,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxFuture<'static, Result<(), String>> {
        work();
        Box::pin(async { Ok(()) })
    }
    fn call(&self, program: &Path) -> Call {
        Call::new(program)
    }
    fn confined(&self, program: &str) -> Call {
        Call::new(program)
    }
    fn run(&self, call: Call) -> BoxFuture<'static, Result<Output, Error>> {
        Box::pin(async { call.run() })
    }
    fn succeed(&self, program: &'static str, _: Call) -> BoxFuture<'static, Result<(), String>> {
        panic!("unexpected call of {program}")
    }
    fn work_dir(&self) -> &Path {
        Path::new("/work")
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }
    fn used_layers(&self) -> Result<BTreeSet<PathBuf>, String> {
        Ok(BTreeSet::new())
    }
    fn read_index(&self, _: &Path) -> Images {
        Images::default()
    }
    fn write_index(&self, _: &Path, _: &Images) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A store in the temporary directory, with the layer `a`.
struct Fixture(tempfile::TempDir, Arc<Layers>);

impl Fixture {
    fn new() -> Fixture {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().to_owned();
        fs::create_dir_all(path.join("layers/a/rootfs")).unwrap();
        fs::write(path.join("layers/a/json"), "{}").unwrap();
        let layers = Layers::new(
            Arc::new(Inline),
            &path,
            "boot",
            Format::Plain,
            max_age(&path),
        );
        Fixture(root, Arc::new(layers))
    }

    async fn damaged_after_a_check() -> Fixture {
        let store = Fixture::new();
        assert!(store.is_used_in(0).await);
        fs::remove_file(store.0.path().join("layers/a/json")).unwrap();
        store
    }

    /// Whether a launch in so many seconds would use the layer.
    async fn is_used_in(&self, seconds: u64) -> bool {
        let now = Instant::now() + Duration::from_secs(seconds);
        self.1
            .find_damaged(&["a".to_owned()], now)
            .await
            .unwrap()
            .is_none()
    }
}

#[tokio::test]
async fn a_check_is_valid_for_a_minute_where_cleaners_work() {
    let store = Fixture::damaged_after_a_check().await;
    assert!(store.is_used_in(0).await);
    assert!(!store.is_used_in(61).await);
    assert_eq!(max_age("/var/cache/mesos".as_ref()).as_secs(), 7200);
}

#[tokio::test]
async fn a_launch_renews_an_aging_check_without_waiting_for_it() {
    let store = Fixture::damaged_after_a_check().await;
    assert!(store.is_used_in(31).await);
    tokio::task::yield_now().await;
    assert!(!store.is_used_in(0).await);
}

#[tokio::test]
async fn a_suspected_layer_is_checked_again() {
    let store = Fixture::damaged_after_a_check().await;
    store.1.suspect("a");
    assert!(!store.is_used_in(0).await);
}

#[tokio::test]
async fn a_check_that_began_after_a_launch_serves_it_despite_later_failures() {
    let arrived = Instant::now();
    let store = Fixture::damaged_after_a_check().await;
    store.1.suspect("a");
    assert_eq!(
        store.1.find_damaged(&["a".to_owned()], arrived).await,
        Ok(None)
    );
}

#[test]
fn a_layer_is_evicted_only_without_pins() {
    let Fixture(root, layers) = &Fixture::new();
    let path = root.path();
    fs::create_dir(path.join("gc")).unwrap();
    let pin = layers.pins.get_or_default("a");
    layers.evict("a").unwrap();
    assert!(layers.locate("a").exists());
    drop(pin);
    layers.evict("a").unwrap();
    assert!(!layers.locate("a").exists());
}
