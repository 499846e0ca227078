//! A plug-in program as an isolator: the service `Isolator`.
//!
//! Only `prepare` and `isolate` pass a failure on, so that only launches fail. What the plug-in misses about running
//! containers stays in the [`Session`], which repeats it.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use containerizer::Error;
use containerizer::hooks::reveal_secrets;
use containerizer::isolator::{
    Dependency, Isolator, Limited, Operation, Processes, Recovered, Service, Update, launched_with,
};
use containerizer::{ContainerId, checkpoint, paths};
use plugins::v1::{self, isolator};
use plugins::{ErrorKind, Plugin};
use proto::evolve::reinterpret;
use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};
use proto::mesos::{ContainerStatus, ResourceStatistics};

use super::block_on;
use super::session::{Container, DEADLINE, SHORT_DEADLINE, Session, wire_id};

/// After a timeout, so that one request for the statistics of all containers waits only once.
const USAGE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct PluginIsolator {
    session: Arc<Session>,
    nested: bool,
    standalone: bool,
    runtime_dir: PathBuf,
    usage_timed_out: Mutex<Option<Instant>>,
}

fn switch(plugin: &Plugin, key: &str) -> Result<bool, String> {
    let Some((_, value)) = plugin
        .parameters()
        .iter()
        .rev()
        .find(|(other, _)| other == key)
    else {
        return Ok(false);
    };
    value
        .trim()
        .to_ascii_lowercase()
        .parse()
        .map_err(|_| format!("'{key}' must be 'true' or 'false', not '{value}'"))
}

/// Command health checks run in such containers: a plug-in that is down would fail them, and so kill their tasks.
fn is_debug(config: &ContainerConfig) -> bool {
    config.container_class() == ContainerClass::Debug
}

/// JSON has no NaN, so one would make the statistics of all containers unreadable.
fn without_nan(statistics: ResourceStatistics) -> Result<ResourceStatistics, &'static str> {
    // A message differs from its copy only if one of its numbers is NaN.
    let copy = statistics.clone();
    (copy == statistics)
        .then_some(copy)
        .ok_or("its statistics contain NaN")
}

impl PluginIsolator {
    pub(super) fn new(plugin: Plugin, runtime_dir: &Path) -> Result<Self, String> {
        Ok(Self {
            nested: switch(&plugin, "nested_containers")?,
            standalone: switch(&plugin, "standalone_containers")?,
            session: Session::new(plugin),
            runtime_dir: runtime_dir.to_owned(),
            usage_timed_out: Mutex::default(),
        })
    }

    fn recovered(&self, id: &ContainerId, orphan: bool) -> Option<(ContainerId, Container)> {
        let config = launched_with(&self.runtime_dir, id);
        if config.as_ref().is_some_and(is_debug) {
            return None;
        }
        let pid = checkpoint::read_pid(
            &paths::container(&self.runtime_dir, &id.to_string()).join(paths::PID),
        );
        Some((
            id.clone(),
            Container {
                config,
                pid: pid.ok().flatten(),
                orphan,
                ..Container::default()
            },
        ))
    }
}

impl Isolator for PluginIsolator {
    fn name(&self) -> &str {
        self.session.plugin.name()
    }

    fn nests(&self) -> bool {
        self.nested
    }

    fn stands_alone(&self) -> bool {
        self.standalone
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        let is_called = match operation {
            Operation::Prepare(config) => !is_debug(config),
            _ => self.session.with(id, |_| ()).is_some(),
        };
        if is_called {
            Dependency::Isolator(Service::of(self.name()))
        } else {
            Dependency::Local
        }
    }

    fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        let all = containers
            .iter()
            .map(|one| (one.id, false))
            .chain(orphans.iter().map(|id| (id, true)));
        self.session.start(
            all.filter_map(|(id, orphan)| self.recovered(id, orphan))
                .collect(),
        );
        Ok(())
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        if is_debug(config) {
            return Ok(ContainerLaunchInfo::default());
        }
        let prepared = block_on(async {
            let process = self.session.process().await?;
            self.session.add(id, config)?;
            let request = v1::IsolatorPrepareRequest {
                container_id: wire_id(id),
                config: config.clone(),
            };
            process.call(isolator::PREPARE, &request, DEADLINE).await
        });
        let mut info = prepared?.launch_info.unwrap_or_default();
        // `task_environment` becomes an argument of the executor.
        for (environment, hidden) in [
            (&mut info.environment, true),
            (&mut info.task_environment, false),
        ] {
            if let Err(why) = reveal_secrets(environment.as_mut(), |_| false, |_, _| hidden) {
                let error = self.session.plugin.invalid(why);
                tracing::warn!("Launching container {id} without some variables: {error}");
            }
        }
        Ok(info)
    }

    fn isolate(&self, id: &ContainerId, pid: i32) -> Result<(), Error> {
        if self
            .session
            .with(id, |container| container.pid = Some(pid))
            .is_none()
        {
            return Ok(());
        }
        let isolated = block_on(async {
            let process = self.session.process().await?;
            process
                .call(
                    isolator::ISOLATE,
                    &v1::IsolatorIsolateRequest {
                        container_id: wire_id(id),
                        pid,
                    },
                    DEADLINE,
                )
                .await?;
            self.session.fetch_status(&process, id).await
        });
        isolated.map_err(Error::from)
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let exceeded = self
            .session
            .with(id, |container| container.exceeded.subscribe());
        Box::pin(async move {
            if let Some(mut exceeded) = exceeded
                && let Some(limitation) = exceeded
                    .wait_for(Option::is_some)
                    .await
                    .ok()
                    .and_then(|found| found.clone())
            {
                return limitation;
            }
            std::future::pending().await
        })
    }

    fn update(&self, id: &ContainerId, update: &Update<'_>) -> Result<(), containerizer::Error> {
        let known = self
            .session
            .with(id, |container| container.resize(id, update));
        if known.is_some()
            && let Err(error) = block_on(async {
                self.session
                    .send_update(&self.session.running_process().await?, id)
                    .await
            })
        {
            // An error would destroy the container.
            tracing::warn!("Failed to update container {id}, which keeps running: {error}");
        }
        Ok(())
    }

    /// Few, so that statistics do not occupy all workers of the plug-in.
    fn usage_concurrency(&self) -> Option<usize> {
        Some(4)
    }

    fn usage(
        &self,
        id: &ContainerId,
        _pid: i32,
        _processes: &Processes,
    ) -> Result<ResourceStatistics, Error> {
        let timed_out = || {
            self.usage_timed_out
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        if self.session.with(id, |_| ()).is_none()
            || timed_out().is_some_and(|at| at.elapsed() < USAGE_PAUSE)
        {
            return Ok(ResourceStatistics::default());
        }
        let request = v1::IsolatorUsageRequest {
            container_id: wire_id(id),
        };
        match block_on(async {
            self.session
                .running_process()
                .await?
                .call(isolator::USAGE, &request, SHORT_DEADLINE)
                .await
        }) {
            Ok(response) => without_nan(reinterpret(&response.statistics.unwrap_or_default()))
                .map_err(|why| self.session.plugin.invalid(why).into()),
            Err(error) => {
                if error.kind() == ErrorKind::Timeout {
                    *timed_out() = Some(Instant::now());
                }
                Err(error.into())
            }
        }
    }

    fn status(&self, id: &ContainerId) -> Result<ContainerStatus, Error> {
        Ok(self
            .session
            .with(id, |container| container.status.clone())
            .flatten()
            .unwrap_or_default())
    }

    fn status_is_pending(&self, id: &ContainerId) -> bool {
        self.session
            .with(id, |container| container.status.is_none())
            == Some(true)
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        block_on(self.session.clean_up(id)).map_err(Error::from)
    }
}
