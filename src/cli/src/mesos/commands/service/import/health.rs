//! An app's health checks, of which a service can have one.

use serde_json::Value;

use super::container::Network;
use super::draft::Draft;
use super::fields::{Fields, Invalid};
use super::ports::Port;

pub fn seconds(count: u32) -> String {
    format!("{count}s")
}

pub fn convert(
    app: &mut Fields,
    ports: &[Port],
    network: Network,
    draft: &mut Draft,
) -> Result<(), Invalid> {
    let mut has_check = false;
    for mut check in app.objects("healthChecks")? {
        if has_check {
            draft.lose(&check.path, "a service has only one health check");
        } else if probe(&mut check, ports, network, draft)? {
            schedule(&mut check, draft)?;

            check.skip_if("ignoreHttp1xx", |value| value == false);
            check.skip_if("ipProtocol", |value| value == "IPv4");
            draft.lose_unread(&check);
            has_check = true;
        }
    }
    Ok(())
}

/// Sets the keys that say what to check. Returns false after a loss.
fn probe(
    check: &mut Fields,
    ports: &[Port],
    network: Network,
    draft: &mut Draft,
) -> Result<bool, Invalid> {
    let protocol = check.constant("protocol")?;
    let protocol = protocol.as_deref().unwrap_or("HTTP");
    let path = check.text("path")?.unwrap_or_default();
    let (index, number) = (check.count("portIndex")?, check.count("port")?);

    let (key, value) = match protocol {
        "COMMAND" => return command(check, draft).map(|()| true),
        "TCP" | "MESOS_TCP" => ("health-tcp", Value::Bool(true)),
        "HTTP" | "MESOS_HTTP" => {
            let path = format!("/{}", path.strip_prefix('/').unwrap_or(&path));
            ("health-http", Value::String(path))
        }
        _ => {
            let reason = format!("there is no {protocol} check. Use 'health-cmd'");
            draft.lose(&check.path, reason);
            return Ok(false);
        }
    };

    // Marathon connects to the agent, unless the container has an address of its own.
    let is_by_mesos = protocol.starts_with("MESOS_");
    let is_inside = is_by_mesos || network != Network::Bridge;
    let number = number.filter(|number| *number > 0);
    let is_meant = |port: &Port| match number {
        Some(number) if is_inside => number == port.container,
        Some(number) => number == port.host,
        None => index.unwrap_or(0) as usize == port.index,
    };
    let first = ports.iter().position(|port| port.is_tcp);
    let port = match ports.iter().position(|port| port.is_tcp && is_meant(port)) {
        Some(position) if Some(position) == first => Value::Null,
        Some(position) => format!("PORT{position}").into(),
        None if number.is_some() && is_inside => number.into(),
        None => {
            let reason = "its port is none of the service's TCP ports. Add it with 'health-port'";
            draft.lose(&check.path, reason);
            return Ok(false);
        }
    };
    draft.set(key, value);
    draft.set("health-port", port);

    if !is_by_mesos {
        draft.warn("the health check now connects to 127.0.0.1, so the app must listen there too");
    }
    if protocol == "HTTP" {
        draft.set("health-accept-redirect", true);
        draft.warn("on an agent of Apache Mesos, the health check now follows redirects");
    }
    Ok(true)
}

fn command(check: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut command = check.object("command")?;
    let Some(script) = command.text("value")? else {
        return Err(Invalid(format!("'{}.value' is missing", command.path)));
    };
    draft.lose_unread(&command);
    draft.set("health-cmd", script);
    Ok(())
}

/// Marathon's defaults are written out, because ours would kill an app that starts slowly.
fn schedule(check: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let interval = check.count("intervalSeconds")?.unwrap_or(60);
    let timeout = check.count("timeoutSeconds")?.unwrap_or(20);
    draft.set("health-interval", seconds(interval));
    draft.set("health-timeout", seconds(timeout));

    // Our checks start at once, so failures must not count during Marathon's delay either.
    let grace_period = check.count("gracePeriodSeconds")?.unwrap_or(300);
    let delay = check.count("delaySeconds")?.unwrap_or(15);
    draft.set("health-start-period", seconds(grace_period.max(delay)));

    // With 0, Marathon never kills the task.
    match check.count("maxConsecutiveFailures")?.unwrap_or(3) {
        0 => draft.set("health-retries", u32::MAX),
        failures => draft.set("health-retries", failures),
    }
    Ok(())
}
