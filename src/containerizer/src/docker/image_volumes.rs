//! Keeps the anonymous volumes of an image's `VOLUME`s from hiding a container's lasting data.
//!
//! At a launch, [`backing`] puts a persistent volume's own directory in the place of an anonymous
//! volume. Other hidden data fails the launch. A running container is only reported.
//!
//! A persistent volume cannot back a `VOLUME`, so that the task fails, if:
//!
//! * The image has files there.
//! * The directory, or one above it in the volume, is a symbolic link.
//! * Its path in the image or on the agent, which can contain the executor's ID, has a comma, a
//!   quote or a line break.
//! * Another container, such as an orphan, has the volume mounted.
//! * The `VOLUME` is above the volume, in the sandbox or through a symbolic link of the image.
//! * The task has the parameter `volumes-from`.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use docker::{Mount, Origin, clean_path};
use proto::mesos::Parameter;

use super::image::Inspected;
use super::image_links::{self, Links};
use super::volumes::backing::{self, Backing};
use super::volumes::layout::{Data, Layout};
use super::volumes::obstacle::DockerObstacle;
use super::volumes::sources;
use super::{Settings, Target, cli, image_directory};
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::Job;
use crate::error::Error;
use crate::placement::{Placement, Placements, Skipped, VolumeObstacle};
use crate::steps::confinement::host_path;

/// Between two attempts, while the Docker daemon is down.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// The `VOLUME`s of an image.
#[derive(Debug, Default)]
pub struct Declared {
    pub(super) image: String,
    /// Sorted, so that each comes before those below it.
    pub(super) paths: Vec<PathBuf>,
    /// Why they are unknown.
    error: Option<String>,
}

impl Declared {
    pub(super) fn of(image: Inspected) -> Declared {
        match image {
            Ok(image) => Declared::new(image.id, image.volumes.iter().map(clean_path).collect()),
            Err(error) => Declared {
                error: Some(error),
                ..Declared::default()
            },
        }
    }

    fn new(image: String, mut paths: Vec<PathBuf>) -> Declared {
        paths.sort();
        paths.dedup();
        Declared {
            image,
            paths,
            error: None,
        }
    }
}

/// What the image's `VOLUME`s change in a launch.
#[derive(Default)]
pub(super) struct Outcome {
    /// For `docker run`.
    pub parameters: Vec<Parameter>,
    /// One for each part of a persistent volume that stays hidden.
    pub placements: Vec<Placement>,
    /// The same for other volumes.
    pub skipped: Vec<Skipped>,
    pub notes: Vec<String>,
}

impl Outcome {
    fn hide(&mut self, data: &Data, path: &Path, obstacle: DockerObstacle) {
        let Some(mut volume) = data.persistent_volume().cloned() else {
            return self.skip(path, obstacle);
        };

        if let Some(asked) = volume.disk.as_mut().and_then(|disk| disk.volume.as_mut()) {
            asked.container_path = path.display().to_string();
        }
        let place = Err(VolumeObstacle::Docker(obstacle));
        self.placements.push(Placement::new(volume, place));
    }

    fn skip(&mut self, path: &Path, obstacle: DockerObstacle) {
        self.skipped.push(Skipped {
            path: path.display().to_string(),
            obstacle: VolumeObstacle::Docker(obstacle),
        });
    }

    /// The agent does not know whether a `VOLUME` hides any of the data `at_risk`.
    fn doubt(
        &mut self,
        at_risk: &[(&Mount, Data)],
        cause: &str,
        is_strict: bool,
    ) -> Result<(), Error> {
        let is_persistent = |(_, data): &(&Mount, Data)| data.persistent_volume().is_some();
        if is_strict && at_risk.iter().any(is_persistent) {
            return Err(Error::refused(format!(
                "A VOLUME of the image may hide a persistent volume. {cause}. Check the agent's \
                 access to Docker, and launch the task again"
            )));
        }

        // Host paths are common, also for tasks that keep nothing, so these tasks start.
        if !at_risk.is_empty() {
            self.notes.push(format!(
                "{cause}. If a VOLUME of the image hides one of the task's volumes, data written \
                 there is not kept."
            ));
        }
        Ok(())
    }
}

/// Looks into the image only if one of the `anonymous` volumes can be mounted after lasting data.
async fn resolve_links(
    settings: &Arc<Settings>,
    layout: &Layout,
    declared: &Declared,
    anonymous: &[&PathBuf],
) -> Result<Links, Error> {
    let mut asked = Vec::new();
    for path in anonymous {
        for (mount, _) in layout.at_risk(path) {
            asked.extend([path.to_path_buf(), mount.at.clone()]);
        }
    }
    asked.sort();
    asked.dedup();

    if asked.is_empty() {
        return Ok(Links::new());
    }
    image_links::resolve(settings, &declared.image, &declared.paths, &asked).await
}

/// If the agent cannot examine the image, a launch that `is_strict` fails for a persistent volume.
pub(super) async fn at_launch(
    target: Target,
    layout: Layout,
    declared: Declared,
    backing: Backing,
    is_strict: bool,
) -> Result<Outcome, Error> {
    let mut outcome = Outcome::default();
    if let Some(error) = &declared.error {
        let cause = format!("The agent cannot inspect the image: {error}");
        outcome.doubt(&layout.lasting_data(), &cause, is_strict)?;
        return Ok(outcome);
    }

    let paths = declared.paths.iter();
    let anonymous = Vec::from_iter(paths.filter(|path| layout.mount_at(path).is_none()));
    let links = match resolve_links(&target.settings, &layout, &declared, &anonymous).await {
        Ok(links) => links,
        Err(error) => {
            let at_risk = Vec::from_iter(anonymous.iter().flat_map(|path| layout.at_risk(path)));
            let cause = format!("The agent cannot read the image's symbolic links: {error}");
            outcome.doubt(&at_risk, &cause, is_strict)?;
            Links::new()
        }
    };

    for path in anonymous {
        for data in layout.hidden_by(path, &links) {
            let obstacle = match &data {
                Data::Part(root, part) => {
                    let real = links.get(path).unwrap_or(path);
                    let content = image_directory::read(&target.settings, &declared, real);
                    match backing::back(&target, &backing, content, root, part, path).await {
                        Ok(Some(parameter)) => {
                            outcome.parameters.push(parameter);
                            continue;
                        }
                        Ok(None) => {
                            let remedy = layout.remedy_for_files(&root.volume, part, path);
                            DockerObstacle::ImageFiles(remedy)
                        }
                        Err(error) => DockerObstacle::NotBacked(error.into()),
                    }
                }
                Data::Host(..) if !is_lasting(&data).await? => continue,
                Data::Host(_, covered) => DockerObstacle::covered_host_path(covered, path),
                Data::Around(_) | Data::Named => DockerObstacle::ImageVolume,
            };
            outcome.hide(&data, path, obstacle);
        }
    }
    Ok(outcome)
}

/// False for a path of the host that keeps no data, such as one below `/run`.
async fn is_lasting(data: &Data) -> Result<bool, Error> {
    let Data::Host(source, covered) = data.clone() else {
        return Ok(true);
    };
    let dependency = Dependency::file_system(&covered);
    let look = move || sources::covers_data(&source, &covered);
    blocking::run_as("prepare", dependency, look).await
}

/// Finds the data that a container from before a restart does not keep. Nothing waits for that.
pub fn recover(agent: &Arc<Config>, target: &Target, placements: &Arc<Placements>) {
    let known = placements.get().unwrap_or_default();
    let (agent, target) = (Arc::clone(agent), target.clone());
    let placements = Arc::downgrade(placements);

    tokio::spawn(Job::shared().run(async move {
        let Some((image, mounts)) = inspect(&target, &placements).await else {
            return;
        };
        let layout = Layout::new(&agent.work_dir, &agent.sandbox_directory, mounts, &known);
        let outcome = hidden_in(&target, &layout, image).await;
        if let Some(placements) = placements.upgrade() {
            placements.add(outcome.placements);
            placements.add_skipped(outcome.skipped);
        }

        let asked = target.facts.recovered_info.volumes.clone();
        let paths = asked.iter().filter_map(host_path).map(Path::to_owned);
        let dependency = Dependency::file_systems(paths);
        let find = move || sources::started_without(&layout, &asked);
        let lacking = blocking::run_as("recover", dependency, find).await;
        if let (Ok(lacking), Some(placements)) = (lacking, placements.upgrade()) {
            placements.add_skipped(lacking);
        }
    }));
}

async fn hidden_in(target: &Target, layout: &Layout, image: String) -> Outcome {
    // A framework can ask for an anonymous volume, such as for `node_modules` in a host directory.
    let info = target.facts.recovered_info.docker.iter();
    let parameters = info.flat_map(|info| &info.parameters);
    let asked = Vec::from_iter(parameters.filter_map(Mount::of_parameter).map(|one| one.at));

    let mounts = layout.mounts.iter().filter(|one| !asked.contains(&one.at));
    let anonymous = mounts.filter(|mount| mount.origin == Origin::Anonymous);
    let declared = Declared::new(image, anonymous.map(|mount| mount.at.clone()).collect());
    let anonymous = Vec::from_iter(&declared.paths);

    let links = resolve_links(&target.settings, layout, &declared, &anonymous).await;
    let links = links.unwrap_or_else(|error| {
        let id = &target.id;
        tracing::warn!("Failed to read the symbolic links in the image of container {id}: {error}");
        Links::new()
    });

    let mut outcome = Outcome::default();
    for path in anonymous {
        for data in layout.hidden_by(path, &links) {
            if is_lasting(&data).await == Ok(false) {
                continue;
            }
            let obstacle = DockerObstacle::AnonymousVolume(target.facts.name.clone(), path.clone());
            if target.facts.command_task {
                outcome.hide(&data, path, obstacle);
            } else {
                // No task asks for this path itself, and the executor's later tasks must fail too.
                outcome.skip(path, obstacle);
            }
        }
    }
    outcome
}

/// The container's image and mounts. Retries as long as the agent has the container, which owns
/// the `placements`.
async fn inspect(target: &Target, placements: &Weak<Placements>) -> Option<(String, Vec<Mount>)> {
    let inspect = target.settings.docker.inspect(&target.facts.name);
    while placements.strong_count() > 0 {
        match cli::ask(&target.settings, &inspect).await {
            Ok(output) if output.result.is_ok() || output.not_found => {
                return docker::parse_mounts(&output.text);
            }
            Ok(_) | Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
    None
}
