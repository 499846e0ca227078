//! The flags engine: what every Mesos program does with its command line and its `MESOS_` environment.
//!
//! A program declares its flags with [`flags!`](crate::flags!) (one struct per theme) and
//! [`flag_groups!`](crate::flag_groups!) (the themes of one program), then calls [`load`].
//!
//! Rules: `--name=value`; `--name` and `--no-name` for booleans only; names in any case; aliases, of which
//! deprecated ones warn; `PREFIX_NAME` environment variables (name in any case), which lose against the
//! command line and are ignored when unknown; a flag given twice is an error; `--` ends the flags, other
//! arguments are skipped; a value `file://path` stands for the content of that file, except for flags that
//! are paths. Errors appear in the order of the flag names, not of the command line; [`examine`] gives all.
//!
//! A flag that this build cannot honour carries [`Support::DefaultOnly`]: setting it to anything but
//! its default is an error, never ignored. Where tasks could not tell the difference it carries
//! [`Support::WithoutEffect`]: any value is taken, and a warning says what is absent.
//!
//! A declaration names the release that added the flag. A value that Apache Mesos 1.11.0 would not accept is an [`Extension`].
//!
//! Upstream: `stout/flags/`.

mod error;
mod extension;
pub mod json;
mod load;
mod logging;
mod message;
mod set;
mod standard;
mod usage;
mod value;

pub use error::FlagsError;
pub use extension::Extension;
pub use load::{Examined, Loaded, Outcome, Source, examine, load, run};
pub use logging::{LogFormat, LoggingFlags, LoggingLevel};
pub use message::{JsonMessage, TextMessage};
#[doc(hidden)]
pub use set::help;
pub use set::{Alias, Flag, FlagSet, Spec, Support};
pub use standard::StandardFlags;
pub use value::{Context, FilePath, FlagField, FlagValue, JsonObject, Lines, SecurePathOrValue, Strings, Warning, from_saved, no_files};

#[cfg(test)]
mod tests;
