//! Bringing one URI to one file.

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;

use stout::Duration;

use super::{basename, is_net, local_path};
use crate::info;
use crate::program::{Call, Output};

/// Why a download has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It would fail at any destination.
    #[error("{0}")]
    Source(String),
    /// The cause is the destination, or is not known.
    #[error("{0}")]
    Other(String),
}

/// Fetches `uri` into the file `to`.
pub fn download(
    uri: &str,
    to: &str,
    frameworks_home: Option<&str>,
    stall_timeout: Option<Duration>,
) -> Result<(), Error> {
    let uri = uri.trim_start();
    if let Some(encoded) = stout::downloads::inline_content(uri) {
        return super::inline::write(encoded, to).map_err(Error::Other);
    }
    basename(uri).map_err(Error::Source)?;
    if let Some(path) = local_path(uri, frameworks_home).map_err(Error::Source)? {
        if !uri.ends_with(&path) {
            crate::info!("Prepended Mesos frameworks home to relative path, making it: '{path}'");
        }
        return copy(&path, to).map_err(Error::Other);
    }
    if is_net(uri) { with_curl(uri, to, stall_timeout) } else { with_hadoop(uri, to).map_err(Error::Other) }
}

/// Creates or empties a file that only its owner may write to, whatever the umask.
pub fn create(path: &Path) -> std::io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o644).open(path)
}

/// Copies a file with its mode.
pub fn copy(from: &str, to: &str) -> Result<(), String> {
    if from.ends_with('/') || Path::new(from).is_dir() {
        return Err("`source` was a directory".to_owned());
    }
    if to.ends_with('/') || Path::new(to).is_dir() {
        return Err("`destination` was a directory".to_owned());
    }
    for (path, name) in [(from, "source"), (to, "destination")] {
        if !path.starts_with('/') {
            return Err(format!("`{name}` was a relative path"));
        }
    }
    let output = Call::new("cp").args([from, to]).run();
    let Output { status, stderr, .. } = output.map_err(|error| format!("os::spawn failed: {error}"))?;
    // `cp` itself says what was wrong. It quotes the path, which a mistyped URL becomes.
    crate::log::relay(&stderr);
    if status.success() { Ok(()) } else { Err(format!("cp failed with status: {}", status.into_raw())) }
}

fn output(program: &str, arguments: &[impl AsRef<OsStr>]) -> Result<Output, String> {
    Call::new(program).args(arguments).run().map_err(|error| format!("Failed to execute '{program}': {error}"))
}

fn with_curl(uri: &str, to: &str, stall_timeout: Option<Duration>) -> Result<(), Error> {
    info!("Downloading resource from '{uri}' to '{to}'");
    let mut arguments: Vec<String> = ["-s", "-L", "-g"].map(str::to_owned).into();
    if let Some(timeout) = stall_timeout {
        let seconds = timeout.as_nanos() / 1_000_000_000;
        arguments.extend(["-Y".to_owned(), "1".to_owned(), "-y".to_owned(), seconds.to_string()]);
    }
    let failed = |why: &str| format!("Error downloading resource: {why}");
    let file = create(Path::new(to)).map_err(|error| Error::Other(failed(&stout::strerror(&error))))?;
    let output = super::piped::curl(uri, &arguments, file).map_err(|why| Error::Other(failed(&why.to_string())))?;
    match output.status.code() {
        Some(0) => {}
        Some(code) => return Err(Error::Source(failed(&curl_error(code)))),
        None => return Err(Error::Source(failed(&format!("curl {}", output.ending())))),
    }
    let code = output.text();
    let (protocol, expected) = if uri.starts_with("ftp") { ("FTP", "226") } else { ("HTTP", "200") };
    let code = code.trim().trim_start_matches('0');
    if code != expected {
        return Err(Error::Source(format!("Error downloading resource, received {protocol} return code {code}")));
    }
    Ok(())
}

/// What libcurl says for the exit codes that are met in practice.
fn curl_error(code: i32) -> String {
    let text = match code {
        1 => "Unsupported protocol",
        3 => "URL using bad/illegal format or missing URL",
        5 => "Couldn't resolve proxy name",
        6 => "Couldn't resolve host name",
        7 => "Couldn't connect to server",
        9 => "Access denied to remote resource",
        18 => "Transferred a partial file",
        22 => "HTTP response code said error",
        23 => "Failed writing received data to disk/application",
        28 => "Timeout was reached",
        35 => "SSL connect error",
        47 => "Number of redirects hit maximum amount",
        51 | 60 => "SSL peer certificate or SSH remote key was not OK",
        52 => "Server returned nothing (no headers, no data)",
        56 => "Failure when receiving data from the peer",
        67 => "Login denied",
        78 => "Remote file not found",
        code => return format!("curl exited with status {code}"),
    };
    text.to_owned()
}

/// The client reads the destination as a URI, so it gets a plain name if a task's ID or file name
/// has other characters. The source stays a pattern, which frameworks may rely on.
fn copy_to_local(hadoop: &str, uri: &str, to: &str) -> Result<Output, String> {
    if to.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte)) {
        return output(hadoop, &["fs", "-copyToLocal", uri, to]);
    }

    let name = format!("mesos-download-{}", std::process::id());
    let plain = Path::new(to).with_file_name(&name);
    let mut command = crate::program::command(hadoop);
    command.args(["fs", "-copyToLocal", uri, &name]).current_dir(plain.with_file_name(""));

    let copied = Call::from(command).run().map_err(|error| error.to_string())?;
    if copied.status.success() {
        std::fs::rename(plain, to).map_err(|error| stout::strerror(&error))?;
    }
    Ok(copied)
}

fn with_hadoop(uri: &str, to: &str) -> Result<(), String> {
    let hadoop = match std::env::var("HADOOP_HOME") {
        Ok(home) => format!("{home}/bin/hadoop"),
        Err(_) => "hadoop".to_owned(),
    };
    let shell = ["-c", "\"$0\" version 2>&1", &hadoop];
    let version = output("sh", &shell).map_err(|why| format!("Failed to create HDFS client: {why}"))?;
    if !version.status.success() {
        let status = version.status.into_raw();
        return Err(format!("Failed to create HDFS client: Hadoop client is not available, exit status: {status}"));
    }
    info!("Downloading resource with Hadoop client from '{uri}' to '{to}'");
    let copied = copy_to_local(&hadoop, uri, to)
        .map_err(|why| format!("HDFS copyToLocal failed: Failed to execute the subprocess: {why}"))?;
    if copied.status.success() {
        return Ok(());
    }
    Err(format!(
        "HDFS copyToLocal failed: Unexpected result from the subprocess: status='{}', stdout='{}', stderr='{}'",
        copied.status.into_raw(),
        copied.excerpt(),
        copied.stderr
    ))
}
