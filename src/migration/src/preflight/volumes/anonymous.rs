//! Asks Docker where a `VOLUME` of a running container's image meets the container's lasting data.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerizer::docker::survey::{self, Covered, Launch, Overlap, Refusal};
use guards::Guard;
use launch::program::Call;
use proto::mesos::Resource;
use proto::mesos::resource::SharedInfo;
use proto::mesos::volume::Mode;
use stout::Release;

use super::{Owner, Report, Site};
use crate::lasting_volumes::{Concern, DockerObstacle, Lack, VolumeObstacle, Wanted};
use crate::workload::Volume;

const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An executor whose container Docker may run.
#[derive(Default)]
struct Candidate<'a> {
    owners: Vec<Owner>,
    volumes: Vec<&'a Volume>,
    /// The paths at which its framework has asked for a mount, also for an anonymous one.
    requested: Vec<PathBuf>,
}

/// One `VOLUME` in the container with that name.
struct Found {
    owners: Vec<Owner>,
    container: String,
    overlap: Overlap,
}

/// The warnings about data in anonymous volumes, and about directories that only 0.11.0 mounts.
pub fn before_switch(site: &Site<'_>, report: &Report) -> Vec<(Owner, String)> {
    let mut warnings = Vec::new();
    for found in find(site, report) {
        if let Some(text) = warning(site, &found, report) {
            warnings.extend(found.owners.into_iter().map(|one| (one, text.clone())));
        }
    }
    warnings
}

fn warning(site: &Site<'_>, found: &Found, report: &Report) -> Option<String> {
    let Overlap {
        at,
        is_anonymous,
        is_declared,
        covered,
    } = &found.overlap;
    let path = at.to_string_lossy();
    let place = is_anonymous.then(|| {
        format!(
            "an anonymous volume, which Docker deletes with the container ({}:{} for `docker cp`)",
            found.container,
            path.escape_debug()
        )
    });
    let refused = |volume, place: String| {
        let obstacle = VolumeObstacle::Docker(DockerObstacle::ImageVolume);
        Concern::refused(&site.agent, &volume, &obstacle, Some(&place)).text
    };

    let (id, launch) = match covered {
        // The agent also mounts a whole volume for other reasons than a `VOLUME`.
        Covered::Persistent { is_whole: true, .. } if !is_declared => return None,
        Covered::Persistent { id, launch, .. } => (id, launch),
        Covered::Host(source, refusal) => {
            let name = format!("Host path '{}'", source.display());
            let guard = Guard::CoveredHostPaths;
            return Some(failure(site, &name, &path, refusal, guard, Some(place?)));
        }
        Covered::Named => return Some(refused(Wanted::unnamed("A Docker volume", &path), place?)),
    };

    let volume = Wanted::persistent(id, &path);
    match launch {
        Launch::RefusesFiles(refusal) => {
            let (name, guard) = (format!("Persistent volume '{id}'"), Guard::LastingVolumes);
            return Some(failure(site, &name, &path, refusal, guard, place));
        }
        Launch::Refuses => return Some(refused(volume, place?)),
        Launch::Unknown => report.not_checked(format!(
            "whether the image of container {} has files at '{}', which fails its next launch: \
             run this check as root, on Docker's host",
            found.container,
            path.escape_debug()
        )),
        Launch::Backs => {}
    }
    let lack = Lack {
        volume,
        place: place?,
        condition: None,
    };
    Some(Concern::skipped(&lack).text)
}

/// As [`Concern::refused`], in the agent's own words. `place` has the task's data, unless that is
/// in the volume.
fn failure(
    site: &Site<'_>,
    name: &str,
    path: &str,
    Refusal { cause, remedy }: &Refusal,
    guard: Guard,
    place: Option<String>,
) -> String {
    let effect = match (site.agent.is_guarded && guard.is_on(), &place) {
        (true, _) => "the next launch fails",
        (false, Some(_)) => "its data is not kept",
        (false, None) => "its data is not kept, and the next launch starts without it",
    };
    let saving = place.map(|place| {
        format!(
            ". What its task writes there is now in {place}, so save it first: see \
             docs/runbooks/volume-data.md"
        )
    });
    let text = format!(
        "{name} cannot be mounted at '{path}', so {effect}: {cause}{}. {remedy}",
        saving.unwrap_or_default()
    );
    cli::mesos::output::escaped(&text)
}

/// The warnings about the directories that this release has put in the place of anonymous volumes.
pub fn before_rollback(site: &Site<'_>, target: Release, report: &Report) -> Vec<(Owner, String)> {
    let mut warnings = Vec::new();
    for Found {
        owners, overlap, ..
    } in find(site, report)
    {
        // The agent also mounts a whole volume for other reasons than a `VOLUME`.
        if let Covered::Persistent { id, is_whole, .. } = &overlap.covered
            && !overlap.is_anonymous
            && !is_whole
        {
            let text = format!(
                "{} lets the image's VOLUME at '{}' cover the persistent volume '{}', so new \
                 tasks would fail, or run without its data: first mount that data at exactly \
                 this path",
                target.name(),
                overlap.at.to_string_lossy().escape_debug(),
                id.escape_debug()
            );
            warnings.extend(owners.into_iter().map(|one| (one, text.clone())));
        }
    }
    warnings
}

fn find(site: &Site<'_>, report: &Report) -> Vec<Found> {
    let Some(settings) = &site.config.docker else {
        return Vec::new();
    };

    let mut found = Vec::new();
    for ((framework_id, executor_id), candidate) in candidates(site) {
        let Some(container) = container_of(site, framework_id, executor_id) else {
            continue;
        };
        let inspected = match inspect(&settings.docker, &container) {
            Ok(inspected) => inspected,
            Err(error) => {
                let what = "whether Docker tasks have their data in anonymous volumes";
                report.not_checked(format!("{what}, because `docker inspect` fails: {error}"));
                break;
            }
        };

        let volumes = candidate.volumes.iter().map(|one| resource(site, one));
        let overlaps = survey::overlaps(site.config, &inspected, &Vec::from_iter(volumes));
        let overlaps = overlaps.into_iter();
        let unrequested = overlaps.filter(|one| !candidate.requested.contains(&one.at));
        found.extend(unrequested.map(|overlap| Found {
            owners: candidate.owners.clone(),
            container: container.clone(),
            overlap,
        }));
    }
    found
}

/// By the IDs of the framework and the executor.
fn candidates<'a>(site: &'a Site<'_>) -> BTreeMap<(&'a str, &'a str), Candidate<'a>> {
    let mut all: BTreeMap<_, Candidate<'_>> = BTreeMap::new();
    for launch in site.launches().filter(|one| one.has_data_in_docker()) {
        let group = launch.group;
        let candidate = all.entry((group.framework_id, group.executor_id));
        let candidate = candidate.or_default();

        candidate.owners.push(Owner::of(&launch));
        candidate.volumes = group.volumes().collect();
        candidate.requested = launch.mount_points();
    }

    // The plan sees these tasks, but cannot ask Docker. Most use the path that a volume got first.
    for (framework_id, executor_id) in &site.hidden {
        let candidate = Candidate {
            owners: vec![Owner::new(framework_id, "executor", executor_id)],
            volumes: site.idle_volumes(),
            requested: Vec::new(),
        };
        all.insert((framework_id, executor_id), candidate);
    }
    all
}

/// The name in Docker. The link to a sandbox exists also without a checkpoint.
fn container_of(site: &Site<'_>, framework_id: &str, executor_id: &str) -> Option<String> {
    let agent = site.config.work_dir.join("slaves").join(site.agent_id);
    let executor = agent.join(format!("frameworks/{framework_id}/executors/{executor_id}"));
    let run = executor.join("runs/latest").read_link().ok()?;
    Some(docker::container_name(Path::file_name(&run)?.to_str()?))
}

/// The output is empty if Docker has no such container. It has the task's variables, so never
/// print it.
fn inspect(client: &docker::Docker, container: &str) -> Result<String, String> {
    let words = client.inspect(container);
    let call = Call::new(&client.path).args(words.iter().skip(1));
    let output = call.timeout(INSPECT_TIMEOUT).run();
    let output = output.map_err(|error| error.to_string())?;

    match output.status.success() {
        true => Ok(output.text()),
        false if docker::is_not_found(&output.stderr) => Ok(String::new()),
        false => Err(output.stderr.trim().escape_debug().to_string()),
    }
}

/// The volume as its task has asked for it. The agent stores none of a resource provider.
fn resource(site: &Site<'_>, volume: &Volume) -> Resource {
    let mut created = site.created.iter();
    let stored = created.find(|(one, _)| one.id == volume.id && one.disk_root == volume.disk_root);
    let mut resource = stored.map(|(_, one)| (*one).clone()).unwrap_or_default();

    resource.shared = volume.is_shared.then(SharedInfo::default);
    let disk = resource.disk.get_or_insert_default();
    disk.persistence.get_or_insert_default().id = volume.id.clone();

    let asked = disk.volume.get_or_insert_default();
    asked.container_path = volume.path.clone();
    asked.mode = if volume.is_writable {
        Mode::Rw
    } else {
        Mode::Ro
    }
    .into();
    resource
}
