//! The module `org_apache_mesos_ExternalContainerLogger`: one process of the operator's program for each stream.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use proto::mesos::slave::ContainerConfig;

use super::process::{Reader, Stream};
use crate::config::module_parameters::{load, required};
use crate::files::sandbox::Output;

/// The kernel's limit for one environment variable, with its name.
const LONGEST_VARIABLE: usize = (128 << 10) - 2;

stout::flags! {
    /// The parameters of the module.
    pub struct ExternalFlags {
        /// The program that reads a stream on its standard input.
        external_logger_binary: Option<String>, Implemented, deprecated "external_logger_script";
        /// The prefix of the program's environment variables.
        mesos_field_prefix: String = "MESOS_LOG_", Implemented;
        /// The variable that is `STDOUT` or `STDERR`.
        stream_name_field: String = "STREAM", Implemented;
        /// The variable with the `ExecutorInfo` as JSON. If empty, there is none.
        executor_info_json_field: String = "EXECUTORINFO_JSON", Implemented;
    }
}

/// The module with its parameters.
#[derive(Debug, Clone)]
pub struct ExternalLogger {
    program: PathBuf,
    flags: ExternalFlags,
}

impl ExternalLogger {
    /// Checks the parameters, and that the program can be run.
    pub fn new(parameters: impl Iterator<Item = (String, String)>) -> Result<Self, String> {
        let flags = load(
            ExternalFlags::defaults(),
            parameters,
            launch::environment::read_file,
        )?;
        let program = required(
            "external_logger_binary",
            flags.external_logger_binary.as_deref(),
        )?;
        if !Path::new(program).is_file() {
            return Err(format!("Cannot find: {program}"));
        }
        access(program, AccessFlags::X_OK)
            .map_err(|_| format!("Not executable by Mesos: {program}"))?;
        Ok(Self {
            program: program.into(),
            flags,
        })
    }

    fn environment(&self, config: &ContainerConfig) -> BTreeMap<String, String> {
        let name = |field: &str| format!("{}{field}", self.flags.mesos_field_prefix);
        let config = super::without_secrets(config);
        let mut all = BTreeMap::from([(name("SANDBOX_DIRECTORY"), config.directory.clone())]);
        if let Some(info) = config
            .executor_info
            .as_ref()
            .filter(|_| !self.flags.executor_info_json_field.is_empty())
        {
            all.insert(
                name(&self.flags.executor_info_json_field),
                proto::json::to_string(info),
            );
        }
        // Only later releases of the module set this, so a task with much data must not fail because of it.
        let (name, json) = (name("CONTAINER_CONFIG"), proto::json::to_string(&config));
        if name.len() + json.len() <= LONGEST_VARIABLE {
            all.insert(name, json);
        } else {
            tracing::warn!(
                "Not setting {name} for the logger of '{}': it exceeds 128 KiB",
                config.directory
            );
        }
        all
    }

    pub(super) fn open(&self, reader: &Reader<'_>) -> Result<Output, String> {
        let mut environment = self.environment(reader.config);
        let arguments = [self.program.to_string_lossy().into_owned()];
        let variable = format!(
            "{}{}",
            self.flags.mesos_field_prefix, self.flags.stream_name_field
        );
        Stream::both(|stream| {
            environment.insert(variable.clone(), stream.name().to_uppercase());
            match reader.start(stream, &self.program, &arguments, &environment, &[]) {
                // A script without `#!`.
                Err(error) if error.raw_os_error() == Some(libc::ENOEXEC) => {
                    let arguments = ["sh".to_owned(), arguments[0].clone()];
                    reader.start(stream, "/bin/sh".as_ref(), &arguments, &environment, &[])
                }
                started => started,
            }
        })
    }
}
