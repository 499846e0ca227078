//! A module of `--modules` whose file is a program.

use std::path::PathBuf;
use std::time::Duration;

use crate::coverage::launch_methods;
use crate::program_file::{self, FileError};

// The parameters that the host reads itself.
const DEADLINE: &str = "plugin_deadline";
const QUEUE_TIMEOUT: &str = "plugin_queue_timeout";
const OVERLAP: &str = "plugin_overlap";
const MANDATORY: &str = "plugin_mandatory";
const REQUIRED_METHODS: &str = "plugin_required_methods";

const DEFAULT_QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

const MAX_DEADLINE: Duration = Duration::from_secs(24 * 3600);

/// A checked configuration. Creating one executes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Module {
    pub(crate) name: String,
    /// An absolute path.
    pub(crate) file: PathBuf,
    pub(crate) parameters: Vec<(String, String)>,
    pub(crate) settings: Settings,
}

/// What the parameters tell the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    /// Replaces the default deadline of every call.
    pub(crate) deadline: Option<Duration>,
    pub(crate) queue_timeout: Duration,
    /// Two processes may run at once.
    pub(crate) overlap: bool,
    pub(crate) mandatory: bool,
    /// The hook fails if it does not implement one of these.
    pub(crate) required_methods: Vec<&'static str>,
}

impl Settings {
    /// Removes its own from `parameters`. The last value of each counts.
    fn take(parameters: &mut Vec<(String, String)>) -> Result<Self, ModuleError> {
        let mut take = |name: &str| {
            let values = parameters.extract_if(.., |(key, _)| key == name);
            values.last().map(|(_, value)| value)
        };
        let deadline = take(DEADLINE).map(|text| {
            parse_duration(&text, Duration::from_millis(1)).ok_or(ModuleError::Deadline(text))
        });
        let queue_timeout = take(QUEUE_TIMEOUT).map(|text| {
            parse_duration(&text, Duration::ZERO).ok_or(ModuleError::QueueTimeout(text))
        });
        let required_methods =
            take(REQUIRED_METHODS).map_or(Ok(Vec::new()), |text| parse_methods(&text))?;
        let mut switch = |name| {
            take(name).map_or(Ok(false), |text| {
                let value = text.trim().to_ascii_lowercase().parse();
                value.map_err(|_| ModuleError::Switch(name, text))
            })
        };
        let mandatory = switch(MANDATORY)?;
        if !mandatory && !required_methods.is_empty() {
            return Err(ModuleError::NotMandatory);
        }
        Ok(Self {
            deadline: deadline.transpose()?,
            queue_timeout: queue_timeout.unwrap_or(Ok(DEFAULT_QUEUE_TIMEOUT))?,
            overlap: switch(OVERLAP)?,
            mandatory,
            required_methods,
        })
    }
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
    #[error(
        "the parameter '{QUEUE_TIMEOUT}' must be a duration between 0secs and 1days, such as '30secs', not '{0}'"
    )]
    QueueTimeout(String),
    #[error("the parameter '{0}' must be 'true' or 'false', not '{1}'")]
    Switch(&'static str, String),
    #[error("the parameter '{REQUIRED_METHODS}' names '{0}', which is not one of {known}", known = Vec::from_iter(launch_methods()).join(", "))]
    Method(String),
    #[error("the parameter '{REQUIRED_METHODS}' requires '{MANDATORY}' to be 'true'")]
    NotMandatory,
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
        let settings = Settings::take(&mut parameters)?;
        Ok(Self {
            name: name.to_owned(),
            file: path,
            parameters,
            settings,
        })
    }

    /// The absolute path of the program.
    pub fn file(&self) -> &std::path::Path {
        &self.file
    }
}

fn parse_methods(text: &str) -> Result<Vec<&'static str>, ModuleError> {
    let known = |name: &str| {
        launch_methods()
            .find(|method| *method == name)
            .ok_or_else(|| ModuleError::Method(name.to_owned()))
    };
    text.split(',').map(str::trim).map(known).collect()
}

fn parse_duration(text: &str, least: Duration) -> Option<Duration> {
    let text = Some(text.trim()).filter(|text| !text.starts_with('-'))?;
    let duration = stout::Duration::parse(text).ok()?.to_std();
    (least..=MAX_DEADLINE)
        .contains(&duration)
        .then_some(duration)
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
        assert_eq!(module.settings.deadline, Some(Duration::from_millis(250)));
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
    fn the_other_settings_are_checked_and_not_passed_to_the_program() {
        let with = |key: &str, text: &str| {
            Module::new("org_a", "/bin/sh", vec![(key.to_owned(), text.to_owned())])
        };
        let module = with(OVERLAP, " True\r\n").unwrap();
        assert!(module.settings.overlap && !module.settings.mandatory);
        assert_eq!(module.parameters, []);
        let settings = with(QUEUE_TIMEOUT, "0secs").unwrap().settings;
        assert_eq!(settings.queue_timeout, Duration::ZERO);
        for (key, text) in [(MANDATORY, "yes"), (OVERLAP, ""), (QUEUE_TIMEOUT, "-1secs")] {
            assert!(with(key, text).unwrap_err().to_string().contains(key));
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
