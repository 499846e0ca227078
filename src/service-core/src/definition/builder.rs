//! Collects the values of a definition, wherever they come from.

use std::collections::BTreeSet;

use super::keys::{Form, KEYS, Key};
use super::{Definition, validation};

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
            replicas: (spelling == Spelling::File).then_some(1),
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
            spelling,
        }
    }

    pub fn set(&mut self, key: &'static Key, given: Given<'_>) -> Result<(), Invalid> {
        self.given.insert(key.name);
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

    pub fn finish(mut self) -> Result<Definition, Invalid> {
        validation::validate(&self.definition, &self.given, self.spelling)?;
        if self.definition.name.is_empty() {
            self.definition.name = self.definition.derived_name();
        }
        Ok(self.definition)
    }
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
