//! Entries of the whitelist and the maintenance schedule that match no agent, and agents that are left out of use.

use std::collections::{BTreeSet, HashSet};

use master_core::State;
use master_core::ids::MachineId;
use proto::mesos::machine_info::Mode;

use super::Doctor;
use super::evidence::{Evidence, Object};
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::Scene;

/// An agent that is still drained after this long, without a maintenance window, may have been forgotten.
const FORGOTTEN_SECONDS: f64 = 3600.0;

/// The host names, in lower case, of agents that are known to be away.
fn absent(doctor: &Doctor, state: &State) -> HashSet<String> {
    let unreachable = state
        .unreachable_agents
        .keys()
        .filter_map(|id| doctor.hostname(state, id));
    let recovered = state
        .recovered_agents
        .values()
        .map(|info| info.hostname().to_owned());
    let down = state
        .machines
        .iter()
        .filter(|(_, info)| info.mode() == Mode::Down)
        .filter_map(|(_, info)| info.id.hostname.clone());
    unreachable
        .chain(recovered)
        .chain(down)
        .map(|name| name.to_lowercase())
        .collect()
}

fn of_whitelist(
    state: &State,
    whitelist: &BTreeSet<String>,
    absent: &HashSet<String>,
) -> Vec<Evidence> {
    let hosts: HashSet<_> = state
        .agents
        .values()
        .map(|agent| agent.info.hostname())
        .collect();
    let unmatched = whitelist
        .iter()
        .filter(|entry| !hosts.contains(entry.as_str()) && !absent.contains(&entry.to_lowercase()));
    unmatched
        .map(|entry| {
            Object::new("agent", "", entry)
                .with(format!("the --whitelist entry {entry:?} matches no agent"))
        })
        .collect()
}

fn of_schedule(state: &State, absent: &HashSet<String>) -> Vec<Evidence> {
    let agents = state
        .agents
        .values()
        .take_while(|_| !state.machines.is_empty());
    let machines: BTreeSet<_> = agents
        .map(|agent| MachineId::of_agent(agent.info.hostname(), &agent.pid))
        .collect();
    let unmatched = state.machines.iter().filter(|(id, info)| {
        info.mode() == Mode::Draining
            && !machines.contains(id)
            && !absent.contains(&info.id.hostname().to_lowercase())
    });
    let evidence = unmatched.map(|(_, info)| {
        let (host, ip) = (info.id.hostname(), info.id.ip());
        Object::new("agent", "", if host.is_empty() { ip } else { host })
            .with(format!("the maintenance schedule's machine with host name {host:?} and IP {ip:?} matches no agent"))
    });
    evidence.collect()
}

pub(super) fn check(report: &mut Report, doctor: &Doctor, scene: &Scene<'_>) {
    let state = scene.state;
    let is_unused = state.trouble.whitelist.is_none() && state.machines.is_empty();
    if is_unused || state.agents.is_empty() || !scene.reader.sees_all {
        return;
    }
    let absent = absent(doctor, state);
    let listed = state
        .trouble
        .whitelist
        .iter()
        .flat_map(|whitelist| of_whitelist(state, whitelist, &absent));
    report.add(
        "hosts_unmatched",
        Warning,
        "Entries of the whitelist or the maintenance schedule match no agent.",
        listed.chain(of_schedule(state, &absent)),
        "Compare them with 'mesos agent list'. The whitelist needs one exact host name on each line, without comments. \
         A scheduled machine needs both the host name and the IP of its agent.",
    );
}

pub(super) fn unused(report: &mut Report, scene: &Scene<'_>) {
    let state = scene.state;
    let agents = state
        .agents
        .values()
        .filter(|agent| agent.connected && scene.reader.sees_all);
    let evidence = agents.filter_map(|agent| {
        if state.trouble.whitelist.is_none() && agent.drain_info.is_none() {
            return None;
        }
        let host = agent.info.hostname();
        let cause = if state
            .trouble
            .whitelist
            .as_ref()
            .is_some_and(|hosts| !hosts.contains(host))
        {
            "is not on the --whitelist".to_owned()
        } else {
            agent.drain_info?;
            let age = scene.time()
                - agent
                    .estimated_drain_start
                    .unwrap_or(agent.registered_time)
                    .as_secs_f64();
            let is_planned = state
                .machines
                .contains_key(&MachineId::of_agent(host, &agent.pid));
            (age >= FORGOTTEN_SECONDS && !is_planned)
                .then(|| format!("was drained {} ago", span(age)))?
        };
        Some(Object::agent(agent).with(format!("{host} ({}) {cause}", agent.id)))
    });
    report.add(
        "agents_unused",
        Warning,
        "Agents are connected, but offered to no framework.",
        evidence,
        "Add the agent's exact host name to the --whitelist file on all masters. If the agent is \
         drained and its maintenance is over, run 'mesos agent undrain AGENT'. If the agent is \
         meant to be idle, run doctor with --ignore agents_unused.",
    );
}
