//! Whether the files of a database are what was written to them.
//!
//! The database itself reads on to the first thing that makes no sense and takes that for the end; a log that is
//! shorter than it was would be a wrong registry. So everything is checked before it is opened. What a crash leaves
//! (a last record that was not finished, files that nothing refers to) is no damage.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use super::REMEDY;
use super::blocks::{Records, records, table_is_sound};
use super::files::Manifest;

/// A file that was changed, or is gone.
#[derive(Debug, thiserror::Error)]
#[error("'{}' is damaged: {what}; {REMEDY}", file.display())]
pub struct Damage {
    pub file: PathBuf,
    pub what: String,
}

fn damage(file: &Path, what: impl Into<String>) -> Damage {
    Damage { file: file.to_owned(), what: what.into() }
}

fn read(file: &Path) -> Result<Vec<u8>, Damage> {
    fs::read(file).map_err(|error| damage(file, format!("it cannot be read: {error}")))
}

/// The records of a log; what was not finished is cut off.
fn whole_records(file: &Path) -> Result<Vec<Vec<u8>>, Damage> {
    let bytes = read(file)?;
    let Records { records, end } =
        records(&bytes).map_err(|at| damage(file, format!("the record at byte {at} fails its checksum")))?;
    if end < bytes.len() {
        tracing::warn!("'{}' ends in {} bytes that were never finished: dropping them", file.display(), bytes.len() - end);
        let cut = || -> io::Result<()> {
            let opened = OpenOptions::new().write(true).open(file)?;
            opened.set_len(end as u64)?;
            opened.sync_all()
        };
        cut().map_err(|error| damage(file, format!("its unfinished end cannot be cut off: {error}")))?;
    }
    Ok(records)
}

/// The number in the name of a file with this extension.
fn number(name: &str, extension: &str) -> Option<u64> {
    name.strip_suffix(extension)?.strip_suffix('.')?.parse().ok()
}

/// Checks every file that the database in `directory` refers to. An empty directory is sound.
pub fn verify(directory: &Path) -> Result<(), Damage> {
    let list = || fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect();
    let names: io::Result<Vec<String>> = list();
    let names = names.map_err(|error| damage(directory, format!("it cannot be listed: {error}")))?;
    let current = directory.join("CURRENT");
    if !current.exists() {
        // A crash right after the first manifest leaves that alone.
        let content = |name: &&String| ["log", "ldb", "sst"].iter().any(|extension| number(name, extension).is_some());
        return match names.iter().find(content) {
            None => Ok(()),
            Some(name) => Err(damage(&current, format!("it is missing, but '{name}' exists"))),
        };
    }
    let pointer = read(&current)?;
    let named = std::str::from_utf8(&pointer).ok().and_then(|text| text.strip_suffix('\n'));
    let named = named.filter(|name| name.strip_prefix("MANIFEST-").is_some_and(|number| number.parse::<u64>().is_ok()));
    let manifest_name = named.ok_or_else(|| damage(&current, "it names no manifest"))?;
    let file = directory.join(manifest_name);
    if !file.exists() {
        return Err(damage(&current, format!("it names '{manifest_name}', which is missing")));
    }
    let edits = whole_records(&file)?;
    if edits.is_empty() {
        return Err(damage(&file, "it is empty"));
    }
    let mut manifest = Manifest::default();
    for edit in edits {
        manifest.apply(&edit).ok_or_else(|| damage(&file, "it contains an unknown record type"))?;
    }
    for (table, size) in &manifest.tables {
        let found = ["ldb", "sst"].iter().map(|extension| directory.join(format!("{table:06}.{extension}"))).find(|path| path.exists());
        let path = found.ok_or_else(|| damage(&directory.join(format!("{table:06}.ldb")), "it is missing"))?;
        let bytes = read(&path)?;
        if bytes.len() as u64 != *size {
            return Err(damage(&path, format!("it has {} bytes instead of {size}", bytes.len())));
        } else if !table_is_sound(&bytes) {
            return Err(damage(&path, "a block fails its checksum"));
        }
    }
    let mut logs: Vec<u64> = names.iter().filter_map(|name| number(name, "log")).filter(|log| *log >= manifest.log).collect();
    logs.sort_unstable();
    if manifest.log != 0 && !logs.contains(&manifest.log) {
        return Err(damage(&directory.join(format!("{:06}.log", manifest.log)), "it is missing"));
    }
    for log in logs {
        whole_records(&directory.join(format!("{log:06}.log")))?;
    }
    Ok(())
}
