//! Finds the volumes that Mesos containers from before a restart run without.
//!
//! This only warns, so neither its delay nor its failure reaches the tasks.

use std::sync::Arc;

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerLaunchInfo};

use super::{volume_notes, volumes};
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::Job;
use crate::container::Container;
use crate::files::{checkpoint, paths, runtime_dir};
use crate::isolator::Operation;
use crate::isolators::volume_paths;
use crate::placement::lasting::{self, Asking};
use crate::placement::site::Site;
use crate::placement::{Placement, Skipped, VolumeObstacle, nested};

/// How a container was launched.
struct Launched {
    container: Arc<Container>,
    config: ContainerConfig,
    /// Unknown if Apache Mesos before 1.5 has launched it.
    info: Option<ContainerLaunchInfo>,
}

/// Call it once, after the first update of `parent`.
pub fn examine(agent: &Arc<Config>, parent: &Arc<Container>, children: Vec<Arc<Container>>) {
    let (agent, parent) = (Arc::clone(agent), Arc::clone(parent));
    let work = async move {
        let (settings, top) = (Arc::clone(&agent), Arc::clone(&parent));
        let read = move || {
            let all = [top].into_iter().chain(children);
            Vec::from_iter(all.filter_map(|container| read(&settings, container)))
        };

        for launched in blocking::run(Dependency::Local, read).await.ok()? {
            let operation = Operation::Prepare(&launched.config);
            let dependency = volume_paths::dependency(&agent.work_dir, operation);
            let (agent, parent) = (Arc::clone(&agent), Arc::clone(&parent));
            let work = move || examine_one(&agent, &parent, &launched);
            blocking::run_as("recover", dependency, work).await.ok()?;
        }
        Some(())
    };
    tokio::spawn(Job::current().run(work));
}

/// `None` for a container without volumes in its `ContainerInfo`. Blocks.
fn read(agent: &Config, container: Arc<Container>) -> Option<Launched> {
    let config = volumes::launched_with(agent, &container);
    let has_volumes = !config.container_info.as_ref()?.volumes.is_empty();
    let is_new_child = container.id.parent.is_some() && container.volumes.get().is_some();
    if !has_volumes || is_new_child || config.container_class() == ContainerClass::Debug {
        return None;
    }

    let path = runtime_dir::of(&agent.runtime_dir, &container.id).join(paths::LAUNCH_INFO);
    Some(Launched {
        info: checkpoint::read_message(&path).ok().flatten(),
        container,
        config,
    })
}

/// Blocks.
fn examine_one(agent: &Config, parent: &Container, launched: &Launched) {
    let Launched {
        container, config, ..
    } = launched;
    let is_nested = container.id.parent.is_some();
    let placements = parent.volumes.get().filter(|_| is_nested);
    let around = is_nested.then(|| volumes::launched_with(agent, parent));
    let around = around.and_then(|config| config.container_info);

    let asking = Asking {
        config,
        parent_placements: &placements.unwrap_or_default(),
        parent_volumes: &around.unwrap_or_default().volumes,
    };
    let skipped = skipped(agent, &asking, launched.info.as_ref());
    let mut warnings = Vec::from_iter(skipped.iter().map(Skipped::warning));
    container.volumes.add_skipped(skipped);

    if is_nested {
        // The operator may have added `filesystem/linux` since.
        let site = volumes::site(agent, config, None);
        let has_namespace =
            |info: &ContainerLaunchInfo| info.clone_namespaces.contains(&libc::CLONE_NEWNS);
        let site = Site {
            mounts: launched
                .info
                .as_ref()
                .map_or(site.mounts, |info| site.mounts && has_namespace(info)),
            ..site
        };
        let missing = nested::after_restart(&site, asking.parent_placements);
        warnings.extend(missing.iter().filter_map(Placement::warning));
        container.volumes.set(missing);
    }

    let notes = warnings.into_iter().map(volume_notes::save_first);
    volume_notes::tell(&container.id, config.directory.as_ref(), notes);
}

/// The agent's isolators can have changed, so the container's own mounts count if known.
fn skipped(
    agent: &Config,
    asking: &Asking<'_>,
    info: Option<&ContainerLaunchInfo>,
) -> Vec<Skipped> {
    let has_image = asking.config.rootfs.is_some();
    let is_isolated = |name: &str| (has_image || info.is_none()) && agent.isolation.has(name);

    let mut skipped = asking.skipped(is_isolated);
    skipped.retain_mut(|one| {
        let VolumeObstacle::NeedsIsolator(name) = one.obstacle else {
            return true;
        };
        if agent.isolation.has(name) {
            one.obstacle = VolumeObstacle::StartedWithout;
        }
        !info.is_some_and(|info| lasting::is_mounted(agent, info, asking.config, &one.path))
    });
    skipped
}
