//! The values of both daemons' flags that Apache Mesos 1.11.0 does not support. Flags name these functions in their declarations.

use std::path::Path;

use proto::mesos::Modules;
use stout::flags::{Extension, FilePath};

use crate::modules::{FILE_SECRETS, Named, VAULT_SECRETS};

/// The paths of a directory's entries.
pub fn files(directory: &str) -> impl Iterator<Item = String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path().to_string_lossy().into_owned())
}

/// For a file that is read as text.
pub fn text_file(FilePath(path): &FilePath) -> Option<Extension> {
    // Reading a pipe would block.
    let bytes = Path::new(path)
        .is_file()
        .then(|| std::fs::read(path))?
        .ok()?;
    (!stout::text::is_plain(&bytes)).then(|| Extension::encoding(path))
}

/// For a directory of text files, of which Apache Mesos skips the unreadable ones.
pub fn text_files(directory: &str) -> Vec<Extension> {
    let found = files(directory).filter_map(|path| text_file(&FilePath(path)));
    found.map(|found| Extension::warning(found.text)).collect()
}

/// For `--hostname`.
pub fn hostname(name: &str) -> Option<&'static str> {
    name.trim()
        .is_empty()
        .then_some("uses the empty value as the host name; remove the flag")
}

/// For `--modules`.
pub fn modules(manifest: &Modules) -> Vec<Extension> {
    without_library(&Named::read(Some(manifest), None))
}

/// For `--modules_dir`.
pub fn modules_dir(directory: &str) -> Vec<Extension> {
    let mut found = without_library(&Named::read(None, Some(directory)));
    found.extend(files(directory).filter_map(|path| text_file(&FilePath(path))));
    found
}

fn without_library(named: &Named) -> Vec<Extension> {
    let own = named
        .built_in
        .keys()
        .filter(|name| [FILE_SECRETS, VAULT_SECRETS].contains(&name.as_str()));
    let names = named.programs.keys().chain(own);
    names
        .map(|name| {
            format!("cannot load '{name}', which is not a C++ library; remove that module").into()
        })
        .collect()
}
