//! The durable record of a container's attachments. A reboot empties the runtime directory, but plugins keep their leases on disk.
//!
//! ```text
//! {"directory": "<root>/<container>", "networks": [{"name": "web", "interface": "eth0", "plugins": [<configuration>]}]}
//! ```
//!
//! It is synced before each ADD and removed after the last DEL. Its only use is to restore the container's directory, after which
//! the usual recovery decides whether the container has ended.
//!
//! Older agents ignore records, so one may be stale. That only repeats a DEL. The result of ADD is not recorded, because its address
//! may belong to another container by then.

use std::io;
use std::path::{Path, PathBuf};

use launch::cni;
use proto::json::Value;

use super::attachment::{self, Attachment};
use super::chain;
use super::networks::Configuration;
use crate::error::Error;
use crate::files::checkpoint::{self, ReadError};

/// Below the work directory. It has one file for each container.
pub const DIRECTORY: &str = "isolators/network/cni_records";

struct Record {
    directory: PathBuf,
    networks: Vec<Entry>,
}

struct Entry {
    name: String,
    interface: String,
    plugins: Vec<Configuration>,
}

fn decode(content: &[u8]) -> Option<Record> {
    let text = |of: &Configuration, name| Some(cni::text(of, name).ok()??.to_owned());
    let entry = |network: &Value| match network {
        Value::Object(fields) => Some(Entry {
            name: text(fields, "name")?,
            interface: text(fields, "interface")?,
            plugins: chain::plugins(fields).ok()?,
        }),
        _ => None,
    };
    let Value::Object(fields) = proto::json::parse_value(content).ok()? else {
        return None;
    };
    let Value::Array(networks) = fields.get("networks")? else {
        return None;
    };
    Some(Record {
        directory: text(&fields, "directory")?.into(),
        networks: networks.iter().map(entry).collect::<Option<_>>()?,
    })
}

/// The record of what a container's directory holds.
fn encode(directory: &Path) -> String {
    let entry = |(name, interface): (String, String)| {
        let mut fields = chain::list(&name, &attachment::read_plugins(directory, &name).ok()?);
        fields.insert("interface".to_owned(), Value::String(interface));
        Some(Value::Object(fields))
    };
    let networks = attachment::interfaces(directory)
        .into_iter()
        .filter_map(entry);
    let fields = [
        (
            "directory".to_owned(),
            Value::String(directory.to_string_lossy().into_owned()),
        ),
        ("networks".to_owned(), Value::Array(networks.collect())),
    ];
    chain::input(&fields.into(), "")
}

fn create_synced(directory: &Path) -> io::Result<()> {
    if directory.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(directory)?;
    let depth = Path::new(DIRECTORY).components().count();
    directory
        .ancestors()
        .take(depth)
        .try_for_each(checkpoint::sync_name)
}

impl Attachment<'_> {
    fn write_record(&self, write: fn(&Path, &[u8]) -> io::Result<()>) -> Result<(), Error> {
        let path = &self.record;
        let created = path.parent().map_or(Ok(()), create_synced);
        let written = created.and_then(|()| write(path, encode(&self.directory).as_bytes()));
        written.map_err(|error| {
            Error::io(format!("Failed to checkpoint '{}'", path.display()), &error)
        })
    }

    /// Records the container's directory so that it survives a power cut.
    pub fn save_record(&self) -> Result<(), Error> {
        self.write_record(checkpoint::write_synced)
    }

    /// Records a container that an older agent attached. Does not sync, because recovery must be quick.
    pub fn adopt(&self) {
        if std::fs::read_to_string(&self.record).ok() != Some(encode(&self.directory))
            && let Err(error) = self.write_record(checkpoint::write)
        {
            tracing::warn!(
                "{error}; a reboot would leak the addresses of container {}",
                self.id
            );
        }
    }

    /// A failure only leaves a stale record.
    pub fn remove_record(&self) {
        if let Err(error) = std::fs::remove_file(&self.record)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(
                "Failed to remove '{}': {}",
                self.record.display(),
                stout::strerror(&error)
            );
        }
    }

    /// Restores what the container's directory has lost.
    pub fn restore(&self) -> io::Result<()> {
        if attachment::holds_namespace(&self.directory) {
            return Ok(());
        }
        let Some(record) = self.read_record()? else {
            return Ok(());
        };
        if attachment::holds_namespace(&record.directory) {
            // The agent's flags have changed, and the interfaces still exist.
            tracing::warn!(
                "Container {} keeps its addresses, because it is still attached in '{}'",
                self.id,
                record.directory.display()
            );
            return Ok(());
        }
        let existed = self.directory.exists();
        let restored = std::fs::create_dir_all(&self.directory).and_then(|()| {
            record
                .networks
                .iter()
                .try_for_each(|entry| self.restore_network(entry))
        });
        if restored.is_err() && !existed {
            // The cleanup of an incomplete directory would remove the record.
            let _ = std::fs::remove_dir_all(&self.directory);
        }
        restored
    }

    fn restore_network(&self, entry: &Entry) -> io::Result<()> {
        std::fs::create_dir_all(self.directory.join(&entry.name).join(&entry.interface))?;
        match attachment::read_plugins(&self.directory, &entry.name) {
            Ok(plugins)
                if plugins.len() == entry.plugins.len()
                    && self.configuration_file(&entry.name).exists() =>
            {
                Ok(())
            }
            _ => self.write_plugins(&entry.name, &entry.plugins),
        }
    }

    /// Removes a file that is damaged, or is the temporary file of an interrupted write.
    fn read_record(&self) -> io::Result<Option<Record>> {
        let record = match checkpoint::read_sealed(&self.record) {
            Err(ReadError::Io(error)) => return Err(error),
            content => content.ok().flatten().and_then(|content| decode(&content)),
        };
        let record =
            record.filter(|record| record.directory.file_name() == self.record.file_name());
        if record.is_none() {
            let remedy = "it is removed; if its name is a container ID, that container's addresses may stay leased";
            checkpoint::report_damage(&self.record, &"it is not a valid record", remedy);
            self.remove_record();
        }
        Ok(record)
    }
}
