//! The settings that a restart of a running daemon would use.
//!
//! If `mesos-init-wrapper` started the daemon, they are in the files under /etc, which may have been edited since. The wrapper itself
//! reads them, so its rules exist once. It is embedded, because the check runs before the package is installed.

mod starter;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use launch::program::{self, Call};
use serde::{Deserialize, Serialize};
use stout::Release;
use stout::flags::{Extension, FilePath};

use super::{Report, disks, extensions, secrets};

const WRAPPER: &str = include_str!("../../../../scripts/packaging/mesos-init-wrapper");
const TIMEOUT: Duration = Duration::from_secs(60);

/// Passes the [`Finding`]s to the check, which runs in the daemon's environment.
const FINDINGS: &str = "PREFLIGHT_FINDINGS";

/// The first release whose wrapper skips a [`Finding::Unread`].
const FIRST_THAT_SKIPS: Release = Release::Own(11);

/// The variables that the wrapper reads, and the prefixes of those that the daemon reads.
const WRAPPER_VARIABLES: [&str; 8] = [
    "CLUSTER",
    "IP",
    "ISOLATION",
    "LOGS",
    "MASTER",
    "PORT",
    "ULIMIT",
    "ZK",
];
const PREFIXES: [&str; 3] = ["MESOS_", "LIBPROCESS_", "SSL_"];

/// A daemon's command line and environment.
pub struct Settings {
    pub command: Vec<String>,
    pub environment: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
enum Finding {
    Fine(String),
    Warning(String),
    NotChecked(String),
    Problem(String),
    /// A setting that only our wrapper tolerates.
    Extension(String),
    /// A file that the RPM of Apache's source ships and does not read.
    Unread(String),
}

fn records(bytes: &[u8]) -> Vec<String> {
    let texts = bytes
        .split(|byte| *byte == 0)
        .filter(|text| !text.is_empty());
    texts
        .map(|text| String::from_utf8_lossy(text).into_owned())
        .collect()
}

fn assignment(text: &str) -> Option<(String, String)> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

fn has_prefix(variable: &str) -> bool {
    PREFIXES.iter().any(|prefix| variable.starts_with(prefix))
}

impl Settings {
    /// Those that the process was started with.
    pub fn of_process(pid: u32) -> io::Result<Settings> {
        let read =
            |file: &str| std::fs::read(format!("/proc/{pid}/{file}")).map(|bytes| records(&bytes));
        Ok(Settings {
            command: read("cmdline")?,
            environment: read("environ")?
                .iter()
                .filter_map(|text| assignment(text))
                .collect(),
        })
    }

    /// Those after a restart, as far as they can be known. `role` is `master` or `agent`. What was found is left for [`tell`].
    pub fn after_restart(self, pid: u32, role: &str) -> Settings {
        let mut findings = Vec::new();
        let inherited = starter::inherited_by_wrapper(pid, role, &self, &mut findings);
        let mut settings =
            match inherited.map(|names| self.ask_wrapper(pid, role, &names, &mut findings)) {
                Some(Ok(next)) => {
                    let store = self.default_store();
                    findings.extend(differences(&self.by_name(), &next.by_name(), &store));
                    findings.extend(self.exposed_password());
                    next
                }
                Some(Err(why)) => {
                    findings.push(Finding::Problem(format!(
                        "the settings under /etc cannot be loaded, so the restart would fail: {why}"
                    )));
                    self
                }
                None => self,
            };
        settings.environment.insert(
            FINDINGS.to_owned(),
            serde_json::to_string(&findings).unwrap_or_default(),
        );
        settings
    }

    fn ask_wrapper(
        &self,
        pid: u32,
        role: &str,
        inherited: &BTreeSet<String>,
        findings: &mut Vec<Finding>,
    ) -> Result<Settings, String> {
        // A variable that was removed from the files must not survive.
        let is_setting = |name: &str| has_prefix(name) || WRAPPER_VARIABLES.contains(&name);
        let variables = self
            .environment
            .iter()
            .filter(|(name, _)| inherited.contains(*name) || !is_setting(name));
        // The wrapper passes an address with a password on only as the flag's variable.
        let renamed = ["ZK", "MASTER"]
            .into_iter()
            .filter(|name| inherited.contains(*name))
            .filter_map(|name| Some((name, self.environment.get(&format!("MESOS_{name}"))?)))
            .filter(|(_, address)| address.contains('@'));
        let mut bash = program::command("/bin/bash");
        bash.args([
            "--norc",
            "-c",
            WRAPPER,
            "mesos-init-wrapper",
            role,
            "--print",
        ])
        .env_clear()
        .envs(renamed)
        .envs(variables)
        .current_dir(format!("/proc/{pid}/cwd"));
        let output = Call::from(bash)
            .timeout(TIMEOUT)
            .run()
            .map_err(|error| format!("mesos-init-wrapper: {error}"))?;
        let mut next = Settings {
            command: self.command[..1].to_vec(),
            environment: BTreeMap::new(),
        };
        let (records, mut last_file) = (records(&output.stdout), "no file");
        for (kind, text) in records.iter().filter_map(|record| record.split_once(' ')) {
            match kind {
                "argument" => next.command.push(text.to_owned()),
                "variable" => next.environment.extend(assignment(text)),
                "unused" => findings.push(Finding::Warning(text.to_owned())),
                "unread" => findings.push(Finding::Unread(text.to_owned())),
                "refusal" => findings.push(Finding::Problem(text.to_owned())),
                "obstacle" => findings.push(obstacle(text)),
                _ => {
                    last_file = text;
                    findings
                        .extend(file_extension(text).map(|found| Finding::Extension(found.text)));
                }
            }
        }
        if !output.status.success() {
            // The shell's own message may quote a line with a secret.
            return Err(format!(
                "mesos-init-wrapper {} after reading {last_file}",
                output.ending()
            ));
        }
        Ok(next)
    }

    /// The wrappers of Apache's packages, and ours up to 0.10.0, pass every setting as an argument.
    fn exposed_password(&self) -> Option<Finding> {
        let text = "every user of this machine can read a password in the running daemon's \
                    arguments. After the restart, change the password, and give its file the mode \
                    0600. See docs/reference/configuration.md#passwords";
        let is_exposed = secrets::hide_arguments(&self.command) != self.command.join(" ");
        is_exposed.then(|| Finding::Warning(text.to_owned()))
    }

    /// The value of a flag, from the command line or its variable.
    pub fn flag(&self, name: &str) -> Option<String> {
        self.by_name().remove(&format!("--{name}"))
    }

    /// Where an agent keeps its images if it has no `--docker_store_dir`.
    fn default_store(&self) -> PathBuf {
        let temporary = self.environment.get("TMPDIR");
        let old = Path::new(temporary.map_or("/tmp", String::as_str)).join("mesos/store/docker");
        let new = self.flag("work_dir");
        let new = new.map(|work_dir| containerizer::provisioner::store_in(work_dir.as_ref()));
        new.filter(|store| disks::has_images(store)).unwrap_or(old)
    }

    /// The values by flag or variable, in a form that can be compared.
    fn by_name(&self) -> BTreeMap<String, String> {
        let variables = self.environment.iter().filter(|(name, _)| has_prefix(name));
        let variables = variables.map(|(name, value)| match name.strip_prefix("MESOS_") {
            Some(flag) => (format!("--{}", flag.to_lowercase()), value.clone()),
            None => (name.clone(), value.clone()),
        });
        let arguments = self.command.iter().skip(1).map(|argument| {
            assignment(argument).unwrap_or_else(|| match argument.strip_prefix("--no-") {
                Some(name) => (format!("--{name}"), "false".to_owned()),
                None => (argument.clone(), "true".to_owned()),
            })
        });
        let mut values: BTreeMap<String, String> = variables.chain(arguments).collect();
        // Apache's wrapper joins their files in directory order.
        for name in ["--attributes", "--resources"] {
            if let Some(value) = values.get_mut(name) {
                let mut parts: Vec<&str> = value.split(';').collect();
                parts.sort_unstable();
                *value = parts.join(";");
            }
        }
        values
    }
}

/// For a file or variable that our wrapper skips.
fn obstacle(origin: &str) -> Finding {
    // The wrapper of Mesosphere's packages skips these too, and Apache's does not.
    if origin.ends_with(".dpkg-dist") || origin.ends_with(".rpmnew") {
        return Finding::Warning(format!(
            "way back: some packages of Apache Mesos do not skip {origin}; remove it"
        ));
    }
    Finding::Extension(format!("does not skip {origin}; remove it"))
}

fn file_extension(path: &str) -> Option<Extension> {
    daemon::extensions::text_file(&FilePath(path.to_owned())).or_else(|| {
        // Other files become arguments, which are trimmed.
        let has_returns =
            path.starts_with("/etc/default/") && std::fs::read(path).ok()?.contains(&b'\r');
        has_returns.then(|| {
            format!("reads the carriage returns in '{path}' as text; save it with LF line ends")
                .into()
        })
    })
}

/// Names each setting that differs, without its values, which may be secrets.
fn differences(
    running: &BTreeMap<String, String>,
    next: &BTreeMap<String, String>,
    default_store: &Path,
) -> Vec<Finding> {
    if running == next {
        return vec![Finding::Fine(
            "the settings under /etc are those of the running daemon".to_owned(),
        )];
    }
    let names: BTreeSet<&String> = running.keys().chain(next.keys()).collect();
    let finding = |name: &String| {
        let change = match (running.get(name), next.get(name)) {
            (old, new) if old == new => return None,
            (None, Some(new))
                if name == "--docker_store_dir" && disks::has_images(default_store) =>
            {
                return Some(Finding::Warning(format!(
                    "the restart would move the image store to {new}, so the agent would pull its \
                     images again. An image that has left its registry would no longer start"
                )));
            }
            // That is the default, which the wrapper of earlier releases had to set.
            (Some(old), None) if name == "--agent_proxy" && old == "false" => return None,
            (None, Some(new)) if new.starts_with("/var/cache/mesos/") => {
                return Some(Finding::Fine(format!(
                    "the restart would set {name} to {new}, in the package's cache directory"
                )));
            }
            (None, _) => "add",
            (_, None) => "remove",
            _ => "change",
        };
        Some(Finding::Warning(format!(
            "the restart would {change} {name}: the checks use the settings under /etc"
        )))
    };
    names.into_iter().filter_map(finding).collect()
}

/// Reports what [`Settings::after_restart`] found before this process was started.
pub fn tell(target: Option<Release>, report: &mut Report) {
    let json = std::env::var(FINDINGS).unwrap_or_default();
    for finding in serde_json::from_str::<Vec<Finding>>(&json).unwrap_or_default() {
        match finding {
            Finding::Fine(text) => report.fine(text),
            Finding::Warning(text) => report.warn(text),
            Finding::NotChecked(text) => report.not_checked(text),
            Finding::Problem(text) => report.problem(text),
            Finding::Extension(text) => extensions::tell("settings", &text.into(), target, report),
            Finding::Unread(file) => tell_unread(&file, target, report),
        }
    }
}

fn tell_unread(file: &str, target: Option<Release>, report: &mut Report) {
    match target.filter(|target| target.is_own() && *target < FIRST_THAT_SKIPS) {
        Some(target) => report.problem(format!(
            "rollback: {} reads {file}, which this agent does not use and which can change its \
             work directory or its master: remove the file",
            target.name()
        )),
        None => report.fine(format!("{file} is not used, as with Apache's RPM")),
    }
}
