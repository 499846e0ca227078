//! One script of a command module. It is run as `SCRIPT INPUT OUTPUT ERROR`, where each argument is a file: it reads
//! JSON from the first, which is also its standard input, writes JSON to the second, and explains a failure in the third.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::time::Duration;

use containerizer::program::{self, Call};
use daemon::modules::Parameters;
use prost::{Message, Name};
use proto::json::{ParseError, ParseErrorKind};

const DEFAULT_SECONDS: u64 = 30;
/// Between SIGTERM and SIGKILL.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
const MAX_OUTPUT: u64 = 16 << 20;
const MAX_ERROR: u64 = 4 << 10;

/// Why a script has no result. The texts after the script's name are those of the C++ module, which frameworks see.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScriptError {
    #[error("Error launching external command \"{script}\": {}", stout::strerror(.source))]
    Io { script: String, source: io::Error },
    #[error("Command \"{0}\" took too long to execute.")]
    Timeout(String),
    #[error("Command \"{script}\" exited {how}.{cause}")]
    Failed {
        script: String,
        how: String,
        cause: String,
    },
    #[error("Command \"{0}\" wrote invalid output: {1}")]
    Output(String, String),
}

impl From<ScriptError> for containerizer::Error {
    fn from(error: ScriptError) -> Self {
        match &error {
            ScriptError::Io { source, .. } => Self::new(error.to_string(), source),
            ScriptError::Timeout(_) => {
                Self::of_kind(containerizer::ErrorKind::TimedOut, error.to_string())
            }
            _ => Self::of_kind(containerizer::ErrorKind::Program, error.to_string()),
        }
    }
}

fn parameter<'a>(parameters: &'a Parameters, key: &str) -> Option<&'a str> {
    let last = parameters.iter().rev().find(|(other, _)| other == key);
    last.map(|(_, value)| value.trim())
        .filter(|value| !value.is_empty())
}

/// A parameter in whole seconds.
pub(super) fn seconds(parameters: &Parameters, key: &str) -> Result<Duration, String> {
    let parse = |text: &str| {
        text.parse::<u32>()
            .map_err(|_| format!("'{key}' must be a whole number of seconds, not '{text}'"))
    };
    let given = parameter(parameters, key).map(parse).transpose()?;
    Ok(Duration::from_secs(
        given.map_or(DEFAULT_SECONDS, u64::from),
    ))
}

/// The three files of one run, in a directory that only the agent's user can enter.
struct Files(tempfile::TempDir);

impl Files {
    fn create(input: &str) -> io::Result<Files> {
        let directory = tempfile::Builder::new()
            .prefix(&format!("mesos-command-{}", uuid::Uuid::new_v4()))
            .rand_bytes(0)
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()?;
        let files = Files(directory);
        for (path, content) in files.paths().iter().zip([input, "", ""]) {
            fs::write(path, content)?;
        }
        Ok(files)
    }

    fn paths(&self) -> [PathBuf; 3] {
        ["input", "output", "error"].map(|name| self.0.path().join(name))
    }

    fn read(&self, name: &str, limit: u64) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        File::open(self.0.path().join(name))?
            .take(limit)
            .read_to_end(&mut content)?;
        Ok(content)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    command: String,
    /// `None` for a shell command that may run for as long as it likes.
    timeout: Option<Duration>,
    debug: bool,
}

impl Script {
    /// The script that `KEY_command`, or in older files `KEY`, names.
    pub(super) fn named(parameters: &Parameters, key: &str) -> Result<Option<Script>, String> {
        let Some(command) =
            parameter(parameters, &format!("{key}_command")).or_else(|| parameter(parameters, key))
        else {
            return Ok(None);
        };
        Ok(Some(Script {
            command: command.to_owned(),
            timeout: Some(seconds(parameters, &format!("{key}_timeout"))?),
            debug: parameter(parameters, "debug") == Some("true"),
        }))
    }

    /// As the watch script is run: by a shell, and without a timeout.
    pub(super) fn unlimited(self) -> Script {
        Script {
            timeout: None,
            ..self
        }
    }

    fn call(&self, files: &Files) -> io::Result<Call> {
        let call = match self.timeout {
            Some(timeout) => program::call(&self.command)
                .timeout(timeout)
                .grace_period(GRACE_PERIOD),
            None => {
                let mut shell = program::command("/bin/sh");
                shell
                    .args(["-c", &format!("{} \"$@\"", self.command), "sh"])
                    .process_group(0);
                shell.into()
            }
        };
        let paths = files.paths();
        Ok(call
            .args(&paths)
            .stdin(File::open(&paths[0])?)
            .inherit_output())
    }

    /// Runs the script and returns its output.
    pub(super) async fn run(&self, input: &str) -> Result<Vec<u8>, ScriptError> {
        let script = || self.command.clone();
        let failed = |source| ScriptError::Io {
            script: script(),
            source,
        };
        let files = Files::create(input).map_err(failed)?;
        let status = match program::run(self.call(&files).map_err(failed)?).await {
            Ok(output) => output.status,
            Err(program::Error::TimedOut(_)) => return Err(ScriptError::Timeout(script())),
            Err(program::Error::Start(error) | program::Error::Wait(error)) => {
                return Err(failed(error));
            }
            Err(error @ program::Error::TooMuchOutput(_)) => {
                return Err(ScriptError::Output(script(), error.to_string()));
            }
        };
        if self.debug {
            tracing::info!("Command \"{}\" ended with {status}", self.command);
        }
        if !status.success() {
            let how = match status.code() {
                Some(code) => format!("with return code {code}"),
                None => format!("via signal {}", status.signal().unwrap_or_default()),
            };
            let cause = files.read("error", MAX_ERROR).unwrap_or_default();
            let cause = String::from_utf8_lossy(cause.trim_ascii());
            let cause = if cause.is_empty() {
                String::new()
            } else {
                format!(" Cause: {cause}")
            };
            return Err(ScriptError::Failed {
                script: script(),
                how,
                cause,
            });
        }
        let output = files.read("output", MAX_OUTPUT + 1).map_err(failed)?;
        if output.len() as u64 > MAX_OUTPUT {
            return Err(ScriptError::Output(script(), "more than 16 MB".to_owned()));
        }
        Ok(output)
    }

    /// Runs the script and parses its output; `None` if there is none.
    pub(super) async fn ask<M: Message + Name + Default>(
        &self,
        input: &str,
    ) -> Result<Option<M>, ScriptError> {
        let output = self.run(input).await?;
        let output = Some(output.trim_ascii()).filter(|output| !output.is_empty());
        let parse = |output| {
            proto::json::from_str(output).map_err(|error| {
                ScriptError::Output(self.command.clone(), without_content::<M>(&error, output))
            })
        };
        output.map(parse).transpose()
    }
}

/// Describes invalid output without quoting it, because it may contain passwords.
fn without_content<M: Name>(error: &ParseError, output: &[u8]) -> String {
    match error.kind() {
        ParseErrorKind::Syntax => {
            let position = stout::flags::json::parse_secret(&String::from_utf8_lossy(output)).err();
            position.unwrap_or_else(|| "it is not JSON".to_owned())
        }
        ParseErrorKind::MissingFields | ParseErrorKind::WrongType => error.to_string(),
        _ => format!("a value does not fit its field of {}", M::NAME),
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::slave::ContainerLaunchInfo;

    use super::*;

    #[test]
    fn invalid_output_is_located_and_never_quoted() {
        for (output, expected) in [
            (
                r#"{"user": "a"b", "rootfs": "hunter2"}"#,
                "line 1, column 13",
            ),
            ("{}\nhunter2", "line 2, column 1"),
            ("hunter2", "line 1"),
            (r#"{"no_new_privileges": "hunter2"}"#, "does not fit"),
            (r#"{"user": ["hunter2"]}"#, "field 'user'"),
        ] {
            let error =
                proto::json::from_str::<ContainerLaunchInfo>(output.as_bytes()).unwrap_err();
            let text = without_content::<ContainerLaunchInfo>(&error, output.as_bytes());
            assert!(
                text.contains(expected) && !text.contains("hunter2"),
                "{text}"
            );
        }
    }
}
