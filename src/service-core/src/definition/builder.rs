//! Collects the values of a definition, wherever they come from.

use std::collections::BTreeSet;

use super::config_files::{self, Reader};
use super::keys::{Form, KEYS, Key};
use super::values::MAX_NAME_LENGTH;
use super::{Definition, Replicas, validation};

const JOB_SUFFIX: &str = "-job";

/// How the user writes the name of an option.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Spelling {
    CommandLine,
    File,
}

/// One value of a key.
#[derive(Clone, Copy)]
pub enum Given<'a> {
    /// A switch, or a key whose value is optional.
    On,
    Text(&'a str),
    /// A name and its value.
    Entry(&'a str, &'a str),
}

/// Its text never has the value of a variable.
#[derive(Debug, thiserror::Error)]
pub enum Invalid {
    /// One value breaks its key's rule.
    #[error("{0}")]
    Value(String),
    /// Something is missing. The text follows the name of the service or the command.
    #[error("needs {0}")]
    Incomplete(&'static str),
    /// The options contradict each other, or an agent would ignore one.
    #[error("{0}")]
    Combination(String),
}

pub struct Builder {
    definition: Definition,
    given: BTreeSet<&'static str>,
    /// How many of the configuration files already have their content.
    files_read: usize,
    spelling: Spelling,
}

impl Spelling {
    pub fn of(self, key: &str) -> String {
        match self {
            Self::CommandLine => format!("--{key}"),
            Self::File => format!("'{key}'"),
        }
    }
}

impl Builder {
    /// `name` must have passed [`super::values::name`]. A file describes only services.
    pub fn new(name: Option<&str>, spelling: Spelling) -> Self {
        let mut definition = Definition {
            name: name.unwrap_or_default().to_owned(),
            replicas: (spelling == Spelling::File).then_some(Replicas::Count(1)),
            ..Definition::default()
        };
        for key in KEYS {
            if let (Form::Single(store), Some(text)) = (key.form, key.default) {
                store(&mut definition, text).expect("a default follows its rule");
            }
        }
        Self {
            definition,
            given: BTreeSet::new(),
            files_read: 0,
            spelling,
        }
    }

    /// A single task with the image, variables, files, volumes and resources of a service. It has
    /// none of the ports, checks and labels, so nothing takes it for a replica.
    pub fn like(service: &Definition, name: Option<&str>) -> Self {
        let defaults = Self::new(None, Spelling::CommandLine).definition;
        let stem = &service.name[..service.name.len().min(MAX_NAME_LENGTH - JOB_SUFFIX.len())];
        let options = service.docker_option.iter();
        let definition = Definition {
            name: name.map_or_else(|| format!("{stem}{JOB_SUFFIX}"), str::to_owned),
            network: service.network().map(str::to_owned),
            image: service.image.clone(),
            containerizer: service.containerizer,
            pull: service.pull,
            // A new build of `latest` would also become that of the agent's next replica.
            no_pull: service.image.is_some() && !service.pull,
            image_user: service.image_user,
            privileged: service.privileged,
            docker_option: Vec::from_iter(options.filter(|one| !one.identifies()).cloned()),
            uri: service.uri.clone(),
            config_file: service.config_file.clone(),
            cpus: service.cpus,
            mem: service.mem,
            disk: service.disk,
            gpus: service.gpus,
            on: service.on.clone(),
            grace_period: service.grace_period,
            env: service.env.clone(),
            env_secret: service.env_secret.clone(),
            volume: service.volume.clone(),
            endpoint_env: service.endpoint_env,
            role: service.role.clone(),
            unreserved: service.unreserved,
            reserved: service.reserved,
            user: service.user.clone(),
            ..defaults
        };
        Self {
            files_read: definition.config_file.len(),
            given: BTreeSet::from_iter(service.image.as_ref().map(|_| "image")),
            definition,
            spelling: Spelling::CommandLine,
        }
    }

    /// A single task with all options of a recurring job, including its command.
    pub fn run_of(job: &Definition, name: Option<&str>) -> Self {
        let mut builder = Self::like(job, name);
        builder.definition = Definition {
            name: builder.definition.name,
            no_pull: builder.definition.no_pull,
            replicas: None,
            schedule: None,
            time_zone: None,
            ..job.clone()
        };
        builder
    }

    pub fn set(&mut self, key: &'static Key, given: Given<'_>) -> Result<(), Invalid> {
        // These replace what a task has from its service.
        match key.name {
            _ if !self.given.insert(key.name) && key.name != "image" => {}
            "on" => self.definition.on.clear(),
            "pull" | "image" if !self.given.contains("no-pull") => self.definition.no_pull = false,
            "no-pull" => self.definition.pull = false,
            _ => {}
        }
        check_text(given)
            .and_then(|()| self.store(key.form, given))
            .map_err(Invalid::Value)
    }

    fn store(&mut self, form: Form, given: Given<'_>) -> Result<(), String> {
        let to = &mut self.definition;
        match (form, given) {
            (Form::Switch(store), Given::On) => {
                store(to);
                Ok(())
            }
            (Form::Optional(store), Given::On) => store(to, None, self.spelling),
            (Form::Optional(store), Given::Text(text)) => store(to, Some(text), self.spelling),
            (Form::Single(store) | Form::List(store), Given::Text(text)) => store(to, text),
            (Form::Table(store, _), Given::Entry(name, value)) => store(to, name, value),
            _ => Err("it does not take this kind of value".to_owned()),
        }
    }

    /// For a definition that has no directory, and therefore no `config-file`.
    pub fn finish(self) -> Result<Definition, Invalid> {
        self.finish_with(&no_files)
    }

    pub fn finish_with(mut self, read: Reader<'_>) -> Result<Definition, Invalid> {
        let key = self.spelling.of("config-file");
        config_files::read_all(&mut self.definition.config_file, self.files_read, read)
            .map_err(|why| Invalid::Combination(format!("{key}: {why}")))?;
        validation::validate(&self.definition, &self.given, self.spelling)?;
        if self.definition.name.is_empty() {
            self.definition.name = self.definition.derived_name();
        }
        Ok(self.definition)
    }
}

pub(super) fn no_files(_: &str) -> Result<String, String> {
    Err("no file can be read here".to_owned())
}

fn check_text(given: Given<'_>) -> Result<(), String> {
    match given {
        Given::Entry(name, _) if name.is_empty() || name.contains(['=', '\0']) => {
            Err("a name is empty or has a '='".to_owned())
        }
        Given::Text(text) | Given::Entry(_, text) if text.contains('\0') => {
            Err("it has a null character".to_owned())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
impl Builder {
    /// For tests: options as on a command line, without quotes.
    pub fn of(line: &str) -> Result<Self, Invalid> {
        let (options, command) = line.split_once("-- ").unwrap_or((line, ""));
        let mut builder = Self::new(None, Spelling::CommandLine);
        let mut words = options.split_whitespace().peekable();
        while let Some(word) = words.next() {
            let name = word.trim_start_matches('-');
            let value = words.next_if(|next| !next.starts_with('-'));
            if name == "name" {
                builder.definition.name = value.unwrap().to_owned();
                continue;
            }

            let short = KEYS.iter().find(|key| name.chars().eq(key.short));
            let key = short.or(Key::named(name)).expect(name);
            let given = match (key.form, value) {
                (_, None) => Given::On,
                (Form::Table(..), Some(text)) => {
                    let (name, value) = text.split_once('=').unwrap_or((text, ""));
                    Given::Entry(name, value)
                }
                (_, Some(text)) => Given::Text(text),
            };
            builder.set(key, given)?;
        }
        for word in command.split_whitespace() {
            builder.set(Key::named(super::keys::COMMAND).unwrap(), Given::Text(word))?;
        }
        Ok(builder)
    }
}

#[cfg(test)]
impl Definition {
    /// For tests. The options need not fit together.
    pub fn of(line: &str) -> Self {
        Builder::of(line).unwrap().definition
    }
}
