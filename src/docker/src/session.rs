//! `docker exec` for a debug session, and the user that it runs as.

use proto::json::{self, Value};
use proto::mesos::CommandInfo;

use crate::Docker;
use crate::container::text;

/// A command in a running container, with its standard input attached.
#[derive(Debug)]
pub struct Session<'a> {
    /// Docker's name of the container.
    pub container: &'a str,
    /// As for a nested container, the arguments of a command without a shell begin with the program's name.
    pub command: &'a CommandInfo,
    /// `USER[:GROUP]`
    pub user: &'a str,
    /// Whether it gets a terminal.
    pub terminal: bool,
    /// `NAME=VALUE`, which the command cannot override.
    pub variable: &'a str,
}

impl Docker {
    /// Runs the command, and exits with its exit code.
    pub fn session(&self, session: &Session<'_>) -> Vec<String> {
        let command = session.command;
        let mut words = self.command(["exec", "--interactive"]);
        words.extend(session.terminal.then(|| "--tty".to_owned()));
        words.push(format!("--user={}", session.user));
        let variables = command.environment.iter().flat_map(|own| &own.variables);
        words.extend(variables.map(|one| format!("--env={}={}", one.name, one.value())));
        words.extend([
            format!("--env={}", session.variable),
            session.container.to_owned(),
        ]);
        if command.shell() {
            words.extend(["sh", "-c", command.value()].map(str::to_owned));
        } else {
            words.push(command.value().to_owned());
            words.extend(command.arguments.iter().skip(1).cloned());
        }
        words
    }
}

/// A container's `USER[:GROUP]`, from its image or its `user` parameter, in the output of [`Docker::inspect`]. Empty means root.
pub fn configured_user(output: &str) -> Option<String> {
    let Ok(Value::Array(found)) = json::parse_value(output.as_bytes()) else {
        return None;
    };
    Some(text(found.first()?, &["Config", "User"]).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(command: &str, terminal: bool) -> String {
        let docker = Docker {
            path: "docker".to_owned(),
            socket: "/s".to_owned(),
        };
        let command = json::from_str::<CommandInfo>(command.as_bytes()).unwrap();
        docker.session(&Session {
            container: "c",
            command: &command,
            user: "7:8",
            terminal,
            variable: "S=1",
        })[4..]
            .join("|")
    }

    #[test]
    fn the_words_of_the_command_follow_the_container_and_are_never_options() {
        let plain = r#"{"shell":false,"value":"--privileged","arguments":["name","-u","0"]}"#;
        assert_eq!(
            words(plain, true),
            "--interactive|--tty|--user=7:8|--env=S=1|c|--privileged|-u|0"
        );
        let shell =
            r#"{"value":"exit 1","environment":{"variables":[{"name":"S","value":"a b"}]}}"#;
        assert_eq!(
            words(shell, false),
            "--interactive|--user=7:8|--env=S=a b|--env=S=1|c|sh|-c|exit 1"
        );
    }

    #[test]
    fn a_container_names_its_user_or_none() {
        assert_eq!(
            configured_user(r#"[{"Config":{"User":"app:5"}}]"#).as_deref(),
            Some("app:5")
        );
        assert_eq!(
            configured_user(r#"[{"Config":{"User":""}}]"#).as_deref(),
            Some("")
        );
        assert_eq!([configured_user("[]"), configured_user("[")], [None, None]);
    }
}
