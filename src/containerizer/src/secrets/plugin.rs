//! The resolver that is a program: see `secret_resolver.proto`.

use std::time::Duration;

use bytes::Bytes;
use plugins::Plugin;
use plugins::v1::{ResolveSecretRequest, secret_resolver};
use proto::evolve::reinterpret;
use proto::mesos::secret::Reference;

use super::{Error, Requester};

/// For one reference.
const DEADLINE: Duration = Duration::from_secs(10);

pub(super) async fn read(
    plugin: &Plugin,
    reference: &Reference,
    requester: &Requester<'_>,
) -> Result<Bytes, Error> {
    let executor = requester.config.executor_info.as_ref();
    let request = ResolveSecretRequest {
        reference: reinterpret(reference),
        container_id: reinterpret(&requester.id.to_proto()),
        framework_id: executor
            .and_then(|info| info.framework_id.as_ref())
            .map(reinterpret),
        executor_id: executor.map(|info| reinterpret(&info.executor_id)),
        role: requester.role.clone(),
        user: requester.config.user.clone(),
    };
    Ok(plugin
        .call(secret_resolver::RESOLVE_SECRET, &request, DEADLINE)
        .await?
        .value)
}
