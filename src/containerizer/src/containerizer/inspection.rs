//! Queries about containers: statistics, status and metrics. None waits for a step.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use container_core::{Cause, Runtime};
use proto::mesos::slave::ContainerLimitation;
use proto::mesos::{ContainerStatus, ResourceStatistics};

use crate::concurrency::parallel;
use crate::container::Container;
use crate::container::statistics;
use crate::driver::Allocation;
use crate::isolator::{Isolators, Processes};
use crate::{ContainerId, Containerizer, docker};

impl Containerizer {
    /// The GPUs that the agent manages.
    pub fn gpus(&self) -> Option<&std::sync::Arc<crate::gpu::Gpus>> {
        self.driver.steps.config.gpus.as_ref()
    }

    fn isolators(&self) -> &Isolators {
        &self.driver.steps.isolators
    }

    /// What containers use: `None` for those that are unknown or not started. Lists processes at most once. Blocks.
    pub fn usage<'a>(
        &self,
        ids: impl IntoIterator<Item = &'a str>,
    ) -> Vec<Option<ResourceStatistics>> {
        let started = |id| {
            self.driver.read(|table| {
                let entry = table
                    .entry(id)
                    .filter(|entry| entry.container.process.is_some())?;
                Some((Arc::clone(&entry.container), entry.allocation.clone()))
            })
        };
        let found: Vec<_> = ids.into_iter().map(started).collect();
        if let Some(settings) = &self.config().docker {
            let in_docker = found
                .iter()
                .flatten()
                .filter_map(|(container, _)| container.docker.as_deref());
            docker::resources::find_processes(settings, in_docker);
        }
        let processes = self.processes();
        parallel::map(&found, self.isolators().usage_concurrency(), |found| {
            let (container, allocation) = found.as_ref()?;
            self.usage_of(&processes, container, allocation.as_deref())
        })
    }

    /// Checks are left out, because `posix/cpu` would remember each of them.
    fn processes(&self) -> Processes {
        self.driver.read(|table| {
            let entries = table
                .core
                .iter()
                .filter_map(|one| table.entry(&one.key().id));
            let nested = entries
                .map(|entry| &entry.container)
                .filter(|one| one.id.parent.is_some() && !one.id.is_check());
            Processes::with_nested(nested.filter_map(|one| Some((&one.id, one.pid()?))))
        })
    }

    fn usage_of(
        &self,
        processes: &Processes,
        container: &Container,
        allocation: Option<&Allocation>,
    ) -> Option<ResourceStatistics> {
        let requests = allocation.map(|allocation| allocation.resources.as_slice());
        let limits = allocation
            .map(|allocation| allocation.limits.clone())
            .unwrap_or_default();
        let cgroups = &self.config().cgroups;
        let mut statistics = match &container.docker {
            Some(facts) => docker::resources::usage(facts, requests, limits, cgroups)?,
            None => {
                let mut statistics =
                    self.isolators()
                        .usage(&container.id, container.pid()?, processes);
                statistics::set_limits(&mut statistics, requests, &limits, cgroups.enable_cfs);
                statistics
            }
        };
        statistics.timestamp = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs_f64();
        Some(statistics)
    }

    /// A container's status; `None` if it is unknown.
    pub fn status(&self, id: &str) -> Option<ContainerStatus> {
        let container = self.driver.container(id)?;
        let mut status = ContainerStatus::default();
        if container.docker.is_none() {
            status = self.isolators().status(&container.id);
            status.executor_pid = container.pid().and_then(|pid| u32::try_from(pid).ok());
        }
        status.container_id = Some(container.id.to_proto());
        Some(status)
    }

    /// Whether [`Self::status`] lacks what an isolator plug-in has yet to report.
    pub fn status_is_pending(&self, id: &str) -> bool {
        self.isolators().status_is_pending(&ContainerId::parse(id))
    }

    /// The limit that a container has just exceeded, if any. The container ends because of it, or has ended.
    /// For a task that SIGKILL has ended, a limit that it exceeded while the agent was down counts too.
    pub fn exceeded(&self, id: &str, failed_by_sigkill: bool) -> Option<ContainerLimitation> {
        let id = ContainerId::parse(id);
        if failed_by_sigkill {
            self.isolators().cause_of_failure(&id)
        } else {
            self.isolators().exceeded(&id)
        }
    }

    /// Whether `--isolation` has this isolator.
    pub fn isolates(&self, name: &str) -> bool {
        self.config().isolation.has(name)
    }

    /// The IDs of all containers, except for Docker's orphans, most of which ended long ago.
    pub fn ids(&self) -> Vec<String> {
        self.driver.read(|table| {
            let listed = table.core.iter().filter(|one| {
                (one.runtime(), one.cause()) != (Runtime::Docker, Some(Cause::Orphaned))
            });
            listed.map(|one| one.key().id.clone()).collect()
        })
    }

    /// [`Self::ids`], and the running Docker containers that this agent does not manage.
    pub async fn live_ids(&self) -> Result<BTreeSet<String>, String> {
        let mut ids = BTreeSet::from_iter(self.ids());

        if let Some(settings) = &self.config().docker {
            let listed = docker::cli::ask(settings, &settings.docker.list_running()).await?;
            listed.result?;

            for container in ::docker::parse_list(&listed.text) {
                let name = container.name.trim_end_matches(docker::executor::EXECUTOR);
                ids.extend(::docker::container_id(name).map(str::to_owned));
            }
        }
        Ok(ids)
    }

    /// The isolators' gauges, by name.
    pub fn isolator_metrics(&self) -> Vec<(&'static str, u64)> {
        self.isolators().metrics()
    }

    /// Root file systems that could not be removed.
    pub fn provisioner_errors(&self) -> u64 {
        self.driver
            .steps
            .provisioner
            .remove_errors
            .load(Ordering::Relaxed)
    }

    /// Failures to kill or clean up a container.
    pub fn destroy_errors(&self) -> u64 {
        self.driver.steps.destroy_errors.load(Ordering::Relaxed)
    }

    /// Bytes in the fetcher's cache.
    pub fn cache_size(&self) -> u64 {
        self.driver.steps.fetcher.cache_size()
    }

    /// How many fetches have succeeded, and how many have failed.
    pub fn fetches(&self) -> (u64, u64) {
        self.driver.steps.fetcher.fetches()
    }
}
