//! An app's health checks, of which a service can have one.

use serde_json::Value;

use super::container::Network;
use super::draft::Draft;
use super::fields::{Fields, Invalid};
use super::ports::Port;

pub fn seconds(count: u32) -> String {
    format!("{count}s")
}

struct Check {
    protocol: String,
    /// The port's place in the app's list. Its `number` overrides that.
    index: usize,
    number: Option<u32>,
    /// The other fields.
    fields: Fields,
}

impl Check {
    fn read(mut fields: Fields) -> Result<Self, Invalid> {
        Ok(Self {
            protocol: (fields.constant("protocol")?).unwrap_or_else(|| "HTTP".to_owned()),
            index: fields.count("portIndex")?.unwrap_or(0) as usize,
            number: fields.count("port")?.filter(|number| *number > 0),
            fields,
        })
    }

    /// Marathon runs these itself. The agent runs the others, as it does for a service.
    fn is_by_marathon(&self) -> bool {
        ["HTTP", "HTTPS", "TCP"].contains(&self.protocol.as_str())
    }
}

pub fn convert(
    app: &mut Fields,
    ports: &mut [Port],
    network: Network,
    draft: &mut Draft,
) -> Result<(), Invalid> {
    let checks = app.objects("healthChecks")?.into_iter().map(Check::read);
    let checks: Vec<_> = checks.collect::<Result<_, _>>()?;

    // marathon-lb takes a check with a number for that of every port.
    for port in ports.iter_mut() {
        let mut connecting = checks.iter().filter(|check| check.protocol != "COMMAND");
        let first = connecting.find(|check| check.number.is_some() || check.index == port.index);
        port.check = first.map(|check| check.protocol.clone());
    }

    let mut has_check = false;
    for mut check in checks {
        if has_check {
            draft.lose(&check.fields.path, "a service has only one health check");
        } else if probe(&mut check, ports, network, draft)? {
            schedule(&mut check, draft)?;

            let fields = &mut check.fields;
            fields.skip_if("ignoreHttp1xx", |value| value == false);
            fields.skip_if("ipProtocol", |value| value == "IPv4");
            draft.report_unread(fields);
            has_check = true;
        }
    }
    Ok(())
}

/// Sets the keys that say what to check. Returns false after a loss.
fn probe(
    check: &mut Check,
    ports: &[Port],
    network: Network,
    draft: &mut Draft,
) -> Result<bool, Invalid> {
    let path = check.fields.text("path")?.unwrap_or_default();
    let (key, value) = match check.protocol.as_str() {
        "COMMAND" => return command(&mut check.fields, draft).map(|()| true),
        "TCP" | "MESOS_TCP" => ("health-tcp", Value::Bool(true)),
        "HTTP" | "HTTPS" | "MESOS_HTTP" | "MESOS_HTTPS" => {
            let path = format!("/{}", path.strip_prefix('/').unwrap_or(&path));
            ("health-http", Value::String(path))
        }
        protocol => {
            let reason = format!("there is no {protocol} check. Use 'health-cmd'");
            draft.lose(&check.fields.path, reason);
            return Ok(false);
        }
    };

    let Some(port) = checked_port(check, ports, network, draft) else {
        let reason = "its port is none of the service's TCP ports. Add it with 'health-port'";
        draft.lose(&check.fields.path, reason);
        return Ok(false);
    };
    draft.set(key, value);
    draft.set("health-https", check.protocol.ends_with("HTTPS"));
    draft.set("health-port", port);

    if check.is_by_marathon() {
        draft.warn("the health check now connects to 127.0.0.1, so the app must listen there too");
    }
    if check.is_by_marathon() && key == "health-http" {
        draft.set("health-accept-redirect", true);
        draft.warn("on an agent of Apache Mesos, the health check now follows redirects");
    }
    Ok(true)
}

/// The value of `health-port`, which is null for the default.
fn checked_port(
    check: &Check,
    ports: &[Port],
    network: Network,
    draft: &mut Draft,
) -> Option<Value> {
    let position = |is_meant: &dyn Fn(&Port) -> bool| {
        let position = (ports.iter()).position(|port| port.is_tcp && is_meant(port))?;
        let is_default = !ports[..position].iter().any(|port| port.is_tcp);
        Some(Value::from(
            (!is_default).then(|| format!("PORT{position}")),
        ))
    };
    let Some(number) = check.number else {
        return position(&|port| port.index == check.index);
    };

    // Marathon connects to the agent, unless the container has an address of its own.
    let inside = position(&|port| port.container == number);
    if !check.is_by_marathon() || network != Network::Bridge {
        return inside.or(Some(number.into()));
    }
    let outside = position(&|port| port.host == number);
    if outside.is_none() && inside.is_some() {
        draft.warn(format!(
            "Marathon checked the agent's port {number}, which was not the app's. \
             The service checks the container's port {number}"
        ));
    }
    outside.or(inside)
}

fn command(check: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut command = check.object("command")?;
    let Some(script) = command.text("value")? else {
        return Err(Invalid(format!("'{}.value' is missing", command.path)));
    };
    draft.report_unread(&command);
    draft.set("health-cmd", script);
    Ok(())
}

/// Marathon's defaults are written out, because ours would kill an app that starts slowly.
fn schedule(check: &mut Check, draft: &mut Draft) -> Result<(), Invalid> {
    let is_by_marathon = check.is_by_marathon();
    let fields = &mut check.fields;
    let interval = fields.count("intervalSeconds")?.unwrap_or(60);
    let timeout = fields.count("timeoutSeconds")?.unwrap_or(20);
    draft.set("health-interval", seconds(interval));
    draft.set("health-timeout", seconds(timeout));

    // Our checks start at once, so failures must not count during Marathon's delay either.
    let grace_period = fields.count("gracePeriodSeconds")?.unwrap_or(300);
    let delay = fields.count("delaySeconds")?.unwrap_or(15);
    draft.set("health-start-period", seconds(grace_period.max(delay)));

    // An agent kills at the failure with this number, Marathon at the next, and neither with 0.
    let retries = match fields.count("maxConsecutiveFailures")?.unwrap_or(3) {
        0 => u32::MAX,
        failures => failures.saturating_add(is_by_marathon.into()),
    };
    draft.set("health-retries", retries);
    Ok(())
}
