//! Series with labels, and the text format in which Prometheus reads them.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

/// How a series moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only grows, until its daemon starts again.
    Counter,
    Gauge,
    Untyped,
}

/// The answer to one scrape.
#[derive(Debug, Default)]
pub struct Exposition(BTreeMap<String, Family>);

/// The series of one name.
#[derive(Debug)]
pub struct Family {
    kind: Kind,
    help: String,
    samples: BTreeMap<Labels, f64>,
}

/// The labels of a series, as they are printed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels(String);

impl Labels {
    /// Of two with one name the first counts: Prometheus would refuse the whole scrape.
    pub fn new<N: AsRef<str>, V: AsRef<str>>(labels: impl IntoIterator<Item = (N, V)>) -> Self {
        let (mut text, mut names) = (String::new(), Vec::new());
        for (name, value) in labels {
            let name = identifier(name.as_ref());
            if name.is_empty() || name.starts_with("__") || names.contains(&name) {
                continue;
            }
            let value = escaped(value.as_ref()).replace('"', "\\\"");
            let _ = write!(
                text,
                "{}{name}=\"{value}\"",
                if names.is_empty() { '{' } else { ',' }
            );
            names.push(name);
        }
        if !names.is_empty() {
            text.push('}');
        }
        Self(text)
    }
}

/// A text as the name of a series or a label: what may not stand there becomes `_`.
pub fn identifier(text: &str) -> String {
    let allowed =
        |at, letter: char| letter.is_ascii_alphabetic() || (at > 0 && letter.is_ascii_digit());
    text.char_indices()
        .map(|(at, letter)| if allowed(at, letter) { letter } else { '_' })
        .collect()
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n")
}

impl Exposition {
    /// The family of this name; `about` gives the kind and help text of a new one.
    pub fn family_with(
        &mut self,
        name: String,
        about: impl FnOnce() -> (Kind, String),
    ) -> &mut Family {
        self.0.entry(name).or_insert_with(|| {
            let (kind, help) = about();
            Family {
                kind,
                help,
                samples: BTreeMap::new(),
            }
        })
    }

    /// The family of this name.
    pub fn family(&mut self, name: &str, kind: Kind, help: &str) -> &mut Family {
        self.family_with(name.to_owned(), || (kind, help.to_owned()))
    }
}

impl Family {
    /// Sets the value of one series.
    pub fn set(&mut self, labels: Labels, value: f64) {
        self.samples.insert(labels, value);
    }
}

impl fmt::Display for Exposition {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, family) in self
            .0
            .iter()
            .filter(|(_, family)| !family.samples.is_empty())
        {
            let kind = match family.kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Untyped => "untyped",
            };
            writeln!(
                out,
                "# HELP {name} {}\n# TYPE {name} {kind}",
                escaped(&family.help)
            )?;
            for (Labels(labels), value) in &family.samples {
                writeln!(out, "{name}{labels} {value}")?;
            }
        }
        Ok(())
    }
}
