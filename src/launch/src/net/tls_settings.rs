//! The `LIBPROCESS_SSL_*` variables, as far as programs without a TLS library need to know them.

use std::collections::BTreeMap;

use stout::text::saved_value;

type Variables = BTreeMap<String, String>;

/// The flag with which an agent gives its own settings to a built-in executor.
pub const FLAG: &str = "agent_tls_settings";

const PREFIX: &str = "LIBPROCESS_SSL_";
const OLD_PREFIX: &str = "SSL_";

/// Whether a Boolean setting, such as `ENABLED`, is true.
pub fn is_on(variables: &Variables, setting: &str) -> bool {
    [PREFIX, OLD_PREFIX]
        .iter()
        .find_map(|prefix| variables.get(&format!("{prefix}{setting}")))
        .is_some_and(|value| matches!(saved_value(value).as_str(), "1" | "true"))
}

/// Whether there are TLS settings for Mesos. `SSL_CERT_FILE` alone is meant for other programs.
pub fn has_any(variables: &Variables) -> bool {
    variables
        .keys()
        .any(|name| name.starts_with(PREFIX) || name == "SSL_ENABLED")
}

/// Whether libprocess or OpenSSL reads this variable for TLS.
pub(super) fn is_setting(name: &str) -> bool {
    [PREFIX, OLD_PREFIX, "OPENSSL_"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

/// The value of [`FLAG`] for an agent with these variables.
pub fn encode(mut variables: Variables) -> String {
    // All users can read arguments, so they get no unrelated variable such as `SSL_PASSWORD`.
    variables.retain(|name, _| is_setting(name) && is_known(name));

    // An executor would look for a relative path in its sandbox.
    for (_, value) in variables.iter_mut().filter(|(name, _)| is_path(name)) {
        if let Ok(path) = std::path::absolute(saved_value(value)) {
            *value = path.to_string_lossy().into_owned();
        }
    }

    crate::secrets::encode(variables)
}

fn is_path(name: &str) -> bool {
    ["_FILE", "_DIR", "_CONF", "_MODULES"]
        .iter()
        .any(|suffix| name.ends_with(suffix))
}

fn is_known(name: &str) -> bool {
    const STEMS: [&str; 7] = [
        "ENABLE",
        "SUPPORT_",
        "VERIF",
        "REQUIRE_",
        "CIPHERS",
        "ECDH_",
        "HOSTNAME_",
    ];

    let old = name.strip_prefix(OLD_PREFIX).unwrap_or_default();
    name.starts_with(PREFIX) || is_path(name) || STEMS.iter().any(|stem| old.starts_with(stem))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(text: &str) -> Variables {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    #[test]
    fn the_new_name_overrides_the_old_one_and_values_are_trimmed() {
        assert!(is_on(&variables("SSL_ENABLED=true\r"), "ENABLED"));
        assert!(!is_on(
            &variables("SSL_ENABLED=1 LIBPROCESS_SSL_ENABLED=0"),
            "ENABLED"
        ));
    }

    #[test]
    fn an_executor_gets_only_tls_settings_and_their_paths_are_absolute() {
        let agent = variables("SSL_ENABLED=1 SSL_KEY_FILE=key SSL_PASSWORD=x OTHER_FILE=y");
        let key = std::env::current_dir().unwrap().join("key");

        let expected = format!(
            r#"{{"SSL_ENABLED":"1","SSL_KEY_FILE":"{}"}}"#,
            key.display()
        );
        assert_eq!(encode(agent), expected);
    }
}
