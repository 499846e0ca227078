//! `mesos service import`: converts Marathon's JSON to a service file. It contacts no daemon.
//!
//! ```text
//!   JSON ──► document ──► one object for each app ──► app ──► draft ──► TOML
//! ```
//!
//! Each step removes the [`fields`] that it understands, and whatever remains is reported. A field
//! that this code does not know therefore cannot be lost silently. The parsers of service files and
//! of routes read what is printed. Only this file does I/O.

mod app;
mod constraints;
mod container;
mod document;
mod draft;
mod fields;
mod health;
mod marathon_lb;
mod ports;
mod routes;
mod schema;
mod upgrades;
mod variables;

use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use serde::Serialize;

use self::fields::Invalid;
use crate::mesos::Failure;
use crate::mesos::output::{self, Format, counted, note};

#[derive(clap::Args)]
pub struct Arguments {
    /// Marathon's JSON, or - for standard input
    path: PathBuf,
    /// Account on the agents for the apps that name none [default with Docker: nobody]
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Give the services $HOST, $PORT0, $PORT1..., as Marathon does
    #[arg(long)]
    endpoint_env: bool,
}

#[derive(Default, Serialize)]
struct Conversion {
    /// The text of the service file.
    file: String,
    /// The entries for `mesos proxy`, which `file` has as comments. A service that is commented
    /// out has none here.
    routes: String,
    warnings: Vec<String>,
    not_imported: Vec<String>,
}

pub fn run(arguments: &Arguments, format: Format) -> Result<(), Failure> {
    let path = &arguments.path;
    let bytes = read(path).map_err(|error| Failure::of_file(path, &error))?;
    let text = stout::text::decode(&bytes)
        .map_err(|error| Failure::new(format!("{}: {error}", path.display())))?;
    let conversion = convert(&text, arguments)
        .map_err(|invalid| Failure::new(format!("{}: {invalid}", path.display())))?;

    if format == Format::Json {
        output::json(&conversion)?;
    } else {
        output::print(conversion.file.as_bytes())?;
    }
    for warning in &conversion.warnings {
        note(&output::escaped(&format!("Warning: {warning}")));
    }
    for loss in &conversion.not_imported {
        note(&output::escaped(&format!("Not imported: {loss}")));
    }

    match conversion.not_imported.len() {
        0 => Ok(()),
        count => Err(Failure::new(format!(
            "The service file lacks {}. Edit it before you use it",
            counted(count, "setting")
        ))),
    }
}

fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    if path != Path::new("-") {
        return std::fs::read(path);
    }
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn convert(text: &str, arguments: &Arguments) -> Result<Conversion, Invalid> {
    let document = document::parse(text)?;
    let mut conversion = Conversion::default();
    let mut parts: Vec<_> = document.losses.iter().map(draft::loss_comment).collect();
    conversion.not_imported = document.losses;
    conversion.warnings = document.warnings;

    let mut services = Vec::new();
    for (name, found) in document.apps {
        let id = found.id;
        let draft = app::convert(found.fields, arguments)
            .map_err(|invalid| Invalid(format!("{id}: {invalid}")))?;
        services.push((id, name, draft));
    }
    let drafts = services.iter_mut();
    routes::propose(
        drafts
            .map(|(_, name, draft)| (name.as_str(), draft))
            .collect(),
    );

    for (id, name, mut draft) in services {
        parts.push(draft.finish(&id, &name));
        if !draft.is_withheld {
            conversion.routes += &draft.routes;
        }

        let with_id = |text: &String| format!("{id}: {text}");
        let (warnings, losses) = (draft.warnings.iter(), draft.losses.iter());
        conversion.warnings.extend(warnings.map(with_id));
        conversion.not_imported.extend(losses.map(with_id));
    }

    conversion.file = parts.join("\n");
    Ok(conversion)
}
