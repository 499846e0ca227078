//! A module of `--modules` whose file is a program.

use std::path::PathBuf;
use std::time::Duration;

use crate::program_file::{self, FileError};

/// The parameter that the host reads itself.
const DEADLINE: &str = "plugin_deadline";

const MAX_DEADLINE: Duration = Duration::from_secs(24 * 3600);

/// A checked configuration. Creating one executes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Module {
    pub(crate) name: String,
    /// An absolute path.
    pub(crate) file: PathBuf,
    pub(crate) parameters: Vec<(String, String)>,
    /// Replaces the default deadline of every call.
    pub(crate) deadline: Option<Duration>,
}

/// Why a module cannot be a plug-in.
#[derive(Debug, thiserror::Error)]
pub enum ModuleError {
    #[error("'{file}' {source}")]
    File { file: String, source: FileError },
    #[error("the name of a plug-in must consist of ASCII letters, digits, '_', '-' and '.'")]
    Name,
    #[error(
        "the parameter '{DEADLINE}' must be a duration between 1ms and 1days, such as '5secs', not '{0}'"
    )]
    Deadline(String),
}

impl Module {
    /// A relative `file` is resolved against the working directory.
    pub fn new(
        name: &str,
        file: &str,
        mut parameters: Vec<(String, String)>,
    ) -> Result<Self, ModuleError> {
        let unusable = |source| ModuleError::File {
            file: file.to_owned(),
            source,
        };
        let path = std::path::absolute(file).map_err(|error| unusable(error.into()))?;
        program_file::check(&path).map_err(unusable)?;
        if name.is_empty()
            || !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
        {
            return Err(ModuleError::Name);
        }
        let deadline = parameters.iter().rfind(|(key, _)| key == DEADLINE);
        let deadline = deadline.map(|(_, text)| parse_deadline(text)).transpose()?;
        parameters.retain(|(key, _)| key != DEADLINE);
        Ok(Self {
            name: name.to_owned(),
            file: path,
            parameters,
            deadline,
        })
    }

    /// The absolute path of the program.
    pub fn file(&self) -> &std::path::Path {
        &self.file
    }
}

fn parse_deadline(text: &str) -> Result<Duration, ModuleError> {
    let deadline = stout::Duration::parse(text.trim())
        .ok()
        .map(stout::Duration::to_std);
    let deadline =
        deadline.filter(|deadline| (Duration::from_millis(1)..=MAX_DEADLINE).contains(deadline));
    deadline.ok_or_else(|| ModuleError::Deadline(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_deadline(text: &str) -> Result<Module, ModuleError> {
        Module::new(
            "org_a",
            "/bin/sh",
            vec![(DEADLINE.to_owned(), text.to_owned())],
        )
    }

    #[test]
    fn the_deadline_is_not_passed_to_the_program() {
        let module = with_deadline("250ms\r\n").unwrap();
        assert_eq!(module.deadline, Some(Duration::from_millis(250)));
        assert_eq!(module.parameters, []);
    }

    #[test]
    fn a_deadline_needs_a_unit_and_must_be_positive() {
        for text in ["5", "", "0secs", "-1secs", "2days"] {
            assert!(
                matches!(with_deadline(text), Err(ModuleError::Deadline(_))),
                "{text}"
            );
        }
    }

    #[test]
    fn a_name_must_fit_into_headers_flags_and_metrics() {
        for name in ["", "a b", "a,b", "a/b", "a\n", "ä"] {
            assert!(
                matches!(
                    Module::new(name, "/bin/sh", Vec::new()),
                    Err(ModuleError::Name)
                ),
                "{name}"
            );
        }
    }
}
