//! `mesos run --file`: starts and stops one process of a [`Group`].
//!
//! [`candidacy`] and [`place`] talk to ZooKeeper, and [`control`] receives the requests to reload.

mod candidacy;
pub mod control;
mod hangups;
mod place;

use std::path::Path;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use service_core::definition::Definitions;
use service_core::runner::{Group, Reloaded, Runner, host};
use tokio::task::LocalSet;
use zookeeper::Url;

pub use self::candidacy::Candidacy;
use self::control::{Reloads, Request};
use super::failure::RunFailure;
use super::host::Host;
use super::reporting::events;
use super::reporting::service_log::Log;
use super::signals::Signals;
use super::{Arguments, directory, wait_for_master};
use crate::mesos::Failure;
use crate::mesos::settings::Settings;
use crate::mesos::settings::options::Options;

struct Files<'a> {
    path: &'a Path,
    reloads: Reloads,
}

pub async fn run(path: &Path, arguments: &Arguments, options: &Options) -> Result<u8, Failure> {
    let mut signals = Signals::without_hangup()?;
    let reloads = Reloads::listen(arguments.control.as_deref())?;
    let definitions = directory::load(path)?;
    let election = arguments.election.as_deref();
    let election = election.map(place::parse).transpose()?;

    // Each service has two connections.
    if let Ok((_, most)) = getrlimit(Resource::RLIMIT_NOFILE) {
        let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
    }

    let (services, mut group) = (LocalSet::new(), None);
    let files = Files { path, reloads };
    let serving = serve(&mut group, files, definitions, election, options);
    let result = tokio::select! {
        Err(failure) = services.run_until(serving) => Err(failure),
        _ = signals.receive() => Ok(0),
    };

    // The services stop first, because a standby takes over as soon as the leader resigns.
    drop(services);
    if let Some(group) = group {
        group.resign().await;
    }
    Log::default().line("Stopped. Any replicas keep running");
    result
}

/// Leaves the process in `group`, where it outlasts a signal.
async fn serve<'a>(
    group: &mut Option<Group<Host, Files<'a>>>,
    files: Files<'a>,
    definitions: Definitions,
    election: Option<Url>,
    options: &Options,
) -> Result<!, Failure> {
    let mut settings = Settings::new(options)?;
    settings.share_detector().await?;
    let cluster = wait_for_master(settings.clone(), options).await?;
    let mut host = Host::new(cluster).await?;
    host.runs_files = true;
    let clock = host.clock;
    let group = group.insert(Group::new(Runner::new(host), files, definitions));

    let work = async {
        match &election {
            Some(url) => {
                group
                    .take_part(url.node(), async || Candidacy::join(url, clock).await)
                    .await
            }
            None => group.run_alone().await,
        }
    };
    tokio::select! {
        Err(failure) = work => Err(failure.into()),
        failure = settings.detector_failure() => Err(failure),
    }
}

impl host::Reloads<RunFailure> for Files<'_> {
    type Request = Request;

    async fn wait(&mut self) {
        self.reloads.wait().await;
    }

    fn take(&mut self) -> Request {
        self.reloads.take()
    }

    fn read_files(&self) -> Result<Definitions, RunFailure> {
        Ok(directory::load(self.path)?)
    }

    async fn answer(&self, request: Request, result: Reloaded<RunFailure>) {
        request.answer(events::of_reload(result)).await;
    }
}
