//! The options of a task: one row for each, with its name, help text, default and rule.
//!
//! A key is `--NAME` on the command line, and `NAME` in a service file. To add one, add a field to
//! [`Definition`], a row here, and a label in [`super::version`].

use super::{
    CheckedPort, ConfigFile, Containerizer, Definition, DockerOption, HealthCheck, Mount,
    Published, Replicas, Schedule, Secret, Spelling, constraints, ports, schedule, task_labels,
    uris, values,
};

/// The words after `--` on the command line.
pub const COMMAND: &str = "command";
/// A definition has at most one of these.
pub const HEALTH_CHECKS: &[&str] = &["health-cmd", "health-http", "health-tcp"];

/// Why a value is refused.
type Outcome = Result<(), String>;

/// Which values a key takes, and the function that checks and stores one.
#[derive(Clone, Copy)]
pub enum Form {
    Switch(fn(&mut Definition)),
    /// The last value counts.
    Single(fn(&mut Definition, &str) -> Outcome),
    /// A switch that may have a value.
    Optional(fn(&mut Definition, Option<&str>, Spelling) -> Outcome),
    List(fn(&mut Definition, &str) -> Outcome),
    /// Names with values. The last value of a name counts.
    Table(fn(&mut Definition, &str, &str) -> Outcome, BareName),
}

/// What a name without `=VALUE` means on the command line.
#[derive(Clone, Copy)]
pub enum BareName {
    Empty,
    /// The value of the user's own variable.
    Inherited,
}

pub struct Key {
    pub name: &'static str,
    pub short: Option<char>,
    pub value_name: &'static str,
    pub help: &'static str,
    pub default: Option<&'static str>,
    /// All valid values, for help and completion. Empty if there are many.
    pub choices: &'static [&'static str],
    /// It has no effect without one of these keys.
    pub needs: &'static [&'static str],
    pub form: Form,
}

impl Key {
    const fn new(name: &'static str, form: Form) -> Self {
        Self {
            name,
            short: None,
            value_name: "",
            help: "",
            default: None,
            choices: &[],
            needs: &[],
            form,
        }
    }

    pub fn named(name: &str) -> Option<&'static Self> {
        KEYS.iter().find(|key| key.name == name)
    }
}

fn store<T>(field: &mut T, value: Result<impl Into<T>, impl Into<String>>) -> Outcome {
    *field = value.map_err(Into::into)?.into();
    Ok(())
}

fn push<T>(list: &mut Vec<T>, value: Result<T, impl Into<String>>) -> Outcome {
    list.push(value.map_err(Into::into)?);
    Ok(())
}

fn add_word(to: &mut Definition, word: &str) -> Outcome {
    let checked = values::fits_exec(word.len());
    push(&mut to.command, checked.map(|()| word.to_owned()))
}

fn set_containerizer(to: &mut Definition, name: &str) -> Outcome {
    to.containerizer = match name {
        "mesos" => Containerizer::Mesos,
        "docker" => Containerizer::Docker,
        _ => return Err("it must be mesos or docker".to_owned()),
    };
    Ok(())
}

fn add_variable(to: &mut Definition, name: &str, value: &str) -> Outcome {
    values::fits_exec(name.len() + "=".len() + value.len())?;
    to.env.insert(name.to_owned(), value.to_owned());
    Ok(())
}

fn add_secret(to: &mut Definition, name: &str, reference: &str) -> Outcome {
    let secret = Secret::parse(reference)?;
    to.env_secret.insert(name.to_owned(), secret);
    Ok(())
}

fn add_label(to: &mut Definition, key: &str, value: &str) -> Outcome {
    task_labels::check_key(key)?;
    to.label.insert(key.to_owned(), value.to_owned());
    Ok(())
}

fn set_port(to: &mut Definition, text: Option<&str>, spelling: Spelling) -> Outcome {
    let number = text.map(|text| ports::parse_port(text, spelling));
    store(&mut to.port, number.transpose().map(Some))
}

fn add_unique(to: &mut Definition, name: &str) -> Outcome {
    to.unique.insert(constraints::parse_name(name)?);
    Ok(())
}

fn set_health_command(to: &mut Definition, script: &str) -> Outcome {
    values::fits_exec(script.len())?;
    let check = values::nonempty(script).map(HealthCheck::Command);
    store(&mut to.health, check)
}

/// In the order of `--help`.
#[rustfmt::skip]
pub static KEYS: &[Key] = &[
    Key {
        value_name: "COMMAND",
        help: "Program and arguments, without a shell [default: the image's]",
        ..Key::new(COMMAND, Form::List(add_word))
    },
    Key {
        value_name: "IMAGE",
        help: "Docker or OCI image to run in [default: the agent's file system]",
        ..Key::new("image", Form::Single(|to, text| store(&mut to.image, values::image(text))))
    },
    Key {
        value_name: "NAME",
        help: "What runs the container",
        default: Some("mesos"),
        choices: &["mesos", "docker"],
        ..Key::new("containerizer", Form::Single(set_containerizer))
    },
    Key {
        help: "Pass the words after -- to the image's entrypoint",
        needs: &["image"],
        ..Key::new("args", Form::Switch(|to| to.args = true))
    },
    Key {
        help: "Ask the registry for a newer image at every launch",
        needs: &["image"],
        ..Key::new("pull", Form::Switch(|to| to.pull = true))
    },
    Key {
        help: "Use the agent's stored image, even if its tag is latest",
        needs: &["image"],
        ..Key::new("no-pull", Form::Switch(|to| to.no_pull = true))
    },
    Key {
        help: "With Docker, run as the image's USER; --user is then only the agent's account",
        ..Key::new("image-user", Form::Switch(|to| to.image_user = true))
    },
    Key {
        help: "With Docker, give the container full access to the agent's machine",
        ..Key::new("privileged", Form::Switch(|to| to.privileged = true))
    },
    Key {
        value_name: "NAME[=VALUE]",
        help: "Pass an option to 'docker run', such as shm-size=1g. Can be repeated",
        ..Key::new("docker-option", Form::List(|to, text| {
            push(&mut to.docker_option, DockerOption::parse(text))
        }))
    },
    Key {
        value_name: "FILE:PATH",
        help: "Give the task this local text file at PATH. Not for secrets. Can be repeated",
        ..Key::new("config-file", Form::List(|to, text| {
            push(&mut to.config_file, ConfigFile::parse(text))
        }))
    },
    Key {
        value_name: "URL",
        help: "Download a file or archive into the sandbox. Can be repeated",
        ..Key::new("uri", Form::List(|to, text| push(&mut to.uri, uris::parse(text))))
    },
    Key {
        value_name: "COUNT|each",
        help: "Keep this many copies running, up to 1000, or one on each machine. \
               0 stops a service",
        ..Key::new("replicas", Form::Single(|to, text| {
            store(&mut to.replicas, Replicas::parse(text))
        }))
    },
    Key {
        value_name: "hostname|NAME",
        help: "Launch one replica for each host, or value of this attribute. Can be repeated",
        ..Key::new("unique", Form::List(add_unique))
    },
    Key {
        value_name: "COUNT",
        help: "Extra replicas that an update may run. With 0, it stops one first [default: 1]",
        ..Key::new("surge", Form::Single(|to, text| {
            store(&mut to.surge, values::count::<u16>(text, 0..=1000))
        }))
    },
    Key {
        value_name: "DURATION",
        help: "Kill a single task that has run for this long",
        ..Key::new("time-limit", Form::Single(|to, text| {
            store(&mut to.time_limit, values::time_limit(text))
        }))
    },
    Key {
        value_name: "DURATION",
        help: "Give up if a single task has found no agent after this time",
        ..Key::new("start-timeout", Form::Single(|to, text| {
            store(&mut to.start_timeout, values::time_limit(text))
        }))
    },
    Key {
        value_name: "CRON",
        help: "Only in a service file: run as a job at these times, such as \"30 2 * * *\"",
        ..Key::new("schedule", Form::Single(|to, text| {
            store(&mut to.schedule, Schedule::parse(text))
        }))
    },
    Key {
        value_name: "NAME",
        help: "Time zone of a schedule, such as Europe/Berlin [default: UTC]",
        needs: &["schedule"],
        ..Key::new("time-zone", Form::Single(|to, text| {
            store(&mut to.time_zone, schedule::parse_zone(text))
        }))
    },
    Key {
        value_name: "CPUS",
        help: "CPUs for each task",
        default: Some("0.1"),
        ..Key::new("cpus", Form::Single(|to, text| store(&mut to.cpus, values::cpus(text))))
    },
    Key {
        value_name: "SIZE",
        help: "Memory for each task, in MB or with a unit such as 2GB",
        default: Some("128"),
        ..Key::new("mem", Form::Single(|to, text| store(&mut to.mem, values::megabytes(text))))
    },
    Key {
        value_name: "SIZE",
        help: "Disk space for each task's sandbox, in MB or with a unit such as 2GB",
        ..Key::new("disk", Form::Single(|to, text| store(&mut to.disk, values::megabytes(text))))
    },
    Key {
        value_name: "COUNT",
        help: "GPUs for each task",
        ..Key::new("gpus", Form::Single(|to, text| {
            store(&mut to.gpus, values::count::<u16>(text, 1..=65_535))
        }))
    },
    Key {
        value_name: "HOST|NAME:VALUE",
        help: "Use only this agent, or those with this attribute. Can be repeated",
        ..Key::new("on", Form::List(|to, text| push(&mut to.on, constraints::parse(text))))
    },
    Key {
        value_name: "DURATION",
        help: "Time between SIGTERM and SIGKILL [default: the agent's]",
        ..Key::new("grace-period", Form::Single(|to, text| {
            store(&mut to.grace_period, values::grace_period(text))
        }))
    },
    Key {
        short: Some('e'),
        value_name: "NAME=VALUE",
        help: "Set a variable; NAME alone copies yours. Can be repeated",
        ..Key::new("env", Form::Table(add_variable, BareName::Inherited))
    },
    Key {
        value_name: "NAME=SECRET[#KEY]",
        help: "Set a variable to a secret of the agent's resolver. Can be repeated",
        ..Key::new("env-secret", Form::Table(add_secret, BareName::Empty))
    },
    Key {
        short: Some('l'),
        value_name: "KEY=VALUE",
        help: "Add a label to each task. Can be repeated",
        ..Key::new("label", Form::Table(add_label, BareName::Empty))
    },
    Key {
        short: Some('v'),
        value_name: "SOURCE:PATH[:ro]",
        help: "Mount a persistent volume, or a /directory of the agent. Can be repeated",
        ..Key::new("volume", Form::List(|to, text| push(&mut to.volume, Mount::parse(text))))
    },
    Key {
        value_name: "NUMBER",
        help: "Allocate any port of the agent, or this one, and set $PORT",
        ..Key::new("port", Form::Optional(set_port))
    },
    Key {
        value_name: "any|NUMBER",
        help: "Allocate a further port of the agent, and set $PORT1, $PORT2... Can be repeated",
        needs: &["port"],
        ..Key::new("extra-port", Form::List(|to, text| {
            push(&mut to.extra_port, ports::parse_extra_port(text))
        }))
    },
    Key {
        value_name: "NAME",
        help: "Join this CNI or Docker network \
               [default: host, or bridge for Docker with --publish]",
        ..Key::new("network", Form::Single(|to, text| {
            store(&mut to.network, values::nonempty(text))
        }))
    },
    Key {
        short: Some('p'),
        value_name: "[AGENT_PORT:]PORT[/udp]",
        help: "Map a port of the agent to this port of the container. Can be repeated",
        ..Key::new("publish", Form::List(|to, text| push(&mut to.publish, Published::parse(text))))
    },
    Key {
        help: "List the ports in the task's DiscoveryInfo, from which a proxy may expose them",
        ..Key::new("discovery", Form::Switch(|to| to.discovery = true))
    },
    Key {
        help: "Set $HOST to the agent's name, and $PORT0, $PORT1... to its ports, as Marathon does",
        ..Key::new("endpoint-env", Form::Switch(|to| to.endpoint_env = true))
    },
    Key {
        value_name: "ROLE",
        help: "Role whose resources to use",
        default: Some("*"),
        ..Key::new("role", Form::Single(|to, text| store(&mut to.role, values::role(text))))
    },
    Key {
        help: "Use no CPU, memory or port that is reserved for the role",
        ..Key::new("unreserved", Form::Switch(|to| to.unreserved = true))
    },
    Key {
        help: "Use only the CPUs, memory and ports that are reserved for the role",
        ..Key::new("reserved", Form::Switch(|to| to.reserved = true))
    },
    Key {
        value_name: "USER",
        help: "User on the agent [default: your user name; in Docker, the image's]",
        ..Key::new("user", Form::Single(|to, text| store(&mut to.user, values::nonempty(text))))
    },
    Key {
        value_name: "COMMAND",
        help: "Healthy if this shell command succeeds in the container",
        ..Key::new("health-cmd", Form::Single(set_health_command))
    },
    Key {
        value_name: "PATH",
        help: "Healthy if a GET of this path returns 200 to 399",
        ..Key::new("health-http", Form::Single(|to, text| {
            store(&mut to.health, values::path(text).map(HealthCheck::Http))
        }))
    },
    Key {
        help: "Healthy if the checked port accepts a connection",
        ..Key::new("health-tcp", Form::Switch(|to| to.health = Some(HealthCheck::Tcp)))
    },
    Key {
        value_name: "NUMBER|PORT1",
        help: "Port to check, as the task sees it [default: $PORT, or the first published one]",
        needs: &["health-http", "health-tcp"],
        ..Key::new("health-port", Form::Single(|to, text| {
            store(&mut to.health_port, CheckedPort::parse(text))
        }))
    },
    Key {
        help: "Send the check over HTTPS, and accept any certificate",
        needs: &["health-http"],
        ..Key::new("health-https", Form::Switch(|to| to.health_https = true))
    },
    Key {
        help: "Count a redirect as healthy, and do not follow it",
        needs: &["health-http"],
        ..Key::new("health-accept-redirect", Form::Switch(|to| to.health_accept_redirect = true))
    },
    Key {
        value_name: "DURATION",
        help: "Time between checks",
        default: Some("5s"),
        needs: HEALTH_CHECKS,
        ..Key::new("health-interval", Form::Single(|to, text| {
            store(&mut to.health_interval, values::positive_duration(text))
        }))
    },
    Key {
        value_name: "DURATION",
        help: "Time limit of one check",
        default: Some("10s"),
        needs: HEALTH_CHECKS,
        ..Key::new("health-timeout", Form::Single(|to, text| {
            store(&mut to.health_timeout, values::positive_duration(text))
        }))
    },
    Key {
        value_name: "DURATION",
        help: "Time for a new task to pass its first check",
        default: Some("30s"),
        needs: HEALTH_CHECKS,
        ..Key::new("health-start-period", Form::Single(|to, text| {
            store(&mut to.health_start_period, stout::spans::duration(text))
        }))
    },
    Key {
        value_name: "COUNT",
        help: "Kill a task after this many failed checks in a row",
        default: Some("3"),
        needs: HEALTH_CHECKS,
        ..Key::new("health-retries", Form::Single(|to, text| {
            store(&mut to.health_retries, values::count::<u32>(text, 1..=u32::MAX))
        }))
    },
];
