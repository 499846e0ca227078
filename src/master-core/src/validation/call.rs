//! Calls of schedulers (upstream: src/master/validation.cpp `scheduler::call::validate`).

use ::validation::call::{kind, present};
use ::validation::{part, uuid};
use proto::mesos::scheduler::{Call, call};

use crate::ids::{FrameworkId, Principal};

/// A call that has passed [`check`].
#[derive(Debug)]
pub enum SchedulerCall {
    Subscribe(Box<call::Subscribe>),
    /// Any other call names a framework that has subscribed.
    Of(FrameworkId, FrameworkCall),
}

/// What a subscribed framework asks for.
#[derive(Debug)]
pub enum FrameworkCall {
    Unknown,
    Teardown,
    Accept(call::Accept),
    Decline(call::Decline),
    AcceptInverseOffers(call::AcceptInverseOffers),
    DeclineInverseOffers(call::DeclineInverseOffers),
    Revive(call::Revive),
    Suppress(call::Suppress),
    Kill(call::Kill),
    Shutdown(call::Shutdown),
    Acknowledge(call::Acknowledge),
    AcknowledgeOperationStatus(call::AcknowledgeOperationStatus),
    Reconcile(call::Reconcile),
    ReconcileOperations(call::ReconcileOperations),
    Message(call::Message),
    Request,
    UpdateFramework(Box<call::UpdateFramework>),
}

/// The call, if it is complete and speaks for who sent it. The error follows
/// `Failed to validate scheduler::Call: ` over HTTP.
pub fn check(call: Call, principal: Option<&Principal>) -> Result<SchedulerCall, String> {
    use FrameworkCall as Asked;
    use call::Type;
    let id = id_text(call.framework_id.as_ref());
    let asked = match kind(call.r#type)? {
        Type::Subscribe => return subscription(id, part!(call.subscribe)?, principal),
        Type::Unknown => Ok(Asked::Unknown),
        Type::Teardown => Ok(Asked::Teardown),
        Type::Accept => part!(call.accept).map(Asked::Accept),
        Type::Decline => part!(call.decline).map(Asked::Decline),
        Type::AcceptInverseOffers => part!(call.accept_inverse_offers).map(Asked::AcceptInverseOffers),
        Type::DeclineInverseOffers => part!(call.decline_inverse_offers).map(Asked::DeclineInverseOffers),
        Type::Revive => Ok(Asked::Revive(call.revive.unwrap_or_default())),
        Type::Suppress => Ok(Asked::Suppress(call.suppress.unwrap_or_default())),
        Type::Kill => part!(call.kill).map(Asked::Kill),
        Type::Shutdown => part!(call.shutdown).map(Asked::Shutdown),
        Type::Acknowledge => part!(call.acknowledge).and_then(|part| uuid::validate(&part.uuid).map(|()| Asked::Acknowledge(part))),
        Type::AcknowledgeOperationStatus => part!(call.acknowledge_operation_status).and_then(|part| {
            uuid::validate(&part.uuid)?;
            present(part.slave_id.as_ref(), "agent_id")?;
            Ok(Asked::AcknowledgeOperationStatus(part))
        }),
        Type::Reconcile => part!(call.reconcile).map(Asked::Reconcile),
        Type::ReconcileOperations => part!(call.reconcile_operations).map(Asked::ReconcileOperations),
        Type::Message => part!(call.message).map(Asked::Message),
        Type::Request => part!(call.request).map(|_| Asked::Request),
        Type::UpdateFramework => part!(call.update_framework).and_then(|part| {
            if id != id_text(part.framework_info.id.as_ref()) {
                return Err("'framework_id' differs from 'update_framework.framework_info.id'".into());
            }
            Ok(Asked::UpdateFramework(Box::new(part)))
        }),
    };
    // A missing id is named before a missing part.
    Ok(SchedulerCall::Of((&part!(call.framework_id)?).into(), asked?))
}

fn subscription(id: &str, subscribe: call::Subscribe, principal: Option<&Principal>) -> Result<SchedulerCall, String> {
    let info = &subscribe.framework_info;
    if id_text(info.id.as_ref()) != id {
        return Err("'framework_id' differs from 'subscribe.framework_info.id'".into());
    }
    if let (Some(claimed), Some(name)) = (&info.principal, principal.and_then(|principal| principal.value.as_ref()))
        && claimed != name
    {
        return Err(format!(
            "Authenticated principal '{name}' does not match principal '{claimed}' set in `FrameworkInfo`"
        ));
    }
    Ok(SchedulerCall::Subscribe(Box::new(subscribe)))
}

/// An unset id equals an empty one.
fn id_text(id: Option<&proto::mesos::FrameworkId>) -> &str {
    id.map_or("", |id| &id.value)
}
