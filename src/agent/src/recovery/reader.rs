//! How one checkpoint is read. Damage is named in the log and costs what stood in the file, unless that stands
//! elsewhere too. A file that the agent is not let read is no damage: with `--strict` that ends the recovery.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use containerizer::checkpoint::{self, ReadError};
use prost::{Message, Name};

use crate::storage;

/// The remedy for a file whose content is known all the same.
pub(super) const RESTORED: &str = "it is restored from another checkpoint";

pub(super) struct Reader {
    pub work_dir: PathBuf,
    pub runtime_dir: PathBuf,
    pub strict: bool,
    /// Whether what is damaged, or what a crash left half done, is put in order.
    pub repairs: bool,
    pub errors: u64,
    /// Learns of the volumes that a repair fails to create or delete.
    pub observer: storage::Observer,
}

/// What a path holds.
pub(super) enum Found<T> {
    Nothing,
    Sound(T),
    Damaged(String),
}

impl<T> Found<T> {
    pub fn sound(self) -> Option<T> {
        match self {
            Self::Sound(content) => Some(content),
            Self::Nothing | Self::Damaged(_) => None,
        }
    }

    /// Content that cannot have been written is damage, too: not every file has a checksum.
    pub fn check(self, check: impl Fn(&T) -> Result<(), String>) -> Self {
        match self {
            Self::Sound(content) => {
                check(&content).map_or_else(Self::Damaged, |()| Self::Sound(content))
            }
            other => other,
        }
    }
}

impl Reader {
    pub fn judge<T>(
        &mut self,
        path: &Path,
        read: Result<Option<T>, ReadError>,
    ) -> Result<Found<T>, String> {
        match read {
            Ok(content) => Ok(content.map_or(Found::Nothing, Found::Sound)),
            Err(ReadError::Io(error)) if error.raw_os_error() != Some(nix::libc::EIO) => {
                let error = format!(
                    "Failed to read '{}': {}",
                    path.display(),
                    stout::strerror(&error)
                );
                self.tolerate(error).map(|()| Found::Nothing)
            }
            Err(why) => Ok(Found::Damaged(why.to_string())),
        }
    }

    /// Ends the recovery with `--strict`.
    pub fn tolerate(&mut self, error: String) -> Result<(), String> {
        if self.strict {
            return Err(error);
        }
        tracing::warn!("{error}");
        self.errors += 1;
        Ok(())
    }

    pub fn message<M: Message + Name + Default>(
        &mut self,
        path: &Path,
    ) -> Result<Found<M>, String> {
        self.judge(path, checkpoint::read_sound(path))
    }

    pub fn text(
        &mut self,
        path: &Path,
        is_right: impl Fn(&str) -> bool,
    ) -> Result<Found<String>, String> {
        let read = checkpoint::read_sealed(path)
            .map(|content| Some(String::from_utf8_lossy(&content?).trim().to_owned()));
        Ok(self.judge(path, read)?.check(|text| match text.as_str() {
            "" => Err("it is empty".to_owned()),
            text if text.contains(['\0', char::REPLACEMENT_CHARACTER]) || !is_right(text) => {
                Err("its content cannot be parsed".to_owned())
            }
            _ => Ok(()),
        }))
    }

    /// A message that has a copy; each is restored from the other. The first counts where both are sound, since Apache
    /// Mesos changes and removes that one alone.
    pub fn twice<M: Message + Name + Default + PartialEq>(
        &mut self,
        path: &Path,
        check: impl Fn(&M) -> Result<(), String>,
    ) -> Result<Found<M>, String> {
        let copy = storage::copy_of(path);
        Ok(
            match (
                self.message(path)?.check(&check),
                self.message(&copy)?.check(&check),
            ) {
                (Found::Sound(message), copied) => {
                    self.renew(&copy, copied, &message);
                    Found::Sound(message)
                }
                (first @ Found::Damaged(_), Found::Sound(message)) => {
                    self.renew(path, first, &message);
                    Found::Sound(message)
                }
                (first, copied) => {
                    self.or_lose(&copy, copied, "it is a copy");
                    first
                }
            },
        )
    }

    /// Makes a file hold `message`, unless it does.
    pub fn renew<M: Message + PartialEq>(&mut self, path: &Path, found: Found<M>, message: &M) {
        match found {
            Found::Sound(found) if found == *message => return,
            Found::Damaged(why) => self.report(path, &why, RESTORED),
            Found::Sound(_) | Found::Nothing => {}
        }
        self.repair(path, || {
            // What is about frameworks ends with a power cut anyway, and there may be thousands of those.
            let below = path.strip_prefix(&self.work_dir).unwrap_or(path);
            if below.iter().any(|part| part == "frameworks") {
                checkpoint::write_message(path, message)
            } else {
                checkpoint::write_synced(path, &checkpoint::record(message))
            }
        });
    }

    /// The content, if it is sound. A damaged file is put aside, where it keeps no agent from starting.
    pub fn or_lose<T>(&mut self, path: &Path, found: Found<T>, cost: &str) -> Option<T> {
        if let Found::Damaged(why) = &found {
            self.report(path, why, cost);
            self.put_aside(path);
        }
        found.sound()
    }

    pub fn put_aside(&self, path: &Path) {
        self.repair(path, || {
            std::fs::rename(path, format!("{}.damaged", path.display()))
        });
    }

    pub fn report(&mut self, path: &Path, why: &dyn Display, remedy: &str) {
        self.errors += 1;
        checkpoint::report_damage(path, why, remedy);
    }

    /// A repair that fails, as on a full disk, is left to the next start.
    pub fn repair<E: Display>(&self, path: &Path, work: impl FnOnce() -> Result<(), E>) {
        if self.repairs
            && let Err(error) = work()
        {
            tracing::warn!("Failed to repair '{}': {error}", path.display());
        }
    }

    /// The directory beside a link `latest` that it stands for, if that is there. After a move of the work directory
    /// the link is made anew.
    pub fn latest(&self, link: &Path) -> Option<String> {
        let target = std::fs::read_link(link).ok()?;
        let name = target.file_name()?.to_str()?.to_owned();
        let directory = link.with_file_name(&name);

        // The usual case. Resolving both paths takes a system call for each of their components.
        if target == directory {
            return directory.exists().then_some(name);
        }

        if Some(directory.canonicalize().ok()?) != link.canonicalize().ok() {
            self.repair(link, || storage::point(link, &directory));
        }
        Some(name)
    }
}
