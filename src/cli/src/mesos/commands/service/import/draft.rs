//! One service while it is converted: its keys, what it lacks, and its text in TOML.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde_json::Value;
use service_core::definition::file;

use super::fields::Fields;
use super::ports::Port;
use super::schema;
use crate::mesos::output::{escaped, json_text};

pub const NO_EQUIVALENT: &str = "service files have no such setting";

#[derive(Default)]
pub struct Draft {
    keys: Vec<(&'static str, Value)>,
    pub env: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    pub ports: Vec<Port>,
    pub warnings: Vec<String>,
    pub losses: Vec<String>,
    /// In the syntax of `mesos proxy`.
    pub routes: String,
    pub is_withheld: bool,
}

impl Draft {
    pub fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        let value = value.into();
        if !value.is_null() && value != false && value != Value::Array(Vec::new()) {
            self.keys.push((key, value));
        }
    }

    pub fn get(&self, key: &str) -> Option<&Value> {
        let found = self.keys.iter().find(|(name, _)| *name == key);
        found.map(|(_, value)| value)
    }

    pub fn is_suspended(&self) -> bool {
        self.get("replicas").is_some_and(|count| count == 0)
    }

    pub fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    pub fn lose(&mut self, setting: &str, reason: impl Display) {
        self.losses.push(format!("{setting}: {reason}"));
    }

    /// A field is lost unless Marathon ignores it too.
    pub fn report_unread(&mut self, fields: &Fields) {
        for field in fields.unread() {
            let path = fields.path_of(field);
            match schema::why_ignored(&fields.path, field) {
                Some(reason) => self.warn(format!("{path}: {reason}")),
                None => self.lose(&path, NO_EQUIVALENT),
            }
        }
    }

    /// A loss with which the service must not run, even if a script ignores the exit status.
    pub fn withhold(&mut self, setting: &str, reason: impl Display) {
        self.lose(setting, format!("{reason}. The service is commented out"));
        self.is_withheld = true;
    }

    /// The service's part of the file, which the parser of service files accepts.
    pub fn finish(&mut self, id: &str, name: &str) -> String {
        let mut table = self.table(name);
        if let Err(mistake) = file::parse(&table)
            && !self.is_withheld
        {
            self.withhold("the definition", mistake.text);
        }
        if self.is_withheld {
            table = commented(&table);
        }
        if !self.routes.is_empty() {
            table += "\n# For the file of 'mesos proxy':\n";
            table += &commented(&self.routes);
        }

        let losses: String = self.losses.iter().map(loss_comment).collect();
        format!("# Marathon's app {}\n{losses}{table}", escaped(id))
    }

    /// It has no table inside, because a key that the user appends would belong to that.
    fn table(&self, name: &str) -> String {
        let mut lines = vec![format!("[{}]", toml_key(name))];
        let keys = self.keys.iter();
        lines.extend(keys.map(|(key, value)| format!("{key} = {}", toml_value(value))));

        for (key, pairs) in [("env", &self.env), ("label", &self.labels)] {
            for (entry, text) in pairs {
                lines.push(format!("{key}.{} = {}", toml_key(entry), toml_string(text)));
            }
        }
        lines.join("\n") + "\n"
    }
}

fn commented(text: &str) -> String {
    let lines = text.lines().map(|line| format!("# {line}"));
    lines
        .map(|line| line.trim_end().to_owned() + "\n")
        .collect()
}

pub fn loss_comment(loss: impl AsRef<str>) -> String {
    format!("# Not imported: {}\n", escaped(loss.as_ref()))
}

fn toml_key(key: &str) -> String {
    let is_bare = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    if !key.is_empty() && key.chars().all(is_bare) {
        return key.to_owned();
    }
    toml_string(key)
}

pub fn toml_value(value: &Value) -> String {
    match value {
        Value::String(text) => toml_string(text),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(toml_value).collect();
            format!("[{}]", items.join(", "))
        }
        // Marathon prints 128 as 128.0.
        _ => match value.as_f64() {
            Some(number) => number.to_string(),
            None => value.to_string(),
        },
    }
}

/// A JSON string is a TOML string once all control characters are escaped, as they are here.
pub fn toml_string(text: &str) -> String {
    let json = json_text(&text).expect("a string can be serialized");
    json.trim_end().to_owned()
}
