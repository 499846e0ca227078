//! Gives the image store the agent's queues, threads, programs and checkpoints.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};

use images::host::{Access, BoxFuture, Host, Job, Queue};
use proto::mesos::internal::slave::docker::Images;
use tokio::sync::OwnedSemaphorePermit;

use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues;
use crate::files::{checkpoint, store_dir};
use crate::host::program::{self, Call, Error, Output};

pub struct Agent {
    pub work_dir: PathBuf,
    pub provisioner_dir: PathBuf,
    /// Calls below it share their slots, whatever their paths.
    pub store_dir: PathBuf,
}

impl Job for queues::Job {
    fn run(&self, work: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        Box::pin(queues::Job::run(self.clone(), work))
    }

    fn follow(&self) -> BoxFuture<'_, Infallible> {
        Box::pin(self.join(pending()))
    }
}

impl Host for Agent {
    fn current_job(&self) -> Box<dyn Job> {
        Box::new(queues::Job::current())
    }

    fn new_job(&self) -> Box<dyn Job> {
        Box::new(queues::Job::shared())
    }

    fn enter<'a>(&self, queue: Queue<'a>) -> BoxFuture<'a, Option<OwnedSemaphorePermit>> {
        Box::pin(queues::enter(match queue {
            Queue::Pull(registry) => queues::Queue::Pull(registry),
            Queue::Unpack => queues::Queue::Unpack,
        }))
    }

    fn queued(&self) -> BoxFuture<'static, Infallible> {
        Box::pin(queues::wait(pending()))
    }

    fn layer_downloads(&self) -> usize {
        queues::layer_downloads()
    }

    fn block(
        &self,
        access: Access,
        path: &Path,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxFuture<'static, Result<(), String>> {
        let dependency = Dependency::file_system(if path.starts_with(&self.store_dir) {
            &self.store_dir
        } else {
            path
        });
        Box::pin(async move {
            Ok(blocking::run_as(&format!("images {access:?}"), dependency, work).await?)
        })
    }

    fn call(&self, program: &Path) -> Call {
        program::call(program)
    }

    fn confined(&self, program: &str) -> Call {
        super::program::confined(program, &[""; 0])
    }

    fn run(&self, call: Call) -> BoxFuture<'static, Result<Output, Error>> {
        Box::pin(program::run(call))
    }

    fn succeed(&self, program: &'static str, call: Call) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(super::program::succeed_with(program, call))
    }

    fn work_dir(&self) -> &Path {
        &self.work_dir
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        store_dir::make(path, &self.work_dir)
    }

    fn used_layers(&self) -> Result<BTreeSet<PathBuf>, String> {
        super::used_layers(&self.provisioner_dir)
    }

    fn read_index(&self, path: &Path) -> Images {
        let read = checkpoint::read_sound(path)
            .inspect_err(|error| checkpoint::report_damage(path, error, "images are pulled again"));
        read.ok().flatten().unwrap_or_default()
    }

    fn write_index(&self, path: &Path, images: &Images) -> io::Result<()> {
        checkpoint::write_message(path, images)
    }
}
