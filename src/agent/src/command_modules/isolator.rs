//! `com_criteo_mesos_CommandIsolator`: scripts for five of an isolator's methods.
//!
//! Up to 16 usage scripts run for a request, or 4 if the agent has an isolator plug-in.
//!
//! Unlike the C++ module, this one also cleans up orphaned containers.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use containerizer::ContainerId;
use containerizer::Error;
use containerizer::isolator::{
    Dependency, Isolator, Limited, Operation, Processes, Recovered, Service, launched_with,
};
use daemon::modules::Parameters;
use proto::json::{Sorted, object};
use proto::mesos::ResourceStatistics;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use super::script::{Script, ScriptError, seconds};
use crate::isolator_modules::block_on;

const CONCURRENT_USAGE_SCRIPTS: usize = 16;

#[derive(Debug)]
pub(crate) struct CommandIsolator {
    name: String,
    prepare: Option<Script>,
    isolate: Option<Script>,
    watch: Option<Script>,
    usage: Option<Script>,
    cleanup: Option<Script>,
    watch_interval: Duration,
    runtime_dir: PathBuf,
    /// The containers that were prepared or recovered.
    configs: Mutex<HashMap<ContainerId, ContainerConfig>>,
    /// The C++ module runs one prepare, isolate or cleanup script at a time, and scripts may rely on that.
    turn: tokio::sync::Mutex<()>,
}

impl CommandIsolator {
    pub(crate) fn new(
        name: &str,
        parameters: &Parameters,
        runtime_dir: &Path,
    ) -> Result<Self, String> {
        Ok(Self {
            name: name.to_owned(),
            prepare: Script::named(parameters, "isolator_prepare")?,
            isolate: Script::named(parameters, "isolator_isolate")?,
            watch: Script::named(parameters, "isolator_watch")?.map(Script::unlimited),
            usage: Script::named(parameters, "isolator_usage")?,
            cleanup: Script::named(parameters, "isolator_cleanup")?,
            watch_interval: seconds(parameters, "isolator_watch_frequence")?,
            runtime_dir: runtime_dir.to_owned(),
            configs: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        })
    }

    fn configs(&self) -> MutexGuard<'_, HashMap<ContainerId, ContainerConfig>> {
        self.configs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The script with its input, if there is one and the container is known.
    fn call<'a>(
        &self,
        script: Option<&'a Script>,
        id: &ContainerId,
        pid: Option<i32>,
    ) -> Option<(&'a Script, String)> {
        let (script, configs) = (script?, self.configs());
        let config = configs.get(id)?;
        let input = object(|input| {
            input.field("container_config", &Sorted(config));
            input.field("container_id", &Sorted(&id.to_proto()));
            input.optional("pid", pid);
        });
        Some((script, input))
    }

    fn in_turn<T>(&self, run: impl Future<Output = Result<T, ScriptError>>) -> Result<T, Error> {
        block_on(async {
            let _turn = self.turn.lock().await;
            run.await.map_err(Error::from)
        })
    }
}

impl Isolator for CommandIsolator {
    fn name(&self) -> &str {
        &self.name
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn dependency(&self, id: &ContainerId, operation: Operation<'_>) -> Dependency {
        let runs_script = match operation {
            Operation::Prepare(_) => self.prepare.is_some(),
            Operation::Isolate => self.isolate.is_some(),
            Operation::Update(_) => false,
            Operation::Cleanup => self.cleanup.is_some() && self.configs().contains_key(id),
        };
        if !runs_script {
            return Dependency::Local;
        }
        Dependency::Isolator(Service {
            object: Some("scripts".to_owned()),
            ..Service::of(&self.name)
        })
    }

    fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<(), Error> {
        let ids = containers.iter().map(|one| one.id).chain(orphans);
        self.configs()
            .extend(ids.filter_map(|id| Some((id.clone(), launched_with(&self.runtime_dir, id)?))));
        Ok(())
    }

    fn prepare(
        &self,
        id: &ContainerId,
        config: &ContainerConfig,
    ) -> Result<ContainerLaunchInfo, Error> {
        self.configs().insert(id.clone(), config.clone());
        let call = self.call(self.prepare.as_ref(), id, None);
        Ok(call
            .map_or(Ok(None), |(script, input)| self.in_turn(script.ask(&input)))?
            .unwrap_or_default())
    }

    fn isolate(&self, id: &ContainerId, pid: i32) -> Result<(), Error> {
        let call = self.call(self.isolate.as_ref(), id, Some(pid));
        call.map_or(Ok(()), |(script, input)| {
            self.in_turn(script.run(&input)).map(drop)
        })
    }

    fn watch(&self, id: &ContainerId) -> Limited {
        let Some((script, input)) = self.call(self.watch.as_ref(), id, None) else {
            return Box::pin(std::future::pending());
        };
        let (script, id, interval) = (script.clone(), id.clone(), self.watch_interval);
        Box::pin(async move {
            loop {
                match script.ask(&input).await {
                    Ok(Some(limitation)) => return limitation,
                    Ok(None) => {}
                    Err(error) => tracing::warn!("Failed to watch container {id}: {error}"),
                }
                tokio::time::sleep(interval).await;
            }
        })
    }

    fn usage_concurrency(&self) -> Option<usize> {
        self.usage.as_ref().map(|_| CONCURRENT_USAGE_SCRIPTS)
    }

    fn usage(
        &self,
        id: &ContainerId,
        _pid: i32,
        _processes: &Processes,
    ) -> Result<ResourceStatistics, Error> {
        let call = self.call(self.usage.as_ref(), id, None);
        let statistics = call.map_or(Ok(None), |(script, input)| block_on(script.ask(&input)));
        Ok(statistics.map_err(Error::from)?.unwrap_or_default())
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        let call = self.call(self.cleanup.as_ref(), id, None);
        self.configs().remove(id);
        call.map_or(Ok(()), |(script, input)| {
            self.in_turn(script.run(&input)).map(drop)
        })
    }
}
