//! Variables of type SECRET in the responses of hooks and isolators.

use proto::mesos::Environment;
use proto::mesos::environment::{Variable, variable};

use crate::steps::launch_info;

/// The names of the variables that were removed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the secret variables {0:?} cannot be delivered: a secret must be text of type VALUE, and must not end up in a command line"
)]
pub struct Undeliverable(Vec<String>);

fn is_secret(one: &Variable) -> bool {
    one.r#type() == variable::Type::Secret || one.secret.is_some() && one.value.is_none()
}

fn text(one: &Variable) -> Option<&str> {
    let data = &one.secret.as_ref()?.value.as_ref()?.data;
    str::from_utf8(data)
        .ok()
        .filter(|text| !text.contains('\0'))
}

/// Turns secrets into plain variables if their name and value `can_hide`, and removes the others. Those that `is_own` belong to the
/// task or executor, and are left alone.
pub fn reveal_secrets(
    environment: Option<&mut Environment>,
    is_own: impl Fn(&Variable) -> bool,
    can_hide: impl Fn(&str, &str) -> bool,
) -> Result<(), Undeliverable> {
    let Some(environment) = environment else {
        return Ok(());
    };
    let mut removed = Vec::new();
    environment.variables.retain_mut(|one| {
        if !is_secret(one) || is_own(one) {
            return true;
        }
        let Some(value) = text(one).filter(|value| can_hide(&one.name, value)) else {
            removed.push(one.name.clone());
            return false;
        };
        *one = launch_info::variable(&one.name, value);
        true
    });
    if removed.is_empty() {
        Ok(())
    } else {
        Err(Undeliverable(removed))
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::{Secret, secret};

    use super::*;

    fn secret(name: &str, data: Option<&'static [u8]>) -> Variable {
        Variable {
            name: name.to_owned(),
            r#type: Some(variable::Type::Secret as i32),
            value: None,
            secret: Some(Secret {
                value: data.map(|data| secret::Value { data: data.into() }),
                ..Secret::default()
            }),
        }
    }

    #[test]
    fn a_secret_is_delivered_or_named() {
        let variables = vec![
            secret("TOKEN", Some(b"abc")),
            secret("OWN", None),
            secret("REFERENCE", None),
            secret("BINARY", Some(b"\xff")),
            secret("VISIBLE", Some(b"a\nb")),
        ];
        let mut environment = Environment { variables };
        let result = reveal_secrets(
            Some(&mut environment),
            |one| one.name == "OWN",
            |_, value| !value.contains('\n'),
        );
        assert_eq!(result.unwrap_err().0, ["REFERENCE", "BINARY", "VISIBLE"]);
        let expected = [launch_info::variable("TOKEN", "abc"), secret("OWN", None)];
        assert_eq!(environment.variables, expected);
    }
}
