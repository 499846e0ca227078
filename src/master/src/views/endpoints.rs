//! `/state`, `/slaves`, `/frameworks` (upstream: src/master/readonly_handler.cpp).

use std::collections::BTreeMap;

use libprocess::processes::Version;
use master_core::State;
use proto::json::{self, Array, Object};

use super::building::room;
use super::viewer::Viewer;
use super::{cache, entities};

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

/// The body of `/state`.
pub fn state(state: &State, viewer: &Viewer, identity: &Identity) -> String {
    let info = &state.info;
    let mut text = cache::buffer(room(state));
    json::write_object(&mut text, |o| {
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
        o.array("slaves", |a| agents(a, state, viewer));
        o.array("recovered_slaves", |a| recovered(a, state, None));
        frameworks_of(o, state, None);
        o.array("orphan_tasks", |_| {});
        o.array("unregistered_frameworks", |_| {});
    });
    text
}

fn agents(a: &mut Array<'_>, state: &State, viewer: &Viewer) {
    for agent in state.agents.values() {
        if viewer.sees_all_roles() {
            cache::AGENTS.object(a, agent, |o, agent| entities::agent(o, agent, viewer));
        } else {
            a.object(|o| entities::agent(o, agent, viewer));
        }
    }
}

fn recovered(a: &mut Array<'_>, state: &State, only: Option<&str>) {
    for (id, info) in &state.recovered_agents {
        if only.is_none_or(|only| only == id.as_str()) {
            a.object(|o| entities::slave_info(o, info));
        }
    }
}

fn frameworks_of(o: &mut Object<'_>, state: &State, only: Option<&str>) {
    let wanted = |id: &str| only.is_none_or(|only| only == id);
    o.array("frameworks", |a| {
        for (id, framework) in &state.frameworks {
            if wanted(id.as_str()) {
                a.object(|o| entities::framework(o, framework, state));
            }
        }
    });
    o.array("completed_frameworks", |a| {
        for (id, framework) in state.completed_frameworks.iter() {
            if wanted(id.as_str()) {
                a.object(|o| entities::framework(o, framework, state));
            }
        }
    });
}

/// The body of `/frameworks`, all or one.
pub fn frameworks(state: &State, only: Option<&str>) -> String {
    json::object(|o| {
        frameworks_of(o, state, only);
        o.array("unregistered_frameworks", |_| {});
    })
}

/// The body of `/slaves`, all or one.
pub fn slaves(state: &State, viewer: &Viewer, only: Option<&str>) -> String {
    json::object(|o| {
        o.array("slaves", |a| {
            for (id, agent) in &state.agents {
                if only.is_none_or(|only| only == id.as_str()) {
                    a.object(|o| {
                        entities::agent(o, agent, viewer);
                        entities::agent_resources_in_full(o, agent, viewer);
                    });
                }
            }
        });
        o.array("recovered_slaves", |a| recovered(a, state, only));
    })
}
