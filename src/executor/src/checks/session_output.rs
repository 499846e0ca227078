//! The output of a check in a nested container. If the check fails, the executor logs it, and adds
//! it to the task's `stderr`, where command tasks have it.

use std::io::{self, Write};
use std::path::Path;

use guards::Held;
use guards::sandbox_writer::{self, TEXT_PATIENCE};
use launch::{info, warning};
use proto::mesos::ContainerId;
use proto::mesos::agent::{ProcessIo, process_io};

/// How much of the end of each stream the task's file gets.
const MAX_KEPT: usize = 4096;

#[derive(Default)]
pub(super) struct SessionOutput {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl SessionOutput {
    /// Reads the records of a session, which may be cut off.
    pub fn parse(body: &[u8]) -> SessionOutput {
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();
        let mut records = proto::recordio::Decoder::new(launch::net::MAX_RECORD);
        records.push(body);
        while let Ok(Some(record)) = records.next_record() {
            let Some(data) = proto::decode::<ProcessIo>(record)
                .ok()
                .and_then(|io| io.data)
            else {
                continue;
            };
            match data.r#type() {
                process_io::data::Type::Stdout => stdout.extend_from_slice(data.data()),
                process_io::data::Type::Stderr => stderr.extend_from_slice(data.data()),
                process_io::data::Type::Stdin | process_io::data::Type::Unknown => {}
            }
        }
        SessionOutput { stdout, stderr }
    }

    pub fn report_failure(&self, task: &ContainerId) {
        let mut kept = String::new();
        for (name, bytes) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            if let Some(end) = bytes.rchunks(MAX_KEPT).next() {
                info!(
                    "Output of the check ({name}):\n{}",
                    String::from_utf8_lossy(bytes)
                );
                kept += &format!(
                    "Output of the failed check ({name}):\n{}\n",
                    String::from_utf8_lossy(end).trim_end()
                );
            }
        }

        if kept.is_empty() {
            return;
        }

        let task = task.clone();
        sandbox_writer::run(kept.len(), TEXT_PATIENCE, move || {
            if let Err(error) = Self::append(&task, &kept) {
                warning!(
                    "Failed to add the check's output to the task's stderr: {}",
                    stout::strerror(&error)
                );
            }
        });
    }

    fn append(task: &ContainerId, text: &str) -> io::Result<()> {
        // The working directory is the executor's sandbox. The task may have another user, so none of its links is followed.
        let path = Path::new("containers").join(&task.value).join("stderr");
        Held::trusted(".")?
            .append(path, 0o644)?
            .write_all(text.as_bytes())
    }
}
