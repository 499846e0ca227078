//! What both transports of SUBSCRIBE share (upstream: src/master/master.cpp `validateFramework`,
//! `addFramework`, `sendFrameworkUpdates`, `connectAndActivateRecoveredFramework`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allocator::{FrameworkOptions, OfferConstraints};
use proto::mesos::{FrameworkInfo, internal as m, scheduler};
use record::info;

use super::FrameworkMessage;
use crate::effect::{Effect, OperatorEvent};
use crate::event::NewStream;
use crate::ids::{FrameworkId, Pid};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::{Attempts, Connection, Framework, FrameworkState, HttpConnection};
use crate::time::WallTime;
use crate::timers::Timer;
use crate::validation;

/// A SUBSCRIBE that passed validation.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) info: FrameworkInfo,
    pub(crate) suppressed_roles: BTreeSet<String>,
    pub(crate) offer_constraints: Option<Arc<OfferConstraints>>,
}

impl Subscription {
    pub(crate) fn new(call: scheduler::call::Subscribe, offer_constraints: Option<Arc<OfferConstraints>>) -> Self {
        Self {
            info: call.framework_info,
            suppressed_roles: call.suppressed_roles.into_iter().collect(),
            offer_constraints,
        }
    }

    /// The id that the framework brought, if it brought one.
    pub(crate) fn id(&self) -> Option<FrameworkId> {
        self.info.id.as_ref().filter(|id| !id.value.is_empty()).map(Into::into)
    }
}

impl Master {
    /// Counts the subscription as a registration or a re-registration.
    pub(super) fn count_subscription(&mut self, info: &FrameworkInfo) {
        if info.id.as_ref().is_none_or(|id| id.value.is_empty()) {
            self.state.counters.messages_register_framework += 1;
        } else {
            self.state.counters.messages_reregister_framework += 1;
        }
    }

    /// The checks that need no knowledge of who asks. The error is the text that the framework gets.
    pub(crate) fn validate_framework(
        &self,
        info: &FrameworkInfo,
        suppressed_roles: &[String],
    ) -> Result<(), String> {
        validation::framework::validate(info)?;
        let roles = crate::state::roles_of(info);
        if let Some(allowed) = &self.config.roles {
            let refused: Vec<&str> =
                roles.iter().filter(|role| !allowed.contains(*role)).map(String::as_str).collect();
            if !refused.is_empty() {
                let list = refused.join(", ");
                return Err(format!("Roles {{ {list} }} are not present in the master's --roles"));
            }
        }
        if let Some(role) = suppressed_roles.iter().find(|role| !roles.contains(*role)) {
            return Err(format!("Suppressed role '{role}' is not contained in the list of roles"));
        }
        if info.user == "root" && !self.config.root_submissions {
            return Err("User 'root' is not allowed to run frameworks without --root_submissions set".into());
        }
        let completed =
            |id: &proto::mesos::FrameworkId| self.state.completed_frameworks.contains(&FrameworkId::from(id));
        if info.id.as_ref().is_some_and(completed) {
            return Err("Framework has been removed".into());
        }
        let timeout = info.failover_timeout();
        if validation::framework::failover_timeout(info).is_none() {
            let timeout = validation::text::double(timeout);
            return Err(format!("The framework failover_timeout ({timeout}) is invalid"));
        }
        Ok(())
    }

    /// The constraints, checked and ready for use. The error is the text that the framework gets.
    pub(super) fn offer_constraints(
        &self,
        stated: Option<scheduler::OfferConstraints>,
    ) -> Result<Option<Arc<OfferConstraints>>, String> {
        let Some(stated) = stated else { return Ok(None) };
        OfferConstraints::new(stated, self.config.offer_constraint_limits).map(|constraints| Some(Arc::new(constraints)))
    }

    /// Takes in a framework that subscribes for the first time, and tells it its id.
    pub(super) fn add_new_framework(&mut self, subscription: Subscription, connection: Connection) -> FrameworkId {
        let id = self.new_framework_id();
        let mut framework = Framework::new(subscription.info, id.clone(), &self.config);
        framework.suppressed_roles = subscription.suppressed_roles;
        framework.offer_constraints = subscription.offer_constraints;
        framework.state = FrameworkState::Connected;
        framework.active = true;
        framework.registered_time = self.now.wall;
        framework.reregistered_time = self.now.wall;
        self.add_framework(framework);
        self.connect(&id, connection);
        self.record_subscription("Adding", &id);
        self.hint_on_capabilities(&id);
        self.send_registered(&id);
        if let Some(framework) = self.framework(&id).cloned() {
            self.publish(OperatorEvent::FrameworkAdded(framework));
        }
        id
    }

    /// Enters a framework in the tables and in the allocator.
    pub(super) fn add_framework(&mut self, framework: Framework) {
        let id = framework.id.clone();
        let roles = framework.roles.clone();
        let options = allocator_options(&framework);
        self.allocator.add_framework(id.clone(), options, &BTreeMap::new(), framework.active);
        info!(self, in ALLOCATOR, [id], "Added framework {id}");
        self.note_roles(&framework);
        self.state.frameworks.insert(id.clone(), Arc::new(framework));
        self.update_waits(&id, &roles);
        for role in roles {
            self.track_under_role(&id, &role);
        }
    }

    /// Begins to count for the framework's roles and principal.
    pub(super) fn note_roles(&mut self, framework: &Framework) {
        let counters = self.state.counters.framework(&framework.id);
        counters.suppressed.clear();
        for role in &framework.roles {
            counters.suppressed.insert(Arc::from(role.as_str()), framework.suppressed_roles.contains(role));
        }
        if let Some(principal) = &framework.info.principal {
            self.state.counters.principals.entry(Arc::from(principal.as_str())).or_default();
        }
    }

    /// Makes a connection the framework's own. The framework is connected afterwards.
    pub(super) fn connect(&mut self, id: &FrameworkId, connection: Connection) {
        self.forget_connection(id);
        match &connection {
            Connection::Pid(pid) => {
                self.framework_pids.insert(pid.clone(), id.clone());
                self.emit(Effect::Link { pid: pid.clone(), reconnect: false });
            }
            Connection::Http(http) => {
                self.connections.insert(http.connection, id.clone());
            }
            Connection::None | Connection::HttpClosed => {}
        }
        let now = self.now.instant;
        if let Some(framework) = self.framework_mut(id) {
            framework.last_served = now;
            framework.subscriptions = Some(Attempts::continued(framework.subscriptions, now));
            framework.connection = connection;
            framework.state = FrameworkState::Connected;
            if let Some(deadline) = framework.failover_deadline.take() {
                self.timers.clear(deadline, Timer::Failover(id.clone()));
            }
        }
    }

    /// Takes the present connection out of the indexes, closing a stream.
    pub(super) fn forget_connection(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework_mut(id) else { return };
        match framework.connection.clone() {
            Connection::Pid(pid) => {
                if self.framework_pids.get(&pid) == Some(id) {
                    self.framework_pids.remove(&pid);
                    self.unlink(&pid, false);
                }
            }
            Connection::Http(http) => {
                framework.connection = Connection::HttpClosed;
                self.connections.remove(&http.connection);
                self.emit(Effect::StreamClose { connection: http.connection });
            }
            Connection::None | Connection::HttpClosed => {}
        }
    }

    /// Connects a framework that was known from agents only.
    pub(super) fn connect_recovered(&mut self, id: &FrameworkId, connection: Connection) {
        let wall = self.now.wall;
        if let Some(framework) = self.framework_mut(id) {
            framework.registered_time = wall;
            // It was registered before, with another master: the two times differ, and readers are shown both.
            framework.reregistered_time = WallTime(wall.0 + 1);
        }
        self.connect(id, connection);
        self.activate_framework(id);
        self.send_registered(id);
    }

    /// Lets the allocator offer to the framework again.
    pub(super) fn activate_framework(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework_mut(id) else { return };
        framework.revoked = false;
        if !framework.active {
            framework.active = true;
            framework.waits.clear();
            self.update_waits(id, &Default::default());
            self.allocator.activate_framework(id);
            info!(self, in ALLOCATOR, [id], "Activated framework {id}");
        }
    }

    pub(super) fn send_registered(&mut self, id: &FrameworkId) {
        let message = m::FrameworkRegisteredMessage {
            framework_id: id.to_proto(),
            master_info: self.config.info.clone(),
        };
        self.notify(id, FrameworkMessage::Registered(message));
        self.first_heartbeat(id);
    }

    /// Tells operators, and every agent, what the framework is now and where.
    pub(super) fn send_framework_updates(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id).cloned() else { return };
        self.publish(OperatorEvent::FrameworkUpdated(framework.clone()));
        let agents: Vec<Pid> = self.state.agents.values().map(|agent| agent.pid.clone()).collect();
        let message = update_message(&framework);
        for pid in agents {
            self.send(&pid, message.clone());
        }
    }

    /// The connection that a fresh stream makes.
    pub(super) fn http_connection(&self, stream: &NewStream) -> Connection {
        Connection::Http(HttpConnection {
            connection: stream.connection,
            stream_id: stream.stream_id.clone(),
            content_type: stream.content_type,
            claims: stream.claims.clone(),
        })
    }
}

/// The framework as the allocator knows it.
pub(super) fn allocator_options(framework: &Framework) -> FrameworkOptions {
    FrameworkOptions::from_info(&framework.info, framework.suppressed_roles.clone(), framework.offer_constraints.clone())
}

/// The process that agents send executor messages to; the empty one for HTTP frameworks.
pub(crate) fn pid_text(framework: &Framework) -> String {
    framework.pid().cloned().unwrap_or_else(Pid::empty).to_string()
}

pub(crate) fn update_message(framework: &Framework) -> m::UpdateFrameworkMessage {
    m::UpdateFrameworkMessage {
        framework_id: framework.id.to_proto(),
        pid: Some(pid_text(framework)),
        framework_info: Some((*framework.info).clone()),
    }
}
