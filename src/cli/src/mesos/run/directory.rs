//! Reads the services of a file, or of all service files in a directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use service_core::definition::{Definitions, file};
use service_core::{Definition, volume_claims};

use super::config_files;
use crate::mesos::output::escaped;
use crate::mesos::{Failure, Kind};

/// One mistake fails the whole.
pub fn load(path: &Path) -> Result<Definitions, Failure> {
    let mut definitions = Definitions::new();
    let mut owners = BTreeMap::new();
    for file in files(path)? {
        for (line, definition) in read(&file)? {
            let place = format!("{}:{line}", file.display());
            for claim in exclusive_claims(&definition) {
                if let Some(first) = owners.insert(claim.clone(), place.clone()) {
                    let text = format!("{place}: {claim} is already named at {first}");
                    return Err(Failure::new(text));
                }
            }
            definitions.insert(definition.name.clone(), definition);
        }
    }

    // After a failed checkout, a reload would otherwise leave all services without a scheduler.
    if definitions.is_empty() {
        return Err(Failure::new(format!(
            "{} defines no service. In a directory, only the files *.toml are read",
            path.display()
        )));
    }
    Ok(definitions)
}

/// Only the services with these names.
pub fn load_named(path: &Path, names: &[String]) -> Result<Definitions, Failure> {
    let mut definitions = load(path)?;
    if let Some(name) = names.iter().find(|name| !definitions.contains_key(*name)) {
        let hint = stout::names::hint(name, definitions.keys().map(String::as_str));
        let text = format!("{} defines no service '{name}'{hint}", path.display());
        return Err(Kind::NotFound.because(escaped(&text)));
    }
    definitions.retain(|name, _| names.contains(name));
    Ok(definitions)
}

/// What no two definitions may share, in words.
fn exclusive_claims(definition: &Definition) -> Vec<String> {
    let role = &definition.role;
    let volumes = volume_claims::claims(definition).into_iter();
    let volumes = volumes.map(|one| format!("volume {}/{} of role '{role}'", one.host, one.volume));

    let name = format!("service {}", definition.name);
    std::iter::once(name).chain(volumes).collect()
}

fn files(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    // A deployment may switch a link to another checkout while the files are read.
    let failed = |error| Failure::of_file(path, &error);
    let directory = match path.is_symlink() {
        true => path.canonicalize().map_err(failed)?,
        false => path.to_owned(),
    };

    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        // Editors keep their locks in hidden files.
        if name.ends_with(".toml") && !name.starts_with('.') {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

fn read(path: &Path) -> Result<Vec<(usize, Definition)>, Failure> {
    let bytes = fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    let at = |line, text| Failure::new(format!("{}:{line}: {text}", path.display()));
    let text =
        stout::text::decode(&bytes).map_err(|error| at(error.line, error.cause.to_owned()))?;

    let directory = path.parent().unwrap_or(path);
    let read_file = |source: &str| config_files::read_below(directory, source);
    file::parse_with(&text, &read_file).map_err(|mistake| match stout::text::remark(&text) {
        Some(remark) => at(mistake.line, format!("{} ({remark})", mistake.text)),
        None => at(mistake.line, mistake.text),
    })
}
