//! What the store needs from the agent, which bounds all threads and programs and tracks what each launch waits for.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;

use launch::program::{Call, Error, Output};
use proto::mesos::internal::slave::docker::Images;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Work that a `--max_concurrent_*` flag limits.
#[derive(Debug, Clone, Copy)]
pub enum Queue<'a> {
    /// From this registry.
    Pull(&'a str),
    Unpack,
}

/// A kind of blocking call. Each has its own threads, so that a warm launch never queues behind a pull.
#[derive(Debug, Clone, Copy)]
pub enum Access {
    /// A few system calls.
    Brief,
    /// Walking a stored layer.
    Check,
    /// Parsing, hashing or unpacking.
    Bulk,
    /// Writing a part of a download.
    Download,
    /// Waiting for the disk.
    Flush,
    /// Writing the list of images.
    Index,
    Delete,
}

/// A launch, or work that launches share. A launch's timeout pauses while its job is queued.
pub trait Job: Send + Sync {
    /// Makes `work` a part of this job.
    fn run(&self, work: BoxFuture<'static, ()>) -> BoxFuture<'static, ()>;
    /// While this is awaited, the caller's job is queued whenever this one is.
    fn follow(&self) -> BoxFuture<'_, Infallible>;
}

/// Methods act within the caller's [`Job`].
pub trait Host: Send + Sync {
    fn current_job(&self) -> Box<dyn Job>;
    /// A job that continues if the caller's is canceled.
    fn new_job(&self) -> Box<dyn Job>;
    /// Waits for a slot, which is held until the result is dropped.
    fn enter<'a>(&self, queue: Queue<'a>) -> BoxFuture<'a, Option<OwnedSemaphorePermit>>;
    /// While this is awaited, the caller's job is queued.
    fn queued(&self) -> BoxFuture<'static, Infallible>;
    /// How many layers one pull downloads at a time.
    fn layer_downloads(&self) -> usize;

    /// Runs `work`, which uses the file system of `path`, on another thread. Once started, it continues if the future is dropped.
    fn block(
        &self,
        access: Access,
        path: &Path,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxFuture<'static, Result<(), String>>;

    fn call(&self, program: &Path) -> Call;
    /// A call with a memory limit, for programs that read untrusted data.
    fn confined(&self, program: &str) -> Call;
    /// Dropping the future kills the program.
    fn run(&self, call: Call) -> BoxFuture<'static, Result<Output, Error>>;
    /// The same for a call of `program` without a result. If it fails, the error quotes its standard error.
    fn succeed(&self, program: &'static str, call: Call) -> BoxFuture<'static, Result<(), String>>;

    /// Identifies the agent across restarts.
    fn work_dir(&self) -> &Path;
    /// Creates a directory, unless another user controls its path. Blocks.
    fn make_directory(&self, path: &Path) -> io::Result<()>;
    /// The layers and configurations that containers have recorded. Blocks.
    fn used_layers(&self) -> Result<BTreeSet<PathBuf>, String>;
    /// Reads a checkpoint. One that is missing or damaged has no images. Blocks.
    fn read_index(&self, path: &Path) -> Images;
    /// Replaces it atomically. Blocks.
    fn write_index(&self, path: &Path, images: &Images) -> io::Result<()>;
}

impl dyn Host + '_ {
    /// [`Host::block`] with a result.
    pub(crate) async fn access<T: Send + 'static>(
        &self,
        access: Access,
        path: &Path,
        work: impl FnOnce(&Path) -> T + Send + 'static,
    ) -> Result<T, String> {
        let ((sender, result), owned) = (oneshot::channel(), path.to_owned());
        self.block(
            access,
            path,
            Box::new(move || drop(sender.send(work(&owned)))),
        )
        .await?;
        result
            .await
            .map_err(|error| format!("internal failure: {error}"))
    }
}
