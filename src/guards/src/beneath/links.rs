//! Resolves the links that stay inside a sandbox or volume, such as `current -> releases/1`.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::readlinkat;

use super::{Held, names, refuse};
use crate::Guard;

/// The kernel's limit for one path.
const MAX_LINKS: usize = 40;

impl Held {
    /// The relative path without links that `path` leads to; it need not exist. A link that leaves this directory is refused.
    /// An absolute link stays inside if it starts with this directory's path or with one of its `aliases`.
    ///
    /// The result is for the methods that follow no link, so a link that appears later is refused there.
    pub fn resolve(&self, path: &Path, aliases: &[PathBuf]) -> io::Result<PathBuf> {
        if !Guard::SandboxLinks.is_on() {
            return Ok(path.to_owned());
        }
        let mut pending: Vec<OsString> = names(path)?.into_iter().rev().map(Into::into).collect();
        let (mut resolved, mut link, mut links) = (PathBuf::new(), PathBuf::new(), 0);
        let leaves = |link: &Path| {
            refuse(
                &self.shown.join(link),
                "is a symbolic link that leaves its sandbox or volume",
            )
        };
        while let Some(name) = pending.pop() {
            if name == ".." {
                if !resolved.pop() {
                    return Err(leaves(&link));
                }
                continue;
            }
            let target = self
                .find(&resolved)
                .and_then(|parent| Ok(readlinkat(parent, name.as_os_str())?));
            // Any error but "no link" recurs when the result is used.
            let Ok(target) = target.map(PathBuf::from) else {
                resolved.push(name);
                continue;
            };
            (link, links) = (resolved.join(name), links + 1);
            if links > MAX_LINKS {
                return Err(Errno::ELOOP.into());
            }
            let mut rest = target.as_path();
            if target.is_absolute() {
                let own = [self.shown.clone(), self.location()?];
                rest = own
                    .iter()
                    .chain(aliases)
                    .find_map(|base| target.strip_prefix(base).ok())
                    .ok_or_else(|| leaves(&link))?;
                resolved.clear();
            }
            pending.extend(
                rest.iter()
                    .rev()
                    .filter(|name| *name != ".")
                    .map(Into::into),
            );
        }
        Ok(resolved)
    }
}
