//! Calls of schedulers, one per file. Both transports come together here: over HTTP each call gets an
//! answer, over libprocess a wrong one is dropped (upstream: src/master/http.cpp `Http::scheduler`,
//! src/master/master.cpp `receive`).

mod accept;
mod acknowledge;
mod decline;
mod inverse_offers;
mod kill;
mod launch;
mod launch_group;
mod legacy;
mod message;
mod operations;
mod reconcile;
mod request;
mod shutdown;
mod suppress;

pub(crate) use accept::{Budget, allocate, complete_launch, tasks_of};

use proto::mesos::allocator::inverse_offer_status::Status;
use proto::mesos::scheduler::{Call, call};
use record::{info, warning};

use crate::event::NewStream;
use crate::ids::{FrameworkId, Pid, Principal, RequestId};
use crate::master::Master;
use crate::validation::call::{FrameworkCall, SchedulerCall, check};
use crate::waiting::HttpCall;

impl Master {
    /// A call over HTTP.
    pub(crate) fn http_call(&mut self, HttpCall { client, request, call, stream_id, stream, principal }: HttpCall) {
        self.caller = Some((principal.clone(), client));
        self.scheduler_call(request, *call, stream_id, stream, principal.as_ref());
        self.caller = None;
    }

    fn scheduler_call(
        &mut self,
        request: RequestId,
        call: Call,
        stream_id: Option<String>,
        stream: Option<NewStream>,
        principal: Option<&Principal>,
    ) {
        if !self.state.is_leading() {
            self.respond(request, 503, "Master has not finished recovery");
            return;
        }
        let kind = call.r#type();
        let (status, body) = match (check(call, principal), stream) {
            (Err(text), _) => {
                self.count_invalid_call(kind);
                (400, format!("Failed to validate scheduler::Call: {text}"))
            }
            (Ok(SchedulerCall::Subscribe(_)), _) if stream_id.is_some() => {
                (400, "Subscribe calls should not include the 'Mesos-Stream-Id' header".into())
            }
            (Ok(SchedulerCall::Subscribe(_)), None) => (500, "SUBSCRIBE without a stream".into()),
            (Ok(SchedulerCall::Subscribe(mut subscribe)), Some(stream)) => {
                let name = principal.and_then(|principal| principal.value.clone());
                if subscribe.framework_info.principal.is_none() && name.is_some() {
                    self.warn("Framework has no principal: it gets the authenticated one".into());
                    subscribe.framework_info.principal = name;
                }
                return self.subscribe_http(request, *subscribe, stream);
            }
            (Ok(SchedulerCall::Of(id, call)), _) => match self.check_http_call(&id, kind, stream_id.as_deref(), principal) {
                Ok(()) => self.perform(&id, call),
                Err(refusal) => refusal,
            },
        };
        self.respond(request, status, body);
    }

    /// Whether the framework may call over this connection.
    fn check_http_call(
        &mut self,
        id: &FrameworkId,
        kind: call::Type,
        stream_id: Option<&str>,
        principal: Option<&Principal>,
    ) -> Result<(), (u16, String)> {
        let Some(framework) = self.framework(id).cloned() else {
            return Err((400, "Framework cannot be found".into()));
        };
        self.state.counters.framework(id).call(kind);
        let owner = framework.info.principal();
        if let Some(name) = principal.and_then(|principal| principal.value.as_deref())
            && name != owner
        {
            return Err((
                400,
                format!(
                    "Authenticated principal '{name}' does not match principal '{owner}' set in `FrameworkInfo`"
                ),
            ));
        }
        if !framework.connected() {
            return Err((403, "Framework is not subscribed".into()));
        }
        let Some(http) = framework.http() else {
            return Err((403, "Framework is not connected via HTTP".into()));
        };
        match stream_id {
            None => Err((400, "All non-subscribe calls should include the 'Mesos-Stream-Id' header".into())),
            Some(stream_id) if stream_id != http.stream_id => Err((
                400,
                format!(
                    "The stream ID '{stream_id}' included in this request didn't match the stream ID \
                     currently associated with framework ID {id}"
                ),
            )),
            Some(_) => Ok(()),
        }
    }

    /// A call from a driver.
    pub(crate) fn driver_call(&mut self, from: &Pid, call: Call, principal: Option<&Principal>) {
        let (kind, named) = (call.r#type(), call.framework_id.clone().unwrap_or_default());
        let done = check(call, None).inspect_err(|_| self.count_invalid_call(kind)).and_then(|call| match call {
            SchedulerCall::Subscribe(subscribe) => {
                self.subscribe_pid(from, *subscribe, principal);
                Ok(())
            }
            SchedulerCall::Of(id, call) => self.perform_for_driver(from, &id, kind, call),
        });
        if let Err(why) = done {
            warning!(
                self,
                [named, self.refusal(kind.as_str_name(), &why)],
                "Dropping {} call from framework {} at {from}: {why}",
                kind.as_str_name(),
                named.value
            );
        }
    }

    /// Where drivers differ from HTTP. The error is why the call is dropped.
    fn perform_for_driver(&mut self, from: &Pid, id: &FrameworkId, kind: call::Type, call: FrameworkCall) -> Result<(), String> {
        let framework = self.framework(id).ok_or("Framework cannot be found")?;
        if framework.pid() != Some(from) {
            return Err("Call is not from registered framework".into());
        }
        let connected = framework.connected();
        self.state.counters.framework(id).call(kind);
        if !connected {
            info!(
                self,
                [id, self.refusal(kind.as_str_name(), "disconnected")],
                "Refusing {} call from framework {}: Framework disconnected",
                kind.as_str_name(),
                self.framework_name(id)
            );
            self.refuse(from, "Framework disconnected");
            return Ok(());
        }
        match call {
            FrameworkCall::Teardown => self.teardown(id),
            FrameworkCall::UpdateFramework(update) => self.update_framework_pid(from, id, *update),
            FrameworkCall::Unknown | FrameworkCall::AcknowledgeOperationStatus(_) | FrameworkCall::ReconcileOperations(_) => {
                return Err(format!("'{}' is not supported by the v0 API", kind.as_str_name()));
            }
            call => drop(self.perform(id, call)),
        }
        Ok(())
    }

    /// Performs a call that may be performed. Returns status and body for HTTP.
    fn perform(&mut self, id: &FrameworkId, call: FrameworkCall) -> (u16, String) {
        match call {
            FrameworkCall::Unknown => return (501, "501 Not Implemented.".into()),
            FrameworkCall::Teardown => self.remove_on_request(id),
            FrameworkCall::Accept(call) if self.cannot_authorize(id, &call) => {
                self.accept(id, call);
                return (503, crate::permissions::UNAVAILABLE.into());
            }
            FrameworkCall::Accept(call) => self.accept(id, call),
            FrameworkCall::Decline(call) => self.decline(id, &call),
            FrameworkCall::AcceptInverseOffers(call) => self.answer_inverse_offers(id, &call.inverse_offer_ids, Status::Accept, call.filters),
            FrameworkCall::DeclineInverseOffers(call) => self.answer_inverse_offers(id, &call.inverse_offer_ids, Status::Decline, call.filters),
            FrameworkCall::Revive(call) => self.revive(id, &call.roles),
            FrameworkCall::Suppress(call) => self.suppress(id, &call.roles),
            FrameworkCall::Kill(call) => self.kill(id, &call),
            FrameworkCall::Shutdown(call) => self.shutdown_executor(id, &call),
            FrameworkCall::Acknowledge(call) => self.acknowledge(id, call),
            FrameworkCall::AcknowledgeOperationStatus(call) => self.acknowledge_operation_status(id, &call),
            FrameworkCall::Reconcile(call) => self.reconcile(id, &call.tasks),
            FrameworkCall::ReconcileOperations(call) => self.reconcile_operations(id, call),
            FrameworkCall::Message(call) => self.message_to_executor(id, call),
            FrameworkCall::Request => self.request_resources(id),
            FrameworkCall::UpdateFramework(call) => return self.update_framework_call(id, *call).err().unwrap_or((200, String::new())),
        }
        (202, String::new())
    }

    /// Upstream has such counters for acknowledgements and messages only.
    fn count_invalid_call(&mut self, kind: call::Type) {
        let counters = &mut self.state.counters;
        counters.invalid_status_update_acknowledgements += u64::from(kind == call::Type::Acknowledge);
        counters.invalid_operation_status_update_acknowledgements += u64::from(kind == call::Type::AcknowledgeOperationStatus);
        counters.invalid_framework_to_executor_messages += u64::from(kind == call::Type::Message);
    }
}
