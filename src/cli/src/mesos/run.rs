//! `mesos run`: a small framework on `mesos-sdk` that runs one task, or keeps replicas of a service running.
//!
//! All decisions and their order are in [`service_core::runner`]. [`host`] and [`subscription`]
//! make its requests, and [`reporting`] words its events. [`job`], [`service`] and [`group`] start
//! a single task, one service, or the services of files, whose definitions [`arguments`] and
//! [`directory`] read.
//!
//! Upstream: none.

mod arguments;
mod config_files;
pub mod directory;
mod failure;
mod group;
mod host;
mod job;
pub mod lists;
mod reporting;
mod service;
mod signals;
mod subscription;

use std::time::{Duration, Instant};

use service_core::runner::QUIET_PERIOD;
use service_core::takeover::Permissions;

pub use self::arguments::{Arguments, EPILOGUE};
pub use self::group::control;
pub use self::reporting::service_log::Log;
pub use self::signals::Signals;
use super::cluster::{Cluster, follow_leader};
use super::output::{Format, note};
use super::settings::Settings;
use super::settings::options::Options;
use super::{Failure, Kind};

/// The default wait for a master, which may have been started at the same moment.
const MASTER_TIMEOUT: Duration = Duration::from_secs(10);
const MASTER_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the exit status.
pub async fn run(arguments: &Arguments, options: &Options) -> Result<u8, Failure> {
    if options.output != Format::Table {
        return Err(Failure::new(
            "'mesos run' does not support --output. For scripts, use 'mesos task list -o json'",
        ));
    }
    if let Some(path) = &arguments.file {
        return group::run(path, arguments, options).await;
    }

    let words: Vec<_> = std::env::args_os().collect();
    let service = arguments.service()?;
    let definition = arguments.definition(&words, service.as_ref())?;
    if Arguments::repeats_port(&words) {
        note(
            "Warning: a task gets one $PORT, so only the last --port counts. \
             For more, use --extra-port",
        );
    }

    let mut cluster = wait_for_master(Settings::new(options)?, options).await?;
    if let Some(job) = service
        .as_ref()
        .filter(|one| arguments.runs_own_command(one))
    {
        job::refuse_overlap(&mut cluster, job, &definition).await?;
    }
    let permissions = Permissions {
        update: arguments.update,
        force: arguments.force,
    };
    match definition.replicas {
        Some(_) => service::run(cluster, &definition, permissions).await,
        None => job::run(cluster, &definition, service.as_ref(), arguments.verbose).await,
    }
}

async fn wait_for_master(settings: Settings, options: &Options) -> Result<Cluster, Failure> {
    let started = Instant::now();
    let limit = options.timeout.unwrap_or(MASTER_TIMEOUT);
    let mut has_reported = false;
    loop {
        let attempt = async {
            let master = settings.master().await?;
            match follow_leader(&master).await {
                Err(failure) if failure.kind != Kind::Denied => Err(failure),
                // The scheduler API has its own authentication.
                _ => Ok(master),
            }
        };
        let failure = match attempt.await {
            Ok(master) => {
                return Ok(Cluster {
                    master,
                    format: options.output,
                    settings,
                });
            }
            Err(failure) => failure,
        };
        // A starting Apache master has no routes yet.
        if !matches!(failure.kind, Kind::Unreachable | Kind::NotFound) || started.elapsed() >= limit
        {
            return Err(failure);
        }
        if !has_reported && started.elapsed() >= QUIET_PERIOD {
            note("Waiting for a master");
            has_reported = true;
        }
        tokio::time::sleep(MASTER_RETRY_INTERVAL).await;
    }
}

/// Looks for another master if the known one is gone. If there is none, the caller's next read reports that.
async fn refresh_leader(cluster: &mut Cluster) {
    if follow_leader(&cluster.master).await.is_err()
        && let Ok(master) = cluster.settings.master().await
    {
        cluster.master = master;
    }
}
