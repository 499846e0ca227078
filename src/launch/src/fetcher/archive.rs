//! Unpacking: the name of a file says whether, its content how.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use stout::downloads::TAR;

use super::libarchive::Reader;
use super::volumes::Volumes;
use crate::program::{self, Call};
use crate::{info, warning};

/// Unpacks `source` into `directory` if its name says that it is packed; gives whether it does.
/// A file that is only compressed gets `name`, without its directory and `.gz`. The cache has its own names for files.
pub fn extract(source: &str, name: &str, directory: &str, volumes: &Volumes) -> Result<bool, String> {
    let failed = |why: String| format!("Failed to extract archive '{source}' to '{directory}': {why}");
    if TAR.iter().any(|ending| source.ends_with(ending)) || source.ends_with(".zip") {
        match Reader::new() {
            Ok(reader) => reader.unpack(source, directory, volumes).map_err(failed)?,
            Err(error) => {
                warning!("Unpacking with tar or unzip, which understand fewer archives than libarchive (package libarchive13): {error}");
                let unpack = |directory: &str| by_program(source, directory);
                let unpacked = if volumes.is_empty() { unpack(directory) } else { super::staging::unpack(directory, volumes, unpack) };
                unpacked.map_err(failed)?;
            }
        }
    } else if source.ends_with(".gz") {
        let name = Path::new(name.strip_suffix(".gz").unwrap_or(name)).file_name().unwrap_or_default();
        let path = volumes.for_file(&Path::new(directory).join(name)).map_err(|error| failed(stout::strerror(&error)))?;
        let packed = File::open(source).map_err(|error| failed(stout::strerror(&error)))?;
        let unpacked = super::download::create(&path).map_err(|error| failed(stout::strerror(&error)))?;
        let gunzip = call("gunzip").args(["-d", "-c"]).stdin(packed).stdout(unpacked);
        run(gunzip, "gunzip").map_err(|why| format!("Failed to extract '{source}': 'gunzip -d -c' failed: {why}"))?;
    } else {
        return Ok(false);
    }
    info!("Extracted '{source}' into '{directory}'");
    Ok(true)
}

fn by_program(source: &str, directory: &str) -> Result<(), String> {
    if source.ends_with(".zip") {
        // `unzip` would read the archive's name as a pattern.
        let archive = File::open(source).map_err(|error| stout::strerror(&error))?;
        let unzip = call("unzip").args(["-o", "-q", "-d", directory, "/proc/self/fd/0"]);
        return run(unzip.stdin(archive), "unzip");
    }
    run(call("tar").args(["--no-same-owner", "--no-same-permissions", "-C", directory, "-x", "-f", source]), "tar")
}

/// Keeps the options that somebody has set for their own archives away from those of tasks.
pub fn without_options(command: &mut Command) {
    for name in ["TAR_OPTIONS", "UNZIP", "UNZIPOPT", "GZIP", "BZIP", "BZIP2", "XZ_OPT", "XZ_DEFAULTS"] {
        command.env_remove(name);
    }
}

fn call(name: &str) -> Call {
    let mut command = program::command(name);
    without_options(&mut command);
    command.env("LC_ALL", super::locale::for_program());
    Call::from(command).inherit_output()
}

fn run(call: Call, name: &str) -> Result<(), String> {
    let output = call.run().map_err(|error| format!("Failed to execute '{name}': {error}"))?;
    // It has unpacked all, and ignored what came after.
    let warned = name == "gunzip" && output.status.code() == Some(2);
    if output.status.success() || warned {
        return Ok(());
    }
    Err(if name == "gunzip" { output.ending() } else { format!("{name} {}", output.ending()) })
}
