//! An app's image, volumes and network.

use service_core::definition::{DockerOption, values};

use super::draft::Draft;
use super::fields::{Fields, Invalid};

/// The default of Marathon's `--mesos_bridge_name`.
const MESOS_BRIDGE: &str = "mesos-bridge";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Network {
    Host,
    Bridge,
    Named,
}

pub fn is_docker(container: &mut Fields, docker: &Fields) -> Result<bool, Invalid> {
    match container.constant("type")?.as_deref() {
        None => Ok(docker.has("image")),
        Some("DOCKER") => Ok(true),
        Some("MESOS") => Ok(false),
        Some(_) => Err(Invalid("'container.type' must be DOCKER or MESOS".into())),
    }
}

pub fn image(
    container: &mut Fields,
    docker: &mut Fields,
    is_docker: bool,
    draft: &mut Draft,
) -> Result<(), Invalid> {
    let image = docker.text("image")?;

    // Otherwise the command would run on the agent's own file system.
    let needs_image =
        container.has("image") || container.has("appc") || !docker.unread().is_empty();
    if needs_image && image.is_none() {
        draft.withhold("container", "'container.docker.image' is missing");
    }
    let is_pulled = docker.switch("forcePullImage")?.unwrap_or(false);
    let is_latest = image.as_deref().is_some_and(values::is_latest);
    draft.set("containerizer", is_docker.then_some("docker"));
    draft.set("image", image);
    draft.set("pull", is_pulled);
    // A pull would also replace the stored build to which Marathon rolls back.
    draft.set("no-pull", is_latest && !is_pulled);

    docker.skip_if("privileged", |value| value == false);
    if is_docker {
        draft.set("privileged", docker.switch("privileged")?);
    }
    Ok(())
}

/// A network that a parameter of Docker names.
pub struct Joined {
    /// The parameter's place in the app.
    path: String,
    name: String,
}

pub fn parameters(
    docker: &mut Fields,
    is_docker: bool,
    draft: &mut Draft,
) -> Result<Vec<Joined>, Invalid> {
    if !is_docker {
        return Ok(Vec::new());
    }

    let (mut options, mut joined) = (Vec::new(), Vec::new());
    let mut keeps_user = true;
    for mut parameter in docker.objects("parameters")? {
        let name = parameter.text("key")?.unwrap_or_default();
        let value = parameter.text("value")?.unwrap_or_default();
        draft.report_unread(&parameter);

        if ["volume", "mount", "volumes-from"].contains(&name.as_str()) && !value.ends_with(":ro") {
            draft.warn(format!(
                "the app can write to what Docker's --{name} mounts. \
                 Stop it in Marathon before you start the service"
            ));
        }

        let option = format!("{name}={value}");
        match (
            name.as_str(),
            value.split_once('='),
            DockerOption::parse(&option),
        ) {
            (_, _, Ok(parsed)) if parsed.name == name => options.push(option),
            ("env", Some((name, value)), _) => drop(draft.env.insert(name.into(), value.into())),
            ("net" | "network", ..) => joined.push(Joined {
                path: parameter.path,
                name: value.clone(),
            }),
            ("user", ..) if draft.get("user").is_some_and(|user| *user == value) => {
                keeps_user = false;
            }
            ("user", ..) => draft.withhold(
                &parameter.path,
                "give 'user' this account, which the agents must have too, and remove 'image-user'",
            ),
            (_, _, parsed) => {
                let reason = parsed
                    .err()
                    .unwrap_or_else(|| "its key is invalid".to_owned());
                // It would run another program.
                match name == "entrypoint" {
                    true => draft.withhold(&parameter.path, reason),
                    false => draft.lose(&parameter.path, reason),
                }
            }
        }
    }
    draft.set("image-user", keeps_user);
    draft.set("docker-option", options);
    Ok(joined)
}

/// A service that lacks a volume would start without its data, and lose what it writes.
pub fn volumes(container: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let mut mounts = Vec::new();
    for mut volume in container.objects("volumes")? {
        let source = volume.text("hostPath")?;
        let is_plain = !["persistent", "external", "secret"]
            .iter()
            .any(|key| volume.has(key));
        let source = source.filter(|path| is_plain && path.starts_with('/'));
        let (Some(source), Some(path)) = (source, volume.text("containerPath")?) else {
            let reason = "only an absolute 'hostPath' can be imported, and no data is moved";
            draft.withhold(&volume.path, reason);
            continue;
        };

        let mode = match volume.constant("mode")?.as_deref() {
            Some("RO") => "ro",
            Some("RW") => "rw",
            _ => return Err(Invalid(format!("'{}.mode' must be RO or RW", volume.path))),
        };
        if mode == "rw" {
            draft.warn(format!(
                "the app can write to {source}. Stop it in Marathon before you start the service"
            ));
        }
        mounts.push(format!("{source}:{path}:{mode}"));
        draft.report_unread(&volume);
    }
    draft.set("volume", mounts);
    Ok(())
}

pub fn network(
    app: &mut Fields,
    docker: &mut Fields,
    joined: &[Joined],
    draft: &mut Draft,
) -> Result<Network, Invalid> {
    let mut networks = app.objects("networks")?.into_iter();
    let (network, name) = match networks.next() {
        Some(first) => listed_network(first, draft)?,
        None => legacy_network(app, docker, draft)?,
    };
    for other in networks {
        draft.lose(&other.path, "a service joins only one network");
    }

    // Another network in place of the bridge publishes the same ports. Any other change would
    // expose ports or hide them.
    let mut bridge = "bridge";
    for one in joined {
        let is_own = values::name(&one.name).is_ok() && !["host", "none"].contains(&&*one.name);
        match network {
            Network::Bridge if is_own && joined.len() == 1 => bridge = &one.name,
            Network::Host if one.name == "host" => {}
            Network::Named if name.as_ref() == Some(&one.name) => {}
            _ => draft.withhold(&one.path, "it overrides the app's network. Set 'network'"),
        }
    }

    let is_docker = draft.get("containerizer").is_some();
    match (network, name) {
        (Network::Host, _) => {}
        (Network::Bridge, _) if is_docker => draft.set("network", bridge),
        (Network::Bridge, _) => draft.set("network", MESOS_BRIDGE),
        (Network::Named, Some(name)) => draft.set("network", name),
        // On the agent's network, the service's ports would be exposed.
        (Network::Named, None) => draft.withhold(
            "networks",
            "set 'network' to the value of Marathon's --default_network_name",
        ),
    }
    Ok(network)
}

fn listed_network(
    mut fields: Fields,
    draft: &mut Draft,
) -> Result<(Network, Option<String>), Invalid> {
    let found = match fields.constant("mode")?.as_deref() {
        Some("HOST") => (Network::Host, None),
        Some("CONTAINER/BRIDGE") => (Network::Bridge, None),
        Some("CONTAINER") | None => (Network::Named, fields.text("name")?),
        Some(_) => {
            let expected = "must be host, container or container/bridge";
            return Err(Invalid(format!("'{}.mode' {expected}", fields.path)));
        }
    };
    draft.report_unread(&fields);
    Ok(found)
}

/// The fields of Marathon 1.4 and earlier.
fn legacy_network(
    app: &mut Fields,
    docker: &mut Fields,
    draft: &mut Draft,
) -> Result<(Network, Option<String>), Invalid> {
    let has_address = app.has("ipAddress");
    let mut address = app.object("ipAddress")?;

    let found = match docker.constant("network")?.as_deref() {
        None if !has_address => (Network::Host, None),
        Some("HOST") => (Network::Host, None),
        Some("BRIDGE") => (Network::Bridge, None),
        Some("USER") | None => (Network::Named, address.text("networkName")?),
        Some("NONE") => (Network::Named, Some("none".to_owned())),
        Some(_) => {
            let text = "'container.docker.network' must be HOST, BRIDGE, USER or NONE";
            return Err(Invalid(text.to_owned()));
        }
    };
    draft.report_unread(&address.object("discovery")?);
    draft.report_unread(&address);
    Ok(found)
}
