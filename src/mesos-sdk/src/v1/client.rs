//! The calls of a subscribed framework.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hyper::header::HeaderValue;
use tokio::sync::{Mutex, Notify, watch};

use super::connection::{Connection, Connector, is_deferred, outcome, retry_after};
use super::masters::Endpoint;
use super::types::offer::{Operation, operation};
use super::types::scheduler::Call;
use super::types::scheduler::call::{self, Type};
use super::types::{
    AgentId, ExecutorId, Filters, OfferId, OperationStatus, TaskId, TaskInfo, TaskStatus,
};
use super::{Error, disconnected};

/// Pauses before a call that a proxy has deferred is sent again.
const RETRY_PAUSES_MS: [u64; 7] = [100, 500, 1000, 2000, 5000, 10_000, 15_000];

/// What the clients and the task of their subscription share.
pub(super) struct Shared {
    pub connector: Connector,
    /// Held for the length of a call, which keeps calls in order.
    pub state: Mutex<State>,
    pub torn_down: AtomicBool,
    /// Set while subscribed.
    pub link: watch::Sender<Option<Arc<Link>>>,
}

/// Where the calls of one subscription go.
pub(super) struct Link {
    pub endpoint: Endpoint,
    pub stream_id: HeaderValue,
    /// Ends the subscription: an offer whose answer was lost would otherwise be held for ever.
    pub call_failed: Arc<Notify>,
}

pub(super) struct State {
    /// The next SUBSCRIBE.
    pub wanted: call::Subscribe,
    /// Roles whose latest SUPPRESS or REVIVE may not have reached the master.
    pub unconfirmed_roles: BTreeSet<String>,
    /// Idle between two calls.
    pub connection: Option<Connection>,
}

impl State {
    /// Keeps what a call changes, so that the next SUBSCRIBE does not undo it. An UPDATE_FRAMEWORK counts only if it
    /// was `accepted`: an invalid one would make every later SUBSCRIBE fail.
    fn remember(&mut self, call: Call, accepted: bool) {
        match (call.r#type(), call.update_framework) {
            (Type::Suppress, _) => {
                self.set_suppressed(call.suppress.unwrap_or_default().roles, true, accepted)
            }
            (Type::Revive, _) => {
                self.set_suppressed(call.revive.unwrap_or_default().roles, false, accepted)
            }
            (Type::UpdateFramework, Some(update)) if accepted => {
                self.unconfirmed_roles.clear();
                self.wanted = call::Subscribe {
                    framework_info: update.framework_info,
                    suppressed_roles: update.suppressed_roles,
                    offer_constraints: update.offer_constraints,
                };
            }
            _ => {}
        }
    }

    fn set_suppressed(&mut self, roles: Vec<String>, suppressed: bool, accepted: bool) {
        use super::types::framework_info::capability::Type::MultiRole;
        let info = &self.wanted.framework_info;
        #[allow(deprecated, reason = "the one role of a framework without MULTI_ROLE")]
        let own = if info
            .capabilities
            .iter()
            .any(|one| one.r#type() == MultiRole)
        {
            info.roles.clone()
        } else {
            vec![info.role().to_owned()]
        };
        // The master drops a call that names any other role.
        if roles.iter().all(|role| own.contains(role)) {
            let roles = if roles.is_empty() { own } else { roles };
            self.wanted
                .suppressed_roles
                .retain(|role| !roles.contains(role));
            if !accepted {
                self.unconfirmed_roles.extend(roles.clone());
            }
            if suppressed {
                self.wanted.suppressed_roles.extend(roles);
            }
        }
    }
}

/// Sends calls, one after the other. Clones belong to the same subscription.
///
/// `Ok` means that the master has taken the call. What comes of it is told by events.
#[derive(Clone)]
pub struct Client(pub(super) Arc<Shared>);

fn of_type(kind: Type) -> Call {
    Call {
        r#type: Some(kind.into()),
        ..Call::default()
    }
}

fn suppress_call(roles: Vec<String>) -> Call {
    Call {
        suppress: Some(call::Suppress { roles }),
        ..of_type(Type::Suppress)
    }
}

fn revive_call(roles: Vec<String>) -> Call {
    Call {
        revive: Some(call::Revive { roles }),
        ..of_type(Type::Revive)
    }
}

impl Client {
    /// Sends any call but SUBSCRIBE. The framework's id is filled in.
    pub async fn call(&self, mut call: Call) -> Result<(), Error> {
        let mut state = self.0.state.lock().await;
        let mut links = self.0.link.subscribe();
        let Some(link) = links.borrow_and_update().clone() else {
            state.remember(call, false);
            return Err(disconnected("not subscribed"));
        };
        call.framework_id = state.wanted.framework_info.id.clone();
        if let Some(update) = &mut call.update_framework {
            update.framework_info.id = call.framework_id.clone();
        }
        let result = tokio::select! {
            result = self.post(&mut state.connection, &link, &call) => result,
            // TEARDOWN ends the stream before it is answered.
            _ = links.changed(), if call.r#type() != Type::Teardown => Err(disconnected("the subscription broke")),
        };
        match &result {
            Ok(()) if call.r#type() == Type::Teardown => {
                self.0.torn_down.store(true, Ordering::SeqCst)
            }
            Ok(()) => state.remember(call, true),
            Err(Error::Disconnected(_)) => {
                state.remember(call, false);
                link.call_failed.notify_one();
            }
            Err(_) => {}
        }
        result
    }

    /// Repeats the SUPPRESS and REVIVE calls of an outage. SUBSCRIBE does not replace them: it may have been sent
    /// before them, and it does not always clear filters.
    pub(super) async fn confirm_roles(&self, state: &mut State, link: &Link) -> Result<(), Error> {
        let (suppressed, revived): (Vec<_>, Vec<_>) = state
            .unconfirmed_roles
            .iter()
            .cloned()
            .partition(|role| state.wanted.suppressed_roles.contains(role));
        let calls = [
            (!suppressed.is_empty()).then(|| suppress_call(suppressed)),
            (!revived.is_empty()).then(|| revive_call(revived)),
        ];
        for mut call in calls.into_iter().flatten() {
            call.framework_id = state.wanted.framework_info.id.clone();
            // A refusal has no caller to go to, and must not end the subscription.
            if let lost @ Err(Error::Disconnected(_)) =
                self.post(&mut state.connection, link, &call).await
            {
                return lost;
            }
        }
        state.unconfirmed_roles.clear();
        Ok(())
    }

    async fn post(
        &self,
        idle: &mut Option<Connection>,
        link: &Link,
        call: &Call,
    ) -> Result<(), Error> {
        let connector = &self.0.connector;
        let mut pauses = RETRY_PAUSES_MS.into_iter().map(Duration::from_millis);
        loop {
            // Proxies close connections that are idle.
            let mut connection = if let Some(mut kept) = idle.take()
                && kept.ready().await.is_ok()
            {
                kept
            } else {
                connector.connect(&link.endpoint).await?
            };
            let response = connector
                .post(&mut connection, &link.endpoint, Some(&link.stream_id), call)
                .await?;
            if is_deferred(response.status())
                && let Some(pause) = pauses.next()
            {
                tokio::time::sleep(pause.max(retry_after(&response))).await;
                continue;
            }
            outcome(response).await?;
            *idle = Some(connection);
            return Ok(());
        }
    }

    /// Launches tasks on offers of one agent; see [`Client::accept`].
    pub async fn launch(
        &self,
        offer_ids: Vec<OfferId>,
        task_infos: Vec<TaskInfo>,
        filters: Filters,
    ) -> Result<(), Error> {
        let operation = Operation {
            r#type: Some(operation::Type::Launch.into()),
            launch: Some(operation::Launch { task_infos }),
            ..Operation::default()
        };
        self.accept(offer_ids, vec![operation], filters).await
    }

    /// Performs operations on offers of one agent, and declines the rest of them under `filters`.
    pub async fn accept(
        &self,
        offer_ids: Vec<OfferId>,
        operations: Vec<Operation>,
        filters: Filters,
    ) -> Result<(), Error> {
        let accept = Some(call::Accept {
            offer_ids,
            operations,
            filters: Some(filters),
        });
        self.call(Call {
            accept,
            ..of_type(Type::Accept)
        })
        .await
    }

    /// Gives offers back. By default their resources are not offered to this framework for 5 s.
    pub async fn decline(&self, offer_ids: Vec<OfferId>, filters: Filters) -> Result<(), Error> {
        let decline = Some(call::Decline {
            offer_ids,
            filters: Some(filters),
        });
        self.call(Call {
            decline,
            ..of_type(Type::Decline)
        })
        .await
    }

    /// Acknowledges the status of a task, if it needs that.
    pub async fn acknowledge(&self, status: &TaskStatus) -> Result<(), Error> {
        let (Some(uuid), Some(agent_id)) = (status.uuid.clone(), status.agent_id.clone()) else {
            return Ok(());
        };
        let acknowledge = Some(call::Acknowledge {
            agent_id,
            task_id: status.task_id.clone(),
            uuid,
        });
        self.call(Call {
            acknowledge,
            ..of_type(Type::Acknowledge)
        })
        .await
    }

    /// Acknowledges the status of an operation, if it needs that.
    pub async fn acknowledge_operation(&self, status: &OperationStatus) -> Result<(), Error> {
        let (Some(uuid), Some(operation_id)) = (status.uuid.clone(), status.operation_id.clone())
        else {
            return Ok(());
        };
        let acknowledge_operation_status = Some(call::AcknowledgeOperationStatus {
            agent_id: status.agent_id.clone(),
            resource_provider_id: status.resource_provider_id.clone(),
            uuid: uuid.value,
            operation_id,
        });
        self.call(Call {
            acknowledge_operation_status,
            ..of_type(Type::AcknowledgeOperationStatus)
        })
        .await
    }

    /// Asks for the end of a task. Repeat it until a terminal update comes.
    pub async fn kill(&self, task_id: TaskId, agent_id: Option<AgentId>) -> Result<(), Error> {
        let kill = Some(call::Kill {
            task_id,
            agent_id,
            kill_policy: None,
        });
        self.call(Call {
            kill,
            ..of_type(Type::Kill)
        })
        .await
    }

    /// Asks for an update of these tasks; of all that the master knows, if none is named.
    pub async fn reconcile(&self, tasks: Vec<call::reconcile::Task>) -> Result<(), Error> {
        let reconcile = Some(call::Reconcile { tasks });
        self.call(Call {
            reconcile,
            ..of_type(Type::Reconcile)
        })
        .await
    }

    /// Stops offers to these roles; to all, if none is named. It holds for later subscriptions, too.
    ///
    /// After [`Error::Disconnected`] it takes effect with the next subscription.
    pub async fn suppress(&self, roles: Vec<String>) -> Result<(), Error> {
        self.call(suppress_call(roles)).await
    }

    /// Undoes [`Client::suppress`] and clears filters.
    ///
    /// After [`Error::Disconnected`] it takes effect with the next subscription.
    pub async fn revive(&self, roles: Vec<String>) -> Result<(), Error> {
        self.call(revive_call(roles)).await
    }

    /// Sends data to an executor, at most once.
    pub async fn message(
        &self,
        agent_id: AgentId,
        executor_id: ExecutorId,
        data: Bytes,
    ) -> Result<(), Error> {
        let message = Some(call::Message {
            agent_id,
            executor_id,
            data,
        });
        self.call(Call {
            message,
            ..of_type(Type::Message)
        })
        .await
    }

    /// Removes the framework and kills its tasks. Its events end.
    pub async fn teardown(&self) -> Result<(), Error> {
        self.call(of_type(Type::Teardown)).await
    }
}
