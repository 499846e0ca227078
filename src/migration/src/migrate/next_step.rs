//! The next safe step of a migration: masters before agents, the leader last, and no restart while a master is missing.
//!
//! A mixed cluster does not show in which direction it moves, so a rollback has a step too.

use cli::mesos::output::counted;
use client::model::AgentState;
use serde::Serialize;
use stout::Release;

use super::build::Build;
use super::fleet::{self, Machine, Role};

/// How many machines a sentence names.
const MOST_NAMED: usize = 5;

#[derive(Debug, Serialize)]
pub struct Step<'a> {
    pub id: &'static str,
    /// A sentence without the final period.
    pub text: String,
    /// Those that the step is about.
    pub machines: Vec<&'a str>,
}

/// `text` gets the names of the machines. `None` if there are none.
fn step<'a>(
    id: &'static str,
    machines: impl IntoIterator<Item = &'a Machine>,
    text: impl FnOnce(&str) -> String,
) -> Option<Step<'a>> {
    let machines: Vec<_> = machines
        .into_iter()
        .map(|machine| machine.name.as_str())
        .collect();
    let names = match machines.len() {
        0 => return None,
        1..=MOST_NAMED => machines.join(", "),
        all => format!(
            "{} and {} more",
            machines[..MOST_NAMED].join(", "),
            all - MOST_NAMED
        ),
    };
    Some(Step {
        id,
        text: text(&names),
        machines,
    })
}

fn is_unknown(machine: &&Machine) -> bool {
    machine.build == Build::Unknown
}

fn is_other_build(machine: &&Machine) -> bool {
    machine.build.other_version().is_some()
}

fn is_ours(machine: &&Machine) -> bool {
    matches!(machine.build, Build::Ours { .. })
}

pub fn of(machines: &[Machine]) -> Step<'_> {
    let is_too_old = |machine: &&Machine| {
        machine
            .build
            .other_release()
            .is_some_and(|release| release < Release::OLDEST)
    };
    let too_old = step(
        "upgrade_apache",
        machines.iter().filter(is_too_old),
        |names| format!("upgrade {names} to Apache Mesos {} first", Release::OLDEST),
    );
    let found = too_old
        .or_else(|| of_masters(machines))
        .or_else(|| of_agents(machines));
    found.unwrap_or_else(|| Step {
        id: "done",
        text: "nothing. All listed masters and agents run Mesos in Rust".to_owned(),
        machines: Vec::new(),
    })
}

fn of_masters(machines: &[Machine]) -> Option<Step<'_>> {
    let masters = || machines.iter().filter(|machine| machine.agent().is_none());
    let is_recovering = |machine: &&Machine| {
        matches!(
            machine.role,
            Role::Master {
                has_joined: Some(false),
                ..
            }
        )
    };
    let is_first = !machines.iter().any(|machine| is_ours(&machine));
    let before = if is_first {
        "run 'mesos migrate plan' and mesos-preflight. Then "
    } else {
        ""
    };
    let next = masters()
        .filter(is_other_build)
        .min_by_key(|master| master.is_leader());
    // Without the leader's flags, one master may be all of them or one of five.
    let may_have_peers = masters().count() == 1 && masters().any(|leader| leader.flags.is_err());
    step("check_masters", masters().filter(is_unknown), |names| {
        format!("find out why the build of the master {names} is unknown. Restart no other daemon until then")
    })
    .or_else(|| {
        let text = format!("find the other masters: {}", fleet::missing_masters(machines)?);
        Some(Step { id: "find_masters", text, machines: Vec::new() })
    })
    .or_else(|| {
        step("find_masters", masters().filter(|_| may_have_peers), |name| {
            format!("find out whether {name} is the only master. Use a principal that may read /flags, or name all masters with --master")
        })
    })
    .or_else(|| {
        step("wait_for_masters", masters().filter(is_recovering), |names| {
            format!("wait until the master {names} has recovered its replica of the registry and can vote")
        })
    })
    .or_else(|| wait_for_agents(machines))
    .or_else(|| {
        let which = if next?.is_leader() { "the leader," } else { "the master" };
        step("upgrade_master", next, |name| format!("{before}upgrade {which} {name}"))
    })
}

/// A new leader's registry has them, and they have not reregistered.
fn wait_for_agents(machines: &[Machine]) -> Option<Step<'_>> {
    let is_awaited = |machine: &&Machine| {
        machine
            .agent()
            .is_some_and(|agent| agent.state == AgentState::Recovering)
    };
    step(
        "wait_for_agents",
        machines.iter().filter(is_awaited),
        |names| {
            format!("wait until these agents have reregistered or are marked unreachable: {names}")
        },
    )
}

fn of_agents(machines: &[Machine]) -> Option<Step<'_>> {
    let agents = || machines.iter().filter(|machine| machine.agent().is_some());
    let is_disconnected = |machine: &&Machine| {
        machine
            .agent()
            .is_some_and(|agent| agent.state == AgentState::Disconnected)
    };
    let left = agents().filter(is_other_build).count();
    let has_started = agents().any(|agent| is_ours(&agent));
    step(
        "wait_for_agents",
        agents().filter(is_disconnected),
        |names| {
            format!(
                "wait until these agents have reconnected, or find out why they do not: {names}"
            )
        },
    )
    .or_else(|| {
        step("upgrade_agents", agents().filter(is_other_build), |names| {
            let batch = if has_started {
                "the next batch"
            } else {
                "one agent first"
            };
            format!(
                "upgrade {batch}, between 'mesos migrate snapshot' and 'verify'. {} left: {names}",
                counted(left, "agent")
            )
        })
    })
    .or_else(|| check_agents(machines))
}

fn check_agents(machines: &[Machine]) -> Option<Step<'_>> {
    let agents = machines.iter().filter(|machine| machine.agent().is_some());
    step("check_agents", agents.filter(is_unknown), |names| {
        format!("check these agents, whose build is unknown: {names}")
    })
}

/// What a rollback does in the place of `next`: agents before masters, the leader last. `None` if
/// nothing is left to roll back, or if `next` is a wait or a check, which holds for both.
pub fn of_rollback<'a>(machines: &'a [Machine], next: &Step<'_>) -> Option<Step<'a>> {
    if !matches!(next.id, "upgrade_master" | "upgrade_agents") {
        return None;
    }

    let (agents, masters): (Vec<_>, Vec<_>) = machines
        .iter()
        .filter(is_ours)
        .partition(|machine| machine.agent().is_some());
    let left = counted(agents.len(), "agent");
    let agents = step("roll_back_agents", agents, |names| {
        format!("follow the rollback guide for the agents first. {left} left: {names}")
    });

    let master = masters.into_iter().min_by_key(|master| master.is_leader());
    let master = step("roll_back_master", master, |name| {
        format!("follow the rollback guide for the master {name}")
    });

    // An agent whose build is unknown may be ours.
    agents.or_else(|| master.map(|master| check_agents(machines).unwrap_or(master)))
}

#[cfg(test)]
mod tests {
    use client::model::Agent;

    use super::*;

    fn build(version: &str) -> Build {
        match version {
            "ours" => Build::Ours {
                release: None,
                commit: None,
            },
            "?" => Build::Unknown,
            _ => Build::Apache(version.to_owned()),
        }
    }

    /// The first master leads, with a quorum of 2.
    fn cluster(masters: &[&str], agents: &[(&str, &str)]) -> Vec<Machine> {
        let flags = [
            ("zk", "zk://z/m"),
            ("registry", "replicated_log"),
            ("quorum", "2"),
        ];
        let masters = masters.iter().enumerate().map(|(number, version)| {
            let role = Role::Master {
                is_leader: number == 0,
                has_joined: Some(true),
            };
            Machine::example(&format!("m{number}"), role, build(version), &flags)
        });
        let agents = agents.iter().enumerate().map(|(number, (version, state))| {
            let agent = Agent {
                state: (*state).into(),
                ..Agent::default()
            };
            Machine::example(
                &format!("a{number}"),
                Role::Agent(Box::new(agent)),
                build(version),
                &[],
            )
        });
        masters.chain(agents).collect()
    }

    fn next(machines: &[Machine]) -> String {
        let step = of(machines);
        format!("{} {}", step.id, step.machines.join(","))
    }

    #[test]
    fn followers_go_first_then_the_leader_then_the_agents() {
        let agents = [("1.7.3", "active"), ("ours", "active")];
        assert_eq!(
            next(&cluster(&["1.7.3", "ours", "1.7.3"], &agents)),
            "upgrade_master m2"
        );
        assert_eq!(
            next(&cluster(&["1.7.3", "ours", "ours"], &agents)),
            "upgrade_master m0"
        );
        assert_eq!(next(&cluster(&["ours"; 3], &agents)), "upgrade_agents a0");
        assert_eq!(next(&cluster(&["ours"; 3], &agents[1..])), "done ");
    }

    #[test]
    fn no_restart_is_suggested_while_a_master_is_silent_missing_or_recovering() {
        assert_eq!(
            next(&cluster(&["1.9.0", "?", "1.9.0"], &[])),
            "check_masters m1"
        );
        assert_eq!(
            next(&cluster(&["ours"; 2], &[("1.9.0", "active")])),
            "find_masters "
        );
        let mut machines = cluster(&["1.9.0", "ours", "1.9.0"], &[]);
        machines[1].role = Role::Master {
            is_leader: false,
            has_joined: Some(false),
        };
        assert_eq!(next(&machines), "wait_for_masters m1");
    }

    #[test]
    fn agents_that_are_away_delay_the_next_batch_and_unknown_ones_the_end() {
        let masters = ["ours"; 3];
        assert_eq!(
            next(&cluster(
                &masters,
                &[("?", "recovering"), ("1.9.0", "active")]
            )),
            "wait_for_agents a0"
        );
        assert_eq!(
            next(&cluster(
                &masters,
                &[("?", "disconnected"), ("1.9.0", "active")]
            )),
            "wait_for_agents a0"
        );
        assert_eq!(
            next(&cluster(&masters, &[("?", "active"), ("1.9.0", "active")])),
            "upgrade_agents a1"
        );
        assert_eq!(
            next(&cluster(&masters, &[("?", "active"), ("ours", "active")])),
            "check_agents a0"
        );
    }

    fn rollback(masters: &[&str], agents: &[(&str, &str)]) -> Option<String> {
        let machines = cluster(masters, agents);
        let step = of_rollback(&machines, &of(&machines))?;
        Some(format!("{} {}", step.id, step.machines.join(",")))
    }

    #[test]
    fn a_rollback_takes_the_agents_then_the_followers_then_the_leader() {
        let agents = [("1.11.0", "active"), ("ours", "active")];
        let steps = [
            rollback(&["ours"; 3], &agents),
            rollback(&["1.11.0"; 3], &agents),
            rollback(&["ours", "1.11.0", "ours"], &agents[..1]),
            rollback(&["ours", "1.11.0", "1.11.0"], &agents[..1]),
        ];
        let expected = ["agents a1", "agents a1", "master m2", "master m0"];
        assert_eq!(steps, expected.map(|end| Some(format!("roll_back_{end}"))));
        assert_eq!(rollback(&["1.11.0"; 3], &agents[..1]), None);
    }

    #[test]
    fn no_master_is_rolled_back_while_a_build_is_unknown() {
        assert_eq!(rollback(&["ours", "?", "1.11.0"], &[]), None);
        assert_eq!(
            rollback(&["ours", "ours", "1.11.0"], &[("?", "active")]).as_deref(),
            Some("check_agents a0")
        );
    }

    #[test]
    fn a_release_before_the_oldest_is_upgraded_with_apache_mesos_first() {
        assert_eq!(
            next(&cluster(&["1.9.0"; 3], &[("1.3.2", "active")])),
            "upgrade_apache a0"
        );
    }
}
