//! Loading: command line and environment into a [`FlagSet`].

use super::Extension;
use super::error::FlagsError;
use super::set::{Flag, FlagSet, Spec, Support};
use super::standard::StandardFlags;
use super::value::{Context, Warning};
use crate::{MESOS_VERSION, secrets, strings};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Deref, DerefMut};

/// Where flags come from. Nothing is read from the process itself.
pub struct Source<'a> {
    /// The command line, the program's own name first.
    pub argv: &'a [String],
    /// The environment.
    pub environment: &'a BTreeMap<String, String>,
    /// What the variables that are flags begin with; without it the environment is not looked at.
    pub prefix: Option<&'a str>,
    /// Gives the content of a file, or the text of the system's error. A byte-order mark in front is an [`Extension`].
    pub read_file: &'a dyn Fn(&str) -> Result<String, String>,
}

/// Flags with their values, and under which names they were given.
#[derive(Debug, Clone)]
pub struct Loaded<F> {
    values: F,
    program: String,
    names: BTreeMap<&'static str, &'static str>,
    defaults: BTreeMap<&'static str, String>,
    files: BTreeMap<&'static str, String>,
    extensions: Vec<(&'static str, Extension)>,
}

impl<F> Deref for Loaded<F> {
    type Target = F;

    fn deref(&self) -> &F {
        &self.values
    }
}

impl<F> DerefMut for Loaded<F> {
    fn deref_mut(&mut self) -> &mut F {
        &mut self.values
    }
}

/// What a program has to do with its command line.
#[derive(Debug)]
pub enum Outcome<F> {
    /// Print this to standard output and exit with status 0.
    Print(String),
    /// Log the warnings and run.
    Run {
        /// The flags.
        flags: Loaded<F>,
        /// What to log.
        warnings: Vec<Warning>,
    },
}

/// What a program would run with, and all that keeps it from running.
#[derive(Debug, Clone)]
pub struct Examined<F> {
    /// The flags; those that are refused have their defaults.
    pub flags: Loaded<F>,
    /// Everything that is refused, in the order in which [`load`] would come to it.
    pub errors: Vec<FlagsError>,
    /// What to log.
    pub warnings: Vec<Warning>,
}

/// Loads the flags of a program that knows `--help` and `--version`; either wins over a later error.
pub fn run<F: FlagSet + AsRef<StandardFlags>>(defaults: F, source: &Source<'_>) -> Result<Outcome<F>, FlagsError> {
    let (flags, loaded) = load(defaults, source);
    let standard: &StandardFlags = flags.values.as_ref();
    if standard.help {
        return Ok(Outcome::Print(format!("{}\n", flags.usage(None))));
    }
    if standard.version {
        return Ok(Outcome::Print(format!("mesos {MESOS_VERSION}\n")));
    }
    let warnings = loaded?;
    Ok(Outcome::Run { flags, warnings })
}

/// Loads flags. On error the flags that came before it in the order of names have their values.
pub fn load<F: FlagSet>(defaults: F, source: &Source<'_>) -> (Loaded<F>, Result<Vec<Warning>, FlagsError>) {
    let Examined { flags, mut errors, warnings } = loading(defaults, source, true);
    let result = if errors.is_empty() { Ok(warnings) } else { Err(errors.swap_remove(0)) };
    (flags, result)
}

/// Loads flags, and goes on after errors.
pub fn examine<F: FlagSet>(defaults: F, source: &Source<'_>) -> Examined<F> {
    loading(defaults, source, false)
}

fn loading<F: FlagSet>(defaults: F, source: &Source<'_>, first_error_only: bool) -> Examined<F> {
    let table: BTreeMap<&'static str, Flag<F>> = F::flags().into_iter().map(|flag| (flag.spec.name, flag)).collect();
    let program = source.argv.first().map(|path| basename(path)).unwrap_or_default();
    let shown = table.iter().filter_map(|(name, flag)| Some((*name, (flag.stringify)(&defaults)?)));
    let defaults_shown = shown.collect();
    let flags = Loaded { values: defaults, program, names: BTreeMap::new(), defaults: defaults_shown, files: BTreeMap::new(), extensions: Vec::new() };
    let context = Context::new(source.read_file, "");
    let mut loading = Loading { table: &table, flags, context, first_error_only, errors: Vec::new() };
    loading.all(source);
    let Loading { flags, context, errors, .. } = loading;
    Examined { flags: Loaded { extensions: context.extensions, ..flags }, errors, warnings: context.warnings }
}

struct Loading<'a, F> {
    table: &'a BTreeMap<&'static str, Flag<F>>,
    flags: Loaded<F>,
    context: Context<'a>,
    first_error_only: bool,
    errors: Vec<FlagsError>,
}

impl<'a, F: FlagSet> Loading<'a, F> {
    /// Whether to go on.
    fn keep(&mut self, result: Result<(), FlagsError>) -> bool {
        let failed = result.map_err(|error| self.errors.push(error)).is_err();
        !(failed && self.first_error_only)
    }

    fn all(&mut self, source: &Source<'_>) {
        let mut values = arguments(source.argv);
        for (name, value) in self.variables(source) {
            values.entry(name).or_insert_with(|| vec![Some(value)]);
        }
        for (name, given) in &values {
            for value in given {
                let result = self.one(name, value.as_deref());
                if !self.keep(result) {
                    return;
                }
            }
        }
        self.validate();
    }

    fn find(&self, name: &str) -> Option<&'a Flag<F>> {
        self.table.get(name).or_else(|| {
            self.table.values().find(|flag| flag.spec.alias.is_some_and(|alias| alias.name == name))
        })
    }

    /// The environment variables that are flags, by flag name.
    fn variables(&self, source: &Source<'_>) -> BTreeMap<String, String> {
        let Some(prefix) = source.prefix else { return BTreeMap::new() };
        let mut values = BTreeMap::new();
        for (key, value) in source.environment {
            let Some(name) = key.strip_prefix(prefix) else { continue };
            let name = name.to_ascii_lowercase();
            if self.find(name.strip_prefix("no-").unwrap_or(&name)).is_some() {
                values.insert(name, value.clone());
            }
        }
        values
    }

    fn one(&mut self, name: &str, value: Option<&str>) -> Result<(), FlagsError> {
        let (plain, negated) = match name.strip_prefix("no-") {
            Some(plain) => (plain, true),
            None => (name, false),
        };
        let name = plain.to_owned();
        let Some(flag) = self.find(plain) else {
            // Without its `=`, a flag such as `--zk` has the URL in its name.
            let name = match name.split_once(':') {
                Some((start, _)) => format!("{start}:{}", secrets::HIDDEN),
                None => name,
            };
            return Err(if negated { FlagsError::UnknownNegated { name } } else { FlagsError::Unknown { name } });
        };
        if let Some(loaded) = self.flags.names.get(flag.spec.name) {
            return Err(FlagsError::Duplicate { name, loaded: (*loaded).to_owned() });
        }
        let text = match (flag.spec.boolean, negated, value) {
            (false, true, _) => return Err(FlagsError::NegatedValue { name }),
            (false, false, None) => return Err(FlagsError::MissingValue { name }),
            (true, negated, None | Some("")) => if negated { "false" } else { "true" },
            (true, true, Some(value)) => return Err(FlagsError::NegatedWithValue { name, value: secrets::shown(flag.spec.name, value) }),
            (_, false, Some(value)) => value,
        };
        self.value(flag, text).map_err(|error| {
            // The error may quote the value. JSON has colons, but is no URL.
            let is_json = text.trim_start().starts_with(['{', '[']);
            let redaction = secrets::Redaction::of((!is_json).then_some(text));
            let value = redaction.apply(&secrets::shown(flag.spec.name, text));
            let error = if is_json { secrets::settings(&error) } else { redaction.apply(&error) };
            FlagsError::Value { name: name.clone(), value, error }
        })?;
        let alias = flag.spec.alias.filter(|alias| alias.name == plain);
        self.flags.names.insert(flag.spec.name, alias.map_or(flag.spec.name, |alias| alias.name));
        if alias.is_some_and(|alias| alias.deprecated) {
            self.context.warn(format!("Loaded deprecated flag '{name}'"));
        }
        Ok(())
    }

    /// Variables come with the line ends of the files in which they were set. Those are left out where the value
    /// makes no sense with them; elsewhere an agent or a directory may be known by just that text.
    fn value(&mut self, flag: &Flag<F>, given: &str) -> Result<(), String> {
        self.context.flag = flag.spec.name;
        let clean = given.trim_end_matches(strings::WHITESPACE);
        let invisible = given.starts_with(crate::text::INVISIBLE).then_some("the value starts with an invisible character");
        self.context.remark(invisible.map(str::to_owned));
        let with_cause = |error| match invisible {
            Some(cause) => format!("{error} ({cause})"),
            None => error,
        };
        match (flag.load)(&mut self.flags.values, given, &mut self.context).map_err(with_cause) {
            Err(error) if clean != given => {
                (flag.load)(&mut self.flags.values, clean, &mut self.context).map_err(|_| error)?;
                self.context.extension("rejects the line end or space after the value; remove it");
            }
            Ok(()) if clean != given && !clean.starts_with(['{', '[']) => {
                self.context.remark(["the line end or blank after its value counts as part of it".to_owned()]);
            }
            loaded => loaded?,
        }
        if let Some(path) = clean.strip_prefix("file://").or(clean.starts_with('/').then_some(clean)) {
            self.flags.files.insert(flag.spec.name, path.to_owned());
        }
        Ok(())
    }

    fn validate(&mut self) {
        for (name, flag) in self.table {
            let result = if flag.spec.required && !self.flags.names.contains_key(name) {
                Err(FlagsError::Required { name: (*name).to_owned() })
            } else {
                (flag.validate)(&self.flags.values).map_err(FlagsError::Invalid)
            };
            if !self.keep(result) {
                return;
            }
        }
        // Last, so that what upstream refuses is refused in its words.
        for (name, given) in self.flags.names.clone() {
            let Some(flag) = self.table.get(name) else { continue };
            let changed = (flag.stringify)(&self.flags.values).as_ref() != self.flags.defaults.get(name);
            match flag.spec.support {
                Support::DefaultOnly if changed => {
                    if !self.keep(Err(FlagsError::Unsupported { name: given.to_owned() })) {
                        return;
                    }
                }
                Support::WithoutEffect(absent) if changed => {
                    self.context.warn(format!("Flag '{given}' has no effect: {absent}"));
                }
                _ => {}
            }
        }
    }
}

/// The flags on the command line, by name, in the order of names.
fn arguments(argv: &[String]) -> BTreeMap<String, Vec<Option<String>>> {
    let mut values: BTreeMap<String, Vec<Option<String>>> = BTreeMap::new();
    let trimmed = argv.iter().skip(1).map(|argument| strings::trim(argument));
    for argument in trimmed.take_while(|argument| *argument != "--") {
        let Some(flag) = argument.strip_prefix("--") else { continue };
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (flag, None),
        };
        values.entry(name.to_ascii_lowercase()).or_default().push(value);
    }
    values
}

fn basename(path: &str) -> String {
    let trimmed = path.trim_end_matches('/');
    match trimmed.rsplit('/').next() {
        Some(name) if !name.is_empty() => name.to_owned(),
        _ => path.chars().take(1).collect(),
    }
}

impl<F: FlagSet> Loaded<F> {
    /// Flags that nobody gave: for tests, and for programs inside programs.
    pub fn from_defaults(program: &str, defaults: F) -> Self {
        let source = Source {
            argv: &[program.to_owned()],
            environment: &BTreeMap::new(),
            prefix: None,
            read_file: &|_| Err("No such file or directory".to_owned()),
        };
        load(defaults, &source).0
    }

    /// The program's name, without its path.
    pub fn program(&self) -> &str {
        &self.program
    }

    /// The default of a flag as text, or nothing where it is absent.
    pub fn default_of(&self, name: &str) -> Option<&str> {
        self.defaults.get(name).map(String::as_str)
    }

    /// Whether the flag was given, under any of its names.
    pub fn is_given(&self, name: &str) -> bool {
        self.names.contains_key(name)
    }

    /// The file that a flag named, with `file://` or by an absolute path.
    pub fn file_of(&self, name: &str) -> Option<&str> {
        self.files.get(name).map(String::as_str)
    }

    /// What Apache Mesos 1.11.0 would reject or read differently in the values that were given, by flag name. May read files.
    pub fn extensions(&self) -> Vec<(Spec, Extension)> {
        let mut found = Vec::new();
        for flag in F::flags().into_iter().filter(|flag| self.is_given(flag.spec.name)) {
            let parsed = self.extensions.iter().filter(|(name, _)| *name == flag.spec.name).map(|(_, extension)| extension.clone());
            found.extend(parsed.chain((flag.extensions)(&self.values)).map(|extension| (flag.spec.clone(), extension)));
        }
        found.sort_by_key(|(spec, _)| spec.name);
        found
    }

    /// What `/flags` shows: the name that was used (else the flag's own), and the value; absent ones are left out.
    /// Secrets are masked; for those from a file stands its path.
    pub fn effective(&self) -> BTreeMap<String, String> {
        let mut shown = self.unmasked();
        for (name, value) in &mut shown {
            let file = self.file_of(name).filter(|_| secrets::FLAGS.contains(&name.as_str()));
            *value = file.map_or_else(|| secrets::shown(name, value), str::to_owned);
        }
        shown
    }

    fn unmasked(&self) -> BTreeMap<String, String> {
        let mut shown = BTreeMap::new();
        for flag in F::flags() {
            let given = self.names.get(flag.spec.name);
            if flag.spec.shown_when_given && given.is_none() {
                continue;
            }
            if let Some(value) = (flag.stringify)(&self.values) {
                shown.insert((*given.unwrap_or(&flag.spec.name)).to_owned(), value);
            }
        }
        shown
    }

    /// The flags as environment variables for a program that has the same flags.
    pub fn to_environment(&self, prefix: &str) -> BTreeMap<String, String> {
        let variable = |(name, value): (String, String)| (format!("{prefix}{}", name.to_ascii_uppercase()), value);
        self.unmasked().into_iter().map(variable).collect()
    }

    /// The text of `--help`; with a `message`, only that and a reference to `--help`.
    pub fn usage(&self, message: Option<&str>) -> String {
        let mut specs: Vec<_> = F::flags().into_iter().map(|flag| flag.spec).collect();
        specs.sort_by_key(|spec| spec.name);
        super::usage::usage(&self.program, message, &specs, &self.defaults)
    }
}

/// The flags as upstream logs them: `--name="value"` with blanks between.
impl<F: FlagSet> fmt::Display for Loaded<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags: Vec<String> = self.effective().iter().map(|(name, value)| format!("--{name}=\"{value}\"")).collect();
        f.write_str(&flags.join(" "))
    }
}
