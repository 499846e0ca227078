//! What keeps an older release of Apache Mesos from taking over from this build (`--rollback-to`).

use agent_core::recovered::RecoveredState;
use proto::mesos::internal::Registry;
use stout::Release;

use super::{Report, flags, peers};

/// Masters before this release know neither the current format of quota nor draining.
const QUOTA_AND_DRAINING: Release = Release::Apache(9);

/// TLS variables that 1.10 renamed, with their earlier names.
const TLS_NAMES: [(&str, &str); 2] = [
    ("VERIFY_SERVER_CERT", "VERIFY_CERT"),
    ("REQUIRE_CLIENT_CERT", "REQUIRE_CERT"),
];

/// The last patch release, if patch releases added flags.
fn last_patch_with_new_flags(release: Release) -> Option<u32> {
    match release {
        Release::Apache(4 | 5 | 7) => Some(3),
        Release::Apache(6) => Some(2),
        _ => None,
    }
}

/// Names the TLS variables that `target` ignores, and the patch release that the checks assume.
pub fn check_release(target: Release, report: &mut Report) {
    for (new, old) in TLS_NAMES
        .into_iter()
        .filter(|_| target < Release::Apache(10))
    {
        if flags::is_tls_set(new) && !flags::is_tls_set(old) {
            report.problem(format!(
                "rollback: Mesos {target} ignores LIBPROCESS_SSL_{new} and would not check these certificates: set LIBPROCESS_SSL_{old} instead"
            ));
        }
    }
    if let Some(patch) = last_patch_with_new_flags(target) {
        report.warn(format!("rollback: these checks assume Mesos {target}.{patch}. Earlier patch releases lack some of its flags"));
    }
}

/// Names the entries that older masters cannot use: as problems if `target` is one of those, as warnings without a target.
pub fn check_registry(registry: &Registry, target: Option<Release>, report: &mut Report) {
    for obstacle in obstacles(registry) {
        let text = format!(
            "rollback: masters 1.7 and 1.8 do not start with {obstacle}. Older masters ignore such entries"
        );
        match target {
            Some(target) if target < QUOTA_AND_DRAINING => report.problem(text),
            Some(_) => {}
            None => report.warn(text),
        }
    }
    let gone = registry.gone.as_ref().map_or(0, |gone| gone.slaves.len());
    if gone > 0 && target == Some(Release::Apache(4)) {
        report.warn(format!(
            "rollback: Mesos 1.4 admits the {gone} agents that are marked gone, if they return"
        ));
    }
}

fn obstacles(registry: &Registry) -> Vec<String> {
    let roles: Vec<&str> = registry
        .quota_configs
        .iter()
        .map(|config| config.role.as_str())
        .collect();
    let admitted = registry.slaves.iter().flat_map(|list| &list.slaves);
    let admitted = admitted
        .filter(|agent| agent.deactivated())
        .filter_map(|agent| agent.info.id.as_ref());
    let unreachable = registry.unreachable.iter().flat_map(|list| &list.slaves);
    let unreachable = unreachable
        .filter(|agent| agent.deactivated())
        .map(|agent| &agent.id);
    let agents: Vec<&str> = admitted
        .chain(unreachable)
        .map(|id| id.value.as_str())
        .collect();
    let mut found = Vec::new();
    if !roles.is_empty() {
        found.push(format!(
            "the quota of {} (QUOTA_V2): run `mesos quota remove ROLE` first, and set it again afterwards",
            roles.join(", ")
        ));
    }
    if !agents.is_empty() {
        found.push(format!(
            "the drained or deactivated agents {} (AGENT_DRAINING): run `mesos agent reactivate AGENT` first",
            agents.join(", ")
        ));
    } else if registry
        .minimum_capabilities
        .iter()
        .any(|needed| needed.capability == "AGENT_DRAINING")
    {
        // Only a reactivation clears the entry, not the removal of the last drained agent.
        found.push(
            "the record of an earlier drain (AGENT_DRAINING): run `mesos agent deactivate AGENT` and then `mesos agent reactivate AGENT` on any agent first".to_owned(),
        );
    }
    found
}

/// Demands that every agent is rolled back before a master. `leader` is the leading master's address.
pub async fn check_agents(leader: &str, target: Release, report: &mut Report) {
    if target >= Release::CURRENT {
        return;
    }
    let Some(agents) = peers::agents(leader).await else {
        return report.not_checked(format!(
            "rollback: {leader} does not list its agents. Make sure that all are rolled back first"
        ));
    };
    let newer = agents
        .iter()
        .filter(|(_, version)| Release::of(version) > Some(target));
    let hosts: Vec<&str> = newer.map(|(host, _)| host.as_str()).collect();
    if let Some(host) = hosts.first() {
        report.problem(format!(
            "rollback: the agent on {host} is newer than {target} ({} in all): roll back all agents first",
            hosts.len()
        ));
    }
}

/// Older agents leave the checkpoint of a drain in place, where this build would find it again.
pub fn check_drain(found: &RecoveredState, target: Option<Release>, report: &mut Report) {
    let is_draining = found
        .slave
        .as_ref()
        .is_some_and(|agent| agent.drain_config.is_some());
    if let Some(target) = target.filter(|target| is_draining && *target < QUOTA_AND_DRAINING) {
        report.problem(format!("rollback: Mesos {target} cannot continue this agent's drain: wait until it has finished"));
    }
}
