//! Archives of `docker save` in a directory on HDFS, copied by the `hadoop` client.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker/image_tar_puller.cpp`, `src/hdfs/hdfs.cpp`.

use std::path::{Path, PathBuf};

use crate::Host;

pub const SCHEME: &str = "hdfs://";
const NAME_NODE_PORT: u16 = 8020;
/// The client expands patterns, which could name a file outside the registry's directory.
const PATTERN_CHARACTERS: [char; 7] = ['*', '?', '[', ']', '{', '}', '\\'];

/// The directory of `--docker_registry` as the client is given it. Without a host it is a path in the client's default file system.
pub fn directory(registry: &str) -> Result<String, String> {
    let rest = registry
        .strip_prefix(SCHEME)
        .unwrap_or(registry)
        .trim_end_matches('/');
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let shown = stout::secrets::address(registry);
    let invalid =
        |why: &str| format!("Failed to parse the agent flag --docker_registry '{shown}': {why}");
    match authority.split_once(':') {
        None if authority.is_empty() => Ok(path.to_owned()),
        None => Ok(format!("{SCHEME}{authority}:{NAME_NODE_PORT}{path}")),
        Some(("", _)) => Err(invalid("Host not found in url")),
        Some((_, port)) if port.parse::<u16>().is_err() => Err(invalid("Failed to parse port")),
        Some(_) => Ok(format!("{SCHEME}{rest}")),
    }
}

fn client(hadoop_home: Option<&str>) -> PathBuf {
    let home = hadoop_home
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("HADOOP_HOME").map(PathBuf::from));
    home.map_or_else(|| "hadoop".into(), |home| home.join("bin/hadoop"))
}

/// Copies the archive of the image `name` to the file `target`. Dropping the future kills the client.
pub async fn download(
    host: &dyn Host,
    settings: &crate::Settings,
    name: &str,
    target: &Path,
) -> Result<(), String> {
    let (source, client) = (
        format!("{}/{name}.tar", directory(&settings.registry)?),
        client(settings.hadoop_home.as_deref()),
    );
    let failed = |why: String| format!("Failed to fetch image '{name}' from '{source}': {why}");
    if let Some(character) = name.chars().find(|one| PATTERN_CHARACTERS.contains(one)) {
        return Err(failed(format!(
            "an image name cannot contain '{character}'"
        )));
    }
    // Not `confined`: a JVM reserves more address space than that allows.
    let call = host
        .call(&client)
        .args(["fs", "-copyToLocal", &source])
        .args([target])
        .stdout(std::process::Stdio::null());
    let output = host.run(call).await.map_err(|error| {
        failed(format!(
            "cannot run '{}': {error}; install the Hadoop client, or set --hadoop_home",
            client.display()
        ))
    })?;
    if output.status.success() {
        return Ok(());
    }
    let stderr: String = output.stderr.trim().chars().take(2000).collect();
    Err(failed(format!(
        "'{}' ended with {}: {stderr}",
        client.display(),
        output.status
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_and_port_are_optional() {
        for (registry, expected) in [
            ("hdfs://names:9000/images/", "hdfs://names:9000/images"),
            ("hdfs://names/images", "hdfs://names:8020/images"),
            ("hdfs://names", "hdfs://names:8020"),
            ("hdfs:///images", "/images"),
            ("hdfs:///", ""),
        ] {
            assert_eq!(directory(registry).unwrap(), expected);
        }
        for registry in [
            "hdfs://:9000/images",
            "hdfs://names:port/images",
            "hdfs://names:1:2",
        ] {
            assert!(directory(registry).is_err(), "{registry}");
        }
    }
}
