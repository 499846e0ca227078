//! Which registry has an image, and under which names.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::docker::spec::ImageReference;

/// Refuses a `--docker_registry` that nothing can be fetched from.
pub fn check(registry: &str) -> Result<(), String> {
    let host = registry
        .strip_prefix("http://")
        .or_else(|| registry.strip_prefix("https://"));
    if registry.starts_with('/')
        || host.is_some_and(|host| !host.is_empty() && !host.starts_with('/'))
    {
        return Ok(());
    }
    let registry = stout::secrets::address(registry);
    Err(format!(
        "Failed to create Docker puller: '{registry}' is neither a directory nor the URL of a registry"
    ))
}

/// Where a registry is, `https://host:port`.
fn address(default: &str, registry: Option<&str>) -> String {
    let Some(registry) = registry else {
        return default.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
    };
    let (host, port) = registry.split_once(':').unwrap_or((registry, ""));
    let plain = port == "80"
        || (!port.is_empty() && port != "443" && matches!(host, "localhost" | "127.0.0.1"));
    format!("{}://{registry}", if plain { "http" } else { "https" })
}

/// The registry's address and the repository's name there. Docker Hub has short names for both.
pub fn locate(default: &str, reference: &ImageReference) -> (String, String) {
    let (mut address, name) = (
        address(default, reference.registry.as_deref()),
        &reference.repository,
    );
    if matches!(
        address.trim_end_matches(":443"),
        "https://docker.io" | "https://index.docker.io"
    ) {
        address = "https://registry-1.docker.io".to_owned();
    }
    // Mirrors such as `docker.io.example.com` count, as in 1.11.0.
    let official = address.contains("docker.io") && !name.contains('/');
    (
        address,
        if official {
            format!("library/{name}")
        } else {
            name.clone()
        },
    )
}

/// The path of `--docker_registry`, such as a proxy project, without the API's own `/v2`.
pub fn prefix(default: &str) -> Option<&str> {
    let path = default
        .strip_prefix("http")?
        .splitn(4, '/')
        .nth(3)?
        .trim_matches('/');
    Some(path.strip_prefix("v2/").unwrap_or(path)).filter(|path| !matches!(*path, "" | "v1" | "v2"))
}

/// The URL of a declared mirror, if that is the base of its API, such as `https://host/hub/v2`.
pub fn api_of_mirror(mirror: &str) -> Option<&str> {
    let url = mirror.trim_end_matches('/');
    let path = url.splitn(4, '/').nth(3)?.trim_start_matches('/');

    // What follows a leading `v2` is a project, whatever its name.
    (path.ends_with("/v2") && !path.starts_with("v2/")).then_some(url)
}

/// The only name that a declared mirror is asked for: Docker Hub's, below the mirror's project.
pub fn in_mirror(mirror: &str, name: &str) -> String {
    let official = (!name.contains('/')).then_some("library");
    let project = prefix(mirror).filter(|_| api_of_mirror(mirror).is_none());
    let parts = [project, official, Some(name)];
    Vec::from_iter(parts.into_iter().flatten()).join("/")
}

/// Keeps a `?`, `#` or `%` in a name from changing what a URL means. Valid names stay as they are.
pub fn as_url_path(name: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b':')
        .remove(b'.')
        .remove(b'_')
        .remove(b'-')
        .remove(b'+')
        .remove(b'=');
    utf8_percent_encode(name, ENCODED).to_string()
}

/// Another name for a repository of the default registry, which may be a mirror of Docker Hub.
pub struct Fallback {
    pub repository: String,
    /// It is tried if the name before it got one of these HTTP statuses.
    pub after: &'static [u16],
}

/// The name that [`locate`] returns comes before these, because Apache Mesos uses only that.
pub fn fallbacks(default: &str, name: &str) -> Vec<Fallback> {
    let prefix = prefix(default)
        .map(|path| format!("{path}/"))
        .unwrap_or_default();
    let mut fallbacks = Vec::new();
    if !prefix.is_empty() {
        // Registries refuse an unknown project in various ways.
        fallbacks.push(Fallback {
            repository: format!("{prefix}{name}"),
            after: &[400, 401, 403, 404],
        });
    }
    if !name.contains('/') {
        fallbacks.push(Fallback {
            repository: format!("{prefix}library/{name}"),
            after: &[404],
        });
    }
    fallbacks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reference;

    #[test]
    fn docker_hub_is_found_by_its_short_names() {
        let found = |name| locate("https://docker.io", &reference::parse(name).unwrap());
        for name in [
            "busybox",
            "docker.io/busybox",
            "docker.io/library/busybox",
            "index.docker.io/busybox:1",
        ] {
            assert_eq!(
                found(name),
                (
                    "https://registry-1.docker.io".to_owned(),
                    "library/busybox".to_owned()
                )
            );
        }
        assert_eq!(
            found("docker.io.test/busybox"),
            (
                "https://docker.io.test".to_owned(),
                "library/busybox".to_owned()
            )
        );
    }

    #[test]
    fn a_mirrors_path_is_the_base_of_its_api_only_if_it_ends_with_v2() {
        let base = Some("https://m/a/hub/v2");
        for (mirror, api, name) in [
            ("https://m/a/hub/v2", base, "library/busybox"),
            ("https://m/a/hub/v2/", base, "library/busybox"),
            ("https://v2", None, "library/busybox"),
            ("https://m/v2/", None, "library/busybox"),
            ("https://m/hub", None, "hub/library/busybox"),
            ("https://m/hubv2", None, "hubv2/library/busybox"),
            ("https://m/v2/hub", None, "hub/library/busybox"),
            ("https://m/v2/hub/v2", None, "hub/v2/library/busybox"),
        ] {
            assert_eq!(api_of_mirror(mirror), api, "{mirror}");
            assert_eq!(in_mirror(mirror, "busybox"), name, "{mirror}");
        }
    }

    // upstream: DockerSpecTest.GetRegistrySpec
    #[test]
    fn registries_are_asked_in_secret_but_on_this_machine() {
        let default = "https://registry-1.docker.io";
        assert_eq!(
            address("http://localhost:5000/", None),
            "http://localhost:5000"
        );
        assert_eq!(
            address(default, Some("localhost:5000")),
            "http://localhost:5000"
        );
        assert_eq!(address(default, Some("localhost")), "https://localhost");
        assert_eq!(address(default, Some("quay.io:80")), "http://quay.io:80");
        assert_eq!(
            address(default, Some("quay.io:5000")),
            "https://quay.io:5000"
        );
    }
}
