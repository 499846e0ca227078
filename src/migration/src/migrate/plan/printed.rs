//! From the value that `/flags` prints back to the value that the flag takes.

use std::net::Ipv4Addr;

use resources::Attributes;

use super::text_format;

/// These are printed in protobuf's text format.
const TEXT_MESSAGES: [&str; 8] = [
    "acls",
    "agent_features",
    "default_container_dns",
    "default_container_info",
    "firewall_rules",
    "image_gc_config",
    "modules",
    "rate_limits",
];

/// What an entry of `/flags` stands for.
#[derive(Debug, PartialEq, Eq)]
pub enum PrintedFlag {
    Value(String),
    /// The default of an older release, or of another machine.
    Default,
    /// A file's name or a mask in place of the value, or an unknown notation.
    Hidden,
}

/// `name` is the flag's name in 1.11.0.
pub fn read(name: &str, printed: &str) -> PrintedFlag {
    let list = |open, close| {
        let items = printed
            .strip_prefix(open)
            .and_then(|rest: &str| rest.strip_suffix(close));
        PrintedFlag::Value(
            items.map_or(printed.to_owned(), |items| items.trim().replace(", ", ",")),
        )
    };
    match name {
        "hadoop_home" if printed.is_empty() => PrintedFlag::Default,
        // Below $TMPDIR.
        "appc_store_dir" if printed.ends_with("/mesos/store/appc") => PrintedFlag::Default,
        "fair_sharing_excluded_resource_names" => list('{', '}'),
        "nvidia_gpu_devices" => list('[', ']'),
        "master" | "zk" if printed.starts_with('/') => PrintedFlag::Hidden,
        // This build masks the password.
        "master" | "zk" => PrintedFlag::Value(printed.replacen("://***@", "://user:password@", 1)),
        "docker_config" if !printed.starts_with('{') => PrintedFlag::Hidden,
        _ if TEXT_MESSAGES.contains(&name) => text_format::to_json(printed)
            .map_or(PrintedFlag::Hidden, |json| {
                PrintedFlag::Value(json.to_string())
            }),
        _ => PrintedFlag::Value(printed.to_owned()),
    }
}

/// Replaces a valid value that identifies one machine with a fixed one, so that a fleet's machines share a verdict.
pub fn anonymous(name: &str, value: String) -> String {
    let is_trimmed = !value.is_empty() && value.trim() == value;
    match name {
        "ip" | "advertise_ip" if value.parse::<Ipv4Addr>().is_ok() => "192.0.2.1".to_owned(),
        "hostname" if is_trimmed => "host".to_owned(),
        "attributes" if is_trimmed && Attributes::parse(&value).is_ok() => "rack:a".to_owned(),
        _ => value,
    }
}

/// An argument in place of a flag that cannot be checked, if other flags depend on its presence.
pub fn stand_in(name: &str) -> Option<String> {
    match name {
        "master" | "zk" => Some(format!("--{name}=zk://zookeeper:2181/mesos")),
        // A directory of another machine may hold any module.
        "modules" => Some("--modules_dir=/unknown".to_owned()),
        _ => None,
    }
}
