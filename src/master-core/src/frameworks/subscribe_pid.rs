//! SUBSCRIBE from a v0 driver (upstream: src/master/master.cpp `subscribe(UPID)`,
//! `registerFramework`, `reregisterFramework`).

use proto::mesos::internal as m;
use proto::mesos::scheduler::call;
use record::{Field, error, info, warning};

use super::{FrameworkMessage, Subscription};
use crate::ids::{FrameworkId, Pid, Principal};
use crate::master::Master;
use crate::permissions::{Registration, name_of};
use crate::records::abilities;
use crate::state::Connection;
use crate::validation;

impl Master {
    /// Legacy RegisterFrameworkMessage: a SUBSCRIBE that must not bring an id.
    pub(crate) fn register_framework(
        &mut self,
        from: &Pid,
        message: m::RegisterFrameworkMessage,
        principal: Option<&Principal>,
    ) {
        if message.framework.id.as_ref().is_some_and(|id| !id.value.is_empty()) {
            self.refuse(from, "Registering with 'id' already set");
            return;
        }
        let call = call::Subscribe { framework_info: message.framework, ..call::Subscribe::default() };
        self.subscribe_pid(from, call, principal);
    }

    /// Legacy ReregisterFrameworkMessage: a SUBSCRIBE that must bring one.
    pub(crate) fn reregister_framework(
        &mut self,
        from: &Pid,
        message: m::ReregisterFrameworkMessage,
        principal: Option<&Principal>,
    ) {
        if message.framework.id.as_ref().is_none_or(|id| id.value.is_empty()) {
            self.refuse(from, "Re-registering without an 'id'");
            return;
        }
        let call = call::Subscribe {
            framework_info: message.framework,
            force: Some(message.failover),
            ..call::Subscribe::default()
        };
        self.subscribe_pid(from, call, principal);
    }

    pub(crate) fn subscribe_pid(&mut self, from: &Pid, mut call: call::Subscribe, principal: Option<&Principal>) {
        let name = call.framework_info.principal.as_deref().or(name_of(principal));
        if self.lacks_permissions(name, None) && self.validate_authentication(from, &call, principal).is_ok() {
            return self.await_permissions(Registration::Driver(from.clone(), Box::new(call), principal.cloned()));
        }
        self.count_subscription(&call.framework_info);
        info!(self, [call.framework_info.id, from], "Received SUBSCRIBE call for framework '{}' at {from}", call.framework_info.name);
        let stated = call.offer_constraints.take();
        let valid = self
            .validate_framework(&call.framework_info, &call.suppressed_roles)
            .and_then(|()| self.validate_authentication(from, &call, principal))
            .and_then(|()| self.offer_constraints(stated));
        let constraints = match valid {
            Ok(constraints) => constraints,
            Err(text) => {
                info!(
                    self,
                    [call.framework_info.id, (Field::Object, &call.framework_info.name), self.refusal("SUBSCRIBE", &text)],
                    "Refusing subscription of framework '{}' at {from}: {text}",
                    call.framework_info.name
                );
                self.note_refused_subscription(&call.framework_info, &text);
                self.refuse(from, text);
                return;
            }
        };
        if call.framework_info.principal.is_none()
            && let Some(name) = principal.and_then(|principal| principal.value.clone())
        {
            warning!(self, [from], "Framework at {from} has no principal: it gets the authenticated one, '{name}'");
            call.framework_info.principal = Some(name);
        }
        if let Err(text) = self.authorize_subscription(&call.framework_info, None) {
            info!(
                self,
                [call.framework_info.id, (Field::Object, &call.framework_info.name), self.refusal("SUBSCRIBE", &text)],
                "Refusing subscription of framework '{}' at {from}: {text}",
                call.framework_info.name
            );
            self.note_refused_subscription(&call.framework_info, &text);
            self.refuse(from, text);
            return;
        }
        info!(
            self,
            [call.framework_info.id, from],
            "Subscribing framework {} with {}",
            call.framework_info.name,
            abilities(&call.framework_info)
        );
        let force = call.force();
        let subscription = Subscription::new(call, constraints);
        match subscription.id() {
            None => self.subscribe_new(from, subscription),
            Some(id) => self.subscribe_again(from, &id, subscription, force),
        }
    }

    fn validate_authentication(
        &self,
        from: &Pid,
        call: &call::Subscribe,
        principal: Option<&Principal>,
    ) -> Result<(), String> {
        let authenticated = principal.and_then(|principal| principal.value.as_deref());
        if self.config.authenticate_frameworks && authenticated.is_none() {
            return Err(format!("Framework at {from} is not authenticated"));
        }
        match (call.framework_info.principal.as_deref(), authenticated) {
            (Some(claimed), Some(authenticated)) if claimed != authenticated => Err(format!(
                "Framework principal '{claimed}' does not match authenticated principal '{authenticated}'"
            )),
            (Some(_), Some(_)) | (None, _) | (_, None) => Ok(()),
        }
    }

    /// Without an id: a new framework, or a driver that repeats itself.
    fn subscribe_new(&mut self, from: &Pid, subscription: Subscription) {
        if let Some(id) = self.framework_pids.get(from).cloned() {
            info!(self, [id], "Framework {} already subscribed, resending acknowledgement", self.framework_name(&id));
            self.send_registered(&id);
            return;
        }
        self.add_new_framework(subscription, Connection::Pid(from.clone()));
    }

    /// With an id: recovered, reconnecting, or failing over.
    fn subscribe_again(&mut self, from: &Pid, id: &FrameworkId, mut subscription: Subscription, force: bool) {
        if let Some(other) = self.framework_pids.get(from)
            && other != id
        {
            let text = format!("Dropping SUBSCRIBE of framework {id}: framework {other} is connected at {from}");
            self.warn(text);
            return;
        }
        if self.framework(id).is_none() {
            self.recover_framework(&subscription.info);
        }
        let Some(framework) = self.framework(id).cloned() else { return };
        let warnings = validation::framework::preserve_immutable(&framework.info, &mut subscription.info);
        warnings.into_iter().for_each(|text| self.warn(text));
        if let Err(text) = self.validate_resubscription(&framework.info, &subscription.info) {
            info!(
                self,
                [subscription.info.id, (Field::Object, &subscription.info.name), self.refusal("SUBSCRIBE", &text)],
                "Refusing subscription of framework '{}' at {from}: {text}",
                subscription.info.name
            );
            self.note_refused_subscription(&subscription.info, &text);
            self.refuse(from, text);
            return;
        }
        if !framework.recovered() && framework.pid() != Some(from) && !force {
            error!(
                self,
                [id, self.refusal("SUBSCRIBE", "Framework failed over")],
                "Disallowing subscription attempt of framework {framework} because it is not expected from {from}"
            );
            self.refuse(from, "Framework failed over");
            return;
        }
        self.update_framework(id, subscription);
        let connection = Connection::Pid(from.clone());
        if framework.recovered() {
            self.connect_recovered(id, connection);
        } else if force {
            self.fail_over(id, connection);
        } else {
            self.reconnect_pid(id, connection);
        }
        self.record_subscription("Updating", id);
        self.send_framework_updates(id);
    }

    /// The same driver again: what it had been offered may have been lost on the way.
    fn reconnect_pid(&mut self, id: &FrameworkId, connection: Connection) {
        self.rescind_offers_of_framework(id);
        let wall = self.now.wall;
        if let Some(framework) = self.framework_mut(id) {
            framework.reregistered_time = wall;
        }
        self.connect(id, connection);
        self.activate_framework(id);
        let message = m::FrameworkReregisteredMessage {
            framework_id: id.to_proto(),
            master_info: self.config.info.clone(),
        };
        self.notify(id, FrameworkMessage::Reregistered(message));
    }

    /// Tells a driver, which aborts.
    pub(crate) fn refuse(&mut self, to: &Pid, message: impl Into<String>) {
        self.send(to, m::FrameworkErrorMessage { message: message.into() });
    }
}
