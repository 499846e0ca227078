//! `--docker-option`: an option of `docker run` for which no key exists.

use std::fmt;

use super::mounts::normalized;

/// The options that would contradict what Mesos has allocated or what a key says, each group with
/// its remedy. The agent passes `--NAME=VALUE`, so Docker's short names cannot occur.
const REFUSED: [(&[&str], &str); 11] = [
    (&["network", "net"], "use the key 'network'"),
    (
        &["ip", "ip6", "mac-address"],
        "two replicas would have the same address",
    ),
    (&["publish", "publish-all"], "use the key 'publish'"),
    (&["env", "env-file"], "use the key 'env'"),
    (&["user"], "use the key 'user' or 'image-user'"),
    (&["entrypoint"], "use the key 'command'"),
    (&["privileged"], "use the key 'privileged'"),
    (&["pull"], "use the key 'pull'"),
    (&["name"], "the agent finds its containers by their names"),
    (
        &["detach", "restart", "rm", "help"],
        "the agent starts, watches and removes the container",
    ),
    (RESOURCES, "use the keys 'cpus', 'mem' and 'gpus'"),
];

const RESOURCES: &[&str] = &[
    "cgroup-parent",
    "cpu-count",
    "cpu-percent",
    "cpu-period",
    "cpu-quota",
    "cpu-rt-period",
    "cpu-rt-runtime",
    "cpu-shares",
    "cpus",
    "cpuset-cpus",
    "cpuset-mems",
    "gpus",
    "kernel-memory",
    "memory",
    "memory-reservation",
    "memory-swap",
    "oom-kill-disable",
];

#[derive(Clone)]
pub struct DockerOption {
    pub name: String,
    pub value: String,
}

/// What an option mounts.
pub enum Target {
    Path(String),
    /// Those of another container.
    Unknown,
}

impl DockerOption {
    /// A name alone is a switch.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix("--").unwrap_or(text);
        let (name, value) = text.split_once('=').unwrap_or((text, "true"));
        let is_valid = name.len() > 1
            && name.starts_with(|letter: char| letter.is_ascii_lowercase())
            && (name.chars()).all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'));
        if !is_valid {
            return Err("expected NAME=VALUE with Docker's long name, such as shm-size=1g".into());
        }
        if let Some((_, remedy)) = REFUSED.iter().find(|(names, _)| names.contains(&name)) {
            return Err(format!("Docker's --{name} cannot be passed: {remedy}"));
        }

        super::values::fits_exec(text.len() + "--".len())?;
        Ok(Self {
            name: name.to_owned(),
            value: value.to_owned(),
        })
    }

    /// The value of a switch, as Docker reads it.
    pub fn is_on(&self) -> bool {
        ["1", "t", "T", "true", "True", "TRUE"].contains(&self.value.as_str())
    }

    /// Whether Docker's DNS, or a proxy that reads labels, finds a replica by it.
    pub fn identifies(&self) -> bool {
        ["network-alias", "net-alias", "label", "label-file"].contains(&self.name.as_str())
    }

    /// `None` if the option mounts nothing.
    pub fn target(&self) -> Option<Target> {
        let mut parts = self.value.split(':');
        let path = match self.name.as_str() {
            "volume" | "device" => parts.clone().nth(1).or(parts.next()),
            "tmpfs" => parts.next(),
            "mount" => mount_target(&self.value),
            "volumes-from" => None,
            _ => return None,
        };
        // `device` can have permissions in place of its second path.
        let path = path.map(
            |path| match self.name == "device" && !path.starts_with('/') {
                true => self.value.split(':').next().unwrap_or(path),
                false => path,
            },
        );
        let path = path.and_then(|path| normalized(path).ok());
        Some(path.map_or(Target::Unknown, Target::Path))
    }
}

/// Docker reads the value as CSV, and the last target counts.
fn mount_target(value: &str) -> Option<&str> {
    if value.contains('"') {
        return None;
    }
    let mut fields = value.rsplit(',').filter_map(|field| field.split_once('='));
    let is_target = |key: &str| {
        let names = ["target", "dst", "destination"];
        names
            .iter()
            .any(|name| key.trim().eq_ignore_ascii_case(name))
    };
    fields.find(|(key, _)| is_target(key)).map(|(_, path)| path)
}

/// The version of a service depends on this text.
impl fmt::Display for DockerOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}
