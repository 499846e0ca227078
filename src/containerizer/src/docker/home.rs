//! The home directory of one `docker pull`, with the credentials that the task has fetched, or else the agent's.
//!
//! They are always written as `.docker/config.json`: docker 23 and later read no `.dockercfg`. The sandbox itself is no
//! home for a program of root, since docker and its helpers run what they find there.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use guards::{Guard, Held};
use proto::json::{Json, Value};

use images::credentials::is_old_format;

const CONFIG: &str = ".docker/config.json";
const LARGEST: u64 = 1 << 20;
/// What a task may tell docker.
const FROM_TASKS: [&str; 4] = ["auths", "credsStore", "credHelpers", "HttpHeaders"];

type Config = BTreeMap<String, Value>;

/// Removed when it is dropped.
pub struct Home {
    path: PathBuf,
    sandbox: PathBuf,
    has_credentials: bool,
}

fn parse(text: &[u8]) -> Result<Config, String> {
    match stout::flags::json::parse_secret(&stout::text::decode_lossy(text))? {
        Value::Object(config) if is_old_format(&config) => {
            Ok([("auths".to_owned(), Value::Object(config))].into())
        }
        Value::Object(config) => Ok(config),
        _ => Err("it is not a JSON object".to_owned()),
    }
}

/// A file that cannot be used is logged and skipped: the image may be public.
fn fetched(sandbox: &Path, name: &str) -> Option<Config> {
    let mut text = Vec::new();
    let parsed = match Held::trusted(sandbox).and_then(|held| {
        held.follow(name)?
            .read()?
            .take(LARGEST)
            .read_to_end(&mut text)
    }) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => Err(stout::strerror(&error)),
        Ok(_) => parse(&text),
    };
    let ignore = |error| {
        tracing::warn!(
            "Ignoring the docker config file '{}': {error}",
            sandbox.join(name).display()
        )
    };
    let mut config = parsed.map_err(ignore).ok()?;
    config.retain(|name, _| FROM_TASKS.contains(&name.as_str()) || !Guard::DockerHome.is_on());
    Some(config)
}

/// The prefix of the names of one agent's home directories.
pub fn prefix(work_dir: &Path) -> String {
    format!(
        "mesos-docker-{:08x}-",
        crc32c::crc32c(work_dir.as_os_str().as_encoded_bytes())
    )
}

/// Removes the credentials of pulls that a restart interrupted. Blocks.
pub fn remove_leftovers(work_dir: &Path) -> io::Result<()> {
    let (prefix, directory) = (prefix(work_dir), std::env::temp_dir());
    for entry in std::fs::read_dir(&directory)?.flatten() {
        if entry.file_name().to_string_lossy().starts_with(&prefix)
            && entry.metadata()?.uid() == nix::unistd::geteuid().as_raw()
        {
            Held::trusted(&directory)?.remove_all(entry.file_name())?;
        }
    }
    Ok(())
}

impl Home {
    /// `agents` is the text of `--docker_config`.
    pub fn new(prefix: &str, sandbox: &Path, agents: Option<&str>) -> Result<Home, String> {
        let agents = agents.map(|text| parse(text.as_bytes())).transpose()?;
        let config = fetched(sandbox, CONFIG)
            .or_else(|| fetched(sandbox, ".dockercfg"))
            .or(agents);
        Home::write(prefix, sandbox, config).map_err(|error| {
            format!(
                "Failed to write docker config file: {}",
                stout::strerror(&error)
            )
        })
    }

    fn write(prefix: &str, sandbox: &Path, config: Option<Config>) -> io::Result<Home> {
        let path = nix::unistd::mkdtemp(&std::env::temp_dir().join(format!("{prefix}XXXXXX")))?;
        let home = Home {
            path,
            sandbox: sandbox.to_owned(),
            has_credentials: config.is_some(),
        };
        let mut text = String::new();
        Value::Object(config.unwrap_or_default()).write(&mut text);
        let held = Held::trusted(&home.path)?;
        held.make_directories(".docker")?;
        held.create(CONFIG, 0o600)?.write_all(text.as_bytes())?;
        Ok(home)
    }

    /// Names the guard in the error of a pull, if the task has fetched files that docker or a credential helper may have needed.
    pub fn explain(&self, error: String) -> String {
        let is_hidden =
            |entry: std::fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(b".");
        if !Guard::DockerHome.is_on()
            || !self
                .sandbox
                .read_dir()
                .is_ok_and(|entries| entries.flatten().any(is_hidden))
        {
            return error;
        }
        let note = Guard::DockerHome.note("docker got only registry credentials from the sandbox, which is not its home directory");
        format!("{error}; {note}")
    }

    /// Sets the command's variables. Without credentials here, a `DOCKER_CONFIG` of the agent counts.
    pub fn give_to(&self, command: &mut Command) {
        command.env(
            "HOME",
            if Guard::DockerHome.is_on() {
                &self.path
            } else {
                &self.sandbox
            },
        );
        if self.has_credentials {
            command.env("DOCKER_CONFIG", self.path.join(".docker"));
        }
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_of_the_task_go_before_those_of_the_agent() {
        let scratch = Home::write("mesos-docker-", Path::new(""), None).unwrap();
        let sandbox = scratch.path.join("sandbox");
        std::fs::create_dir_all(sandbox.join(".docker")).unwrap();
        let written = || {
            let home = Home::new("mesos-docker-", &sandbox, Some(r#"{"agent":{}}"#)).unwrap();
            std::fs::read_to_string(home.path.join(CONFIG)).unwrap()
        };
        std::os::unix::fs::symlink(scratch.path.join(CONFIG), sandbox.join(CONFIG)).unwrap();
        assert_eq!(written(), r#"{"auths":{"agent":{}}}"#, "no link leads out");
        std::fs::write(sandbox.join(".dockercfg"), "\u{feff}{\"task\":{}}\r\n").unwrap();
        assert_eq!(written(), r#"{"auths":{"task":{}}}"#);
        std::fs::write(
            sandbox.join(".dockercfg"),
            r#"{"auths":{},"cliPluginsExtraDirs":["x"]}"#,
        )
        .unwrap();
        assert_eq!(written(), r#"{"auths":{}}"#);
    }
}
