//! Reads the files of `config-file`.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use guards::Held;
use service_core::definition::config_files::{MAX_BYTES, TOO_LARGE};

/// UTF-16 with CR LF can need four times the bytes of the text that counts.
const MAX_FILE_BYTES: usize = 4 * MAX_BYTES + 2;
const OUTSIDE: &str = "it must be in a subdirectory of the service file's directory, also after \
    links, and no directory on the way may be hidden";

/// For a command line, whose user may send any of their own files.
pub fn read(source: &str) -> Result<String, String> {
    text(Held::trusted(source).and_then(|held| held.read()))
}

/// For a service file in `directory`. Whoever writes that file may not know the runner's password,
/// which can lie beside it, or in a hidden directory such as `.git` or `.mesos`.
pub fn read_below(directory: &Path, source: &str) -> Result<String, String> {
    let failed = |error: std::io::Error| match error.raw_os_error() {
        Some(_) => stout::strerror(&error),
        None => OUTSIDE.to_owned(),
    };
    if source.starts_with('/') {
        return Err(OUTSIDE.to_owned());
    }
    let base = Held::trusted(Path::new(".").join(directory)).map_err(failed)?;
    let found = base.follow(source).map_err(failed)?;

    let (base, location) = (base.location(), found.location());
    let (base, location) = (base.map_err(failed)?, location.map_err(failed)?);
    let inside = location.strip_prefix(base).ok().and_then(Path::parent);
    let names: Vec<_> = inside.into_iter().flatten().collect();
    if names.is_empty() || (names.iter()).any(|name| name.as_encoded_bytes().starts_with(b".")) {
        return Err(OUTSIDE.to_owned());
    }
    text(found.read())
}

fn text(file: std::io::Result<File>) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = file.and_then(|file| file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes));
    match read {
        Err(error) if error.raw_os_error() == Some(nix::libc::ESPIPE) => {
            Err("it is not a regular file".to_owned())
        }
        Err(error) => Err(stout::strerror(&error)),
        Ok(length) if length > MAX_FILE_BYTES => Err(TOO_LARGE.to_owned()),
        Ok(_) => stout::text::decode(&bytes).map_err(|error| error.to_string()),
    }
}
