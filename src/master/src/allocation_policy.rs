//! `--allocator=MODULE`: asks a plug-in for the order of roles and frameworks. No allocation waits for it.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use daemon::modules::Named;
use master_core::{Event, Order, State};
use plugins::v1::order_request::{Framework, Role};
use plugins::v1::order_response::Tier;
use plugins::v1::{OrderRequest, OrderResponse, allocation_policy};
use plugins::{Error, Plugin};
use proto::evolve::reinterpret;
use resources::ResourceQuantities;
use tokio::sync::Notify;

use crate::flags::AllocationFlags;
use crate::shell::{Handle, Input};
use crate::views::roles::known_roles;

const DEADLINE: Duration = Duration::from_secs(1);

/// The pause between two calls while no framework changes.
const INTERVAL: Duration = Duration::from_secs(1);

/// The shortest pause, however many frameworks change.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// What is wrong with `--allocator`.
pub(crate) fn error(flags: &AllocationFlags, modules: &Named) -> Option<String> {
    let name = flags
        .policy_module()
        .filter(|name| !modules.programs.contains_key(*name))?;
    Some(format!(
        "Failed to create allocator '{name}': Module '{name}' unknown. Use 'hierarchical', or an allocation policy whose program \
         is named in --modules"
    ))
}

/// Keeps the core's order up to date. `changed` is notified when a framework subscribes or changes.
pub(crate) async fn follow(plugin: Plugin, handle: Handle, changed: Arc<Notify>) {
    // Why the last call failed. Only changes are logged.
    let mut last_failure = None;
    loop {
        handle.catch_up().await;
        let state = handle.state();
        if state.is_leading() {
            let Ok(request) = tokio::task::spawn_blocking(move || request(&state)).await else {
                return;
            };
            let order = ask(&plugin, &request).await;
            let failure = Some(order.as_ref().err().map(Error::kind));
            match &order {
                _ if failure == last_failure => {}
                Ok(_) => tracing::info!("Allocating in the order of plug-in '{}'", plugin.name()),
                Err(error) => tracing::warn!(
                    "Allocating by fair share until the allocation policy answers: {error}"
                ),
            }
            last_failure = failure;
            let event = Event::AllocationOrder(Box::new(order.unwrap_or_default()));
            if handle.inputs().send(Input::Event(event)).await.is_err() {
                return;
            }
        }
        tokio::time::sleep(MIN_INTERVAL).await;
        let _ = tokio::time::timeout(INTERVAL - MIN_INTERVAL, changed.notified()).await;
    }
}

/// Makes one call, and checks the response.
pub async fn ask(plugin: &Plugin, request: &OrderRequest) -> Result<Order, Error> {
    let response = plugin
        .call(allocation_policy::ORDER, request, DEADLINE)
        .await?;
    order(request, &response).map_err(|why| plugin.invalid(why))
}

fn request(state: &State) -> OrderRequest {
    let scalars = |amounts: &ResourceQuantities| {
        amounts
            .to_proto()
            .into_iter()
            .map(|(name, amount)| (name, reinterpret(&amount)))
            .collect()
    };
    let roles = known_roles(state)
        .into_iter()
        .filter(|(_, role)| !role.frameworks.is_empty());
    let roles = roles.map(|(name, role)| Role {
        name,
        weight: role.weight,
        allocated: scalars(&role.allocated),
        offered: scalars(&role.offered),
    });
    let frameworks = state.frameworks.values().map(|framework| Framework {
        info: reinterpret(&*framework.info),
        active: framework.active,
        suppressed_roles: framework.suppressed_roles.iter().cloned().collect(),
        allocated: scalars(&framework.total_used_resources.scalar_quantities()),
        offered: scalars(&framework.total_offered_resources.scalar_quantities()),
    });
    let total = state
        .agents
        .values()
        .fold(ResourceQuantities::new(), |sum, agent| {
            sum + &agent.total_resources.scalar_quantities()
        });
    OrderRequest {
        roles: roles.collect(),
        frameworks: frameworks.collect(),
        total: scalars(&total),
        quotas: state.quota_configs.iter().map(reinterpret).collect(),
    }
}

/// An answer lists a name that is not in the request, or lists one twice.
#[derive(Debug, thiserror::Error)]
#[error("{kind} '{name}' is not in the request, or is listed twice")]
struct InvalidMember {
    kind: &'static str,
    name: String,
}

fn order(request: &OrderRequest, response: &OrderResponse) -> Result<Order, InvalidMember> {
    let roles = request.roles.iter().map(|role| role.name.as_str());
    let frameworks = request
        .frameworks
        .iter()
        .filter_map(|framework| Some(framework.info.id.as_ref()?.value.as_str()));
    Ok(Order {
        roles: tiers("role", &response.roles, roles.collect())?,
        frameworks: tiers("framework", &response.frameworks, frameworks.collect())?,
    })
}

fn tiers<'a, T: From<&'a str>>(
    kind: &'static str,
    tiers: &'a [Tier],
    mut unlisted: HashSet<&str>,
) -> Result<Vec<Vec<T>>, InvalidMember> {
    let mut member = |name: &'a String| match unlisted.remove(name.as_str()) {
        true => Ok(T::from(name)),
        false => Err(InvalidMember {
            kind,
            name: name.clone(),
        }),
    };
    let filled = tiers.iter().filter(|tier| !tier.members.is_empty());
    filled
        .map(|tier| tier.members.iter().map(&mut member).collect())
        .collect()
}
