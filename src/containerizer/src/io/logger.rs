//! Container loggers: where the output of a container goes.
//!
//! Upstream: `include/mesos/slave/container_logger.hpp`, `src/slave/container_loggers/{sandbox,lib_logrotate}.cpp`.

mod external;
mod journald;
mod plugin;
mod process;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use proto::mesos::slave::{ContainerClass, ContainerConfig, ContainerTermination};
use stout::Bytes;
use validation::secrets::Redact;

use crate::ContainerId;
use crate::concurrency::blocking::Dependency;
use crate::config::module_parameters::load;
use crate::files::sandbox::{self, Output};
pub use external::ExternalLogger;
pub use journald::JournaldFlags;
pub use plugin::ask as ask_logger;
pub use process::LoggerHelper;
use process::{HELPER, Reader, Stream};

/// The smallest size of a log file: a page of memory.
const LEAST: u64 = 4096;

/// What becomes of a container's output.
#[derive(Debug, Clone, Default)]
pub enum Logger {
    /// The files `stdout` and `stderr` of its sandbox, however large they grow.
    #[default]
    Sandbox,
    /// These files by way of `mesos-logrotate-logger`, which keeps them within a size.
    Logrotate(Box<LogrotateFlags>),
    /// A program of the operator.
    External(Box<ExternalLogger>),
    /// The journal, Fluent Bit or rotated files.
    Journald(Box<JournaldFlags>),
    /// What a plug-in chooses for each container.
    Plugin(plugins::Plugin),
}

/// How the first of a container's loggers has failed, if one has.
pub type Failure = Arc<OnceLock<String>>;

/// What is known about the logging of one container.
#[derive(Debug, Default)]
pub(crate) struct Logging {
    failure: Failure,
    /// A likely cause of an early end, known at the launch.
    note: OnceLock<String>,
    /// What the plug-in answered, between [`Logger::consult`] and [`Logger::open`].
    answer: Mutex<Option<Box<Result<plugin::Plans, plugins::Error>>>>,
}

impl Logging {
    /// Adds `text` to the message of the container's termination.
    pub(crate) fn note(&self, text: String) {
        let _ = self.note.set(text);
    }

    /// Adds the note to the error of a launch.
    pub(crate) fn with_note(&self, error: String) -> String {
        match self.note.get() {
            Some(note) => format!("{error}: {note}"),
            None => error,
        }
    }

    /// Adds a failed logger and the note to the message.
    pub(crate) fn explain(&self, mut termination: ContainerTermination) -> ContainerTermination {
        for failure in self.failure.get().into_iter().chain(self.note.get()) {
            termination.message = Some(termination.message.map_or_else(|| failure.clone(), |message| format!("{message}: {failure}")));
        }
        termination
    }
}

fn large_enough(size: &Bytes) -> Result<(), String> {
    let text = || format!("Expected --max_stdout_size and --max_stderr_size of at least {LEAST} bytes");
    if size.0 >= LEAST { Ok(()) } else { Err(text()) }
}

fn at_least_one(threads: &usize) -> Result<(), String> {
    if *threads > 0 { Ok(()) } else { Err("Expected --libprocess_num_worker_threads of at least 1".to_owned()) }
}

stout::flags! {
    /// What a container may say of its own log files.
    pub struct SizeFlags {
        /// The largest size of `stdout`.
        max_stdout_size: Bytes = Bytes::megabytes(10), Implemented, check large_enough;
        /// Lines for `stdout` in the configuration of `logrotate`.
        logrotate_stdout_options: Option<String>, Implemented;
        /// The largest size of `stderr`.
        max_stderr_size: Bytes = Bytes::megabytes(10), Implemented, check large_enough;
        /// Lines for `stderr` in the configuration of `logrotate`.
        logrotate_stderr_options: Option<String>, Implemented;
    }
}

stout::flags! {
    /// Where programs are, and how containers change the sizes.
    pub struct ProgramFlags {
        /// What the names of variables begin with by which a container's command
        /// changes the sizes and options for itself: `MAX_STDOUT_SIZE` and so on.
        environment_variable_prefix: String = "CONTAINER_LOGGER_", Implemented;
        /// The directory of `mesos-logrotate-logger`; that of the agent by default.
        launcher_dir: Option<String>, Implemented;
        /// The program `logrotate`.
        logrotate_path: String = "logrotate", Implemented;
        /// For the helper of Apache Mesos. Ours has one thread.
        libprocess_num_worker_threads: usize = 8usize, Implemented, check at_least_one;
    }
}

stout::flag_groups! {
    /// The parameters of the module `org_apache_mesos_LogrotateContainerLogger`.
    pub struct LogrotateFlags {
        /// What containers can change.
        sizes: SizeFlags = SizeFlags::defaults();
        /// What they cannot.
        programs: ProgramFlags = ProgramFlags::defaults();
    }
}

impl Logger {
    /// The logger of a module with these parameters.
    pub fn logrotate(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        Ok(Self::Logrotate(Box::new(load(LogrotateFlags::defaults(), parameters, launch::environment::read_file)?)))
    }

    /// Whether one of the container's logger settings is a `file://`.
    pub(crate) fn is_given_a_file(&self, config: &ContainerConfig) -> bool {
        let prefix = match self {
            Self::Logrotate(flags) => flags.programs.environment_variable_prefix.as_str(),
            Self::Journald(flags) => flags.prefix(),
            Self::Sandbox | Self::External(_) | Self::Plugin(_) => return false,
        };
        let mut variables = config.command_info.environment.iter().flat_map(|environment| &environment.variables);
        variables.any(|one| one.name.starts_with(prefix) && one.value().starts_with("file://"))
    }

    /// Asks the plug-in, if there is one. Sessions, such as health checks, never wait for it.
    pub(crate) async fn consult(&self, id: &ContainerId, logging: &Logging, config: &ContainerConfig) {
        let Self::Plugin(program) = self else { return };
        if config.container_class() == ContainerClass::Debug {
            return;
        }
        tokio::select! {
            answer = Box::pin(plugin::ask(program, id, config)) => {
                *logging.answer.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(answer));
            }
            () = crate::concurrency::queues::cancelled() => {}
        }
    }

    /// What [`Logger::open`] may wait for.
    pub(crate) fn dependency(&self) -> Dependency {
        if matches!(self, Self::Sandbox) { Dependency::Local } else { Dependency::Logger }
    }

    /// What the container's standard output and error are to be. Blocks, on a thread of the runtime.
    pub(crate) fn open(&self, agent: &crate::Config, config: &ContainerConfig, id: &ContainerId, logging: &Logging) -> Result<Output, String> {
        // Made here in any case: they are there from the beginning, and belong to the user.
        let files = sandbox::open(Path::new(&config.directory), config.user.as_deref())?;
        let reader = Reader { agent, config, failure: &logging.failure };
        let is_session = config.container_class() == ContainerClass::Debug;
        match self {
            Self::Sandbox => Ok(files),
            Self::Logrotate(flags) => flags.open(&reader),
            // A log server that hangs must not make a group's check wait or time out.
            Self::External(_) | Self::Journald(_) if is_session => Ok(files),
            Self::External(logger) => logger.open(&reader),
            Self::Journald(flags) => flags.open(&id.to_string(), &reader),
            Self::Plugin(_) => follow_answer(id, logging, &reader, files),
        }
    }
}

/// Without a usable answer of the plug-in, the container writes to `files`.
fn follow_answer(id: &ContainerId, logging: &Logging, reader: &Reader<'_>, mut files: Output) -> Result<Output, String> {
    let answer = logging.answer.lock().unwrap_or_else(PoisonError::into_inner).take();
    match answer.map(|answer| *answer) {
        Some(Ok([mut stdout, mut stderr])) => Stream::both(|stream| match stream.pick(&mut stdout, &mut stderr).take() {
            Some(plan) => reader.relay(stream, plan),
            None => stream.pick(&files.stdout, &files.stderr).try_clone(),
        }),
        Some(Err(error)) => {
            tracing::warn!(container = %id, "Container {} logs only to its sandbox: {error}", id);
            let _ = writeln!(files.stderr, "Mesos: This container logs only to its sandbox: {error}");
            Ok(files)
        }
        None => Ok(files),
    }
}

/// What a logger may see of a container: loggers tend to ship it to a log store.
fn without_secrets(config: &ContainerConfig) -> ContainerConfig {
    let mut config = config.clone();
    if guards::Guard::HiddenSecrets.is_on() {
        config.command_info.redact();
        config.container_info.redact();
        config.executor_info.redact();
        if let Some(task) = &mut config.task_info {
            task.command.redact();
            task.container.redact();
            task.executor.redact();
            task.health_check.redact();
            task.check.iter_mut().flat_map(|check| &mut check.command).for_each(|check| check.command.redact());
        }
    }
    config
}

fn settings_error(error: String) -> String {
    format!("Failed to load container logger settings: {error}")
}

/// `flags` with what the container's variables that start with `prefix` override.
fn overridden<F: stout::flags::FlagSet + Clone>(flags: F, prefix: &str, config: &ContainerConfig) -> Result<F, String> {
    let environment = config.command_info.environment.as_ref();
    let variables = environment.into_iter().flat_map(|environment| &environment.variables);
    let own = variables.filter_map(|variable| {
        let name = variable.name.strip_prefix(prefix)?;
        Some((name.to_lowercase(), variable.value.clone().unwrap_or_default()))
    });
    let read_file = if guards::Guard::LoggerFiles.is_on() { stout::flags::no_files } else { launch::environment::read_file };
    load(flags, own, read_file).map_err(settings_error)
}

impl LogrotateFlags {
    /// The sizes for one container.
    fn of(&self, config: &ContainerConfig) -> Result<SizeFlags, String> {
        overridden(self.sizes.clone(), &self.programs.environment_variable_prefix, config)
    }

    fn open(&self, reader: &Reader<'_>) -> Result<Output, String> {
        let (config, sizes) = (reader.config, self.of(reader.config)?);
        let launcher_dir = self.programs.launcher_dir.as_ref().map_or_else(|| reader.agent.launcher_dir.clone(), PathBuf::from);
        let helper = if launcher_dir == reader.agent.launcher_dir {
            reader.agent.logger_helper.path(&launcher_dir)
        } else {
            launcher_dir.join(HELPER)
        };

        let mut environment = process::helper_environment();
        environment.extend(crate::host::users::variable(config.user.as_deref()));
        // For the helper of Apache Mesos.
        environment.insert("LIBPROCESS_IP".to_owned(), "127.0.0.1".to_owned());
        environment.insert("LIBPROCESS_NUM_WORKER_THREADS".to_owned(), self.programs.libprocess_num_worker_threads.to_string());
        Stream::both(|stream| {
            let mut arguments = vec![
                HELPER.to_owned(),
                format!("--log_filename={}", Path::new(&config.directory).join(stream.name()).display()),
                format!("--logrotate_path={}", self.programs.logrotate_path),
                format!("--max_size={}", stream.pick(sizes.max_stdout_size, sizes.max_stderr_size)),
            ];
            let options = stream.pick(&sizes.logrotate_stdout_options, &sizes.logrotate_stderr_options);
            arguments.extend(options.as_ref().map(|options| format!("--logrotate_options={options}")));
            arguments.extend(config.user.as_ref().map(|user| format!("--user={user}")));
            reader.start(stream, &helper, &arguments, &environment, &[])
        })
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::environment::Variable;
    use proto::mesos::{CommandInfo, Environment};

    use super::*;

    fn parameters(given: &[(&str, &str)]) -> Result<LogrotateFlags, String> {
        match Logger::logrotate(given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))? {
            Logger::Logrotate(flags) => Ok(*flags),
            other => Err(format!("{other:?}")),
        }
    }

    fn config(name: &str, value: &str) -> ContainerConfig {
        let variable = Variable { name: name.to_owned(), value: Some(value.to_owned()), ..Variable::default() };
        let environment = Some(Environment { variables: vec![variable] });
        ContainerConfig { command_info: CommandInfo { environment, ..CommandInfo::default() }, ..ContainerConfig::default() }
    }

    #[test]
    fn a_container_changes_its_own_sizes() {
        let flags = parameters(&[("max_stdout_size", "1MB"), ("environment_variable_prefix", "LOG_")]).unwrap();
        let sizes = flags.of(&config("LOG_MAX_STDERR_SIZE", "5KB")).unwrap();
        assert_eq!((sizes.max_stdout_size, sizes.max_stderr_size), (Bytes::megabytes(1), Bytes(5 << 10)));
        let error = flags.of(&config("LOG_MAX_STDERR_SIZE", "5B")).unwrap_err();
        assert!(error.starts_with("Failed to load container logger settings: "), "{error}");
        assert!(flags.of(&config("LOG_SIZE", "5KB")).is_err(), "unknown settings are errors");
        assert!(flags.of(&config("OTHER_SIZE", "5KB")).is_ok());
    }

    #[test]
    fn a_container_has_no_file_read_for_it_unless_the_guard_is_off() {
        let named = config("CONTAINER_LOGGER_LOGROTATE_STDOUT_OPTIONS", "file:///proc/self/comm");
        let sizes = parameters(&[]).unwrap().of(&named).unwrap();
        assert_eq!(sizes.logrotate_stdout_options.as_deref(), Some("file:///proc/self/comm"));
        guards::Guard::LoggerFiles.disable();
        let sizes = parameters(&[]).unwrap().of(&named).unwrap();
        assert!(sizes.logrotate_stdout_options.unwrap().starts_with("containerizer"));
    }

    #[test]
    fn wrong_parameters_are_errors() {
        assert!(parameters(&[("max_stdout_size", "1B")]).is_err());
        assert!(parameters(&[("nonsense", "1")]).is_err());
    }
}
