//! Writing to people and to scripts. Text from the cluster is escaped, so that a name cannot steer a terminal or forge a line.
//!
//! The modules below decide how a result looks, and when a person is asked. Start with `table` for
//! lists, and `plan` for the preview of a change.

pub(super) mod plan;
pub mod table;
pub(super) mod terminal;
pub mod time;
pub(super) mod watch;

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _, stdout};

use clap::builder::styling::{AnsiColor, Style};
use serde::Serialize;
pub use stout::names::counted;

use super::Failure;
use table::Table;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    Table,
    Wide,
    Json,
}

impl Format {
    /// Prints the records as JSON, or their table.
    pub fn list(self, records: &impl Serialize, table: &Table) -> Result<(), Failure> {
        print(self.text(records, table)?.as_bytes())
    }

    /// What [`Format::list`] prints.
    pub fn text(self, records: &impl Serialize, table: &Table) -> Result<String, Failure> {
        if self == Self::Json {
            json_text(records)
        } else {
            table.text(self)
        }
    }

    /// Reports a change.
    pub fn done(self, message: &str) -> Result<(), Failure> {
        if self == Self::Json {
            json(&serde_json::json!({ "message": message }))
        } else {
            say(message)
        }
    }

    /// Whether a script may be reading, which expects the columns of Apache Mesos.
    pub fn is_piped_table(self) -> bool {
        self == Self::Table && !stdout().is_terminal()
    }
}

/// Writes bytes as they are, now.
pub fn print(bytes: &[u8]) -> Result<(), Failure> {
    let mut output = stdout().lock();
    output.write_all(bytes)?;
    Ok(output.flush()?)
}

/// One line of output.
pub fn say(line: &str) -> Result<(), Failure> {
    print(format!("{}\n", escaped(line)).as_bytes())
}

/// Lines on standard error.
pub fn note(text: &str) {
    for line in text.lines() {
        logging::errln!("{}", escaped(line));
    }
}

pub fn json(value: &impl Serialize) -> Result<(), Failure> {
    print(json_text(value)?.as_bytes())
}

pub fn json_text(value: &impl Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(value).map_err(std::io::Error::from)?;
    // `serde_json` escapes only ASCII. The other letters can occur only in strings.
    let mut shown = String::with_capacity(text.len() + 1);
    for letter in text.chars() {
        if letter != '\n' && steers_terminal(letter) {
            shown += &format!("\\u{:04x}", u32::from(letter));
        } else {
            shown.push(letter);
        }
    }
    Ok(shown + "\n")
}

pub fn heading(text: &str) -> Result<(), Failure> {
    print(format!("\n{}\n", painted(&escaped(text), Style::new().bold())).as_bytes())
}

/// One `Name: value` a line, without the empty ones.
pub fn fields(fields: &[(&str, &dyn Display)]) -> Result<(), Failure> {
    let width = fields
        .iter()
        .map(|(name, _)| name.len() + 1)
        .max()
        .unwrap_or(0);
    for (name, value) in fields {
        let value = escaped(&value.to_string());
        if !value.is_empty() {
            let value = painted(&value, style(name, &value));
            print(format!("{:width$}  {value}\n", format!("{name}:")).as_bytes())?;
        }
    }
    Ok(())
}

fn steers_terminal(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Spells out control characters and those that reverse the rest of a line.
pub fn escaped(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        if steers_terminal(letter) {
            shown.extend(letter.escape_default());
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// The colour of a value under its title.
pub fn style(title: &str, value: &str) -> Style {
    if !["State", "Health"].contains(&title) {
        return Style::new();
    }
    match value.trim_start_matches("TASK_") {
        "" | "FINISHED" | "completed" => Style::new(),
        "RUNNING" | "running" | "active" | "healthy" | "registered" => {
            AnsiColor::Green.on_default()
        }
        "FAILED" | "ERROR" | "LOST" | "DROPPED" | "UNREACHABLE" | "GONE" | "GONE_BY_OPERATOR"
        | "unhealthy" | "unreachable" | "disconnected" | "gone" | "down" | "failed" | "lost" => {
            AnsiColor::Red.on_default()
        }
        _ => AnsiColor::Yellow.on_default(),
    }
}

/// Colours only on a terminal that wants them.
pub fn painted(text: &str, style: Style) -> String {
    static WANTED: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        stdout().is_terminal()
            && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_some_and(|terminal| terminal != "dumb")
    });
    if *WANTED {
        format!("{style}{text}{style:#}")
    } else {
        text.to_owned()
    }
}

/// As one word of a shell command.
pub fn shell_word(text: &str) -> String {
    // Only a zero byte fails. No argument can contain one, so the word is left out.
    shlex::try_quote(text).map_or_else(|_| "''".to_owned(), String::from)
}
