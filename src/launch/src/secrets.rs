//! Reading secrets, for the agent and the executors. References are resolved before, in `containerizer::secrets`.

use std::collections::BTreeMap;

use proto::json::{self, Json, Value};
use proto::mesos::{CommandInfo, Secret, secret};

/// The variable in which an executor that runs as root gets the secret variables of its task, as a JSON object.
/// Under their own names, such as `LD_PRELOAD`, they would control the executor.
pub const TASK_SECRETS: &str = "MESOS_TASK_SECRETS";

/// Why a secret has no value. The texts are those of Apache Mesos.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("Default secret resolver cannot resolve references")]
    Reference,
    #[error("Secret has no value")]
    Empty,
}

/// The content of a secret.
pub fn value(secret: &Secret) -> Result<&[u8], Unreadable> {
    match &secret.value {
        Some(value) if secret.r#type() != secret::Type::Reference => Ok(&value.data),
        None if secret.reference.is_none() => Err(Unreadable::Empty),
        _ => Err(Unreadable::Reference),
    }
}

/// The secret variables of a command that have a value, by name.
pub fn variables(command: &CommandInfo) -> BTreeMap<String, String> {
    let all = command
        .environment
        .iter()
        .flat_map(|environment| &environment.variables);
    all.filter_map(|one| {
        let value = value(one.secret.as_ref()?).ok()?;
        Some((
            one.name.clone(),
            String::from_utf8_lossy(value).into_owned(),
        ))
    })
    .collect()
}

/// The value of [`TASK_SECRETS`].
pub fn encode(variables: BTreeMap<String, String>) -> String {
    let members = variables
        .into_iter()
        .map(|(name, value)| (name, Value::String(value)));
    let mut text = String::new();
    Value::Object(members.collect()).write(&mut text);
    text
}

/// Removes [`TASK_SECRETS`] from an executor's variables and returns its content.
pub fn take(environment: &mut BTreeMap<String, String>) -> BTreeMap<String, String> {
    let parsed = environment
        .remove(TASK_SECRETS)
        .and_then(|text| json::parse_value(text.as_bytes()).ok());
    let Some(Value::Object(members)) = parsed else {
        return BTreeMap::new();
    };
    let text = |(name, value)| match value {
        Value::String(value) => Some((name, value)),
        _ => None,
    };
    members.into_iter().filter_map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_of_a_task_pass_through_one_variable_unchanged() {
        let variables = BTreeMap::from([
            ("A".to_owned(), "two\nlines \"\\ é".to_owned()),
            ("B".to_owned(), String::new()),
        ]);
        let mut environment =
            BTreeMap::from([(TASK_SECRETS.to_owned(), encode(variables.clone()))]);
        assert_eq!(take(&mut environment), variables);
        assert!(environment.is_empty());
    }
}
