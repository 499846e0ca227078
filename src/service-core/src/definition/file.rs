//! The text of a service file: one TOML table for each service.

#[cfg(test)]
mod tests;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::builder::no_files;
use super::config_files::Reader;
use super::keys::{COMMAND, Form, KEYS, Key};
use super::{Builder, Definition, Given, Invalid, Spelling, values};

/// How much of an unknown key or a wrong name a message repeats.
const QUOTED_LETTERS: usize = 100;

/// Its text never has the value of a variable.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct Mistake {
    pub line: usize,
    pub text: String,
}

type Value<'a> = Spanned<DeValue<'a>>;

struct Source<'a> {
    text: &'a str,
    line_starts: Vec<usize>,
    read: Reader<'a>,
}

/// Reads one service's table.
struct Service<'a> {
    source: &'a Source<'a>,
    name: &'a str,
    builder: Builder,
}

/// [`parse_with`] for a text that has no directory, and therefore no `config-file`.
pub fn parse(text: &str) -> Result<Vec<(usize, Definition)>, Mistake> {
    parse_with(text, &no_files)
}

/// The services in the order of the text, each with the number of its first line.
pub fn parse_with(text: &str, read: Reader<'_>) -> Result<Vec<(usize, Definition)>, Mistake> {
    // Otherwise a checkout with other line ends would change each string of several lines.
    let text = &text.replace("\r\n", "\n");
    let line_ends = text.match_indices('\n').map(|(offset, _)| offset + 1);
    let source = Source {
        text,
        line_starts: std::iter::once(0).chain(line_ends).collect(),
        read,
    };

    let document = DeTable::parse(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        source.mistake(offset, error.message())
    })?;
    let mut tables: Vec<_> = document.get_ref().iter().collect();
    tables.sort_by_key(|(name, _)| name.span().start);

    let services = tables.into_iter().map(|(name, table)| {
        let offset = name.span().start;
        let definition = source.service(name.get_ref(), offset, table)?;
        Ok((source.line(offset), definition))
    });
    services.collect()
}

/// Says what is wrong with a service, or with a value of its `key`.
pub fn explain(service: &str, key: Option<&str>, invalid: &Invalid) -> String {
    match (invalid, key) {
        (Invalid::Incomplete(_), _) => format!("service {service} {invalid}"),
        (_, Some(key)) => format!("service {service}: '{key}': {invalid}"),
        (_, None) => format!("service {service}: {invalid}"),
    }
}

fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_LETTERS) {
        Some((end, _)) => format!("'{}...'", &text[..end]),
        None => format!("'{text}'"),
    }
}

impl Source<'_> {
    fn line(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset)
    }

    fn mistake(&self, offset: usize, text: impl Into<String>) -> Mistake {
        Mistake {
            line: self.line(offset),
            text: text.into(),
        }
    }

    fn service(&self, name: &str, offset: usize, table: &Value<'_>) -> Result<Definition, Mistake> {
        let shown = quoted(name);
        let Some(table) = table.get_ref().as_table() else {
            let text = format!("{shown} is not a service. Start each service with a line [NAME]");
            return Err(self.mistake(offset, text));
        };
        if let Err(expected) = values::name(name) {
            return Err(self.mistake(offset, format!("the name {shown}: {expected}")));
        }

        let mut service = Service {
            source: self,
            name,
            builder: Builder::new(Some(name), Spelling::File),
        };
        for (key, value) in table.iter() {
            let (name, offset) = (key.get_ref(), key.span().start);
            let key = Key::named(name).ok_or_else(|| self.unknown_key(name, offset, value))?;
            service.read(key, offset, value)?;
        }
        let finished = service.builder.finish_with(self.read);
        finished.map_err(|invalid| self.mistake(offset, explain(name, None, &invalid)))
    }

    fn unknown_key(&self, name: &str, offset: usize, value: &Value<'_>) -> Mistake {
        let mut hint = stout::names::hint(name, KEYS.iter().map(|key| key.name));
        if hint.is_empty() && value.get_ref().is_table() {
            hint = ". A service's name with a dot needs quotes, as in [\"shop.web\"]".to_owned();
        }
        self.mistake(offset, format!("unknown key {}{hint}", quoted(name)))
    }

    /// The value of `name` in the table of `key`.
    fn entry(&self, key: &str, name: &str, value: &Value<'_>) -> Result<String, Mistake> {
        match value.get_ref() {
            DeValue::Table(_) => {
                let text = format!("a name with a dot in '{key}' needs quotes");
                Err(self.mistake(value.span().start, text))
            }
            DeValue::Boolean(is_on) => Ok(is_on.to_string()),
            // As it is written, so that the version 1.10 does not become 1.1.
            DeValue::Integer(_) | DeValue::Float(_) => Ok(self.text[value.span()].to_owned()),
            _ => self.scalar(&format!("{key}.{name}"), value),
        }
    }

    fn scalar(&self, key: &str, value: &Value<'_>) -> Result<String, Mistake> {
        match value.get_ref() {
            DeValue::String(text) => Ok(text.to_string()),
            DeValue::Integer(_) | DeValue::Float(_) => Ok(self.text[value.span()].replace('_', "")),
            _ => {
                let text = format!("{} must be a string or a number", quoted(key));
                Err(self.mistake(value.span().start, text))
            }
        }
    }
}

impl Service<'_> {
    fn read(&mut self, key: &'static Key, offset: usize, value: &Value<'_>) -> Result<(), Mistake> {
        let (source, name) = (self.source, key.name);
        let expected = |what: &str| Err(source.mistake(offset, format!("'{name}' must be {what}")));
        match (key.form, value.get_ref()) {
            (Form::Table(..), DeValue::Table(table)) => {
                table.iter().try_for_each(|(entry, value)| {
                    let text = source.entry(name, entry.get_ref(), value)?;
                    self.set(
                        key,
                        entry.span().start,
                        Given::Entry(entry.get_ref(), &text),
                    )
                })
            }
            (Form::Table(..), _) => {
                expected(&format!("a table, as in {name} = {{ NAME = \"value\" }}"))
            }
            (Form::List(_), DeValue::Array(items)) => {
                items.iter().try_for_each(|item| self.set_scalar(key, item))
            }
            _ if name == COMMAND => expected("an array, as in [\"sh\", \"-c\", \"exec ./serve\"]"),
            (Form::Switch(_) | Form::Optional(_), DeValue::Boolean(is_on)) => match is_on {
                true => self.set(key, offset, Given::On),
                false => Ok(()),
            },
            (Form::Switch(_), _) => expected("true or false, without quotes"),
            _ => self.set_scalar(key, value),
        }
    }

    fn set_scalar(&mut self, key: &'static Key, value: &Value<'_>) -> Result<(), Mistake> {
        let text = self.source.scalar(key.name, value)?;
        self.set(key, value.span().start, Given::Text(&text))
    }

    fn set(&mut self, key: &'static Key, offset: usize, given: Given<'_>) -> Result<(), Mistake> {
        self.builder.set(key, given).map_err(|invalid| {
            let text = explain(self.name, Some(key.name), &invalid);
            self.source.mistake(offset, text)
        })
    }
}
