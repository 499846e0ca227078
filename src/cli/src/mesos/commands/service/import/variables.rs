//! An app's variables and labels, and its use of the variables that Marathon sets.

use std::collections::BTreeSet;

use serde_json::Value;
use service_core::definition::task_labels;

use super::draft::Draft;
use super::fields::{Fields, Invalid};
use super::ports::Port;

/// Parts of a variable's name that suggest a password.
const SECRET_WORDS: [&str; 7] = [
    "PASS",
    "_PWD",
    "SECRET",
    "TOKEN",
    "CREDENTIAL",
    "_KEY",
    "APIKEY",
];

/// Names that Mesos-DNS and DC/OS give the apps of a framework with Marathon's usual name.
const DOMAINS: [&str; 5] = [
    ".marathon.mesos",
    ".marathon.slave.mesos",
    ".marathon.l4lb.thisdcos.directory",
    ".marathon.autoip.dcos.thisdcos.directory",
    ".marathon.containerip.dcos.thisdcos.directory",
];

/// Call it last, because it reads the draft's other keys.
pub fn convert(app: &mut Fields, ports: &[Port], draft: &mut Draft) -> Result<(), Invalid> {
    environment(app, draft)?;
    labels(app, draft)?;
    warn_of_passwords(draft);
    warn_of_addresses(draft);

    for name in mentioned_variables(draft) {
        if let Some(reason) = why_unset(&name, ports, draft) {
            draft.lose(&format!("${name}"), reason);
        }
    }
    Ok(())
}

fn environment(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    for (name, value) in app.object("env")?.into_entries() {
        match value {
            Value::String(text) => {
                // A parameter of Docker comes later on its command line, and so counts.
                draft.env.entry(name).or_insert(text);
            }
            Value::Object(_) => {
                let reason = "Marathon's secrets are not available. Use 'env-secret'";
                draft.lose(&format!("env.{name}"), reason);
            }
            _ => return Err(Invalid(format!("'env.{name}' must be a string"))),
        }
    }
    Ok(())
}

fn labels(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    for (key, value) in app.object("labels")?.into_entries() {
        let Value::String(text) = value else {
            return Err(Invalid(format!("'labels.{key}' must be a string")));
        };
        match task_labels::check_key(&key) {
            Ok(()) => {
                draft.labels.insert(key, text);
            }
            Err(reason) => draft.warn(format!("the label '{key}' is left out: {reason}")),
        }
    }

    for (reader, prefix) in [("Traefik", "traefik."), ("DC/OS", "DCOS_SERVICE_")] {
        if draft.labels.keys().any(|key| key.starts_with(prefix)) {
            draft.warn(format!(
                "{reader} reads the labels {prefix}* from Marathon, and will not find this service"
            ));
        }
    }
    Ok(())
}

fn warn_of_passwords(draft: &mut Draft) {
    let is_named_so = |name: &str| {
        let name = name.to_ascii_uppercase();
        SECRET_WORDS.iter().any(|word| name.contains(word))
    };
    let suspects = (draft.env.iter())
        .filter(|(name, value)| is_named_so(name) && !value.is_empty() || has_login(value));
    let mut places: Vec<_> = suspects.map(|(name, _)| format!("env.{name}")).collect();

    for key in ["command", "uri"] {
        if texts(draft, key).into_iter().any(has_login) {
            places.push(format!("'{key}'"));
        }
    }
    let mut options = texts(draft, "docker-option").into_iter();
    if options.any(|text| is_named_so(text) || has_login(text)) {
        places.push("'docker-option'".to_owned());
    }
    for place in places {
        draft.warn(format!("{place} may hold a password. Keep it out of git"));
    }
}

fn warn_of_addresses(draft: &mut Draft) {
    let keys = ["command", "health-cmd", "uri", "docker-option", "image"];
    let values = draft.env.values().chain(draft.labels.values());
    let all = keys.into_iter().flat_map(|key| texts(draft, key));
    let all = all.chain(values.map(String::as_str));

    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"._-".contains(letter);
    let words = all.flat_map(|text| text.split(is_separator));
    let names = words.map(|word| word.trim_matches(['.', '-']).to_ascii_lowercase());
    let names = names.filter(|name| DOMAINS.iter().any(|domain| name.ends_with(domain)));
    for name in names.collect::<BTreeSet<_>>() {
        draft.warn(format!(
            "{name} stops resolving when that app leaves Marathon. Use the address of 'mesos proxy'"
        ));
    }
}

/// Whether the text has a URL with a password.
fn has_login(text: &str) -> bool {
    text.split("://").skip(1).any(|rest| {
        let authority = rest.split(['/', ' ']).next().unwrap_or(rest);
        let login = authority.rsplit_once('@');
        login.is_some_and(|(login, _)| login.contains(':'))
    })
}

fn texts<'a>(draft: &'a Draft, key: &str) -> Vec<&'a str> {
    match draft.get(key) {
        Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).collect(),
        other => Vec::from_iter(other.and_then(Value::as_str)),
    }
}

/// Each `$NAME` and `${NAME}`. Variables count too, because some entrypoints expand them.
fn mentioned_variables(draft: &Draft) -> BTreeSet<String> {
    let scripts = [texts(draft, "command"), texts(draft, "health-cmd")].concat();
    let values = draft.env.values().map(String::as_str);
    let all = scripts.into_iter().chain(values);

    let after_dollars = all.flat_map(|text| text.split('$').skip(1));
    let names = after_dollars.map(|rest| {
        let letters = rest.trim_start_matches('{').chars();
        let name = letters.take_while(|letter| letter.is_ascii_alphanumeric() || *letter == '_');
        name.collect::<String>()
    });
    names.chain(logged_variables(draft)).collect()
}

/// Docker's log drivers take the names of variables without a `$`, also in patterns and templates.
fn logged_variables(draft: &Draft) -> Vec<String> {
    let options = texts(draft, "docker-option").into_iter();
    let mut names = Vec::new();
    for option in options.filter_map(|text| text.strip_prefix("log-opt=")) {
        let words = option.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let is_variable = |word: &&str| option.starts_with("env=") || word.starts_with("MARATHON");
        names.extend(words.filter(is_variable).map(str::to_owned));
    }
    names
}

/// `None` if the service has the variable, or if Marathon would not set it either.
fn why_unset(name: &str, ports: &[Port], draft: &Draft) -> Option<&'static str> {
    let extra = draft.get("extra-port").and_then(Value::as_array);
    let mut own = (0..=extra.map_or(0, Vec::len)).map(|position| format!("PORT{position}"));
    let is_own_port = draft.get("port").is_some() && (name == "PORT" || own.any(|one| one == name));
    let is_dockers = name == "MESOS_TASK_ID" && draft.get("containerizer").is_some();
    if is_own_port || is_dockers || draft.env.contains_key(name) {
        return None;
    }

    let is_endpoint = match name.strip_prefix("PORT") {
        Some("" | "S") => !ports.is_empty(),
        Some(rest) if rest.starts_with('_') => {
            let mut numbers = ports.iter().map(|port| port.container);
            numbers.any(|number| rest[1..] == number.to_string())
        }
        Some(rest) => rest.parse::<usize>().ok()? < ports.len(),
        None if name == "HOST" => true,
        None if name == "MESOS_TASK_ID" || name.starts_with("MARATHON_APP_") => false,
        // The start of a pattern, such as `MARATHON_.*`.
        None if ["MARATHON", "MARATHON_", "MARATHON_APP"].contains(&name) => false,
        None => return None,
    };
    match (is_endpoint, draft.get("endpoint-env")) {
        (true, Some(_)) => None,
        (true, None) => Some("to set this variable, import with --endpoint-env"),
        (false, _) => Some("the service does not get this variable"),
    }
}
