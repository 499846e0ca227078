//! Flags of this very process: the only place here that looks at arguments, environment, files and the machine.

use super::{ENVIRONMENT_PREFIX, Host};
use nix::unistd::{AccessFlags, access};
use std::collections::BTreeMap;
use stout::flags::Source;

/// These arguments and variables, with the files of this machine.
pub(crate) fn local_source<'a>(argv: &'a [String], environment: &'a BTreeMap<String, String>) -> Source<'a> {
    Source { argv, environment, prefix: Some(ENVIRONMENT_PREFIX), read_file: &read_file }
}

impl Host {
    /// The machine that this process runs on.
    pub fn detect() -> Self {
        Self {
            temp_dir: std::env::var("TMPDIR").unwrap_or_else(|_| "/tmp".to_owned()),
            var_run_accessible: access("/var/run", AccessFlags::R_OK | AccessFlags::W_OK).is_ok(),
            linux_launcher_available: containerizer::launcher::available(),
        }
    }
}

fn read_file(path: &str) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|error| stout::strerror(&error))?;
    Ok(stout::text::decode(&bytes))
}
