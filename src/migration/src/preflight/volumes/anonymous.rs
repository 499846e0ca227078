//! Asks Docker where a `VOLUME` of a running container's image meets the container's lasting data.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerizer::docker::survey::{self, Covered, Overlap};
use launch::program::Call;
use proto::mesos::Resource;
use proto::mesos::resource::SharedInfo;
use proto::mesos::volume::Mode;
use stout::Release;

use super::{Owner, Report, Site};
use crate::lasting_volumes::{Concern, Lack, Obstacle, Wanted};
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

/// The warnings about data in anonymous volumes.
pub fn before_switch(site: &Site<'_>, report: &Report) -> Vec<(Owner, String)> {
    let mut warnings = Vec::new();
    for found in find(site, report) {
        if found.overlap.is_anonymous {
            let text = concern(site, &found).text;
            warnings.extend(found.owners.into_iter().map(|one| (one, text.clone())));
        }
    }
    warnings
}

fn concern(site: &Site<'_>, found: &Found) -> Concern {
    let path = found.overlap.at.to_string_lossy();
    let place = format!(
        "an anonymous volume, which Docker deletes with the container ({}:{} for `docker cp`)",
        found.container,
        path.escape_debug()
    );

    let (volume, is_backed) = match &found.overlap.covered {
        Covered::Persistent { id, is_backed, .. } => (Wanted::persistent(id, &path), *is_backed),
        Covered::Host(source) => {
            let source = source.to_string_lossy();
            (Wanted::new("Host path", &source, &path), false)
        }
        Covered::Named => (Wanted::unnamed("A Docker volume", &path), false),
    };
    if !is_backed {
        return Concern::refused(&site.agent, &volume, &Obstacle::ImageVolume, Some(&place));
    }
    Concern::skipped(&Lack {
        volume,
        place,
        condition: None,
    })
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
