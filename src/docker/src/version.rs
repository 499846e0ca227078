//! The daemon's response to `GET /version`.

use proto::json::{self, Value};

use crate::container::{member, text};

/// Whether the response shows that the daemon cannot reach containerd.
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
