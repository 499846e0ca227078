//! Answers the core's requests to the authorizer plug-in.

use daemon::authorizer_plugin::{AuthorizerPlugin, Identity};
use master_core::{Event, Grant, Grantee};

use crate::shell::{Input, Inputs};

/// Bypasses the cache, because the core keeps the answer for its lifetime.
pub(crate) async fn fetch(plugin: AuthorizerPlugin, principal: Grantee, inputs: Inputs) {
    let identity = Identity {
        name: principal.name.clone(),
        claims: (*principal.claims).clone(),
    };
    let answer = plugin.fetch(&identity).await;
    let grant = answer.map(|answer| Grant {
        lifetime: answer.lifetime(),
        permissions: answer.permissions,
    });
    // This fails only when the master is ending.
    let _ = inputs
        .send(Input::Event(Event::PermissionsFetched { principal, grant }))
        .await;
}
