//! Who may do what to containers: those in an executor's are judged by whom that executor runs as.
//!
//! Upstream: the uses of `ObjectApprovers` in `Http::_launchContainer` and its kin; `LocalNestedContainerObjectApprover`.

use authorizer::{Action, executor_user};
use containerizer::ContainerId;
use guards::Guard;
use libprocess::http::Request;
use proto::mesos::slave::ContainerClass;

use super::Context;
use super::nested::{Order, executor_of};

/// Whom the executor around a container runs as.
pub(super) fn user_around(context: &Context, container: &ContainerId) -> Option<String> {
    let snapshot = context.handle.state();
    let executor = executor_of(&snapshot, container)?;
    let framework = snapshot.frameworks.get(&executor.framework)?;
    Some(executor_user(&executor.info, &framework.info).to_owned())
}

/// What an executor may do without any list: everything within its own container. `None` if it is not one who asks.
pub(super) fn within_own(request: &Request, container: &ContainerId) -> Option<bool> {
    let principal = request.principal.as_ref().filter(|principal| principal.value.is_none() && !principal.claims.is_empty())?;
    Some(container.parent.is_some() && principal.claims.get("cid") == Some(&container.root().value))
}

impl Context {
    /// Why an executor, known by its token, may not launch this: unless it is root, it stays in its own container, with its
    /// own user and those of its tasks.
    pub fn beyond_executor(&self, request: &Request, order: &Order) -> Option<String> {
        let own = within_own(request, &order.container).filter(|_| self.switch_user && Guard::ExecutorUser.is_on())?;
        let asking = ContainerId::top_level(request.principal.as_ref()?.claims.get("cid")?);
        let its_user = user_around(self, &asking);
        if its_user.as_deref() == Some("root") {
            return None;
        }
        if !own {
            return Some(Guard::ExecutorUser.refusal("An executor launches containers within its own alone"));
        }
        let user = order.command.as_ref()?.user.as_ref();
        let snapshot = self.handle.state();
        let mut tasks = executor_of(&snapshot, &asking).into_iter().flat_map(|executor| executor.launched_tasks.values());
        let known = user == its_user.as_ref() || tasks.any(|task| task.user.as_ref() == user);
        let user = user.filter(|_| !known)?;
        Some(Guard::ExecutorUser.refusal(format_args!("Neither the executor nor one of its tasks has the user '{user}'")))
    }

    /// Whether this may be done to the container: `nested` if it is in another one, `alone` if not.
    pub fn may_touch(&self, request: &Request, container: &ContainerId, nested: Action, alone: Action) -> bool {
        if self.authorizer.is_open() {
            return true;
        }
        if let Some(own) = within_own(request, container) {
            return own;
        }
        if container.parent.is_none() {
            return self.may(request, alone, None);
        }
        let user = user_around(self, container);
        self.may(request, nested, Some(user.as_deref().unwrap_or(&container.value)))
    }

    /// Whether a client may attach to the container, which belongs to an executor.
    pub fn may_attach(&self, request: &Request, container: &ContainerId, action: Action) -> bool {
        if action == Action::AttachContainerOutput
            && let Some(own) = within_own(request, container)
        {
            return own || self.authorizer.is_open();
        }
        self.authorizer.is_open() || self.may(request, action, user_around(self, container).as_deref())
    }

    /// Whether the container may be launched: in the one around it, and as its own user.
    pub fn may_launch(&self, request: &Request, order: &Order) -> bool {
        if self.authorizer.is_open() {
            return true;
        }
        if let Some(own) = within_own(request, &order.container) {
            return own;
        }
        if order.container.parent.is_none() {
            return self.may(request, Action::LaunchStandaloneContainer, None);
        }
        let (under, own) = if order.class == ContainerClass::Debug {
            (Action::LaunchNestedContainerSessionUnderParent, Action::LaunchNestedContainerSessionAsUser)
        } else {
            (Action::LaunchNestedContainerUnderParent, Action::LaunchNestedContainerAsUser)
        };
        let user = order.command.as_ref().and_then(|command| command.user.as_deref());
        match user_around(self, &order.container) {
            Some(parent) => self.may(request, under, Some(&parent)) && self.may(request, own, user),
            None => self.may(request, under, None),
        }
    }
}
