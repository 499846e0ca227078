//! What the agent offers: `--resources` with what is detected, and `--attributes`.

use std::path::Path;

use containerizer::gpu::Inventory;
use containerizer::{Machine, detect};
use proto::mesos::resource::disk_info::Source;
use proto::mesos::resource::disk_info::source::Type;
use proto::mesos::{Attribute, Resource};
use resources::Attributes;

use super::error::{ErrorKind, Errors, PlanError};
use super::selection::Selection;
use super::{gpus, hexadecimal};
use crate::flags::AgentFlags;

/// Before hooks change it.
pub(super) struct Offer {
    pub resources: Vec<Resource>,
    pub attributes: Vec<Attribute>,
    /// The GPUs that the agent manages.
    pub gpus: Option<Inventory>,
}

pub(super) fn plan(
    flags: &AgentFlags,
    selection: &Selection,
    work_dir: &str,
    machine: &Machine,
    errors: &mut Errors,
) -> Option<Offer> {
    let found = configured(flags, work_dir.as_ref(), machine)
        .and_then(|configured| gpus::complete(flags, selection, configured, machine));
    let found = errors.keep(found.map_err(|error| {
        PlanError::new(
            error.kind(),
            format!("Failed to determine agent resources: {error}"),
        )
    }));
    let found = found.filter(|(resources, _)| {
        errors
            .keep(sources(resources).try_for_each(|source| check_disk(source, machine)))
            .is_some()
    });
    let attributes = flags
        .resources
        .attributes
        .as_deref()
        .map(Attributes::parse)
        .transpose();
    let attributes = errors.keep(attributes.map_err(PlanError::flag))?;
    let (resources, gpus) = found?;
    Some(Offer {
        resources,
        attributes: attributes
            .map(|attributes| attributes.to_proto())
            .unwrap_or_default(),
        gpus,
    })
}

fn configured(
    flags: &AgentFlags,
    work_dir: &Path,
    machine: &Machine,
) -> Result<Vec<Resource>, PlanError> {
    let text = flags.resources.resources.as_deref().unwrap_or_default();
    let read =
        |text: &str| detect::resources(text, &flags.resources.default_role, machine, work_dir);
    let earlier = |error| {
        hexadecimal::as_checkpointed(text, work_dir, machine).map_or(Err(error), |text| read(&text))
    };
    read(text).or_else(earlier).map_err(|error| {
        let error = resources::surprises::with_remedy(error, text);
        let error = stout::flags::json::with_place::<Resource>(error, text);
        PlanError::flag(stout::flags::json::mistake(text).map_or(error, |mistake| {
            format!("--resources is not valid JSON: {mistake}")
        }))
    })
}

fn sources(resources: &[Resource]) -> impl Iterator<Item = &Source> {
    resources
        .iter()
        .filter_map(|resource| resource.disk.as_ref()?.source.as_ref())
}

/// The directories of the PATH disks.
pub(super) fn path_disks(resources: &[Resource]) -> impl Iterator<Item = &str> {
    sources(resources).filter_map(|source| source.path.as_ref()?.root.as_deref())
}

/// A PATH disk needs a directory that can be created, and a MOUNT disk a mount point. Other sources are not supported.
fn check_disk(source: &Source, machine: &Machine) -> Result<(), PlanError> {
    match source.r#type() {
        Type::Path => {
            let root = source.path.as_ref().and_then(|path| path.root.as_deref());
            let root =
                root.ok_or_else(|| PlanError::flag("PATH disk root directory is not specified"))?;
            match machine
                .is_local()
                .then(|| daemon::plan::cannot_make(root.as_ref()))
                .flatten()
            {
                Some(why) => Err(PlanError::file(format!(
                    "Failed to create DiskInfo path directory '{root}': {why}"
                ))),
                None => Ok(()),
            }
        }
        Type::Mount => {
            let root = source
                .mount
                .as_ref()
                .and_then(|mount| mount.root.as_deref());
            let root =
                root.ok_or_else(|| PlanError::flag("MOUNT disk root directory is not specified"))?;
            if machine.is_local() {
                check_mount(root)
            } else {
                Ok(())
            }
        }
        Type::Block | Type::Raw | Type::Unknown => {
            Err(PlanError::flag("Unsupported 'DiskInfo.Source.Type'"))
        }
    }
}

fn check_mount(root: &str) -> Result<(), PlanError> {
    let real = Path::new(root).canonicalize();
    let real = real.map_err(|_| {
        PlanError::file(format!(
            "Failed to determine `realpath` for DiskInfo mount with path '{root}': no such path"
        ))
    })?;
    let unreadable = |error| {
        PlanError::new(
            ErrorKind::Machine,
            format!("Failed to open mount table: {}", stout::strerror(&error)),
        )
    };
    if !linux::mounts::table()
        .map_err(unreadable)?
        .iter()
        .any(|mount| mount.target == real)
    {
        return Err(PlanError::file(format!(
            "Failed to find mount '{}' in /proc/mounts",
            real.display()
        )));
    }
    Ok(())
}
