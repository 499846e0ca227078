//! What must not be shown: passwords in `zk://user:password@...`, and flags whose value is a secret.

use std::collections::BTreeMap;

use stout::secrets::FLAGS;
pub use stout::secrets::{HIDDEN, hide};

/// A command line as people may see it.
pub fn hide_arguments(arguments: &[String]) -> String {
    let mut shown = Vec::new();
    for argument in arguments {
        let secret = argument
            .split_once('=')
            .filter(|(flag, value)| is_secret(flag, value));
        shown.push(secret.map_or_else(|| hide(argument), |(flag, _)| format!("{flag}={HIDDEN}")));
    }
    shown.join(" ")
}

/// The secrets that a daemon is given by its flags and variables themselves.
pub fn values(arguments: &[String], environment: &BTreeMap<String, String>) -> Vec<String> {
    let flags = arguments
        .iter()
        .filter_map(|argument| argument.split_once('='));
    let variables = environment
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("MESOS_")?, value.as_str())));
    flags
        .chain(variables)
        .filter(|(name, value)| is_secret(name, value))
        .map(|(_, value)| value.trim().to_owned())
        .filter(|value| !value.is_empty())
        .collect()
}

/// Whether a flag, or the variable for it, has a secret as its value, and not the place of one.
fn is_secret(flag: &str, value: &str) -> bool {
    let name = flag.trim_start_matches('-').to_ascii_lowercase();
    FLAGS.contains(&name.as_str()) && !value.starts_with('/') && !value.starts_with("file://")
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
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(
            values(&arguments, &BTreeMap::from(variables)),
            ["mesos secret", "ops key"]
        );
    }
}
