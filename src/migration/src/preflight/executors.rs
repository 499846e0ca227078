//! The executors of an agent as `/proc` shows them, and what would kill them together with the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use launch::program::Call;

const AGENTS: [&str; 4] = [
    "mesos-agent",
    "mesos-slave",
    "lt-mesos-agent",
    "lt-mesos-slave",
];
/// Programs that run as PID 1 of a container, and exit when their child does.
const CONTAINER_INITS: [&str; 4] = ["catatonit", "docker-init", "dumb-init", "tini"];
/// Bounds a walk through parents, which may change meanwhile.
const MOST_ANCESTORS: usize = 64;
const RELAY: &str = "mesos-tls-relay";
const TOKEN: &str = "MESOS_EXECUTOR_AUTHENTICATION_TOKEN";
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_secs(10);

/// A framework ID and an executor ID.
pub type Key = (String, String);

pub type Executors = BTreeMap<Key, Executor>;

/// A running executor.
pub struct Executor {
    pub pid: u32,
    pub checkpoint: bool,
    /// The value of `--recovery_timeout` at its launch.
    pub recovery_timeout: Option<String>,
    pub is_in_agents_container: bool,
    pub killing_unit: Option<String>,
    /// It starts a TLS relay for each connection, in a mode that our relay no longer has.
    pub starts_relays: bool,
    /// It has our TLS relay, which rereads the certificate, key and CAs.
    pub has_relay: bool,
    pub is_apaches_command_executor: bool,
    /// The tokens of all its processes, since a wrapper or a task may have none. Never print them.
    pub tokens: Vec<String>,
}

struct Process {
    name: String,
    parent: u32,
    /// It is PID 1 of its PID namespace.
    is_init: bool,
}

type Processes = BTreeMap<u32, Process>;

/// The executors of the agent with this ID. Only root can read the environment of other users' processes.
pub fn find(agent_id: &str) -> Executors {
    let processes = processes();
    let members: BTreeMap<_, _> = processes
        .keys()
        .filter_map(|pid| Some((*pid, membership(*pid, agent_id)?)))
        .collect();
    let relay_parents = parents_of_single_relays(&processes);
    let relay_owners = ancestors_of_relays(&processes);
    let (mut executors, mut verdicts) = (Executors::new(), BTreeMap::new());
    for (pid, (key, variables)) in &members {
        // Tasks inherit their executor's variables.
        let is_child = members
            .get(&processes[pid].parent)
            .is_some_and(|(of_parent, _)| of_parent == key);
        if is_child || executors.contains_key(key) {
            continue;
        }
        let kills = |unit: &String| {
            *verdicts
                .entry(unit.clone())
                .or_insert_with(|| kills_with_agent(unit, &processes))
        };
        let executor = Executor {
            pid: *pid,
            checkpoint: variables["MESOS_CHECKPOINT"] == "1",
            recovery_timeout: variables.get("MESOS_RECOVERY_TIMEOUT").cloned(),
            is_in_agents_container: is_in_agents_container(*pid, &processes),
            killing_unit: service(&read(*pid, "cgroup")).filter(kills),
            starts_relays: relay_parents.contains(pid),
            has_relay: relay_owners.contains(pid),
            is_apaches_command_executor: false,
            tokens: Vec::new(),
        };
        executors.insert(key.clone(), executor);
    }

    for (pid, (key, variables)) in &members {
        if let Some(executor) = executors.get_mut(key) {
            executor.tokens.extend(variables.get(TOKEN).cloned());
            executor.is_apaches_command_executor |= is_apaches(*pid, &processes[pid]);
        }
    }
    executors
}

/// The PIDs of the agents on this machine.
pub fn agents() -> Vec<u32> {
    let agents = processes().into_iter().filter(|(_, one)| is_agent(one));
    agents.map(|(pid, _)| pid).collect()
}

/// The path under which this process finds what that one finds at `path`.
pub fn as_seen_by(pid: u32, path: &str) -> String {
    if path.starts_with('/') {
        format!("/proc/{pid}/root{path}")
    } else {
        format!("/proc/{pid}/cwd/{path}")
    }
}

/// Our command executor loads no library of Mesos. The kernel cuts names at 15 characters.
fn is_apaches(pid: u32, process: &Process) -> bool {
    ["mesos-executor", "lt-mesos-execut"].contains(&process.name.as_str())
        && read(pid, "maps").contains("/libmesos")
}

fn ancestors_of_relays(processes: &Processes) -> BTreeSet<u32> {
    let relays = processes.iter().filter(|(_, one)| one.name == RELAY);
    relays
        .flat_map(|(pid, _)| ancestors(*pid, processes))
        .collect()
}

/// Starts with `pid` itself.
fn ancestors(pid: u32, processes: &Processes) -> impl Iterator<Item = u32> {
    std::iter::successors(Some(pid), |pid| Some(processes.get(pid)?.parent)).take(MOST_ANCESTORS)
}

fn parents_of_single_relays(processes: &Processes) -> BTreeSet<u32> {
    let relays = processes.iter().filter(|(pid, process)| {
        process.name == RELAY && read(**pid, "cmdline").contains("\0connect\0")
    });
    relays.map(|(_, relay)| relay.parent).collect()
}

/// Empty if the process is gone or is another user's.
fn read(pid: u32, file: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default())
        .into_owned()
}

fn processes() -> Processes {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter_map(|pid| Some((pid, parse_status(pid, &read(pid, "status"))?)))
        .collect()
}

fn parse_status(pid: u32, status: &str) -> Option<Process> {
    let field = |name| {
        status
            .lines()
            .find_map(|line| Some(line.strip_prefix(name)?.trim()))
    };
    Some(Process {
        name: field("Name:")?.to_owned(),
        parent: field("PPid:")?.parse().ok()?,
        // Linux before 4.1 lacks this line.
        is_init: pid == 1 || field("NSpid:").is_some_and(|pids| pids.ends_with("\t1")),
    })
}

/// The executor that a process belongs to, and its variables.
fn membership(pid: u32, agent_id: &str) -> Option<(Key, BTreeMap<String, String>)> {
    let environment = read(pid, "environ");
    let variables = environment
        .split('\0')
        .filter(|text| text.starts_with("MESOS_"))
        .filter_map(|text| text.split_once('='));
    let variables: BTreeMap<_, _> = variables
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let key = (
        variables.get("MESOS_FRAMEWORK_ID")?.clone(),
        variables.get("MESOS_EXECUTOR_ID")?.clone(),
    );
    let is_member =
        variables.get("MESOS_SLAVE_ID")? == agent_id && variables.contains_key("MESOS_CHECKPOINT");
    is_member.then_some((key, variables))
}

fn is_agent(process: &Process) -> bool {
    AGENTS.contains(&process.name.as_str())
}

/// Whether `pid` is an agent, or a wrapper whose first child is one. Later children may be orphans.
fn runs_agent(pid: u32, processes: &Processes) -> bool {
    let first_child = processes.values().find(|process| process.parent == pid);
    processes
        .get(&pid)
        .into_iter()
        .chain(first_child)
        .any(is_agent)
}

/// The kernel kills all processes of a PID namespace when its PID 1 exits.
fn is_in_agents_container(pid: u32, processes: &Processes) -> bool {
    ancestors(pid, processes).any(|pid| {
        processes
            .get(&pid)
            .filter(|process| process.is_init)
            .is_some_and(|init| {
                is_agent(init)
                    || CONTAINER_INITS.contains(&init.name.as_str()) && runs_agent(pid, processes)
            })
    })
}

/// The system service that contains a process, from its `/proc/PID/cgroup`.
fn service(cgroups: &str) -> Option<String> {
    let path_in = |hierarchy| {
        cgroups
            .lines()
            .find_map(|line| Some(line.split_once(hierarchy)?.1))
    };
    let path = path_in(":name=systemd:").or_else(|| path_in("0::"))?;
    path.split('/')
        .find(|name| name.ends_with(".service"))
        .map(str::to_owned)
}

fn kills_with_agent(unit: &str, processes: &Processes) -> bool {
    let arguments = [
        "show",
        "--property=KillMode",
        "--property=MainPID",
        "--",
        unit,
    ];
    let shown = Call::new("systemctl")
        .args(arguments)
        .timeout(SYSTEMCTL_TIMEOUT)
        .run();
    shown.is_ok_and(|shown| is_agents_unit_and_kills_all(&shown.text(), processes))
}

fn is_agents_unit_and_kills_all(properties: &str, processes: &Processes) -> bool {
    let property = |name| properties.lines().find_map(|line| line.strip_prefix(name));
    let main = property("MainPID=")
        .and_then(|pid| pid.parse().ok())
        .filter(|pid| *pid != 0);
    matches!(property("KillMode="), Some("control-group" | "mixed"))
        && main.is_some_and(|pid| runs_agent(pid, processes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each process is the child of the one before it. The first has the PID 1 in a namespace, and 10 outside.
    fn lineage(names: &[&str]) -> Processes {
        let process = |(pid, name): (u32, &&str)| {
            let status = format!(
                "Name:\t{name}\nPPid:\t{}\nNSpid:\t{pid}\t{}\n",
                pid - 1,
                pid - 9
            );
            (pid, parse_status(pid, &status).unwrap())
        };
        (10..).zip(names).map(process).collect()
    }

    #[test]
    fn an_executor_ends_with_an_agent_that_is_the_main_program_of_a_container() {
        assert!(is_in_agents_container(
            11,
            &lineage(&["mesos-agent", "mesos-executor"])
        ));
        assert!(is_in_agents_container(
            12,
            &lineage(&["tini", "mesos-slave", "mesos-executor"])
        ));
        assert!(!is_in_agents_container(
            12,
            &lineage(&["systemd", "mesos-agent", "mesos-executor"])
        ));
        assert!(!is_in_agents_container(
            13,
            &lineage(&["tini", "supervisord", "mesos-agent", "mesos-executor"])
        ));
    }

    #[test]
    fn the_service_is_read_from_the_hierarchy_of_systemd() {
        let v1 = "4:cpu:/system.slice/a.service\n1:name=systemd:/mesos_executors.slice\n0::/system.slice/a.service\n";
        assert_eq!(service(v1), None);
        assert_eq!(
            service("0::/system.slice/a.service/below\n").as_deref(),
            Some("a.service")
        );
    }

    #[test]
    fn only_the_agents_own_unit_counts_and_only_if_it_kills_all_processes() {
        let processes = lineage(&["runner", "bash", "mesos-agent"]);
        let kills = |properties| is_agents_unit_and_kills_all(properties, &processes);
        assert!(
            kills("MainPID=12\nKillMode=control-group\n") && kills("KillMode=mixed\nMainPID=11\n")
        );
        assert!(!kills("MainPID=12\nKillMode=process\n"));
        assert!(!kills("MainPID=10\nKillMode=control-group\n"));
    }
}
