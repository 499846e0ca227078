//! Lets a program show another directory at a path below one that it has attached.
//!
//! Whoever may see the attached directory may also see where its detours lead.

use std::path::PathBuf;

/// A file, named by a directory that the program trusts and a path that must stay below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    pub root: PathBuf,
    pub rest: PathBuf,
}

/// Where a requested file may really be.
pub struct Detour {
    /// Names what can hang. Requests with the same key share a few threads.
    pub key: PathBuf,
    /// May block. `None` leaves the request as it was.
    pub locate: Box<dyn FnOnce() -> Option<Location> + Send>,
}

pub(super) type FindDetour = dyn Fn(&Location) -> Option<Detour> + Send + Sync;
