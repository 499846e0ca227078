//! Container loggers: where the output of a container goes.
//!
//! Upstream: `include/mesos/slave/container_logger.hpp`, `src/slave/container_loggers/{sandbox,lib_logrotate}.cpp`.

use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use proto::mesos::slave::ContainerConfig;
use stout::Bytes;
use stout::flags::Source;

use crate::process::Handle;
use crate::sandbox::{self, Output};
use crate::spawn::{Command, spawn};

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
}

/// How the first of a container's loggers has failed, if one has.
pub type Failure = Arc<OnceLock<String>>;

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

/// Reads flags from names and values.
fn load<F: stout::flags::FlagSet + Clone>(
    flags: F,
    values: impl Iterator<Item = (String, String)>,
    read_file: fn(&str) -> Result<String, String>,
) -> Result<F, String> {
    let arguments: Vec<String> =
        std::iter::once(String::new()).chain(values.map(|(name, value)| format!("--{name}={value}"))).collect();
    let environment = std::collections::BTreeMap::new();
    let source = Source { argv: &arguments, environment: &environment, prefix: None, read_file: &read_file };
    let (flags, loaded) = stout::flags::load(flags, &source);
    loaded.map_err(|error| error.to_string())?;
    Ok((*flags).clone())
}

impl Logger {
    /// The logger of a module with these parameters.
    pub fn logrotate(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        Ok(Self::Logrotate(Box::new(load(LogrotateFlags::defaults(), parameters, launch::environment::read_file)?)))
    }

    /// Whether one of the container's logger settings is a `file://`.
    pub(crate) fn is_given_a_file(&self, config: &ContainerConfig) -> bool {
        let Self::Logrotate(flags) = self else { return false };
        let mut variables = config.command_info.environment.iter().flat_map(|environment| &environment.variables);
        variables.any(|one| one.name.starts_with(&flags.programs.environment_variable_prefix) && one.value().starts_with("file://"))
    }

    /// What the container's standard output and error are to be. Blocks, on a thread of the runtime.
    pub fn open(&self, agent: &crate::Config, config: &ContainerConfig, failure: &Failure) -> Result<Output, String> {
        let (directory, user) = (Path::new(&config.directory), config.user.as_deref());
        // Made here in any case: they are there from the beginning, and belong to the user.
        let files = sandbox::open(directory, user)?;
        let Self::Logrotate(flags) = self else { return Ok(files) };
        let sizes = flags.of(config)?;
        let launcher_dir = flags.programs.launcher_dir.as_ref().map_or_else(|| agent.launcher_dir.clone(), PathBuf::from);
        let start = |name: &str, size: Bytes, options: Option<&String>| {
            let mut arguments = vec![
                "mesos-logrotate-logger".to_owned(),
                format!("--log_filename={}", directory.join(name).display()),
                format!("--logrotate_path={}", flags.programs.logrotate_path),
                format!("--max_size={size}"),
            ];
            arguments.extend(options.map(|options| format!("--logrotate_options={options}")));
            arguments.extend(user.map(|user| format!("--user={user}")));
            let (failure, name, directory) = (Arc::clone(failure), name.to_owned(), config.directory.clone());
            let failed = move |status| {
                let text = format!("the container logger for '{name}' {} (see --container_logger)", launch::wait_status::describe(status));
                tracing::error!("Output in '{directory}' is lost: {text}");
                let _ = failure.set(text);
            };
            start(agent, &launcher_dir.join("mesos-logrotate-logger"), &arguments, flags.programs.libprocess_num_worker_threads, failed)
                .map_err(|error| format!("Failed to create logger process: {}", stout::strerror(&error)))
        };
        Ok(Output {
            stdout: start("stdout", sizes.max_stdout_size, sizes.logrotate_stdout_options.as_ref())?,
            stderr: start("stderr", sizes.max_stderr_size, sizes.logrotate_stderr_options.as_ref())?,
        })
    }
}

impl LogrotateFlags {
    /// The sizes for one container.
    fn of(&self, config: &ContainerConfig) -> Result<SizeFlags, String> {
        let environment = config.command_info.environment.as_ref();
        let variables = environment.into_iter().flat_map(|environment| &environment.variables);
        let own = variables.filter_map(|variable| {
            let name = variable.name.strip_prefix(&self.programs.environment_variable_prefix)?;
            Some((name.to_lowercase(), variable.value.clone().unwrap_or_default()))
        });
        let read_file = if guards::Guard::LoggerFiles.is_on() { stout::flags::no_files } else { launch::environment::read_file };
        load(self.sizes.clone(), own, read_file).map_err(|error| format!("Failed to load container logger settings: {error}"))
    }
}

/// Starts a logger; gives what it reads. It ends when nobody has that open any more, whatever becomes of the agent.
fn start(agent: &crate::Config, program: &Path, arguments: &[String], threads: usize, failed: impl FnOnce(i32) + Send + 'static) -> std::io::Result<File> {
    let (reader, writer) = std::io::pipe()?;
    let mut environment = launch::environment::current();
    environment.retain(|name, _| !name.starts_with("LIBPROCESS_") && !name.starts_with("MESOS_"));
    // For the helper of Apache Mesos.
    environment.insert("LIBPROCESS_IP".to_owned(), "127.0.0.1".to_owned());
    environment.insert("LIBPROCESS_NUM_WORKER_THREADS".to_owned(), threads.to_string());
    let null = File::options().write(true).open("/dev/null")?;
    let errors = std::io::stderr();
    let pid = spawn(&Command {
        path: program,
        arguments,
        environment: &environment,
        standard: [reader.as_raw_fd(), null.as_raw_fd(), errors.as_raw_fd()],
        inherit: &[],
        session: true,
    })?;
    crate::systemd::detach(agent, pid);
    let handle = Handle::open(pid)?;
    tokio::spawn(async move {
        handle.ended().await;
        if let Some(status) = handle.reap().filter(|status| *status != 0) {
            failed(status);
        }
    });
    Ok(File::from(OwnedFd::from(writer)))
}

#[cfg(test)]
mod tests {
    use proto::mesos::environment::Variable;
    use proto::mesos::{CommandInfo, Environment};

    use super::*;

    fn parameters(given: &[(&str, &str)]) -> Result<LogrotateFlags, String> {
        match Logger::logrotate(given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))? {
            Logger::Logrotate(flags) => Ok(*flags),
            Logger::Sandbox => Err("sandbox".to_owned()),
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
