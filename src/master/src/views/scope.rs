//! Narrows a read to some tasks, so that a question about one thing costs little in a large cluster.
//!
//! Apache Mesos ignores these parameters. Clients therefore select again, and need no second way
//! to ask.

use std::collections::HashSet;
use std::sync::Arc;

use libprocess::http::Query;
use master_core::State;
use master_core::state::{Agent, Framework, Task};
use outcomes::drain::possible_names;
use resources::Resource;

use super::cache::Cache;
use super::readings::{FromTask, Readings};
use super::viewer::Viewer;
use super::{entities, model};
use crate::doctor::read_definition;

/// A task must satisfy all conditions that are present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    framework: Option<String>,
    agent: Option<String>,
    service: Option<String>,
    task: Option<String>,
    /// A part of its ID, its name or its service's name.
    containing: Option<String>,
    /// It may be a replica of a service that has a task on the agent with this ID.
    around_agent: Option<String>,
}

/// The services of which a task may be a replica. The first is the one that it is listed under.
pub struct Services(Box<[String]>);

/// Which agents `/slaves` lists. An agent must satisfy all conditions that are present.
pub struct AgentFilter<'a> {
    pub id: Option<&'a str>,
    /// A part of its ID or its host name.
    containing: Option<&'a str>,
    has_reservation: bool,
}

/// Whether a response is to leave out its long fields.
pub fn is_brief(query: &Query) -> bool {
    query.get("brief") == Some("true")
}

/// Whether `/frameworks` is to leave out the lists of the frameworks with a name.
pub fn brief_names(query: &Query) -> impl Fn(&str) -> bool {
    let is_brief = is_brief(query);
    let exceptions = query.get("in_full").into_iter();
    let exceptions: HashSet<_> = exceptions.flat_map(|names| names.split(',')).collect();
    move |name| is_brief && !exceptions.contains(name)
}

impl<'a> AgentFilter<'a> {
    pub fn new(query: &'a Query) -> Self {
        Self {
            id: query.get("slave_id"),
            containing: query.get("containing"),
            has_reservation: query.get("reserved") == Some("true"),
        }
    }

    pub fn allows_all(&self) -> bool {
        self.id.is_none() && self.containing.is_none() && !self.has_reservation
    }

    /// The caller looks up [`AgentFilter::id`].
    pub fn allows(&self, agent: &Agent, viewer: &Viewer) -> bool {
        let has_part = |part| {
            agent.id.as_str().contains(part)
                || agent.info.without_resources().hostname.contains(part)
        };
        let is_reserved = |one: &Resource| {
            let reservation = one.reservations().last();
            reservation.is_some_and(|one| viewer.sees_role(one.role()))
        };
        self.containing.is_none_or(has_part)
            && (!self.has_reservation || agent.total_resources.iter().any(is_reserved))
    }
}

impl Scope {
    pub fn new(query: &Query) -> Self {
        let get = |name| query.get(name).map(str::to_owned);
        Self {
            framework: get("only_framework"),
            agent: get("only_agent"),
            service: get("only_service"),
            task: get("only_task"),
            containing: get("only_containing"),
            around_agent: get("only_around_agent"),
        }
    }

    /// Builds a view of the part of the state that is in this scope.
    pub fn view<T>(
        &self,
        state: &Arc<State>,
        viewer: &Viewer,
        cache: &Cache,
        view: impl FnOnce(&Arc<State>, &Cache) -> T,
    ) -> T {
        if *self == Self::default() {
            return view(state, cache);
        }
        // The ACLs come first, or the list of agents would show where a hidden task runs.
        let narrowed = self.narrow(&viewer.frameworks(state), &cache.services);
        // Parts of lists would displace the whole ones, which other readers poll.
        view(&Arc::new(narrowed), &Cache::default())
    }

    /// All frameworks and recovered agents stay. A registered agent stays for a task on it.
    fn narrow(&self, state: &State, services: &Readings<Services>) -> State {
        let nearby = self.around_agent.as_deref();
        let nearby = nearby.map(|agent| services_on(state, agent));
        let narrow = |framework| self.narrow_framework(framework, services, nearby.as_ref());

        let mut narrowed = state.clone();
        let frameworks = state.frameworks.iter();
        narrowed.frameworks = frameworks
            .map(|(id, framework)| (id.clone(), narrow(framework)))
            .collect();
        for (id, framework) in state.completed_frameworks.iter() {
            if let Some(entry) = narrowed.completed_frameworks.get_mut(id) {
                *entry = narrow(framework);
            }
        }

        let tasks = model::all_frameworks(&narrowed).flat_map(entities::all_tasks);
        let hosts = tasks.map(|task| task.agent_id.as_str());
        let named = self.agent.iter().chain(&self.around_agent);
        let hosts: HashSet<_> = hosts.chain(named.map(String::as_str)).collect();
        let agents = hosts.into_iter().filter_map(|id| state.agents.get(id));
        narrowed.agents = agents.map(|one| (one.id.clone(), one.clone())).collect();
        narrowed
    }

    fn narrow_framework(
        &self,
        framework: &Framework,
        services: &Readings<Services>,
        nearby: Option<&HashSet<String>>,
    ) -> Arc<Framework> {
        let is_chosen = allows(&self.framework, framework.id.as_str());
        let selects_services = self.service.is_some() || nearby.is_some();
        let has_service = |Services(names): &Services| {
            (self.service.as_ref()).is_none_or(|service| names.first() == Some(service))
                && nearby.is_none_or(|all| names.iter().any(|name| all.contains(name)))
        };
        let has = |task: &Arc<Task>| {
            is_chosen && self.has(task) && (!selects_services || has_service(&Services::read(task)))
        };

        let mut live = Vec::new();
        if is_chosen && selects_services {
            services.visit(framework, |task, services| {
                live.extend((has_service(services) && self.has(task)).then_some(task));
            });
        } else {
            live.extend(framework.tasks.values().filter(|task| has(task)));
        }

        let mut narrowed = framework.clone();
        let live = live.into_iter().map(|task| (task.id.clone(), task.clone()));
        narrowed.tasks = live.collect();
        narrowed.unreachable_tasks.retain(has);
        narrowed.completed_tasks.retain(has);
        narrowed.executors.clear();
        narrowed.offers.clear();
        narrowed.inverse_offers.clear();
        Arc::new(narrowed)
    }

    /// The conditions other than the framework and the service.
    fn has(&self, task: &Task) -> bool {
        allows(&self.task, task.id.as_str())
            && allows(&self.agent, task.agent_id.as_str())
            && (self.containing.as_deref()).is_none_or(|part| contains(task, part))
    }
}

impl FromTask for Services {
    fn read(task: &Task) -> Self {
        Self(possible_names(&read_definition(task).0).into())
    }
}

fn contains(task: &Task, part: &str) -> bool {
    let (task, _) = read_definition(task);
    task.id.contains(part) || task.name.contains(part) || task.service().contains(part)
}

fn services_on(state: &State, agent: &str) -> HashSet<String> {
    let tasks = model::all_frameworks(state).flat_map(entities::all_tasks);
    let here = tasks.filter(|task| task.agent_id.as_str() == agent);
    here.flat_map(|task| Services::read(task).0).collect()
}

fn allows(condition: &Option<String>, id: &str) -> bool {
    condition.as_ref().is_none_or(|only| only == id)
}
