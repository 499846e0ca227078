//! Files that must survive a kill of the agent: written to a temporary file in the same directory and renamed, so
//! that a reader sees the old content or the new one and nothing in between.
//!
//! A protobuf file is its length as four bytes in the host's order, then the message. Temporary files of a crash
//! stay as six letters and are ignored by readers, which know their names.
//!
//! Upstream: `src/slave/state.hpp`, `3rdparty/stout/include/stout/protobuf.hpp`.

mod seal;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
pub use launch::durable::sync_name;
use prost::{Message, Name};

/// Most checkpoints are smaller.
const USUAL_BYTES: usize = 4096;

/// Writes a file whole, with mode 0600, creating directories on the way.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    replace(path, content, |_| Ok(()))
}

/// `finish` gets the file before it has its name.
fn replace(path: &Path, content: &[u8], finish: impl Fn(&File) -> io::Result<()>) -> io::Result<()> {
    let attempt = || launch::durable::replace(path, content, 0o600, &finish);
    match (attempt(), path.parent()) {
        (Err(error), Some(directory)) if error.kind() == io::ErrorKind::NotFound => std::fs::create_dir_all(directory).and_then(|()| attempt()),
        (result, _) => result,
    }
}

/// Writes one protobuf message as a file, with a checksum.
pub fn write_message<M: Message>(path: &Path, message: &M) -> io::Result<()> {
    let content = record(message);
    replace(path, &content, |file| {
        seal::put(file, &content);
        Ok(())
    })
}

/// Writes a file with a checksum so that it survives a power cut.
pub fn write_synced(path: &Path, content: &[u8]) -> io::Result<()> {
    replace(path, content, |file| {
        seal::put(file, content);
        file.sync_all()
    })?;
    sync_name(path)
}

/// Writes several protobuf messages as a file.
pub fn write_messages<M: Message>(path: &Path, messages: &[M]) -> io::Result<()> {
    write(path, &messages.iter().flat_map(|message| record(message)).collect::<Vec<u8>>())
}

/// A message with its length in front.
pub fn record<M: Message>(message: &M) -> Vec<u8> {
    let mut out = vec![0; 4];
    // Encoding into a growing buffer cannot fail.
    let _ = message.encode(&mut out);
    let length = u32::try_from(out.len() - 4).unwrap_or(u32::MAX);
    out[..4].copy_from_slice(&length.to_ne_bytes());
    out
}

/// Why a checkpoint cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The operating system says no.
    #[error("{}", stout::strerror(.0))]
    Io(#[from] io::Error),
    /// The file ends within a record. Left by a crash.
    #[error("failed to read message: hit EOF unexpectedly, possible corruption")]
    Truncated,
    /// The bytes are no such message.
    #[error("failed to deserialize message: {0}")]
    Decode(#[from] proto::DecodeError),
    /// The text is not what it should be.
    #[error("failed to parse '{0}'")]
    Text(String),
    /// It is not as it was written.
    #[error("{0}")]
    Damaged(String),
}

/// The content of a file, unless it contradicts its checksum; `None` if there is no file.
pub fn read_sealed(path: &Path) -> Result<Option<Bytes>, ReadError> {
    let Some((file, content)) = open_and_read(path)? else { return Ok(None) };
    if seal::is_broken(&file, &content) {
        let why = if content.is_empty() { "it is empty" } else { "its checksum does not match" };
        return Err(ReadError::Damaged(why.to_owned()));
    }
    Ok(Some(content.into()))
}

/// As [`read_message`], but anything else than exactly what was written is an error, an empty file too.
pub fn read_sound<M: Message + Name + Default>(path: &Path) -> Result<Option<M>, ReadError> {
    let Some(content) = read_sealed(path)? else { return Ok(None) };
    match split_record(&content) {
        Some((message, [])) => Ok(Some(proto::decode(content.slice_ref(message))?)),
        Some(_) => Err(ReadError::Damaged("it is longer than its message".to_owned())),
        None if content.is_empty() => Err(ReadError::Damaged("it is empty".to_owned())),
        None => Err(ReadError::Truncated),
    }
}

/// The process id in a file; `None` if there is no file.
pub fn read_pid(path: &Path) -> Result<Option<i32>, ReadError> {
    let Some(content) = read(path)? else { return Ok(None) };
    let pid = std::str::from_utf8(&content).ok().and_then(|text| text.trim().parse().ok());
    pid.map(Some).ok_or_else(|| ReadError::Damaged("it holds no process id".to_owned()))
}

/// Tells the operator of a damaged checkpoint, and what follows from it.
pub fn report_damage(path: &Path, why: &dyn std::fmt::Display, remedy: &str) {
    tracing::warn!("Checkpoint '{}' is damaged ({why}): {remedy}. Check the disk unless the power was cut", path.display());
}

/// The one message in a file; `None` if there is no file or it is empty.
pub fn read_message<M: Message + Name + Default>(path: &Path) -> Result<Option<M>, ReadError> {
    let Some(content) = read(path)? else { return Ok(None) };
    if content.is_empty() {
        return Ok(None);
    }
    let (first, _) = split_record(&content).ok_or(ReadError::Truncated)?;
    Ok(Some(proto::decode(content.slice_ref(first))?))
}

/// The messages in a file, and the offset behind the last whole one. `None` if there is no file.
pub fn read_messages<M: Message + Name + Default>(path: &Path) -> Result<Option<(Vec<M>, u64, bool)>, ReadError> {
    let Some(content) = read(path)? else { return Ok(None) };
    let mut messages = Vec::new();
    let mut rest: &[u8] = &content;
    while let Some((record, tail)) = split_record(rest) {
        messages.push(proto::decode(content.slice_ref(record))?);
        rest = tail;
    }
    let whole = (content.len() - rest.len()) as u64;
    Ok(Some((messages, whole, rest.is_empty())))
}

/// The text of a file without blanks around it; `None` if there is no file or it is empty.
pub fn read_text(path: &Path) -> Result<Option<String>, ReadError> {
    let Some(content) = read(path)? else { return Ok(None) };
    let text = String::from_utf8_lossy(&content).trim().to_owned();
    Ok((!text.is_empty()).then_some(text))
}

/// A number in a text file.
pub fn read_number(path: &Path) -> Result<Option<i32>, ReadError> {
    let Some(text) = read_text(path)? else { return Ok(None) };
    text.parse().map(Some).map_err(|_| ReadError::Text(text))
}

fn read(path: &Path) -> Result<Option<Bytes>, ReadError> {
    Ok(open_and_read(path)?.map(|(_, content)| content.into()))
}

/// `None` if there is no file.
fn open_and_read(path: &Path) -> io::Result<Option<(File, Vec<u8>)>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };

    // Without `take`, two more system calls ask for the file's size and position. A restart reads
    // three small checkpoints for each old sandbox.
    let mut content = Vec::with_capacity(USUAL_BYTES);
    (&file).take(u64::MAX).read_to_end(&mut content)?;
    Ok(Some((file, content)))
}

/// The first message of some content, and what follows it.
pub fn split_record(content: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = content.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_ne_bytes(*length)).ok()?;
    (length <= rest.len()).then(|| rest.split_at(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::SlaveId;
    use std::os::unix::fs::PermissionsExt;

    // upstream: SlaveStateTest.CheckpointProtobufMessage
    #[test]
    fn a_message_is_read_back_and_no_temporary_file_stays() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_owned();
        let path = directory.join("a/slave.info");
        let id = SlaveId { value: "S0".to_owned() };
        write_message(&path, &id).unwrap();
        write_message(&path, &id).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), [4, 0, 0, 0, 0x0a, 2, b'S', b'0']);
        assert_eq!(read_message::<SlaveId>(&path).unwrap(), Some(id));
        assert_eq!(std::fs::read_dir(directory.join("a")).unwrap().count(), 1);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

        #[test]
    fn a_missing_or_empty_file_is_nothing_and_a_torn_one_is_an_error() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_owned();
        let path = directory.join("f");
        assert!(read_message::<SlaveId>(&path).unwrap().is_none());
        std::fs::write(&path, []).unwrap();
        assert!(read_message::<SlaveId>(&path).unwrap().is_none());
        std::fs::write(&path, [4, 0, 0, 0, 0x0a]).unwrap();
        assert!(matches!(read_message::<SlaveId>(&path), Err(ReadError::Truncated)));
    }

    #[test]
    fn a_partial_last_record_is_reported_with_the_offset_of_the_whole_ones() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().to_owned();
        let path = directory.join("updates");
        let id = SlaveId { value: "S0".to_owned() };
        let mut content = record(&id);
        content.extend([9, 0, 0, 0, 1]);
        std::fs::write(&path, content).unwrap();
        assert_eq!(read_messages::<SlaveId>(&path).unwrap(), Some((vec![id], 8, false)));
    }
}
