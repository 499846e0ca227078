//! Converts one app: its command, resources, user and role here, and the rest in the other modules.

use std::collections::BTreeSet;

use launch::fetcher;
use serde_json::Value;

use super::draft::Draft;
use super::fields::{Fields, Invalid};
use super::{Arguments, constraints, container, health, ports, upgrades, variables};

/// What Marathon reports about an app. These are no settings.
const STATUS_FIELDS: [&str; 12] = [
    "deployments",
    "lastTaskFailure",
    "readinessCheckResults",
    "taskStats",
    "tasks",
    "tasksHealthy",
    "tasksRunning",
    "tasksStaged",
    "tasksStats",
    "tasksUnhealthy",
    "version",
    "versionInfo",
];

pub fn convert(mut app: Fields, arguments: &Arguments) -> Result<Draft, Invalid> {
    let mut draft = Draft::default();
    let mut container = app.object("container")?;
    let mut docker = container.object("docker")?;

    let is_docker = container::is_docker(&mut container, &docker)?;
    user(&mut app, arguments, is_docker, &mut draft)?;
    role(&mut app, &mut draft)?;
    scale(&mut app, &mut draft)?;
    container::image(&mut container, &mut docker, is_docker, &mut draft)?;
    let joined = container::parameters(&mut docker, is_docker, &mut draft)?;
    command(&mut app, &mut draft)?;
    downloads(&mut app, &mut draft)?;
    container::volumes(&mut container, &mut draft)?;

    let network = container::network(&mut app, &mut docker, &joined, &mut draft)?;
    let holders = [&mut container, &mut docker];
    let mut ports = ports::convert(&mut app, holders, network, &mut draft)?;
    health::convert(&mut app, &mut ports, network, &mut draft)?;
    constraints::convert(&mut app, &mut draft)?;
    upgrades::convert(&mut app, &mut draft)?;

    let grace_period = app.count("taskKillGracePeriodSeconds")?;
    draft.set("grace-period", grace_period.map(health::seconds));
    draft.set("endpoint-env", arguments.endpoint_env);
    let mut published = (draft.get("publish").and_then(Value::as_array).into_iter()).flatten();
    if !arguments.endpoint_env && published.any(|port| port == "any" || port == "any/udp") {
        let reason = "for a containerPort of 0, import with --endpoint-env";
        draft.withhold("portMappings", reason);
    }
    variables::convert(&mut app, &ports, &mut draft)?;
    draft.ports = ports;

    skip_defaults(&mut app);
    for fields in [&app, &container, &docker] {
        draft.report_unread(fields);
    }
    Ok(draft)
}

fn user(
    app: &mut Fields,
    arguments: &Arguments,
    is_docker: bool,
    draft: &mut Draft,
) -> Result<(), Invalid> {
    let user = match app.text("user")?.or_else(|| arguments.user.clone()) {
        Some(user) => user,
        // The container runs as its image says, so the account needs no privilege.
        None if is_docker => {
            draft.warn("its account on the agents is nobody, which fetches its files. See --user");
            "nobody".to_owned()
        }
        None => {
            let text = "the app names no user. Add --user with Marathon's --mesos_user";
            return Err(Invalid(text.to_owned()));
        }
    };
    draft.set("user", user);
    Ok(())
}

fn role(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut owners = BTreeSet::from_iter(app.texts("acceptedResourceRoles")?);
    let accepts_unreserved = owners.remove("*");

    // Marathon is offered only the reservations of its own role, so the app must have had that.
    let implied = owners.first().filter(|_| owners.len() == 1).cloned();
    let role = app.text("role")?.or(implied).filter(|role| role != "*");
    let accepts_reserved = role.as_ref().is_some_and(|role| owners.remove(role));
    if !owners.is_empty() {
        let reason = "a service uses only the reservations of its own role. Set 'role'";
        draft.lose("acceptedResourceRoles", reason);
    }

    draft.set("role", role);
    draft.set("unreserved", accepts_unreserved && !accepts_reserved);
    draft.set("reserved", accepts_reserved && !accepts_unreserved);
    Ok(())
}

/// Marathon's defaults are written out, because ours differ.
fn scale(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let instances = app.count("instances")?.unwrap_or(1);
    draft.set("replicas", instances);
    draft.set("cpus", app.number("cpus")?.unwrap_or(1.0));
    draft.set("mem", app.number("mem")?.unwrap_or(128.0));
    draft.set("disk", app.number("disk")?.filter(|disk| *disk != 0.0));
    draft.set("gpus", app.count("gpus")?.filter(|gpus| *gpus > 0));
    Ok(())
}

fn command(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let (script, words) = (app.text("cmd")?, app.texts("args")?);
    match script {
        Some(_) if !words.is_empty() => {
            return Err(Invalid("an app cannot have both 'cmd' and 'args'".into()));
        }
        Some(script) => draft.set("command", vec!["/bin/sh", "-c", script.as_str()]),
        None => {
            let is_for_entrypoint = draft.get("image").is_some() && !words.is_empty();
            draft.set("command", words);
            draft.set("args", is_for_entrypoint);
        }
    }
    Ok(())
}

fn downloads(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut uris = Vec::new();
    for mut artifact in app.objects("fetch")? {
        let Some(uri) = artifact.text("uri")? else {
            return Err(Invalid(format!("'{}' needs a 'uri'", artifact.path)));
        };

        // Mesos does not unpack a file that it makes executable.
        let is_executable = artifact.switch("executable")?.unwrap_or(false);
        let is_unpacked = artifact.switch("extract")?.unwrap_or(true) && !is_executable;
        if !is_unpacked && fetcher::is_archive(uri.split(['?', '#']).next().unwrap_or(&uri)) {
            draft.lose(&artifact.path, "an archive is always unpacked");
        }

        artifact.skip_if("cache", |value| value == false);
        draft.report_unread(&artifact);
        uris.push(uri);
    }

    // Marathon 1.4 and earlier report each download in both fields.
    uris.extend(app.texts("uris")?);
    let mut seen = BTreeSet::new();
    uris.retain(|uri| seen.insert(uri.clone()));
    let has_query = |uri: &String| fetcher::is_net(uri) && uri.contains(['?', '#']);
    if uris.iter().any(has_query) {
        draft.warn("a download's name now lacks the URL's query, and such an archive is unpacked");
    }
    draft.set("uri", uris);
    Ok(())
}

/// Marathon's API spells out these defaults for every app. Some changed between its releases.
fn skip_defaults(app: &mut Fields) {
    for key in STATUS_FIELDS {
        app.take(key);
    }

    app.skip_if("executor", |value| value == "" || value == "//cmd");
    app.skip_if("tty", |value| value == false);
    app.skip_if("killSelection", |value| value == "YOUNGEST_FIRST");
    app.skip_if("backoffSeconds", |value| value == 1.0);
    app.skip_if("backoffFactor", |value| value == 1.15);
    app.skip_if("maxLaunchDelaySeconds", |value| {
        value == 300.0 || value == 3600.0
    });
    app.skip_if("unreachableStrategy", |value| {
        let (inactive, expunge) = ("inactiveAfterSeconds", "expungeAfterSeconds");
        has_only(value, [(inactive, 0.0), (expunge, 0.0)])
            || has_only(value, [(inactive, 300.0), (expunge, 600.0)])
    });
}

fn has_only(object: &Value, defaults: [(&str, f64); 2]) -> bool {
    let is_default = |(key, value): (&String, &Value)| {
        let number = value.as_f64();
        number.is_some_and(|number| defaults.contains(&(key.as_str(), number)))
    };
    let fields = object.as_object();
    fields.is_some_and(|fields| fields.iter().all(is_default))
}
