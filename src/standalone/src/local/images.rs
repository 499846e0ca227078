//! What `--images` needs from the machine, and the agent flags that it stands for.

use std::collections::BTreeMap;

use agent::flags::Host;

use super::LocalError;

const DEFAULT_ISOLATION: &str = "posix/cpu,posix/mem";
const ISOLATORS: [&str; 2] = ["filesystem/linux", "docker/runtime"];
/// The agent downloads and unpacks layers with these.
const PROGRAMS: [&str; 2] = ["curl", "tar"];

/// Names everything that is missing at once.
pub fn check_machine() -> Result<(), LocalError> {
    let mut missing = Vec::new();
    if !nix::unistd::geteuid().is_root() {
        missing.push(r#"root (start it with: sudo "$(command -v mesos-local)" ...)"#.to_owned());
    } else if !Host::detect().linux_launcher_available {
        missing
            .push("writable cgroups in /sys/fs/cgroup (a container must be privileged)".to_owned());
    }
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    for program in PROGRAMS {
        if !std::env::split_paths(&path).any(|directory| directory.join(program).is_file()) {
            missing.push(format!("the program '{program}' on the PATH"));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(LocalError::Images(missing.join(", and ")))
}

/// The flags of the agent with this directory. They add to what the environment sets.
pub fn agent_arguments(
    directory: &str,
    environment: &BTreeMap<String, String>,
) -> Vec<(&'static str, String)> {
    let configured = environment
        .get("MESOS_ISOLATION")
        .map_or(DEFAULT_ISOLATION, String::as_str);
    let mut isolators: Vec<_> = configured
        .split(',')
        .filter(|name| !ISOLATORS.contains(name))
        .collect();
    isolators.extend(ISOLATORS);
    let mut arguments = vec![
        ("image_providers", "docker".to_owned()),
        ("isolation", isolators.join(",")),
    ];
    if !environment.contains_key("MESOS_DOCKER_STORE_DIR") {
        arguments.push(("docker_store_dir", format!("{directory}/images")));
    }
    arguments
}
