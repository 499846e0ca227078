//! How large a download will be, asked before it begins: what the cache has no room for is fetched past it.
//!
//! Upstream: `fetchSize` in `src/slave/containerizer/fetcher.cpp`, `HDFS::du`.

use std::collections::BTreeMap;
use std::path::Path;

use crate::host::program::{self, Call, curl};

/// Of a file on this host. Blocks.
pub fn local(path: &Path) -> Result<u64, String> {
    path.metadata().map(|file| file.len()).map_err(|error| {
        let (path, error) = (path.display(), stout::strerror(&error));
        format!("Could not determine file size for: '{path}', error: {error}")
    })
}

/// Asks the server, or Hadoop. What is not known is an error, as is an empty file.
pub async fn remote(
    uri: &str,
    environment: &BTreeMap<String, String>,
    stall_seconds: i64,
) -> Result<u64, String> {
    let uri = uri.trim_start();
    if !launch::fetcher::is_net(uri) {
        return hadoop(uri, environment).await;
    }
    let stall = stall_seconds.max(1).to_string();
    // As the download itself: no configuration of a user, redirects are followed, brackets are text.
    let arguments = [
        "-q",
        "-s",
        "-L",
        "-g",
        "-I",
        "--connect-timeout",
        &stall,
        "-Y",
        "1",
        "-y",
        &stall,
    ];
    let arguments = [&arguments[..], &curl::FROM_INPUT].concat();
    let config = curl::option("url", uri);
    content_length(&output("curl", &arguments, &config, environment).await?)
}

async fn output(
    program: &str,
    arguments: &[&str],
    input: &str,
    environment: &BTreeMap<String, String>,
) -> Result<String, String> {
    let failed = |why: String| format!("Failed to execute '{program}': {why}");
    let mut command = program::command(program);
    command.args(arguments).env_clear().envs(environment);
    let output = program::run(Call::from(command).input(input))
        .await
        .map_err(|error| failed(error.to_string()))?;
    if output.status.success() {
        return Ok(output.text());
    }
    Err(failed(
        format!("{} {}", output.status, output.stderr.trim())
            .trim()
            .to_owned(),
    ))
}

/// From the last of the answers: those before it lead elsewhere.
fn content_length(heads: &str) -> Result<u64, String> {
    let unknown = || "No URL content-length available".to_owned();
    let (mut status, mut length) = ("", None);
    for line in heads.lines() {
        if line.starts_with("HTTP/") {
            (status, length) = (
                line.split_ascii_whitespace().nth(1).unwrap_or_default(),
                None,
            );
        } else if let Some((name, value)) = line.split_once(':')
            && name.eq_ignore_ascii_case("content-length")
        {
            length = value.trim().parse().ok();
        }
    }
    match length {
        // A page about an error says nothing about the file. FTP has no status.
        Some(length) if status.is_empty() || status.starts_with('2') => positive(length),
        _ => Err(unknown()),
    }
}

fn positive(length: u64) -> Result<u64, String> {
    if length > 0 {
        Ok(length)
    } else {
        Err("URI reported content-length 0".to_owned())
    }
}

async fn hadoop(uri: &str, environment: &BTreeMap<String, String>) -> Result<u64, String> {
    let home = environment.get("HADOOP_HOME");
    let program = home.map_or_else(|| "hadoop".to_owned(), |home| format!("{home}/bin/hadoop"));
    let told = output(&program, &["fs", "-du", uri], "", environment).await;
    let told = told.map_err(|why| format!("Hadoop client could not determine size: {why}"))?;
    used(&told, uri).ok_or_else(|| {
        format!("Hadoop client could not determine size: Unexpected output format: '{told:.4096}'")
    })
}

/// `size [size with all copies] path`, perhaps between warnings.
fn used(output: &str, path: &str) -> Option<u64> {
    output.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        match fields.as_slice() {
            [size, name] | [size, _, name] if *name == path => size.parse().ok(),
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_is_what_the_last_server_says_of_the_file() {
        let moved = "HTTP/1.1 302 Found\r\nContent-Length: 5\r\n\r\nHTTP/2 200 \r\ncontent-length: 7000\r\n\r\n";
        assert_eq!(content_length(moved), Ok(7000));
        assert_eq!(
            content_length("Content-Length: 12\r\nAccept-ranges: bytes\r\n"),
            Ok(12)
        );
        for unknown in [
            "HTTP/1.1 200 OK\r\n\r\n",
            "HTTP/1.1 405 No\r\nContent-Length: 9\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n",
        ] {
            assert!(content_length(unknown).is_err(), "{unknown}");
        }
    }

    // upstream: HdfsTest.Du
    #[test]
    fn hadoop_says_sizes_between_warnings_with_or_without_copies() {
        assert_eq!(
            used(
                "WARN util.NativeCodeLoader: no library\n1234  hdfs://h/a\n",
                "hdfs://h/a"
            ),
            Some(1234)
        );
        assert_eq!(used("1234  3702  hdfs://h/a\n", "hdfs://h/a"), Some(1234));
        assert_eq!(used("1234  hdfs://h/b\n", "hdfs://h/a"), None);
    }
}
