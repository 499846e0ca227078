//! Which data a Docker container has at which path, and what an anonymous volume hides. Pure.
//!
//! Docker makes an anonymous volume at each path that the image declares with `VOLUME`, unless
//! another mount has exactly that path. It mounts the paths with fewer names first, and follows the
//! image's links.

use std::path::{Path, PathBuf};

use docker::{Mount, Origin, clean_path};
use proto::mesos::{Parameter, Resource};

use crate::docker::image_links::Links;
use crate::isolators::filesystem_posix::{persistence_id, volume_path};
use crate::placement::rules::Target;
use crate::placement::{self, Placement, asked_path};

/// `mesos run` puts a volume with an absolute path into the sandbox under such a name.
const PREFIX_OF_MESOS_RUN: &str = ".volume-";

/// A path of the host at which a persistent volume is.
#[derive(Debug, Clone)]
pub struct Root {
    pub volume: Resource,
    pub path: PathBuf,
    /// The task expects the volume there, and not only where a mount names this path.
    is_asked: bool,
}

/// The mounts of one container.
#[derive(Debug, Clone)]
pub struct Layout {
    pub mounts: Vec<Mount>,
    work_dir: PathBuf,
    sandbox: PathBuf,
    /// The sandbox's path in the container.
    mapped: PathBuf,
    roots: Vec<Root>,
}

/// Writable data that outlives the container.
#[derive(Debug, Clone)]
pub enum Data {
    /// That relative path in a persistent volume. It is empty for the whole volume.
    Part(Root, PathBuf),
    /// A persistent volume with the directories above it, so that none of its own can stand in.
    Around(Resource),
    /// The source of a mount, and the path in it that is meant.
    Host(PathBuf, PathBuf),
    /// A volume of a driver, also of Docker's local one.
    Named,
}

impl Data {
    pub fn persistent_volume(&self) -> Option<&Resource> {
        match self {
            Data::Part(Root { volume, .. }, _) | Data::Around(volume) => Some(volume),
            Data::Host(..) | Data::Named => None,
        }
    }
}

/// Where the container sees a persistent volume, or a directory in it.
pub struct View<'a> {
    pub root: &'a Root,
    /// Relative to the volume.
    pub part: PathBuf,
    pub at: PathBuf,
    pub is_writable: bool,
}

/// `join` would add a slash for an empty `rest`.
pub fn below(base: &Path, rest: &Path) -> PathBuf {
    base.iter().chain(rest).collect()
}

/// With equally many names, Docker's order is random.
fn may_precede(mount: &Mount, path: &Path) -> bool {
    mount.at.iter().count() <= path.iter().count()
}

/// Where the agent keeps a persistent volume.
pub fn own_directory(work_dir: &Path, volume: &Resource) -> Option<PathBuf> {
    let directory = std::path::absolute(volume_path(work_dir, volume)?).ok()?;
    Some(clean_path(directory))
}

impl Layout {
    pub fn new(
        work_dir: &Path,
        mapped: &Path,
        mounts: Vec<Mount>,
        placements: &[Placement],
    ) -> Layout {
        let sandbox = mounts.iter().find_map(|mount| match &mount.origin {
            Origin::Host(path) if mount.at == mapped => Some(path.clone()),
            _ => None,
        });
        // Every executor mounts the sandbox, but Docker's answer is not under the agent's control.
        let sandbox = sandbox.unwrap_or_else(|| work_dir.join("slaves"));

        let mut roots = Vec::new();
        for one in placements {
            let Ok(place) = &one.place else { continue };
            let root = |path, is_asked| Root {
                volume: one.resource.clone(),
                path,
                is_asked,
            };
            let target = Target::parse(asked_path(&one.resource), Some(mapped));
            let is_staged = matches!(target, Ok(Target::Image(_)));
            roots.push(root(sandbox.join(place), !is_staged));
            roots.extend(own_directory(work_dir, &one.resource).map(|path| root(path, false)));
        }
        Layout {
            mounts,
            work_dir: work_dir.to_owned(),
            sandbox,
            mapped: mapped.to_owned(),
            roots,
        }
    }

    /// Adds the mounts of the agent's own options. They replace the framework's at their paths.
    pub fn add(&mut self, parameters: &[Parameter]) {
        for added in parameters.iter().filter_map(Mount::of_parameter) {
            self.mounts.retain(|mount| mount.at != added.at);
            self.mounts.push(added);
        }
    }

    pub fn mount_at(&self, path: &Path) -> Option<&Mount> {
        self.mounts.iter().find(|mount| mount.at == path)
    }

    /// The mount that has `path`, if the image's links play no part.
    fn innermost(&self, path: &Path) -> Option<&Mount> {
        let around = self.mounts.iter().filter(|one| path.starts_with(&one.at));
        around.max_by_key(|mount| mount.at.iter().count())
    }

    /// The persistent volumes that a mount of the host's `source` shows `at` a path, or below it.
    fn views_of(&self, source: &Path, at: &Path, is_writable: bool) -> Vec<View<'_>> {
        let views = self.roots.iter().filter_map(|root| {
            let (part, at) = match source.strip_prefix(&root.path) {
                Ok(part) => (part.to_owned(), at.to_owned()),
                Err(_) if !root.is_asked => return None,
                Err(_) => (
                    PathBuf::new(),
                    at.join(root.path.strip_prefix(source).ok()?),
                ),
            };
            Some(View {
                root,
                part,
                at,
                is_writable: is_writable && !placement::is_read_only(&root.volume),
            })
        });
        views.collect()
    }

    /// Every view that depends on the agent's mounts in the sandbox.
    pub fn views_through_sandbox(&self) -> Vec<View<'_>> {
        let mut all = Vec::new();
        for mount in &self.mounts {
            let Origin::Host(source) = &mount.origin else {
                continue;
            };
            let views = self.views_of(source, &mount.at, mount.is_writable);
            all.extend(views.into_iter().filter(|view| {
                view.root.path.starts_with(&self.sandbox) && self.innermost(&view.at) == Some(mount)
            }));
        }
        all
    }

    /// The persistent volume that has this path in the sandbox, or is below it.
    pub fn volume_near(&self, path: &str) -> Option<&Resource> {
        let path = clean_path(self.sandbox.join(path));
        let view = self.views_of(&path, &path, true).into_iter().next()?;
        Some(&view.root.volume)
    }

    /// The absolute path of a volume with this `container_path`.
    pub fn in_container(&self, container_path: &str) -> PathBuf {
        clean_path(self.mapped.join(container_path))
    }

    /// The remedies for an image that has files `at` the path of `part` of a persistent volume.
    pub fn remedy_for_files(&self, volume: &Resource, part: &Path, at: &Path) -> String {
        let pair = |source: &Path, at: &Path| {
            let (source, at) = (source.display(), at.display());
            format!("a volume with host_path '{source}' and container_path '{at}'")
        };
        let keep =
            |what| format!("To keep the data there, add {what}, which hides the image's files");
        let keep_or_drop = |top: &Path| {
            format!(
                "{}. If nothing there needs to last, add the Docker parameter volume={} instead",
                keep(pair(&below(top, part), at)),
                at.display()
            )
        };

        let asked = asked_path(volume);
        match Target::parse(asked, Some(&self.mapped)) {
            // That command has no relative sources, and accepts no option that covers a volume.
            _ if asked.starts_with(PREFIX_OF_MESOS_RUN) => {
                let directory = own_directory(&self.work_dir, volume).unwrap_or_default();
                let source = below(&directory, part);
                keep(format!("--volume {}:{}", source.display(), at.display()))
            }
            Ok(Target::Sandbox(path)) => keep_or_drop(path.as_ref()),
            // Nothing may be mounted below a persistent volume that has an absolute path.
            Ok(Target::Image(_)) | Err(_) => {
                let name = Path::new(persistence_id(volume));
                format!(
                    "First change the persistent volume's container_path to '{}', and add {}. {}. \
                     An unprivileged container must have the volume at exactly '{}', so move the \
                     files of the volume's directory '{}' to its top",
                    name.display(),
                    pair(name, asked.as_ref()),
                    keep_or_drop(name),
                    at.display(),
                    part.display()
                )
            }
        }
    }

    /// What is at the relative path `rest` in `mount`, or below it.
    fn data_at(&self, mount: &Mount, rest: &Path) -> Vec<Data> {
        let source = match &mount.origin {
            _ if !mount.is_writable => return Vec::new(),
            Origin::Anonymous | Origin::Memory => return Vec::new(),
            Origin::Named => return vec![Data::Named],
            Origin::Host(source) => source,
        };

        let at = below(&mount.at, rest);
        let views = self.views_of(&below(source, rest), &at, true);
        if views.is_empty() && !source.starts_with(&self.sandbox) {
            return vec![Data::Host(source.clone(), below(source, rest))];
        }

        let data = |view: View<'_>| match view.at == at {
            true => Data::Part(view.root.clone(), view.part),
            false => Data::Around(view.root.volume.clone()),
        };
        let writable = views.into_iter().filter(|view| view.is_writable);
        writable.map(data).collect()
    }

    /// All lasting data, each with its mount.
    pub fn lasting_data(&self) -> Vec<(&Mount, Data)> {
        let mut found = Vec::new();
        for mount in &self.mounts {
            let data = self.data_at(mount, Path::new("")).into_iter();
            found.extend(data.map(|data| (mount, data)));
        }
        found
    }

    /// The writable mounts whose source in the sandbox is the mount point of a host path or of a
    /// driver's volume. That is mounted only in the container, so they get the directory beneath.
    pub fn indirect_mounts(&self) -> Vec<(&Mount, Data)> {
        let behind = |mount: &Mount| {
            let Origin::Host(source) = &mount.origin else {
                return None;
            };
            let seen_at = below(&self.mapped, source.strip_prefix(&self.sandbox).ok()?);
            let other = self.innermost(&seen_at).filter(|other| *other != mount)?;
            let data = self.data_at(other, Path::new("")).pop();
            data.filter(|data| data.persistent_volume().is_none())
        };

        let writable = self.mounts.iter().filter(|mount| mount.is_writable);
        Vec::from_iter(writable.filter_map(|mount| Some((mount, behind(mount)?))))
    }

    /// The lasting data that Docker can mount before a volume at `path`.
    pub fn at_risk(&self, path: &Path) -> Vec<(&Mount, Data)> {
        let mut all = self.lasting_data();
        all.retain(|(mount, _)| may_precede(mount, path));
        all
    }

    /// What an anonymous volume at `path` hides. A path that `links` lacks counts as having none.
    pub fn hidden_by(&self, path: &Path, links: &Links) -> Vec<Data> {
        let real = |path: &Path| links.get(path).map_or(path, PathBuf::as_path).to_owned();
        let earlier = || {
            let mounts = self.mounts.iter();
            mounts.filter(|mount| mount.at != path && may_precede(mount, path))
        };

        // A mount hides the image's links below its path.
        let around = earlier().filter(|mount| path.starts_with(&mount.at));
        let around = around.max_by_key(|mount| mount.at.iter().count());
        let through = |one: &Mount| Some(below(&real(&one.at), path.strip_prefix(&one.at).ok()?));
        let lands = around.and_then(through).unwrap_or_else(|| real(path));

        let mut hidden = Vec::new();
        let around = earlier().filter(|mount| lands.starts_with(real(&mount.at)));
        if let Some(mount) = around.max_by_key(|mount| real(&mount.at).iter().count())
            && let Ok(rest) = lands.strip_prefix(real(&mount.at))
        {
            hidden = self.data_at(mount, rest);
        }

        // Only a link lets a later volume land above a mount.
        let is_covered = |at: PathBuf| at != lands && at.starts_with(&lands);
        for mount in earlier().filter(|mount| is_covered(real(&mount.at))) {
            let data = self.data_at(mount, Path::new("")).into_iter();
            hidden.extend(data.map(|data| match data {
                Data::Part(root, _) => Data::Around(root.volume),
                other => other,
            }));
        }
        hidden
    }
}
