//! The snapshot file: JSON with a version, and a checksum that does not depend on the file's layout or encoding.

use std::fs;
use std::path::Path;

use cli::mesos::Failure;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::model::Snapshot;

const FORMAT: &str = "mesos migrate snapshot";
const VERSION: u64 = 1;

#[derive(Serialize, Deserialize)]
struct Contents<S> {
    format: String,
    version: u64,
    checksum: u32,
    snapshot: S,
    work_checksum: Option<u32>,
    work: Option<Value>,
}

#[derive(Deserialize)]
struct Header {
    format: Option<String>,
    version: Option<u64>,
}

#[derive(Debug, thiserror::Error)]
pub enum Invalid {
    #[error("the file is empty")]
    Empty,
    #[error(transparent)]
    Encoding(#[from] stout::text::Malformed),
    #[error("the file is truncated")]
    Truncated,
    #[error("the file was not written by 'mesos migrate snapshot'")]
    Foreign,
    #[error("the snapshot has version {0}, and this program reads version {VERSION}")]
    Version(u64),
    /// The parser's message is left out, because it quotes the file.
    #[error("the file is damaged at line {line}, column {column}")]
    Damaged { line: usize, column: usize },
    #[error("the file was edited or damaged: its checksum does not match")]
    Checksum,
}

impl From<serde_json::Error> for Invalid {
    fn from(error: serde_json::Error) -> Self {
        if error.is_eof() {
            return Self::Truncated;
        }
        Self::Damaged {
            line: error.line(),
            column: error.column(),
        }
    }
}

fn checksum(snapshot: &Snapshot) -> Result<u32, serde_json::Error> {
    Ok(crc32c::crc32c(&serde_json::to_vec(snapshot)?))
}

/// Of the JSON itself, so that `outcomes` may add fields. The order of keys and the spelling of numbers do not matter.
fn checksum_of_json(value: &Value) -> u32 {
    let of_text = |text: String| crc32c::crc32c(text.as_bytes());
    match value {
        Value::Object(fields) => (fields.iter())
            .map(|(key, value)| of_text(format!("{key}:{}", checksum_of_json(value))))
            .fold(0, u32::wrapping_add),
        Value::Array(items) => of_text(
            items
                .iter()
                .map(|item| checksum_of_json(item).to_string() + ",")
                .collect(),
        ),
        _ => of_text(
            value
                .as_f64()
                .map_or_else(|| value.to_string(), |number| format!("{number:.3}")),
        ),
    }
}

pub fn encode(snapshot: &Snapshot) -> Result<Vec<u8>, serde_json::Error> {
    let work = snapshot
        .work
        .as_ref()
        .map(serde_json::to_value)
        .transpose()?;
    let contents = Contents {
        format: FORMAT.to_owned(),
        version: VERSION,
        checksum: checksum(snapshot)?,
        snapshot,
        work_checksum: work.as_ref().map(checksum_of_json),
        work,
    };
    let mut bytes = serde_json::to_vec_pretty(&contents)?;
    bytes.push(b'\n');
    Ok(bytes)
}

pub fn decode(bytes: &[u8]) -> Result<Snapshot, Invalid> {
    let text = stout::text::decode(bytes)?;
    match text.trim_start().chars().next() {
        None => return Err(Invalid::Empty),
        Some('{') => {}
        Some(_) => return Err(Invalid::Foreign),
    }
    let header: Header = serde_json::from_str(&text)?;
    match (header.format.as_deref(), header.version) {
        (Some(FORMAT), Some(VERSION)) => {}
        (Some(FORMAT), Some(version)) => return Err(Invalid::Version(version)),
        _ => return Err(Invalid::Foreign),
    }
    let contents: Contents<Snapshot> = serde_json::from_str(&text)?;
    if checksum(&contents.snapshot)? != contents.checksum
        || contents.work.as_ref().map(checksum_of_json) != contents.work_checksum
    {
        return Err(Invalid::Checksum);
    }
    Ok(Snapshot {
        work: contents.work.map(serde_json::from_value).transpose()?,
        ..contents.snapshot
    })
}

/// Refuses devices and pipes: a rename would replace them, and a read may never end.
fn check_kind(path: &Path) -> Result<(), Failure> {
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return Err(Failure::new(format!(
            "{} is not a regular file",
            path.display()
        )));
    }
    Ok(())
}

pub fn read(path: &Path) -> Result<Snapshot, Failure> {
    check_kind(path)?;
    let bytes = fs::read(path).map_err(|error| Failure::of_file(path, &error))?;
    decode(&bytes).map_err(|invalid| Failure::new(format!("{}: {invalid}", path.display())))
}

/// Replaces the file in one step. Only its owner can read it, since ACLs may hide its names from other users.
pub fn write(path: &Path, snapshot: &Snapshot) -> Result<(), Failure> {
    check_kind(path)?;
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let replace = || launch::durable::write(&target, &encode(snapshot)?, 0o600);
    replace().map_err(|error| Failure::of_file(path, &error))
}
