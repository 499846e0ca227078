//! The program `mesos-preflight`: would a master or an agent of this build start here, in the place of the one that runs?
//!
//! It reads flags and environment as the daemon would, what an earlier daemon left on disk, and who leads. It changes
//! nothing.
//!
//! [`flags`] asks the daemon what is wrong with them, all of it and not only the first; [`master`] and [`agent`] look at
//! what each needs; [`peers`] asks who serves an address; [`libraries`] finds who needs what else Apache
//! Mesos installed, [`extensions`] the settings that it would not accept. What it prints has no [`secrets`] in it.
//! [`upgrade`] and [`rollback`] have the rules for each older release. [`tasks`] names those that a restart would end.
//! [`mounts`] names hidden disks. [`tls`] tries handshakes. [`access_files`] checks credentials
//! for a rollback, and [`volumes`] and [`linked_work_dir`] the persistent volumes.
//! [`required_mounts`] checks what the systemd units would mount, [`disks`] the collection of
//! sandboxes and images, and [`guard_notes`] the next launch of each container.

mod access_files;
mod added_routes;
mod agent;
mod checkpoints;
mod disks;
mod docker_secrets;
mod executors;
mod extensions;
mod fetcher;
mod flags;
mod forks;
mod guard_notes;
mod libraries;
mod linked_work_dir;
mod master;
mod mounts;
mod passwords;
mod peers;
mod required_mounts;
mod rollback;
mod secrets;
mod services_unit;
mod settings;
mod systemd;
mod tasks;
mod tls;
pub(crate) mod upgrade;
mod volumes;

use std::cell::{Cell, RefCell};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use settings::Settings;
use stout::Release;

const USAGE: &str = "\
Usage: mesos-preflight [-o json] [--rollback-to=RELEASE] PID
       mesos-preflight [-o json] [--rollback-to=RELEASE] master|agent [FLAGS]
       mesos-preflight --fstab

Checks whether this release's mesos-master or mesos-agent would start on this machine. Changes nothing.

With a PID, uses the flags, environment and working directory of that running master or agent.
If mesos-init-wrapper started it, uses the current settings under /etc, and names those that differ.
Otherwise, uses FLAGS and the MESOS_* environment variables as the daemon would.

A running daemon of Mesos in Rust must be of release 0.10.0 or later.

For an agent, it names the tasks that the restart would end. Tasks of frameworks without checkpointing are warnings.

With TLS, it tries handshakes as a server and with the daemon's peers, including executors.

A check that could not be made is a warning that starts with 'not checked'. It does not change the exit status.

With -o json or --output=json, it prints one JSON object.

With --rollback-to, such as --rollback-to=1.7, it also reports what keeps that release of Apache Mesos (1.4 to 1.11)
or of Mesos in Rust (0.10 or later) from taking over from this release.
The rules are those of its last patch release.

With --fstab, it checks only whether the packages' systemd units would mount an unused entry of
/etc/fstab over data, or need a missing disk. It prints nothing if they would not.

Exit status: 0 if it would start, 1 if there are problems, 2 if the check could not be run.
";

const ROLLBACK_TO: &str = "--rollback-to=";

/// Starts the warning about a check that was not made.
const NOT_CHECKED: &str = "not checked: ";

/// What was found, in order.
#[derive(Debug, Default)]
struct Report {
    problems: Vec<String>,
    /// What none of its texts may show.
    secrets: secrets::Redaction,
    /// With `-o json`, the lines so far with their kinds. Otherwise they are printed at once.
    json: Option<RefCell<Vec<(String, String)>>>,
    ending_tasks: Vec<tasks::Ending>,
    /// How many checks were not made.
    skipped: Cell<usize>,
    /// How many warnings concern a rollback.
    rollback_warnings: Cell<usize>,
    tasks_with_volume_warnings: usize,
}

impl Report {
    fn fine(&self, text: impl std::fmt::Display) {
        self.line("ok      ", &text.to_string());
    }

    fn warn(&self, text: impl std::fmt::Display) {
        let text = text.to_string();
        let of_rollback = usize::from(text.starts_with("rollback: "));
        self.rollback_warnings.update(|count| count + of_rollback);
        self.line("warning ", &text);
    }

    /// `what` names the check, and says why it was not made.
    fn not_checked(&self, what: impl std::fmt::Display) {
        self.skipped.set(self.skipped.get() + 1);
        self.warn(format!("{NOT_CHECKED}{what}"));
    }

    /// Each is told once, however many find it.
    fn problem(&mut self, text: impl std::fmt::Display) {
        let text = text.to_string();
        if !self.problems.contains(&text) {
            self.line("PROBLEM ", &text);
            self.problems.push(text);
        }
    }

    fn line(&self, kind: &str, text: &str) {
        let shown = self.secrets.apply(text);
        match &self.json {
            Some(lines) => {
                let line = (kind.trim_end().to_owned(), secrets::hide(&shown));
                lines.borrow_mut().push(line);
            }
            None => say(&format!("{kind} {shown}")),
        }
    }

    /// The whole output of `-o json`; `None` without that option.
    fn to_json(&self, daemon: &str, rollback_to: Option<Release>) -> Option<serde_json::Value> {
        let lines = self.json.as_ref()?.borrow();
        let texts = |wanted: &str| -> Vec<&String> {
            let found = lines.iter().filter(|(kind, _)| kind == wanted);
            found.map(|(_, text)| text).collect()
        };
        let warnings = texts("warning");
        let not_checked: Vec<&str> = warnings
            .iter()
            .filter_map(|text| text.strip_prefix(NOT_CHECKED))
            .collect();

        Some(serde_json::json!({
            "daemon": daemon,
            "rollback_to": rollback_to.map(|release| release.to_string()),
            "ok": self.problems.is_empty(),
            "problems": texts("PROBLEM"),
            "warnings": warnings,
            "not_checked": not_checked,
            "passed": texts("ok"),
            "ending_tasks": self.ending_tasks,
        }))
    }
}

/// Prints a line; whoever reads may have seen enough.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{}", secrets::hide(text));
}

/// Runs the program.
pub fn main() -> ExitCode {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let mut arguments: Vec<String> = std::env::args_os().map(text).collect();
    if arguments.get(1..).is_some_and(|rest| rest == ["--fstab"]) {
        return check_fstab();
    }
    let rollback_to = match take_rollback_target(&mut arguments) {
        Ok(target) => target,
        Err(text) => {
            logging::errln!("{text}\n");
            return usage();
        }
    };
    let Some(is_json) = take_format(&mut arguments) else {
        logging::errln!("The output format must be json or table\n");
        return usage();
    };
    let Some(what) = arguments.get(1).cloned() else {
        return usage();
    };
    if let Ok(pid) = what.parse::<u32>() {
        let error = become_like(pid, rollback_to, is_json)
            .unwrap_or_else(|error| format!("process {pid}: {}", stout::strerror(&error)));
        logging::errln!("{error}");
        return ExitCode::from(2);
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            logging::errln!("{}", stout::strerror(&error));
            return ExitCode::from(2);
        }
    };
    let mut argv = vec![format!("mesos-{what}")];
    argv.extend(arguments.into_iter().skip(2));
    let mut report = Report {
        secrets: secrets::redaction(&argv, &flags::environment()),
        json: is_json.then(RefCell::default),
        ..Report::default()
    };
    settings::tell(rollback_to, &mut report);
    let given = flags::given(&argv);
    if let Some(target) = rollback_to {
        rollback::check_release(target, &mut report);
        services_unit::check_rollback(target, &report);
    }
    upgrade::check_credentials(&given, &mut report);
    access_files::check(&given, rollback_to, &mut report);
    match argv[0].as_str() {
        "mesos-master" => runtime.block_on(master::check(argv, rollback_to, &mut report)),
        "mesos-agent" => runtime.block_on(agent::check(argv, rollback_to, &mut report)),
        _ => return usage(),
    }
    libraries::check(&report);
    runtime.shutdown_background();
    match report.to_json(&what, rollback_to) {
        Some(json) => {
            let _ = writeln!(std::io::stdout(), "{json:#}");
            ExitCode::from(u8::from(!report.problems.is_empty()))
        }
        None => conclude(&report, rollback_to),
    }
}

/// The packages run this when they are installed.
fn check_fstab() -> ExitCode {
    let mut report = Report::default();
    if let Err(error) = required_mounts::check_fstab(&mut report) {
        logging::errln!(
            "The mount table cannot be read: {}",
            stout::strerror(&error)
        );
        return ExitCode::from(2);
    }
    ExitCode::from(u8::from(!report.problems.is_empty()))
}

/// Prints the verdict.
fn conclude(report: &Report, rollback_to: Option<Release>) -> ExitCode {
    match report.problems.len() {
        0 => {
            say("\nIt would start here.");
            if !report.ending_tasks.is_empty() {
                say("The restart would end tasks: see the warnings.");
            }
            if let count @ 1.. = report.tasks_with_volume_warnings {
                say(&format!(
                    "{count} task(s) need your attention before their next launch: see the \
                     warnings about their volumes."
                ));
            }
            match (
                rollback_to.map(Release::name),
                report.rollback_warnings.get(),
            ) {
                (Some(target), 0) => {
                    say(&format!("No obstacle to a rollback to {target} was found."))
                }
                (Some(target), count) => say(&format!(
                    "Before a rollback to {target}, act on the {count} warning(s) marked \
                     'rollback:'."
                )),
                (None, _) => {}
            }
            if let count @ 1.. = report.skipped.get() {
                say(&format!(
                    "{count} check(s) were not made: see the warnings."
                ));
            }
            ExitCode::SUCCESS
        }
        count if rollback_to.is_some() => {
            say(&format!(
                "\nStarting it here or rolling back would fail, or would lose tasks or data: {count} problem(s)."
            ));
            ExitCode::FAILURE
        }
        count => {
            say(&format!(
                "\nIt would not start here, or starting it would lose tasks or data: {count} problem(s)."
            ));
            ExitCode::FAILURE
        }
    }
}

/// The minor number of this release, which is the target of a rollback between its patch releases.
fn own_minor() -> u32 {
    stout::Version::parse(logging::version::RELEASE).map_or(0, |release| release.minor)
}

/// Removes `--rollback-to=RELEASE` from the arguments. The error says what is supported.
fn take_rollback_target(arguments: &mut Vec<String>) -> Result<Option<Release>, String> {
    let Some(at) = arguments
        .iter()
        .position(|argument| argument.starts_with(ROLLBACK_TO))
    else {
        return Ok(None);
    };
    let argument = arguments.remove(at);
    let (oldest, newest) = (Release::OLDEST_OWN, Release::Own(own_minor()));
    let version = stout::Version::parse(&argument[ROLLBACK_TO.len()..]);
    let target = version.ok().and_then(|version| match version.major {
        0 => Some(Release::Own(version.minor)),
        1 => Some(Release::Apache(version.minor)),
        _ => None,
    });

    match target {
        Some(target) if (Release::OLDEST..=Release::CURRENT).contains(&target) => Ok(Some(target)),
        Some(target) if (oldest..=newest).contains(&target) => Ok(Some(target)),
        Some(target) if target.is_own() && target < oldest => Err(format!(
            "This release does not roll back to {}. Roll back to {oldest}.0 first, and go on from \
             there by the manual of {oldest}.0",
            target.name()
        )),
        _ => Err(format!(
            "{ROLLBACK_TO} needs a release of Apache Mesos from {} to {}, or of Mesos in Rust from \
             {oldest} up to this one",
            Release::OLDEST,
            Release::CURRENT
        )),
    }
}

/// Removes `-o FORMAT` in its usual spellings, and returns whether that is JSON. `None` for an unknown format.
fn take_format(arguments: &mut Vec<String>) -> Option<bool> {
    let is_option = |argument: &String| {
        argument.starts_with("-o") || argument == "--output" || argument.starts_with("--output=")
    };
    let Some(at) = arguments.iter().position(is_option) else {
        return Some(false);
    };
    let option = arguments.remove(at);
    let attached = option.strip_prefix("--output").unwrap_or(&option[2..]);
    let format = match attached {
        "" if at < arguments.len() => arguments.remove(at),
        _ => attached.trim_start_matches('=').to_owned(),
    };
    ["json", "table"]
        .contains(&format.as_str())
        .then(|| format == "json")
}

fn usage() -> ExitCode {
    logging::errln!("{}", USAGE.trim_end());
    ExitCode::from(2)
}

/// Starts this program anew with the settings and working directory of a daemon's restart. Returns only if that fails.
fn become_like(pid: u32, rollback_to: Option<Release>, is_json: bool) -> std::io::Result<String> {
    let running = Settings::of_process(pid)?;
    // libtool's wrapper of a build directory has a prefix, old packages the old name.
    let program = running
        .command
        .first()
        .map(|path| path.rsplit('/').next().unwrap_or(path))
        .unwrap_or_default();
    let what = match program.strip_prefix("lt-").unwrap_or(program) {
        "mesos-master" => "master",
        "mesos-agent" | "mesos-slave" => "agent",
        _ => {
            return Ok(format!(
                "process {pid} is '{program}', neither a master nor an agent"
            ));
        }
    };
    let Settings {
        command,
        environment,
    } = running.after_restart(pid, what);
    if !is_json {
        say(&format!("{}\n", secrets::hide_arguments(&command)));
    }
    let error = Command::new(std::env::current_exe()?)
        .args(rollback_to.map(|release| format!("{ROLLBACK_TO}{release}")))
        .arg(if is_json { "-ojson" } else { "-otable" })
        .arg(what)
        .args(&command[1..])
        .env_clear()
        .envs(environment)
        .current_dir(format!("/proc/{pid}/cwd"))
        .exec();
    Err(error)
}
