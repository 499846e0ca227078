//! What the guards change in a launch, so that a container is no more than its user.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use guards::Guard;
use launch::container::UNTRUSTED_DIRECTORIES;
use proto::mesos::environment::Variable;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::volume::source::Type;
use proto::mesos::{Environment, Volume};

use crate::files::sandbox;
use crate::host::helper;
use crate::steps::launch_info::variable;

/// For helper programs: the guards that are off, and where they must follow no link.
pub fn variables(config: &ContainerConfig) -> Vec<(String, String)> {
    let mut variables = vec![(guards::VARIABLE.to_owned(), guards::disabled())];
    if Guard::SandboxLinks.is_on() {
        let (outermost, _) = sandbox::split(Path::new(&config.directory));
        variables.push((
            UNTRUSTED_DIRECTORIES.to_owned(),
            format!("{}\n{}", outermost.display(), config.rootfs()),
        ));
    }
    variables
}

/// What the isolators said, confined and then completed by `make`. Blocks.
pub fn apply(
    config: &ContainerConfig,
    launcher_dir: &Path,
    mut isolated: ContainerLaunchInfo,
    make: impl FnOnce(&ContainerConfig, ContainerLaunchInfo) -> ContainerLaunchInfo,
) -> Result<ContainerLaunchInfo, String> {
    for guard in against_setuid(config) {
        let cause = format_args!(
            "Setuid programs give no privileges to '{}' in '{}'",
            config.user(),
            config.directory
        );
        tracing::info!("{}", guard.refusal(cause));
        isolated.no_new_privileges = Some(true);
    }
    let executor_is_root = config.task_info.is_some() && config.rootfs.is_some();
    if !executor_is_root || !helper::knows_guards(&launcher_dir.join("mesos-executor"))? {
        return Ok(make(config, isolated));
    }
    let mut config = config.clone();
    let given = &mut isolated.environment.get_or_insert_default().variables;
    let task_environment = Guard::ExecutorEnvironment
        .is_on()
        .then(|| withhold(&mut config, given));
    given.extend(
        variables(&config)
            .iter()
            .map(|(name, value)| variable(name, value)),
    );
    Ok(ContainerLaunchInfo {
        task_environment,
        ..make(&config, isolated)
    })
}

/// Takes out the task's variables, and its secrets among those `given` by isolators. The executor finds both in the task.
fn withhold(config: &mut ContainerConfig, given: &mut Vec<Variable>) -> Environment {
    let own = config
        .command_info
        .environment
        .take()
        .unwrap_or_default()
        .variables;
    let (secrets, plain): (Vec<_>, Vec<_>) = own.into_iter().partition(|one| one.secret.is_some());
    let secrets: BTreeSet<String> = secrets.into_iter().map(|one| one.name).collect();
    let resolved = given.extract_if(.., |one| secrets.contains(&one.name));
    Environment {
        variables: resolved.chain(plain).collect(),
    }
}

/// Whoever chooses a setuid program, or the libraries and `/etc` that one sees, can become its owner.
pub fn against_setuid(config: &ContainerConfig) -> Vec<Guard> {
    let volumes = config
        .container_info
        .as_ref()
        .map_or(&[][..], |info| &info.volumes);
    let image = config.rootfs.is_some() || volumes.iter().any(|volume| volume.image.is_some());
    let changes_host = |volume: &Volume| {
        let (source, target) = (host_path(volume), Path::new(&volume.container_path));
        source != Some(target)
            && (target.is_absolute() || source.is_some_and(is_of_closed_directory))
    };
    let cases = [
        (Guard::ImageSetuid, image),
        (
            Guard::VolumeSetuid,
            config.rootfs.is_none() && volumes.iter().any(changes_host),
        ),
    ];
    cases
        .into_iter()
        .filter(|(guard, applies)| *applies && guard.is_on() && is_unprivileged(config))
        .map(|(guard, _)| guard)
        .collect()
}

/// Whether the agent switches to a user other than root. Blocks.
pub fn is_unprivileged(config: &ContainerConfig) -> bool {
    config
        .user
        .as_deref()
        .is_some_and(|user| !sandbox::ids(user).is_ok_and(|(uid, _)| uid == 0))
}

/// The source of a HOST_PATH volume. Other types may set `source.host_path` too, but do not mount it.
pub fn host_path(volume: &Volume) -> Option<&Path> {
    let source = volume
        .source
        .as_ref()
        .filter(|source| source.r#type() == Type::HostPath)
        .and_then(|source| source.host_path.as_ref());
    let path = volume
        .host_path
        .as_ref()
        .or(source.map(|source| &source.path));
    path.map(Path::new).filter(|path| path.is_absolute())
}

/// The sources of a container's HOST_PATH volumes.
pub fn host_paths(config: &ContainerConfig) -> impl Iterator<Item = &Path> {
    config
        .container_info
        .iter()
        .flat_map(|info| &info.volumes)
        .filter_map(host_path)
}

/// Whether a path of the host may lead to what users cannot reach by themselves, such as the images of others.
fn is_of_closed_directory(path: &Path) -> bool {
    // Everybody can pass, and nobody but root can redirect the way.
    let open = |above: &Path| {
        above
            .metadata()
            .is_ok_and(|above| above.uid() == 0 && above.mode() & 0o023 == 0o001)
    };
    let all_open = |path: &Path| path.ancestors().skip(1).all(open);
    !(all_open(path) && path.canonicalize().is_ok_and(|real| all_open(&real)))
}
