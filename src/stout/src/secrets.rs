//! What must not be shown of flags: passwords in URLs, and values that are secrets themselves.

/// These name a file with secrets, or hold them.
pub const FLAGS: [&str; 6] = [
    "credential",
    "credentials",
    "docker_config",
    "executor_secret_key",
    "http_credentials",
    "jwt_secret_key",
];

/// What stands for a secret.
pub const HIDDEN: &str = "***";

/// A text without the `user:password` of its URLs.
pub fn hide(text: &str) -> String {
    let mut shown = String::new();
    let mut rest = text;
    while let Some(start) = rest.find("://") {
        let (before, url) = rest.split_at(start + "://".len());
        shown.push_str(before);
        let end = url
            .find(|letter: char| letter.is_whitespace() || "'\"".contains(letter))
            .unwrap_or(url.len());
        let identity = login_length(&url[..end]).unwrap_or(0);
        if identity > 0 {
            shown.push_str(HIDDEN);
        }
        rest = &url[identity..];
    }
    shown + rest
}

/// How much of a URL after its `://` may be a login. People do not escape the `/`, `?` or `@` in
/// their passwords, so that is all before the last `@`, unless no password can be there.
pub fn login_length(rest: &str) -> Option<usize> {
    let (login, _) = rest.rsplit_once('@')?;
    // As in `host/@scope/package`.
    let is_in_path = login.ends_with('/') && !login.contains([':', '@']);

    (!is_in_path && !login.starts_with('/')).then_some(login.len())
}

/// The path of a file with secrets, unless somebody gave the content in its place.
pub fn path(given: &str) -> &str {
    let is_content = !given.starts_with('/')
        && !given.starts_with("file://")
        && given.contains(['{', '"', ' ', '\n']);
    if is_content { HIDDEN } else { given }
}

/// The value of a flag as people may see it.
pub fn shown(flag: &str, value: &str) -> String {
    match value.rsplit_once('@') {
        _ if FLAGS.contains(&flag) => path(value).to_owned(),
        Some((_, servers)) if value.trim_start().starts_with("zk://") => {
            format!("zk://{HIDDEN}@{servers}")
        }
        _ => hide(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_and_their_places_are_not() {
        for (flag, value, expected) in [
            (
                "zk",
                "zk://mesos:it's @ secret@h1:2181,h2:2181/m",
                "zk://***@h1:2181,h2:2181/m",
            ),
            ("zk", "zk://h1:2181/m", "zk://h1:2181/m"),
            (
                "docker_registry",
                "https://me:12/s@e@h/a",
                "https://***@h/a",
            ),
            ("docker_registry", "file:///a@b", "file:///a@b"),
            ("docker_registry", "https://to/ken@h", "https://***@h"),
            ("docker_config", r#"{"auths":{}}"#, "***"),
            ("credential", "ops secret", "***"),
            ("credential", "/my files/credential", "/my files/credential"),
            ("credential", "credential.json", "credential.json"),
        ] {
            assert_eq!(shown(flag, value), expected);
        }
    }
}
