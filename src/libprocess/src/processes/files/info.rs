//! One entry of a directory listing.
//!
//! Upstream: `protobuf::createFileInfo` in `src/common/protobuf_utils.cpp`, `model(FileInfo)` in
//! `src/common/http.cpp`.

use std::collections::{BTreeMap, HashMap};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use guards::Held;
use nix::libc;
use nix::unistd::{Gid, Group, Uid, User};
use proto::json;

/// A file or directory as `/files/browse` and LIST_FILES show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileInfo {
    /// The virtual path.
    pub path: String,
    pub nlink: u64,
    pub size: u64,
    /// Whole seconds since 1970.
    pub mtime: i64,
    /// Type and permissions, as `stat` gives them.
    pub mode: u32,
    /// The owner's name, or number if it has none.
    pub uid: String,
    pub gid: String,
}

impl FileInfo {
    /// `drwxr-xr-x`.
    pub fn mode_text(&self) -> String {
        let kind = match self.mode & libc::S_IFMT {
            libc::S_IFDIR => 'd',
            libc::S_IFCHR => 'c',
            libc::S_IFBLK => 'b',
            libc::S_IFIFO => 'p',
            libc::S_IFLNK => 'l',
            libc::S_IFSOCK => 's',
            _ => '-',
        };
        let permissions = ['r', 'w', 'x'].into_iter().cycle().take(9).enumerate();
        let permissions = permissions.map(|(index, letter)| if self.mode & (0o400 >> index) == 0 { '-' } else { letter });
        std::iter::once(kind).chain(permissions).collect()
    }

    /// Writes the entry with its names in alphabetical order.
    pub(super) fn write(&self, writer: &mut json::Object<'_>) {
        writer.field("gid", &self.gid);
        writer.field("mode", &self.mode_text());
        writer.field("mtime", &(self.mtime as f64));
        writer.field("nlink", &self.nlink);
        writer.field("path", &self.path);
        writer.field("size", &self.size);
        writer.field("uid", &self.uid);
    }
}

/// A link is shown as what it leads to, unless another user's leads out of `root`: then that is none of its business.
fn look_at(root: &Path, entry: &std::fs::DirEntry) -> std::io::Result<std::fs::Metadata> {
    let own = entry.metadata()?;
    if !own.is_symlink() {
        return Ok(own);
    }
    if own.uid() == Uid::effective().as_raw() {
        return entry.path().metadata();
    }
    Held::trusted(root)?.follow(entry.path()).map_or(Ok(own), |found| found.metadata())
}

/// The entries of a directory in `root`; none if it cannot be listed.
pub(super) fn list(root: &Path, directory: &Held, shown: &str) -> Vec<FileInfo> {
    let mut found = BTreeMap::new();
    let mut names = Names::default();
    for entry in directory.list().into_iter().flatten().flatten() {
        let real = entry.path();
        let metadata = match look_at(root, &entry) {
            Ok(metadata) => metadata,
            Err(error) => {
                tracing::warn!("found '{}' in '{shown}' but cannot look at it: {error}", entry.file_name().display());
                continue;
            }
        };
        let name = entry.file_name();
        let info = FileInfo {
            path: format!("{}/{}", shown.trim_end_matches('/'), name.to_string_lossy()),
            nlink: metadata.nlink(),
            size: metadata.size(),
            mtime: metadata.mtime(),
            mode: metadata.mode(),
            uid: names.user(metadata.uid()),
            gid: names.group(metadata.gid()),
        };
        found.insert(real, info);
    }
    found.into_values().collect()
}

/// Names of users and groups that were looked up already.
#[derive(Default)]
struct Names {
    users: HashMap<u32, String>,
    groups: HashMap<u32, String>,
}

impl Names {
    fn user(&mut self, id: u32) -> String {
        let look_up = || User::from_uid(Uid::from_raw(id)).ok().flatten().map_or_else(|| id.to_string(), |user| user.name);
        self.users.entry(id).or_insert_with(look_up).clone()
    }

    fn group(&mut self, id: u32) -> String {
        let look_up = || Group::from_gid(Gid::from_raw(id)).ok().flatten().map_or_else(|| id.to_string(), |group| group.name);
        self.groups.entry(id).or_insert_with(look_up).clone()
    }
}
