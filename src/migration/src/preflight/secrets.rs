//! What must not be shown: passwords in `zk://user:password@...`, and flags whose value is a secret.

use std::collections::BTreeMap;

use stout::secrets::{self, FLAGS, HIDDEN};
pub use stout::secrets::{Redaction, hide};

/// A command line as people may see it.
pub fn hide_arguments(arguments: &[String]) -> String {
    let shown = |argument: &String| match argument.split_once('=') {
        Some((flag, value)) if is_secret(flag, value) => format!("{flag}={HIDDEN}"),
        Some((flag, value)) if !flag.contains(':') => {
            format!("{flag}={}", secrets::shown(&name_of(flag), value))
        }
        // A URL whose flag lacks the `=`.
        _ => secrets::address(argument),
    };
    Vec::from_iter(arguments.iter().map(shown)).join(" ")
}

/// Removes the secrets that a daemon is given by its flags and variables themselves.
pub fn redaction(arguments: &[String], environment: &BTreeMap<String, String>) -> Redaction {
    let flags = arguments
        .iter()
        .filter_map(|argument| argument.split_once('='));
    let variables = environment
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("MESOS_")?, value.as_str())));

    let mut redaction = Redaction::default();
    for (flag, value) in flags.chain(variables) {
        let value = value.trim();
        if is_secret(flag, value) {
            redaction.add(value, HIDDEN);
        } else {
            redaction.add(value, &secrets::shown(&name_of(flag), value));
        }
    }
    redaction
}

fn name_of(flag: &str) -> String {
    flag.trim_start_matches('-').to_ascii_lowercase()
}

/// Whether a flag, or the variable for it, has a secret as its value, and not the place of one.
fn is_secret(flag: &str, value: &str) -> bool {
    FLAGS.contains(&name_of(flag).as_str())
        && !value.starts_with('/')
        && !value.starts_with("file://")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_of_zookeeper_are_hidden_and_nothing_else() {
        for (text, shown) in [
            (
                "zk://mesos:secret@h1:2181,h2:2181/mesos",
                "zk://***@h1:2181,h2:2181/mesos",
            ),
            (
                "--zk=zk://a:p@ss@h:1/m --master='zk://a:p/w@h/m' x@y",
                "--zk=zk://***@h:1/m --master='zk://***@h/m' x@y",
            ),
            ("zk://h1:2181/mesos", "zk://h1:2181/mesos"),
            ("nothing", "nothing"),
        ] {
            assert_eq!(hide(text), shown);
        }
    }

    #[test]
    fn secrets_on_the_command_line_are_hidden_but_not_where_they_are() {
        let arguments = [
            "mesos-master",
            "--credentials=mesos secret",
            "--http_credentials=file:///etc/c",
            "--jwt_secret_key=/etc/k",
            "--ip=::1",
        ];
        let arguments = arguments.map(str::to_owned);
        let shown = "mesos-master --credentials=*** --http_credentials=file:///etc/c --jwt_secret_key=/etc/k --ip=::1";
        assert_eq!(hide_arguments(&arguments), shown);
        let variables = [
            ("MESOS_CREDENTIAL", "ops key\n"),
            ("CREDENTIAL", "x"),
            ("MESOS_IP", "::1"),
            ("MESOS_ZK", "zk:/me:a b@h"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let redaction = redaction(&arguments, &BTreeMap::from(variables));
        let text = "mesos secret, ops key, x, ::1, zk:/me:a b@h";
        assert_eq!(redaction.apply(text), "***, ***, x, ::1, ***@h");
    }
}
