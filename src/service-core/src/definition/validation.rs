//! Refuses options that contradict each other, or that an agent would silently ignore.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use stout::names::counted;

use super::docker_options::Target;
use super::keys::{HEALTH_CHECKS, KEYS};
use super::{
    Containerizer, Definition, DockerOption, HealthCheck, Invalid, Protocol, Spelling, uris,
};

/// The Mesos containerizer passes the command and all variables to its helper as one argument, in
/// JSON. Linux allows 128 KiB for that, of which the agent's own variables need a part.
const MAX_LAUNCH_BYTES: usize = 126 << 10;

type Rule = fn(&Definition, Spelling) -> Result<(), String>;

/// The default of the agent's `--sandbox_directory`.
const DOCKER_SANDBOX: &str = "/mnt/mesos/sandbox";

const RULES: [Rule; 16] = [
    kind,
    downloads,
    containerizer,
    terminal,
    reservations,
    variables,
    launch_size,
    network,
    checked_port,
    repeated_ports,
    mounts,
    config_files,
    docker_mounts,
    nesting,
    per_host,
    pinning,
];

/// `given` has the keys that the user wrote, because a default needs no other key.
pub fn validate(
    definition: &Definition,
    given: &BTreeSet<&str>,
    spelling: Spelling,
) -> Result<(), Invalid> {
    if let Some(missing) = missing(definition, spelling) {
        return Err(Invalid::Incomplete(missing));
    }
    companions(given, spelling)
        .and_then(|()| RULES.iter().try_for_each(|rule| rule(definition, spelling)))
        .map_err(Invalid::Combination)
}

fn missing(definition: &Definition, spelling: Spelling) -> Option<&'static str> {
    let has_program = !definition.command.is_empty() || definition.image.is_some();
    match spelling {
        // Otherwise the user would depend on the account of whichever process leads.
        Spelling::File if definition.user.is_none() => Some("a 'user', such as user = \"nobody\""),
        Spelling::File if !has_program => Some("a 'command' or an 'image'"),
        Spelling::CommandLine if !has_program => Some("a COMMAND after --, or --image"),
        _ if definition.replicas.is_some() && definition.name.is_empty() => {
            Some("--name with --replicas")
        }
        _ => None,
    }
}

fn companions(given: &BTreeSet<&str>, spelling: Spelling) -> Result<(), String> {
    let mut checks = HEALTH_CHECKS.iter().filter(|key| given.contains(*key));
    if let (Some(one), Some(other)) = (checks.next(), checks.next()) {
        let [one, other] = [one, other].map(|key| spelling.of(key));
        return Err(format!("{one} cannot be combined with {other}"));
    }

    if given.contains("pull") && given.contains("no-pull") {
        let [one, other] = ["pull", "no-pull"].map(|key| spelling.of(key));
        return Err(format!("{one} cannot be combined with {other}"));
    }

    for key in KEYS.iter().filter(|key| given.contains(key.name)) {
        if !key.needs.is_empty() && !key.needs.iter().any(|other| given.contains(other)) {
            let others: Vec<_> = key.needs.iter().map(|other| spelling.of(other)).collect();
            let (key, others) = (spelling.of(key.name), others.join(" or "));
            return Err(format!("{key} needs {others}"));
        }
    }
    Ok(())
}

/// Some options are only for a service, and some only for a single task.
fn kind(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    if definition.is_job() {
        return job(definition, spelling);
    }
    let (key, kind) = match definition.replicas {
        None if !definition.unique.is_empty() => ("unique", "a service, with --replicas"),
        None if definition.surge.is_some() => ("surge", "a service, with --replicas"),
        Some(_) if definition.time_limit.is_some() => ("time-limit", "a single task or a job"),
        Some(_) if definition.start_timeout.is_some() => {
            ("start-timeout", "a single task or a job")
        }
        _ => return Ok(()),
    };
    Err(format!("{} is only for {kind}", spelling.of(key)))
}

fn job(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let cause = match spelling {
        Spelling::CommandLine => "--schedule works only as a key of a service file, with --file",
        _ if !matches!(definition.replicas().count(), Some(0 | 1)) => {
            "A job has one run at a time. Its 'replicas' must be 1, or 0 to pause it"
        }
        _ if !definition.unique.is_empty() => "'unique' cannot be combined with 'schedule'",
        _ if definition.surge.is_some() => "'surge' cannot be combined with 'schedule'",
        _ => return Ok(()),
    };
    Err(cause.to_owned())
}

fn downloads(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    if uris::have_same_name(&definition.uri) {
        let uri = spelling.of("uri");
        return Err(format!(
            "Two {uri} options have the same file name, so one would replace the other"
        ));
    }
    Ok(())
}

fn containerizer(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [containerizer, image] = ["containerizer", "image"].map(|key| spelling.of(key));
    let key = match definition.containerizer {
        Containerizer::Docker if definition.image.is_none() => {
            return Err(format!("{containerizer} docker needs {image}"));
        }
        Containerizer::Mesos if definition.image_user => "image-user",
        Containerizer::Mesos if definition.privileged => "privileged",
        Containerizer::Mesos if !definition.docker_option.is_empty() => "docker-option",
        _ => return Ok(()),
    };
    Err(format!("{} needs {containerizer} docker", spelling.of(key)))
}

/// The executor gives `docker run` no terminal, so Docker would refuse every launch.
fn terminal(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let is_on = |name: &str| {
        let mut options = definition.docker_option.iter();
        let last = options.rfind(|option| option.name == name);
        last.is_some_and(DockerOption::is_on)
    };
    if is_on("interactive") && is_on("tty") {
        let key = spelling.of("docker-option");
        return Err(format!(
            "{key} interactive with tty needs a terminal, which no task has. Remove one of them"
        ));
    }
    Ok(())
}

fn reservations(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [reserved, unreserved, role] =
        ["reserved", "unreserved", "role"].map(|key| spelling.of(key));
    if definition.reserved && definition.unreserved {
        return Err(format!("{reserved} cannot be combined with {unreserved}"));
    }
    if definition.reserved && definition.role == "*" {
        return Err(format!("{reserved} needs a {role} that has reservations"));
    }
    Ok(())
}

fn variables(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [port, env, secret] = ["port", "env", "env-secret"].map(|key| spelling.of(key));
    let (plain, secrets) = (&definition.env, &definition.env_secret);

    let is_set = |name: &&str| plain.contains_key(*name) || secrets.contains_key(*name);
    if definition.port.is_some() && ["PORT", "PORT0"].iter().any(is_set) {
        return Err(format!(
            "{port} sets PORT and PORT0, so {env} cannot. For a fixed port, use {port} NUMBER"
        ));
    }
    let mut extra = (1..=definition.extra_port.len()).map(|position| format!("PORT{position}"));
    if let Some(name) = extra.find(|name| is_set(&name.as_str())) {
        let extra = spelling.of("extra-port");
        return Err(format!("{extra} sets {name}, so {env} cannot"));
    }
    match plain.keys().find(|name| secrets.contains_key(*name)) {
        Some(name) => Err(format!("Both {env} and {secret} set {name}")),
        None => Ok(()),
    }
}

fn launch_size(definition: &Definition, _: Spelling) -> Result<(), String> {
    let variables = definition.env.iter();
    let variables: Vec<_> = variables
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect();
    let bytes = json!([definition.command, variables]).to_string().len();
    if definition.containerizer == Containerizer::Mesos && bytes > MAX_LAUNCH_BYTES {
        return Err(
            "The command and the variables need more than 126 KiB in all, so no agent \
            could start the task. Put large values into a file"
                .to_owned(),
        );
    }
    Ok(())
}

fn network(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [port, publish, network, containerizer] =
        ["port", "publish", "network", "containerizer"].map(|key| spelling.of(key));
    let has_port = definition.port.is_some() || !definition.publish.is_empty();
    match definition.network() {
        None if !definition.publish.is_empty() => {
            return Err(format!(
                "{publish} needs a network of the container's own: add {network} \
                 with a CNI network, or use Docker's bridge with {containerizer} docker. \
                 On the agent's network, use {port}, and listen on $PORT"
            ));
        }
        Some("none") if definition.containerizer == Containerizer::Docker && has_port => {
            return Err(format!("With {network} none, a task has no ports"));
        }
        _ => {}
    }

    let mut published = definition.publish.iter();
    if !definition.endpoint_env && published.any(|one| one.container.is_none()) {
        let endpoint = spelling.of("endpoint-env");
        return Err(format!(
            "{publish} any needs {endpoint}, from which the task learns the number"
        ));
    }
    if definition.discovery && !has_port {
        let discovery = spelling.of("discovery");
        return Err(format!("{discovery} needs {port} or {publish}"));
    }
    Ok(())
}

fn checked_port(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let connects = matches!(
        definition.health,
        Some(HealthCheck::Tcp | HealthCheck::Http(_))
    );
    if !connects || definition.checked_port().is_some() {
        return Ok(());
    }

    let [tcp, http, checked, port, publish] = [
        "health-tcp",
        "health-http",
        "health-port",
        "port",
        "publish",
    ]
    .map(|key| spelling.of(key));
    Err(match definition.health_port {
        Some(name) => format!("{checked} names {name}, which is no TCP port of the task"),
        None => format!("{tcp} and {http} need {port}, or {publish} with a TCP port"),
    })
}

fn repeated_ports(definition: &Definition, _: Spelling) -> Result<(), String> {
    let published = definition.publish.iter();
    let inside = published
        .clone()
        .filter_map(|one| Some((one.container?, one.protocol)));
    if let Some((port, _)) = first_repeated(inside) {
        return Err(format!("Port {port} of the container is published twice"));
    }

    let own = definition.own_ports().flatten();
    let own = own.map(|port| (port, Protocol::Tcp));
    let outside = published.filter_map(|one| Some((one.host?, one.protocol)));
    match first_repeated(outside.chain(own)) {
        Some((port, _)) => Err(format!("Port {port} of the agent is used twice")),
        None => Ok(()),
    }
}

fn mounts(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [volume, uri] = ["volume", "uri"].map(|key| spelling.of(key));
    let mut paths = definition.volume.iter().map(|mount| &mount.path);
    if let Some(path) = first_repeated(paths.clone()) {
        return Err(format!("Two {volume} options have the path '{path}'"));
    }
    if let Some(id) = first_repeated(definition.persistence_ids()) {
        return Err(format!("Two {volume} options name the volume '{id}'"));
    }

    let files = uris::plain_files(&definition.uri);
    match paths.find(|path| files.contains(path)) {
        Some(path) => Err(format!("Both {uri} and {volume} use '{path}'")),
        None => Ok(()),
    }
}

fn overlap(one: &str, other: &str) -> bool {
    Path::new(one).starts_with(other) || Path::new(other).starts_with(one)
}

/// A file inside a volume would leave an empty mount point among the data.
fn config_files(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let [config, volume, uri] = ["config-file", "volume", "uri"].map(|key| spelling.of(key));
    let downloads = uris::plain_files(&definition.uri);
    for (position, file) in definition.config_file.iter().enumerate() {
        let path = &file.path;
        let mut earlier = definition.config_file[..position].iter();
        if earlier.any(|other| overlap(path, &other.path)) {
            return Err(format!("Two {config} options overlap at '{path}'"));
        }
        if (definition.volume.iter()).any(|mount| overlap(path, &mount.path)) {
            return Err(format!("{config} and {volume} overlap at '{path}'"));
        }
        if downloads.contains(path) {
            return Err(format!("Both {config} and {uri} use '{path}'"));
        }
    }
    Ok(())
}

/// Docker would hide the one with the other, and the task would write where nothing is kept.
fn docker_mounts(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let volumes = definition.volume.iter().map(|mount| &mount.path);
    let own = volumes.chain(definition.config_file.iter().map(|file| &file.path));
    for option in &definition.docker_option {
        let Some(target) = option.target() else {
            continue;
        };
        let covered = own.clone().find(|path| match &target {
            Target::Path(target) => {
                let path = Path::new(DOCKER_SANDBOX).join(path);
                overlap(target, &path.to_string_lossy())
            }
            Target::Unknown => true,
        });
        if let Some(path) = covered {
            let (key, name) = (spelling.of("docker-option"), &option.name);
            return Err(format!("{key} {name} may overlap the task's '{path}'"));
        }
    }
    Ok(())
}

/// Apache's Mesos containerizer mounts the host's directories last, in whatever order a task has them.
fn nesting(definition: &Definition, _: Spelling) -> Result<(), String> {
    if definition.containerizer != Containerizer::Mesos {
        return Ok(());
    }

    let mounts = definition.volume.iter();
    let (volumes, directories): (Vec<_>, Vec<_>) =
        mounts.partition(|mount| mount.persistence_id().is_some());
    for directory in directories {
        let mut paths = volumes.iter().map(|volume| &volume.path);
        if let Some(path) = paths.find(|path| Path::new(path).starts_with(&directory.path)) {
            return Err(format!(
                "The directory at '{}' would hide the persistent volume at '{path}' on an \
                 agent of Apache Mesos. Mount one of them elsewhere",
                directory.path
            ));
        }
    }
    Ok(())
}

fn per_host(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    let conflict = match definition.is_per_host() {
        true if definition.is_pinned() => {
            let on = spelling.of("on");
            format!("a persistent volume. Give a count, and name the volume's hosts with {on}")
        }
        true if definition.unique.iter().any(|name| name != "hostname") => {
            format!("{} for an attribute", spelling.of("unique"))
        }
        true if definition.surge > Some(0) => {
            let surge = spelling.of("surge");
            format!("{surge}, because an update stops a host's replica first")
        }
        _ => return Ok(()),
    };
    Err(format!(
        "A replica on each machine cannot be combined with {conflict}"
    ))
}

fn pinning(definition: &Definition, spelling: Spelling) -> Result<(), String> {
    if !definition.is_pinned() {
        return Ok(());
    }

    let [role, on] = ["role", "on"].map(|key| spelling.of(key));
    if definition.role == "*" {
        return Err(format!(
            "A persistent volume belongs to a role: add its {role}. 'mesos volume list' shows it"
        ));
    }
    let has_attribute = definition.on.iter().any(|one| one.hostname().is_none());
    let is_stopped = definition.is_stopped() && !definition.on.is_empty();
    let hosts = definition.replicas().count().unwrap_or(0).max(1);
    if has_attribute || !is_stopped && definition.hosts().len() != hosts {
        return Err(format!(
            "A task with a persistent volume runs only on that volume's host. \
             Name {} with {on}, one for each task, and no attribute",
            counted(hosts, "host")
        ));
    }
    if !definition.unique.is_empty() || definition.surge > Some(0) {
        let [unique, surge] = ["unique", "surge"].map(|key| spelling.of(key));
        return Err(format!(
            "With a persistent volume, each host of {on} runs one replica, which an update stops \
             first. Remove {unique} and {surge}"
        ));
    }
    Ok(())
}

fn first_repeated<T: Ord + Clone>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let mut seen = BTreeSet::new();
    items.find(|item| !seen.insert(item.clone()))
}
