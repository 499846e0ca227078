//! The document of `/master/explain-offers`: agents grouped by the first cause that blocks an offer.
//!
//! The causes come from [`master_core::explain`]. [`rights`] hides what the caller may not view, [`kinds`] has each group's
//! summary and remedy, [`evidence`] what is said about one agent, and [`wanted`] the notes on the question.
//! [`runner`] adapts the question and the remedies to a service of `mesos run`.

mod evidence;
mod kinds;
mod rights;
mod runner;
mod wanted;

use std::collections::BTreeMap;

use master_core::explain::{Cause, Explainer, Extract, Question};
use master_core::ids::{AgentId, FrameworkId};
use master_core::state::{Agent, Framework};
use master_core::{Resources, State};
use outcomes::runner::{Runner, Waiting};
use serde::Serialize;

use evidence::{Evidence, Witness};
pub(crate) use kinds::Kind;
pub use rights::Rights;

/// Agents that one group names; the rest are counted.
const MOST_EXAMPLES: usize = 10;
/// Bounds on the work for a framework with many roles. One role is always examined.
const MOST_ROLES: usize = 100;
const MOST_PAIRS_OF_ROLE_AND_AGENT: usize = 100_000;

pub struct Query {
    /// An ID, or a name that only one framework has.
    pub framework: String,
    /// An ID or a host name.
    pub agent: Option<String>,
    pub role: Option<String>,
    /// Empty for any offer, or for what a waiting replica of `mesos run` asks for.
    pub resources: Resources,
}

/// A name that the cluster does not have, or that the caller may not view.
#[derive(Debug, thiserror::Error)]
pub enum Unknown {
    #[error("No single framework has the ID or name '{0}'")]
    Framework(String),
    #[error("No agent has the ID or host name '{0}'")]
    Agent(String),
    #[error("The framework is not subscribed to role '{0}'")]
    Role(String),
}

#[derive(Serialize)]
pub struct Report {
    framework_id: String,
    framework_name: String,
    resources: Option<String>,
    /// What the scheduler of a service of `mesos run` reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting: Option<Waiting>,
    groups: Vec<Group>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Group {
    /// `None` if the cause applies to all roles.
    role: Option<String>,
    #[serde(flatten)]
    kind: Kind,
    /// `None` if the cause applies to all agents.
    agent_count: Option<usize>,
    agents: Vec<Example>,
    #[serde(flatten)]
    evidence: Evidence,
}

#[derive(Serialize)]
struct Example {
    id: String,
    hostname: String,
    #[serde(flatten)]
    evidence: Evidence,
}

/// An agent that the question is about.
#[derive(Clone, Copy)]
struct Host<'a> {
    id: &'a AgentId,
    name: &'a str,
    /// `None` unless it is registered.
    agent: Option<&'a Agent>,
}

fn find_framework<'a>(state: &'a State, typed: &str, rights: &Rights) -> Option<&'a Framework> {
    let id = FrameworkId::from(typed);
    let visible =
        |framework: &&std::sync::Arc<Framework>| rights.viewer.sees_framework(&framework.info);
    if let Some(framework) = state
        .frameworks
        .get(&id)
        .or(state.completed_frameworks.get(&id))
        .filter(visible)
    {
        return Some(framework);
    }
    let mut named = state
        .frameworks
        .values()
        .filter(visible)
        .filter(|framework| framework.info.name == typed);
    Some(named.next().filter(|_| named.next().is_none())?)
}

/// The registered agents and those that a new leader waits for. A removed agent is included only if its ID is asked for.
fn find_hosts<'a>(state: &'a State, typed: Option<&str>) -> Result<Vec<Host<'a>>, Unknown> {
    let registered = state.agents.iter().map(|(id, agent)| Host {
        id,
        name: agent.info.hostname(),
        agent: Some(agent),
    });
    let awaited = state.recovered_agents.iter().map(|(id, info)| Host {
        id,
        name: info.hostname(),
        agent: None,
    });
    let Some(typed) = typed else {
        return Ok(registered.chain(awaited).collect());
    };
    let removed = state
        .unreachable_agents
        .keys()
        .chain(state.gone_agents.keys())
        .filter(|id| id.as_str() == typed);
    let removed = removed.map(|id| Host {
        id,
        name: state.hostnames.get(id).map_or("", |name| name),
        agent: None,
    });
    let all = registered.chain(awaited).chain(removed);
    let hosts: Vec<_> = all
        .filter(|host| host.id.as_str() == typed || host.name == typed)
        .collect();
    if hosts.is_empty() {
        Err(Unknown::Agent(typed.to_owned()))
    } else {
        Ok(hosts)
    }
}

/// Suppressed roles come last.
fn find_roles<'a>(framework: &'a Framework, typed: Option<&str>) -> Result<Vec<&'a str>, Unknown> {
    let mut roles: Vec<_> = framework.roles.iter().map(String::as_str).collect();
    roles.sort_by_key(|role| framework.suppressed_roles.contains(*role));
    roles.retain(|role| typed.is_none_or(|typed| typed == *role));
    match typed {
        Some(typed) if roles.is_empty() => Err(Unknown::Role(typed.to_owned())),
        _ => Ok(roles),
    }
}

fn group_for_all(witness: &Witness<'_>, role: Option<&str>, cause: &Cause) -> Group {
    Group {
        role: role.map(str::to_owned),
        kind: Kind::of(cause),
        agent_count: None,
        agents: Vec::new(),
        evidence: witness.evidence(cause, None),
    }
}

/// The groups of one role, the largest first.
fn groups_of_role(
    witness: &Witness<'_>,
    question: &Question<'_>,
    role: &str,
    hosts: &[Host<'_>],
    kind_of: fn(&Cause) -> Kind,
) -> Vec<Group> {
    let Witness {
        explainer, rights, ..
    } = witness;
    if let Some(cause) = question
        .reason_for_all()
        .map(Cause::Allocator)
        .or(hosts.is_empty().then_some(Cause::NoAgents))
    {
        return vec![group_for_all(witness, Some(role), &cause)];
    }
    let mut members: BTreeMap<Kind, Vec<_>> = BTreeMap::new();
    for host in hosts {
        let cause = match host.agent {
            Some(agent) => Some(explainer.cause(question, agent))
                .filter(|cause| rights.shows(cause, role, agent)),
            None => Some(Cause::AgentDisconnected),
        };
        members
            .entry(cause.as_ref().map_or(Kind::HIDDEN, kind_of))
            .or_default()
            .push((host, cause));
    }
    let group = |(kind, mut members): (Kind, Vec<(&Host<'_>, Option<Cause>)>)| {
        members.sort_by_cached_key(|(host, cause)| {
            (
                cause.as_ref().map(|cause| witness.rank(cause)),
                host.name,
                host.id,
            )
        });
        let examples = members
            .iter()
            .take(MOST_EXAMPLES)
            .map(|(host, cause)| Example {
                id: host.id.to_string(),
                hostname: host.name.to_owned(),
                evidence: cause
                    .iter()
                    .map(|cause| witness.evidence(cause, Some((question, host.agent))))
                    .next()
                    .unwrap_or_default(),
            });
        Group {
            role: Some(role.to_owned()),
            kind,
            agent_count: Some(members.len()),
            agents: examples.collect(),
            evidence: Evidence::default(),
        }
    };
    let mut groups: Vec<_> = members.into_iter().map(group).collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.agent_count));
    groups
}

/// Answers the query with what these rights allow.
pub fn report(extract: Extract, query: &Query, rights: &Rights) -> Result<Report, Unknown> {
    let state = &extract.state.clone();
    let framework = find_framework(state, &query.framework, rights)
        .ok_or_else(|| Unknown::Framework(query.framework.clone()))?;
    let hosts = find_hosts(state, query.agent.as_deref())?;
    let roles = find_roles(framework, query.role.as_deref())?;
    let explainer = &Explainer::new(extract);
    let witness = Witness {
        explainer,
        rights,
        framework,
    };

    let runner = Runner::of(&framework.info, framework.connected() && framework.active);
    let of_replica = runner.as_ref().and_then(runner::wanted);
    let resources = match &of_replica {
        Some(of_replica) if query.resources.is_empty() => of_replica,
        _ => &query.resources,
    };
    let reworded = |mut group: Group| {
        if let Some(runner) = &runner {
            group.kind = runner::reworded(group.kind, runner);
        }
        group
    };

    let mut report = Report {
        framework_id: framework.id.to_string(),
        framework_name: framework.info.name.clone(),
        resources: (!resources.is_empty()).then(|| resources.to_string()),
        waiting: runner.as_ref().and_then(|runner| runner.waiting.clone()),
        groups: Vec::new(),
        notes: wanted::notes(state, resources, rights),
    };
    if let Some(cause) = explainer.cause_for_all(framework) {
        let group = group_for_all(&witness, None, &cause);
        report.groups.push(reworded(group));
        return Ok(report);
    }
    let kind_of = if resources.is_empty() {
        Kind::without_size
    } else {
        Kind::of
    };
    let most = (MOST_PAIRS_OF_ROLE_AND_AGENT / hosts.len().max(1)).clamp(1, MOST_ROLES);
    for role in roles.iter().take(most) {
        let question = explainer.ask(framework, role, resources);
        report.groups.extend(
            question
                .iter()
                .flat_map(|question| groups_of_role(&witness, question, role, &hosts, kind_of))
                .map(reworded),
        );
    }
    if roles.len() > most {
        report.notes.push(format!(
            "Only {most} of {} roles were examined. Name a role to see another.",
            roles.len()
        ));
    }
    Ok(report)
}
