//! The types that a flag can have: how each is read, and how `/flags` shows it.
//!
//! Upstream: `stout/flags/parse.hpp`, `stout/flags/fetch.hpp`, `SecurePathOrValue` in `stout/flags/flag.hpp`.

use super::{Extension, json};
use crate::number::{self, Integer};
use crate::{Bytes, Duration, strings};
use proto::json::{Json as _, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Something to log once logging works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning(pub String);

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What reading a value may need from outside, and where it leaves warnings.
pub struct Context<'a> {
    pub(super) read_file: &'a dyn Fn(&str) -> Result<String, String>,
    pub(super) warnings: Vec<Warning>,
    /// Each with the name of its flag.
    pub(super) extensions: Vec<(&'static str, Extension)>,
    /// The name of the flag that is being read.
    pub(super) flag: &'static str,
}

/// In the place of a reader of files, for values that come from tasks: `file://path` stands for itself.
pub fn no_files(path: &str) -> Result<String, String> {
    Ok(format!("file://{path}"))
}

/// One flag's value from the content of its file, and what to warn of.
pub fn from_saved<T: FlagValue>(flag: &'static str, content: &str) -> Result<(T, Vec<Warning>), String> {
    let mut context = Context::new(&no_files, flag);
    context.remark(crate::text::remark(content));
    let value = T::parse(&crate::text::saved_value(content), &mut context)?;
    Ok((value, context.warnings))
}

impl<'a> Context<'a> {
    pub(super) fn new(read_file: &'a dyn Fn(&str) -> Result<String, String>, flag: &'static str) -> Self {
        Self { read_file, warnings: Vec::new(), extensions: Vec::new(), flag }
    }

    /// Reports that Apache Mesos 1.11.0 would reject the value, or read it differently.
    pub fn extension(&mut self, extension: impl Into<Extension>) {
        self.extensions.push((self.flag, extension.into()));
    }

    /// The content of a file that a flag names, without what editors put around it.
    pub fn read(&mut self, path: &str) -> Result<String, String> {
        let content = self.read_untrimmed(path)?;
        Ok(self.trim(&content))
    }

    fn read_untrimmed(&mut self, path: &str) -> Result<String, String> {
        let content = (self.read_file)(path).map_err(|error| format!("Error reading file '{path}': {error}"))?;
        let Some(unmarked) = content.strip_prefix('\u{feff}') else { return Ok(content) };
        self.extension(Extension::encoding(path));
        Ok(unmarked.to_owned())
    }

    /// The value in a file. Apache Mesos parses the file without trimming it, which only JSON never notices.
    fn parse_file<T: FlagValue>(&mut self, path: &str) -> Result<T, String> {
        let content = self.read_untrimmed(path)?;
        let trimmed = self.trim(&content);
        let value = T::parse(&trimmed, self)?;
        let is_json = || matches!(json::parse(&content), Ok(Value::Object(_) | Value::Array(_)));
        if trimmed != content && !is_json() {
            let untrimmed = T::parse(&content, &mut Context::new(&no_files, self.flag));
            if !untrimmed.is_ok_and(|untrimmed| FlagValue::stringify(&untrimmed) == FlagValue::stringify(&value)) {
                self.extension(format!("reads the line ends and spaces in '{path}' as part of the value; remove them"));
            }
        }
        Ok(value)
    }

    fn trim(&mut self, content: &str) -> String {
        let value = crate::text::saved_value(content);
        self.remark(crate::text::remark(&value));
        // JSON keeps the empty lines before it, so that those of its mistakes are those of the file.
        let before = content.len() - content.trim_start().len();
        let lines = if value.starts_with(['{', '[']) && json::mistake(&value).is_some() { &content[..before] } else { "" };
        format!("{lines}{value}")
    }

    /// Leaves warnings that name the flag.
    pub(super) fn remark(&mut self, remarks: impl IntoIterator<Item = String>) {
        let flag = self.flag;
        self.warnings.extend(remarks.into_iter().map(|remark| Warning(format!("Flag '{flag}': {remark}"))));
    }

    /// A JSON object as a message; warns of what is ignored.
    pub(super) fn message<M: prost::Message + prost::Name + Default>(&mut self, value: &Value) -> Result<M, String> {
        let (message, ignored) = json::convert(value)?;
        self.remark(ignored);
        Ok(message)
    }

    /// Leaves a warning.
    pub fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(Warning(text.into()));
    }

    /// The content of `path`, for the old way of naming a JSON file without `file://`.
    fn read_without_scheme(&mut self, path: &str) -> Result<String, String> {
        self.warn(
            "Specifying an absolute filename to read a command line option out of without using 'file:// is \
             deprecated and will be removed in a future release. Simply adding 'file://' to the beginning of the \
             path should eliminate this warning.",
        );
        self.read(path)
    }

    /// Parses a JSON object given inline or as the absolute path of a file; the value is an object for certain.
    pub fn json_object(&mut self, text: &str) -> Result<Value, String> {
        // More than one line is JSON that begins with a comment.
        let is_path = text.starts_with('/') && !text.contains(['\n', '{']);
        let text = if is_path { self.read_without_scheme(text)? } else { text.to_owned() };
        let parsed = if crate::secrets::FLAGS.contains(&self.flag) { json::parse_secret(&text)? } else { json::parse(&text)? };
        self.remark(json::repeated_keys(&text));
        match parsed {
            Value::Object(_) => Ok(parsed),
            _ => Err("Unexpected JSON type parsed".to_owned()),
        }
    }
}

/// A type of flag values.
pub trait FlagValue: Sized {
    /// Whether `--name` and `--no-name` are allowed.
    const BOOLEAN: bool = false;
    /// Whether a value `file://path` is replaced by the content of the file before it is parsed.
    const FETCHED: bool = true;

    /// Reads the value; the error is upstream's text.
    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String>;

    /// The value as `/flags` shows it.
    fn stringify(&self) -> String;

    /// Replaces `file://path` where that applies, then parses.
    fn fetch(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        match text.strip_prefix("file://") {
            Some(path) if Self::FETCHED => context.parse_file(path),
            _ => Self::parse(text, context),
        }
    }
}

/// A struct field that a flag fills: a value, or an `Option` that stays `None` unless set.
pub trait FlagField {
    /// As [`FlagValue::BOOLEAN`].
    const BOOLEAN: bool;
    /// Whether it can be absent.
    const OPTIONAL: bool;
    /// The type without `Option`.
    type Value;

    /// The value, unless it is absent.
    fn value(&self) -> Option<&Self::Value>;

    /// Reads a value into the field.
    fn load(&mut self, text: &str, context: &mut Context<'_>) -> Result<(), String>;

    /// The value as `/flags` shows it, or nothing when absent.
    fn stringify(&self) -> Option<String>;
}

impl<T: FlagValue> FlagField for T {
    const BOOLEAN: bool = T::BOOLEAN;
    const OPTIONAL: bool = false;
    type Value = T;

    fn value(&self) -> Option<&T> {
        Some(self)
    }

    fn load(&mut self, text: &str, context: &mut Context<'_>) -> Result<(), String> {
        *self = T::fetch(text, context)?;
        Ok(())
    }

    fn stringify(&self) -> Option<String> {
        Some(FlagValue::stringify(self))
    }
}

impl<T: FlagValue> FlagField for Option<T> {
    const BOOLEAN: bool = T::BOOLEAN;
    const OPTIONAL: bool = true;
    type Value = T;

    fn value(&self) -> Option<&T> {
        self.as_ref()
    }

    fn load(&mut self, text: &str, context: &mut Context<'_>) -> Result<(), String> {
        *self = Some(T::fetch(text, context)?);
        Ok(())
    }

    fn stringify(&self) -> Option<String> {
        self.as_ref().map(FlagValue::stringify)
    }
}

impl FlagValue for String {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        Ok(text.to_owned())
    }

    fn stringify(&self) -> String {
        self.clone()
    }
}

/// Text whose final newline means nothing to Apache Mesos either, such as a shell command.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lines(pub String);

impl std::ops::Deref for Lines {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl FlagValue for Lines {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        Ok(Self(text.trim_matches('\n').to_owned()))
    }

    fn stringify(&self) -> String {
        self.0.clone()
    }
}

impl FlagValue for bool {
    const BOOLEAN: bool = true;

    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        match text {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err("Expecting a boolean (e.g., true or false)".to_owned()),
        }
    }

    fn stringify(&self) -> String {
        self.to_string()
    }
}

const NOT_CONVERTED: &str = "Failed to convert into required type";

fn parse_integer<T: Integer>(text: &str) -> Result<T, String> {
    number::extract(text).ok_or_else(|| NOT_CONVERTED.to_owned())
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl FlagValue for $type {
            fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
                parse_integer(text)
            }

            fn stringify(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

integers!(i32, u16, u64, usize);

impl FlagValue for f64 {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        number::extract_f64(text).ok_or_else(|| NOT_CONVERTED.to_owned())
    }

    fn stringify(&self) -> String {
        number::format_g(*self, 6)
    }
}

impl FlagValue for Duration {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        Self::parse(text).map_err(|error| error.to_string())
    }

    fn stringify(&self) -> String {
        self.to_string()
    }
}

impl FlagValue for Bytes {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        Self::parse(text).map_err(|error| error.to_string())
    }

    fn stringify(&self) -> String {
        self.to_string()
    }
}

/// The path of a file; its content is read by whoever uses it. `file://` in front is dropped.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FilePath(pub String);

impl FlagValue for FilePath {
    const FETCHED: bool = false;

    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        Ok(Self(text.strip_prefix("file://").unwrap_or(text).to_owned()))
    }

    fn stringify(&self) -> String {
        self.0.clone()
    }
}

/// A value that may be secret: when it comes from a file, `/flags` shows the path instead.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SecurePathOrValue {
    /// The file that it came from.
    pub path: Option<String>,
    /// The value itself.
    pub value: String,
}

impl FlagValue for SecurePathOrValue {
    const FETCHED: bool = false;

    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        match text.strip_prefix("file://") {
            Some(path) => Ok(Self { value: context.read(path)?, path: Some(path.to_owned()) }),
            None => Ok(Self { path: None, value: text.to_owned() }),
        }
    }

    fn stringify(&self) -> String {
        self.path.as_ref().unwrap_or(&self.value).clone()
    }
}

/// A JSON object whose members the program interprets; shown compactly with sorted members.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct JsonObject(pub BTreeMap<String, Value>);

impl FlagValue for JsonObject {
    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        match context.json_object(text)? {
            Value::Object(members) => Ok(Self(members)),
            _ => Ok(Self::default()),
        }
    }

    fn stringify(&self) -> String {
        let mut text = String::new();
        Value::Object(self.0.clone()).write(&mut text);
        text
    }
}

/// A comma-separated set: sorted, and a name that occurs twice is an error.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Strings(pub BTreeSet<String>);

impl FlagValue for Strings {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        let mut set = BTreeSet::new();
        for token in strings::tokenize(text, ",") {
            if !set.insert(token.to_owned()) {
                return Err(format!("Duplicate token '{token}'"));
            }
        }
        Ok(Self(set))
    }

    fn stringify(&self) -> String {
        let names: Vec<&str> = self.0.iter().map(String::as_str).collect();
        format!("{{ {} }}", names.join(", "))
    }
}

/// A comma-separated list of numbers.
impl FlagValue for Vec<u32> {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        let number = |token: &&str| {
            number::numify(token).map_err(|error| format!("Failed to numify '{token}': {error}"))
        };
        strings::tokenize(text, ",").iter().map(number).collect()
    }

    fn stringify(&self) -> String {
        let numbers: Vec<String> = self.iter().map(u32::to_string).collect();
        format!("[ {} ]", numbers.join(", "))
    }
}
