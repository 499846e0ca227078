//! What the daemon's responses to `GET /_ping` and `GET /version` say about its availability.

use proto::json::{self, Value};

use crate::container::{member, text};

/// Only Podman's responses have this header.
pub const PODMAN_HEADER: &str = "libpod-api-version";

/// The path to get after a response to `/_ping`, for [`lacks_containerd`]. Without one, the daemon
/// is available. The status does not count: an error, such as a proxy's 403, shows no outage.
pub fn path_after_ping(is_podman: bool) -> Option<&'static str> {
    // Podman has no containerd, and its `/version` is expensive.
    (!is_podman).then_some("/version")
}

/// Whether the response to `/version` shows that the daemon cannot reach containerd.
///
/// Since 19.03, Docker lists `runc` and `docker-init`, and `containerd` if that responds. Older daemons list none of them.
pub fn lacks_containerd(response: &[u8]) -> bool {
    let Ok(version) = json::parse_value(response) else {
        return false;
    };
    let Some(Value::Array(components)) = member(&version, &["Components"]) else {
        return false;
    };
    let lists = |name| {
        components
            .iter()
            .any(|component| text(component, &["Name"]).as_deref() == Some(name))
    };
    (lists("runc") || lists("docker-init")) && !lists("containerd")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_daemon_that_would_list_containerd_can_lack_it() {
        assert!(lacks_containerd(
            br#"{"Components":[{"Name":"Engine"},{"Name":"runc"}]}"#
        ));
        for response in [
            r#"{"Components":[{"Name":"Engine"},{"Name":"containerd"},{"Name":"runc"}]}"#,
            r#"{"Components":[{"Name":"Engine"}]}"#,
            r#"{"Version":"1.13.1"}"#,
            "Forbidden",
        ] {
            assert!(!lacks_containerd(response.as_bytes()), "{response}");
        }
    }
}
