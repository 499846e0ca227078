//! The command line of `mesos run`. The task options come from [`KEYS`], and yield a [`Definition`].

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches};
use service_core::Definition;
use service_core::definition::keys::{BareName, COMMAND, Form, KEYS, Key};
use service_core::definition::{Builder, Given, Invalid, Spelling, values};

use super::{config_files, directory};
use crate::mesos::Failure;

pub const EPILOGUE: &str = "\
Example: mesos run -- echo hello

A service:
  mesos run --name web --replicas 3 --image busybox --port --health-tcp \\
      -- sh -c 'exec httpd -f -p $PORT'

With Docker, and a fixed port in the container:
  mesos run --name web --replicas 3 --containerizer docker --image nginx:1.27 \\
      --publish 80 --health-http /

With a volume of 'mesos volume create':
  mesos run --name db --replicas 1 --role db --on node1 --image redis:7 \\
      --volume db-data:/data

All services of a file or directory:
  mesos run --file services.toml

One command with the image, variables and files of such a service:
  mesos run --from services.toml --service web --time-limit 10m -- ./migrate

Without --replicas, it prints the task's output and returns its exit status,
or 125 if the task has none. Ctrl-C kills the task.

With --replicas, Ctrl-C leaves the replicas running, and the same command
takes them over again. To change their options, add --update.
'mesos framework teardown NAME' ends them.";

const HEALTH: &str = "Health check";
const FILES: &str = "Services in files";
const FILE_OPTIONS: [&str; 3] = ["file", "election", "control"];

#[derive(clap::Args)]
#[group(skip)]
#[command(override_usage = "mesos run [OPTIONS] -- [COMMAND]...\n       mesos run --file PATH")]
#[command(mut_args = exclude_files)]
pub struct Arguments {
    /// Name of the task or service [default: the program's]
    #[arg(long, value_parser = values::name)]
    name: Option<String>,
    #[command(flatten)]
    task: TaskOptions,
    /// Replace replicas that have other options
    #[arg(long, requires = "replicas")]
    pub update: bool,
    /// Take the service over from a process that still seems connected
    #[arg(long, requires = "replicas")]
    pub force: bool,
    /// Also print the task's states and the executor's log
    #[arg(long, conflicts_with = "replicas")]
    pub verbose: bool,
    /// Run one task with the image, variables and files of a service in this file or directory
    #[arg(long, value_name = "PATH", requires = "service", help_heading = FILES)]
    #[arg(conflicts_with = "replicas")]
    from: Option<PathBuf>,
    /// The service of --from
    #[arg(long, value_name = "NAME", requires = "from", help_heading = FILES)]
    service: Option<String>,
    /// Leave out that service's persistent volumes
    #[arg(long, requires = "from", help_heading = FILES)]
    no_persistent_volumes: bool,
    /// Run the command in place of the entrypoint, although that service has 'args'
    #[arg(long, requires = "from", conflicts_with = "args", help_heading = FILES)]
    no_args: bool,
    /// Run all services of this TOML file or directory. SIGHUP reloads it
    #[arg(long, value_name = "PATH", help_heading = FILES)]
    pub file: Option<PathBuf>,
    /// Run them only while elected at this zk:// URL, or at the URL in this file://
    #[arg(long, value_name = "URL", requires = "file", help_heading = FILES)]
    pub election: Option<String>,
    /// Create this socket for 'mesos service reload'
    #[arg(long, value_name = "SOCKET", requires = "file", help_heading = FILES)]
    pub control: Option<PathBuf>,
}

/// Each task option that was given, with its value if it has one.
struct TaskOptions(Vec<(&'static Key, Option<String>)>);

/// With `--file`, only the files describe services.
fn exclude_files(option: Arg) -> Arg {
    if FILE_OPTIONS.contains(&option.get_id().as_str()) {
        option
    } else {
        option.conflicts_with_all(FILE_OPTIONS)
    }
}

impl Arguments {
    /// The definition that `--from` and `--service` name.
    pub fn service(&self) -> Result<Option<Definition>, Failure> {
        let (Some(path), Some(name)) = (&self.from, &self.service) else {
            return Ok(None);
        };
        let mut service = directory::load_named(path, std::slice::from_ref(name))?.remove(name);
        if let Some(service) = service.as_mut().filter(|_| self.no_persistent_volumes) {
            (service.volume).retain(|mount| mount.persistence_id().is_none());
        }
        Ok(service)
    }

    /// `words` is the whole command line.
    pub fn definition(
        &self,
        words: &[OsString],
        service: Option<&Definition>,
    ) -> Result<Definition, Failure> {
        self.check_separator(words)?;
        let mut builder = match service {
            Some(job) if self.runs_own_command(job) => Builder::run_of(job, self.name.as_deref()),
            // The image's own command would start a second server, beside the replicas.
            Some(_) if self.command_length() == 0 => {
                return Err(Failure::new("--from needs a COMMAND after --"));
            }
            Some(service) => Builder::like(service, self.name.as_deref()),
            None => Builder::new(self.name.as_deref(), Spelling::CommandLine),
        };
        let mut given = self.task.0.iter();
        let filled = given.try_for_each(|(key, word)| set(&mut builder, key, word.as_deref()));

        let definition = filled
            .and_then(|()| builder.finish_with(&config_files::read))
            .map_err(|invalid| match invalid {
                Invalid::Incomplete(_) => Failure::new(format!("'mesos run' {invalid}")),
                _ => Failure::new(invalid.to_string()),
            })?;
        if let Some(service) = service {
            self.check_entrypoint(&definition, service)?;
        }
        Ok(definition)
    }

    /// An entrypoint may drop root's privileges, or be the server. Neither default is safe.
    fn check_entrypoint(&self, job: &Definition, service: &Definition) -> Result<(), Failure> {
        let has_arguments = service.program().is_none() && !service.command.is_empty();
        match (job.program(), self.no_args) {
            (Some(_), false) if service.args || has_arguments => Err(Failure::new(format!(
                "Service {} passes its command to the image's entrypoint. Add --args to do the \
                 same, or --no-args to run the command without the entrypoint",
                service.name
            ))),
            (None, true) => Err(Failure::new("With --no-args, COMMAND must name a program")),
            _ => Ok(()),
        }
    }

    /// Whether it asks for one more run of the job of `--from`.
    pub fn runs_own_command(&self, service: &Definition) -> bool {
        service.is_job() && self.command_length() == 0
    }

    fn command_length(&self) -> usize {
        let words = self.task.0.iter();
        words.filter(|(key, _)| key.name == COMMAND).count()
    }

    /// Otherwise `mesos run nginx --image nginx` would run the agent's own nginx.
    fn check_separator(&self, words: &[OsString]) -> Result<(), Failure> {
        let length = self.command_length();
        let before_command = words.iter().rev().nth(length);
        if length > 0 && before_command.is_none_or(|word| word != "--") {
            return Err(Failure::new(
                "Put the options first, and -- before the command: mesos run [--image IMAGE] -- COMMAND",
            ));
        }
        Ok(())
    }

    /// Whether `--port` is given more than once in `words`, the whole command line.
    pub fn repeats_port(words: &[OsString]) -> bool {
        let options = words.iter().take_while(|word| *word != "--");
        let names = options.filter_map(|word| word.to_str()?.split('=').next());
        names.filter(|name| *name == "--port").count() > 1
    }
}

fn set(builder: &mut Builder, key: &'static Key, word: Option<&str>) -> Result<(), Invalid> {
    let (Form::Table(_, bare), Some(word)) = (key.form, word) else {
        return builder.set(key, word.map_or(Given::On, Given::Text));
    };
    match (word.split_once('='), bare) {
        (Some((name, value)), _) => builder.set(key, Given::Entry(name, value)),
        (None, BareName::Empty) => builder.set(key, Given::Entry(word, "")),
        (None, BareName::Inherited) => match std::env::var(word) {
            Ok(value) => builder.set(key, Given::Entry(word, &value)),
            Err(_) => Err(Invalid::Value(
                "expected NAME=VALUE, or the name of a variable that is set here".to_owned(),
            )),
        },
    }
}

fn option(key: &'static Key) -> Arg {
    let option = Arg::new(key.name).help(key.help).short(key.short);
    let option = match key.name {
        COMMAND => option.trailing_var_arg(true).num_args(1..),
        name if name.starts_with("health-") => option.long(name).help_heading(HEALTH),
        name => option.long(name),
    };
    let option = match key.form {
        Form::Switch(_) => return option.action(ArgAction::SetTrue),
        Form::Single(_) => option.default_value(key.default),
        Form::Optional(_) => option.num_args(0..=1),
        Form::List(_) | Form::Table(..) => option.action(ArgAction::Append),
    };

    // Each value is tried here, so that clap's error names its option.
    let check = move |word: &str| {
        let mut scratch = Builder::new(None, Spelling::CommandLine);
        set(&mut scratch, key, Some(word)).map(|()| word.to_owned())
    };
    let option = option.value_name(key.value_name);
    match key.choices {
        [] => option.value_parser(check),
        choices => option.value_parser(PossibleValuesParser::new(choices)),
    }
}

impl clap::Args for TaskOptions {
    fn augment_args(command: clap::Command) -> clap::Command {
        command.args(KEYS.iter().map(option))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for TaskOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given =
            |key: &&Key| matches.value_source(key.name) == Some(ValueSource::CommandLine);
        let mut given = Vec::new();
        for key in KEYS.iter().filter(is_given) {
            let words: Vec<&String> = match key.form {
                Form::Switch(_) => Vec::new(),
                _ => matches.get_many(key.name).into_iter().flatten().collect(),
            };
            if words.is_empty() {
                given.push((key, None));
            }
            given.extend(words.into_iter().map(|word| (key, Some(word.clone()))));
        }
        Ok(Self(given))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
pub mod tests {
    use clap::{Args as _, FromArgMatches as _};
    use service_core::definition::file;

    use super::*;

    pub fn definition(line: &str) -> Definition {
        let words: Vec<_> = format!("run {line}")
            .split(' ')
            .map(OsString::from)
            .collect();
        let command = Arguments::augment_args(clap::Command::default());
        let arguments = Arguments::from_arg_matches(&command.get_matches_from(&words));
        arguments.unwrap().definition(&words, None).unwrap()
    }

    #[test]
    fn a_command_like_a_service_with_args_must_choose_whether_it_uses_the_entrypoint() {
        let program = |service: &str, line: &str| {
            let service = definition(&format!("--image shop {service}"));
            let line = format!("run --from files --service shop {line}");
            let words = Vec::from_iter(line.split(' ').map(OsString::from));
            let command = Arguments::augment_args(clap::Command::default());
            let arguments = Arguments::from_arg_matches(&command.get_matches_from(&words));
            let job = arguments.unwrap().definition(&words, Some(&service)).ok()?;
            Some(job.program().unwrap_or("entrypoint").to_owned())
        };
        for (service, line, expected) in [
            ("--args -- serve", "-- migrate", None),
            ("--args -- serve", "--args -- migrate", Some("entrypoint")),
            ("--args -- serve", "--no-args -- migrate", Some("migrate")),
            ("--args -- serve", "-- --check", Some("entrypoint")),
            ("--args -- serve", "--no-args -- --check", None),
            ("-- serve", "-- migrate", Some("migrate")),
            ("-- --serve", "-- migrate", None),
        ] {
            assert_eq!(program(service, line).as_deref(), expected, "{line}");
        }
    }

    /// Each sample is a generated command line, the same as a file, and the version and hash that
    /// release 0.10.0 stored for it.
    #[test]
    fn a_command_line_and_a_file_keep_the_version_and_hash_of_running_services() {
        let samples = include_str!("arguments/released_hashes.jsonl");
        for sample in samples.lines() {
            let [line, text, version, hash]: [String; 4] = serde_json::from_str(sample).unwrap();
            for read in [definition(&line), file::parse(&text).unwrap().remove(0).1] {
                let computed = service_core::definition::version::of_definition(&read);
                assert_eq!((&computed, &read.hash()), (&version, &hash), "{line}");
            }
        }
        assert!(samples.lines().count() >= 300);
    }
}
