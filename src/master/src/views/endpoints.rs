//! `/state`, `/slaves`, `/frameworks` (upstream: src/master/readonly_handler.cpp).

use std::collections::BTreeMap;
use std::sync::Arc;

use libprocess::http::Parts;
use libprocess::processes::Version;
use master_core::State;
use master_core::state::{Agent, Framework};
use proto::json::{Array, Object, write_object};

use super::cache::Cache;
use super::page::Page;
use super::scope::AgentFilter;
use super::viewer::Viewer;
use super::entities;

/// What the build and the flags say of this master, beside its state.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Flags in `/flags` form: name to text, unset ones left out.
    pub flags: BTreeMap<String, String>,
    /// `--cluster`.
    pub cluster: Option<String>,
    /// `--log_dir`.
    pub log_dir: Option<String>,
    /// `--external_log_file`.
    pub external_log_file: Option<String>,
    /// Version and build of this program.
    pub version: Version,
}

/// The keys that `/state` begins with.
fn build(o: &mut Object<'_>, version: &Version) {
    o.field("version", &version.version);
    o.optional("git_sha", version.git_sha.as_deref());
    o.optional("git_branch", version.git_branch.as_deref());
    o.optional("git_tag", version.git_tag.as_deref());
    o.field("build_date", &version.build_date);
    o.field("build_time", &version.build_time);
    o.field("build_user", &version.build_user);
}

/// The body of `/state`. A brief one ends before the agents.
pub fn state(
    state: &State,
    viewer: &Viewer,
    cache: &Cache,
    identity: &Identity,
    is_brief: bool,
) -> Parts {
    let info = &state.info;
    Page::object(cache, room(state), |o, page| {
        build(o, &identity.version);
        o.field("start_time", &state.start_time.as_secs_f64());
        o.optional("elected_time", state.elected_time.map(|time| time.as_secs_f64()));
        o.field("id", &info.id);
        o.field("pid", info.pid());
        o.field("hostname", info.hostname());
        o.array("capabilities", |a| info.capabilities.iter().for_each(|c| a.element(c.r#type().as_str_name())));
        let active = state.agents.values().filter(|agent| agent.active).count();
        o.field("activated_slaves", &(active as f64));
        o.field("deactivated_slaves", &((state.agents.len() - active) as f64));
        o.field("unreachable_slaves", &(state.unreachable_agents.len() as f64));
        entities::domain(o, info.domain.as_ref());
        // A state is only served by the leader, which is this master.
        o.field("leader", info.pid());
        o.object("leader_info", |o| {
            o.field("id", &info.id);
            o.field("pid", info.pid());
            o.field("port", &info.port);
            o.field("hostname", info.hostname());
            entities::domain(o, info.domain.as_ref());
        });
        o.optional("cluster", identity.cluster.as_deref());
        o.optional("log_dir", identity.log_dir.as_deref());
        o.optional("external_log_file", identity.external_log_file.as_deref());
        if viewer.flags {
            o.object("flags", |o| daemon::reload::in_force(&identity.flags).iter().for_each(|(name, value)| o.field(name, value)));
        }
        if is_brief {
            return;
        }
        o.array("slaves", |a| brief_agents(a, page, state, viewer, cache));
        o.array("recovered_slaves", |a| recovered(a, state, None));
        frameworks_of(o, state, viewer, None, |o, one| entities::framework(o, page, one, state, viewer, cache));
        o.array("orphan_tasks", |_| {});
        o.array("unregistered_frameworks", |_| {});
    })
}

/// Enough bytes for the text of a body that is not cached: mostly agents and offers.
pub fn room(state: &State) -> usize {
    state.agents.len() * 2048
}

fn brief_agents(a: &mut Array<'_>, page: &mut Page, state: &State, viewer: &Viewer, cache: &Cache) {
    match entities::cached_agents(state, viewer, cache) {
        Some(agents) => agents.write(a, Some(page), |_| true),
        None => state.agents.values().for_each(|agent| a.object(|o| entities::agent_fields(o, agent, viewer))),
    }
}

fn recovered(a: &mut Array<'_>, state: &State, only: Option<&str>) {
    for (id, info) in &state.recovered_agents {
        if only.is_none_or(|only| only == id.as_str()) {
            a.object(|o| entities::slave_info(o, info));
        }
    }
}

fn frameworks_of(
    o: &mut Object<'_>,
    state: &State,
    viewer: &Viewer,
    only: Option<&str>,
    mut print: impl FnMut(&mut Object<'_>, &Framework),
) {
    let mut write = |a: &mut Array<'_>, framework: &Framework| {
        if only.is_none_or(|only| only == framework.id.as_str()) && viewer.sees_framework(&framework.info) {
            a.object(|o| print(o, framework));
        }
    };
    o.array("frameworks", |a| state.frameworks.values().for_each(|framework| write(a, framework)));
    o.array("completed_frameworks", |a| state.completed_frameworks.iter().for_each(|(_, framework)| write(a, framework)));
}

/// The body of `/frameworks`, all or one.
pub fn frameworks(
    state: &State,
    viewer: &Viewer,
    cache: &Cache,
    only: Option<&str>,
    is_brief: impl Fn(&str) -> bool,
) -> Parts {
    Page::object(cache, room(state), |o, page| {
        frameworks_of(o, state, viewer, only, |o, framework| match is_brief(&framework.info.name) {
            true => entities::brief_framework(o, framework, viewer),
            false => entities::framework(o, page, framework, state, viewer, cache),
        });
        o.array("unregistered_frameworks", |_| {});
    })
}

/// The body of `/slaves`. Of the filter, only the ID applies to the recovered agents.
pub fn slaves(
    state: &State,
    viewer: &Viewer,
    cache: &Cache,
    filter: &AgentFilter<'_>,
    is_brief: bool,
) -> Parts {
    let print = |out: &mut String, agent: &Arc<Agent>| {
        write_object(out, |o| {
            entities::agent_fields(o, agent, viewer);
            if !is_brief {
                entities::agent_resources_in_full(o, agent, viewer);
            }
        });
    };
    Page::object(cache, 0, |o, page| {
        let allows = |agent: &&Arc<Agent>| filter.allows(agent, viewer);
        let all = state.agents.values().filter(allows);
        match filter.id {
            Some(id) => o.array("slaves", |a| state.agents.get(id).filter(allows).into_iter().for_each(|agent| a.written(|out| print(out, agent)))),
            None if filter.allows_all() && is_brief => o.array("slaves", |a| brief_agents(a, page, state, viewer, cache)),
            None if filter.allows_all() && viewer.sees_all_roles() => {
                let agents = cache.full_agents.serialize(("slaves", None), all.map(|agent| (agent, &())), &mut |out, (agent, ())| print(out, agent));
                o.array("slaves", |a| agents.write(a, Some(page), |_| true));
            }
            None => o.array("slaves", |a| all.for_each(|agent| a.written(|out| print(out, agent)))),
        }
        o.array("recovered_slaves", |a| recovered(a, state, filter.id));
    })
}
