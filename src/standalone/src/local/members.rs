//! The flags of the members of a local cluster: the `MESOS_` environment, with what has to differ between members
//! set as if on their command lines.

use std::collections::BTreeMap;

use agent::flags::{AgentFlags, Host};
use agent::plan::{Machine, Plan};
use master::flags::MasterFlags;
use stout::flags::{FlagsError, Loaded, Outcome, Source};

use super::{ClusterFlags, LocalError};

/// Variables that mean the cluster and not its members.
const OF_THE_CLUSTER: [&str; 5] = [
    "MESOS_WORK_DIR",
    "MESOS_NUM_SLAVES",
    "MESOS_PORT",
    "MESOS_IP",
    "MESOS_HELP",
];

/// The environment that the members read.
pub fn environment(mut environment: BTreeMap<String, String>) -> BTreeMap<String, String> {
    environment.retain(|name, _| !OF_THE_CLUSTER.contains(&name.to_ascii_uppercase().as_str()));
    environment
}

fn read_file(path: &str) -> Result<String, String> {
    stout::text::of_file(std::fs::read(path))
}

fn load<F>(
    program: &str,
    arguments: &[(&str, String)],
    environment: &BTreeMap<String, String>,
    load: impl FnOnce(&Source<'_>) -> Result<Outcome<F>, FlagsError>,
) -> Result<Loaded<F>, FlagsError> {
    let arguments = arguments
        .iter()
        .map(|(name, value)| format!("--{name}={value}"));
    let argv: Vec<String> = [program.to_owned()].into_iter().chain(arguments).collect();
    let source = Source {
        argv: &argv,
        environment,
        prefix: Some("MESOS_"),
        read_file: &read_file,
    };
    match load(&source)? {
        Outcome::Run { flags, warnings } => {
            warnings
                .iter()
                .for_each(|warning| tracing::warn!("{warning}"));
            Ok(flags)
        }
        // `MESOS_VERSION` and the like.
        Outcome::Print(text) => Err(FlagsError::Invalid(text)),
    }
}

fn create(directory: &str) -> Result<(), LocalError> {
    let failed = |error| LocalError::Directory(directory.to_owned(), stout::strerror(&error));
    std::fs::create_dir_all(directory).map_err(failed)
}

/// The master's flags and plan; its directory is made.
pub fn master_flags(
    flags: &ClusterFlags,
    environment: &BTreeMap<String, String>,
) -> Result<(Loaded<MasterFlags>, master::plan::Plan), LocalError> {
    let work_dir = format!("{}/master", flags.work_dir);
    create(&work_dir)?;
    let mut arguments = vec![("work_dir", work_dir), ("port", flags.port.to_string())];
    arguments.extend(flags.ip.clone().map(|ip| ("ip", ip)));
    // Only the master's port is fixed, so a tunnel or a container publishes no other.
    let is_proxy_set = |name: &String| name.eq_ignore_ascii_case("MESOS_AGENT_PROXY");
    if !environment.keys().any(is_proxy_set) {
        arguments.push(("agent_proxy", "true".to_owned()));
    }
    let loaded = load("mesos-master", &arguments, environment, MasterFlags::load)
        .map_err(LocalError::MasterFlags)?;
    let plan =
        master::plan::Plan::new(&loaded, &master::plan::Machine::local()).map_err(|errors| {
            LocalError::MasterFlags(FlagsError::Invalid(daemon::plan::together(&errors)))
        })?;
    Ok((loaded, plan))
}

/// An agent's flags and plan; its directories are made.
pub fn agent_flags(
    flags: &ClusterFlags,
    environment: &BTreeMap<String, String>,
    index: i32,
    master: &str,
) -> Result<(Loaded<AgentFlags>, Plan), LocalError> {
    let [work_dir, runtime_dir] =
        ["work", "run"].map(|name| format!("{}/agents/{index}/{name}", flags.work_dir));
    create(&work_dir)?;
    create(&runtime_dir)?;
    let mut arguments = vec![
        ("master", master.to_owned()),
        (
            "port",
            super::directory::agent_port(&work_dir, &runtime_dir, flags.ip.as_deref()).to_string(),
        ),
        ("work_dir", work_dir),
        ("runtime_dir", runtime_dir),
    ];
    arguments.extend(flags.ip.clone().map(|ip| ("ip", ip)));
    if !environment.contains_key("MESOS_FETCHER_CACHE_DIR") {
        arguments.push((
            "fetcher_cache_dir",
            format!("{}/agents/{index}/fetch", flags.work_dir),
        ));
    }
    if !environment.contains_key("MESOS_LAUNCHER_DIR") {
        arguments
            .extend(helpers_beside_this_program().map(|directory| ("launcher_dir", directory)));
    }
    let directory = format!("{}/agents/{index}", flags.work_dir);
    if flags.images {
        arguments.extend(super::images::agent_arguments(&directory, environment));
    } else if flags.num_slaves > 1 {
        arguments.push(("launcher", "posix".to_owned()));
    }
    // Agents on one machine cannot share their cgroups, and one that joins has the default.
    match environment.get("MESOS_CGROUPS_ROOT") {
        Some(root) if flags.images && index > 0 => arguments.push(("cgroups_root", format!("{root}-{index}"))),
        Some(_) => {}
        // Each run has a new directory, and would leave an empty cgroup behind.
        None if flags.temporary && !flags.images => {}
        None => arguments.push(("cgroups_root", super::directory::cgroups_root(&directory))),
    }
    let load_agent = |source: &Source<'_>| AgentFlags::load(source, &Host::detect());
    let loaded =
        load("mesos-agent", &arguments, environment, load_agent).map_err(LocalError::AgentFlags)?;
    let plan = Plan::new(&loaded, &Machine::local()).map_err(|errors| {
        LocalError::AgentFlags(FlagsError::Invalid(daemon::plan::together(&errors)))
    })?;
    Ok((loaded, plan))
}

/// In a build directory the helper programs are where this program is.
fn helpers_beside_this_program() -> Option<String> {
    let directory = std::env::current_exe().ok()?.parent()?.to_owned();
    let found = directory.join("mesos-containerizer").is_file();
    found.then(|| directory.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(parent: &tempfile::TempDir) -> ClusterFlags {
        let work_dir = parent.path().join("work");
        ClusterFlags {
            work_dir: work_dir.to_string_lossy().into_owned(),
            port: 1,
            ..ClusterFlags::defaults()
        }
    }

    #[test]
    fn the_members_share_the_environment_but_not_ports_and_directories() {
        let parent = tempfile::tempdir().unwrap();
        let flags = cluster(&parent);
        let environment = environment(BTreeMap::from(
            [
                ("MESOS_PORT", "9"),
                ("MESOS_CLUSTER", "c"),
                ("MESOS_RESOURCES", "cpus:3"),
            ]
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
        ));
        let (master, _) = master_flags(&flags, &environment).unwrap();
        assert_eq!(
            (master.address.port, master.operation.cluster.as_deref()),
            (1, Some("c"))
        );
        let agents = [0, 1].map(|index| {
            agent_flags(&flags, &environment, index, "127.0.0.1:1")
                .unwrap()
                .0
        });
        assert_ne!(
            agents[0].directories.work_dir,
            agents[1].directories.work_dir
        );
        assert!(agents.iter().all(|agent| agent.address.port == 0));
        std::fs::remove_dir_all(&flags.work_dir).unwrap();
    }

    #[test]
    fn the_master_forwards_reads_to_agents_unless_a_variable_says_otherwise() {
        let parent = tempfile::tempdir().unwrap();
        let flags = cluster(&parent);
        let has_proxy = |environment| {
            let (master, _) = master_flags(&flags, &environment).unwrap();
            master.security.agent_proxy
        };
        assert!(has_proxy(BTreeMap::new()));
        let closed = ("MESOS_agent_proxy".to_owned(), "false".to_owned());
        assert!(!has_proxy(BTreeMap::from([closed])));
        std::fs::remove_dir_all(&flags.work_dir).unwrap();
    }

    #[test]
    fn a_bad_variable_of_a_member_is_told_with_the_members_kind() {
        let parent = tempfile::tempdir().unwrap();
        let flags = cluster(&parent);
        let environment = BTreeMap::from([("MESOS_QUORUM".to_owned(), "x".to_owned())]);
        let error = master_flags(&flags, &environment)
            .err()
            .unwrap()
            .to_string();
        assert!(
            error.starts_with("Failed to start a local cluster while loading master flags"),
            "{error}"
        );
        std::fs::remove_dir_all(&flags.work_dir).unwrap();
    }
}
