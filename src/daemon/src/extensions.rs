//! The values of both daemons' flags that Apache Mesos 1.11.0 does not support. Flags name these functions in their declarations.

use std::path::Path;

use proto::mesos::Modules;
use stout::flags::{Extension, FilePath};

use crate::modules::{
    FILE_SECRETS, FIXED, LOAD, LOGROTATE, Named, URI_PROFILES, VAULT_SECRETS, manifest,
};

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
    stout::text::has_mark(&bytes).then(|| Extension::encoding(path))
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
    let programs = Named::read(Some(manifest), None).programs;
    let of_module = |file: &str, name: &str| -> Option<Extension> {
        if programs.contains_key(name) || [FILE_SECRETS, VAULT_SECRETS].contains(&name) {
            return Some(
                format!("cannot load '{name}', which is not a C++ library; remove that module")
                    .into(),
            );
        }
        // Apache's package restores its own libraries.
        let is_missing =
            ![LOGROTATE, FIXED, LOAD, URI_PROFILES].contains(&name) && !Path::new(file).is_file();
        is_missing.then(|| Extension {
            text: format!("needs the library of '{name}', which was not found; install it, or remove that module"),
            // The loader may still find one that has only a name.
            prevents_rollback: file.contains('/'),
        })
    };
    let all = manifest.libraries.iter().flat_map(|library| {
        library
            .modules
            .iter()
            .map(|module| (library.file(), module.name()))
    });
    all.filter_map(|(file, name)| of_module(file, name))
        .collect()
}

/// For `--modules_dir`.
pub fn modules_dir(directory: &str) -> Vec<Extension> {
    let mut found = Vec::new();
    for path in files(directory) {
        found.extend(manifest(path.as_ref()).iter().flat_map(modules));
        found.extend(text_file(&FilePath(path)));
    }
    found
}
