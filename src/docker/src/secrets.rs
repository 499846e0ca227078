//! Removes the values of secret variables from the output of `docker inspect`, which becomes part of a status update.

use proto::json::{self, Json, Value};

/// `output` with an empty value for each variable that `is_secret` selects by name.
pub fn without_secrets(output: &str, is_secret: impl Fn(&str) -> bool) -> String {
    let Ok(Value::Array(mut containers)) = json::parse_value(output.as_bytes()) else {
        return String::new();
    };
    for variable in containers.iter_mut().filter_map(variables).flatten() {
        if let Value::String(text) = variable
            && let Some(at) = text.find('=').filter(|at| is_secret(&text[..*at]))
        {
            text.truncate(at + 1);
        }
    }
    let mut text = String::new();
    Value::Array(containers).write(&mut text);
    text
}

fn variables(container: &mut Value) -> Option<&mut Vec<Value>> {
    let Value::Object(container) = container else {
        return None;
    };
    let Value::Object(config) = container.get_mut("Config")? else {
        return None;
    };
    match config.get_mut("Env")? {
        Value::Array(variables) => Some(variables),
        _ => None,
    }
}
