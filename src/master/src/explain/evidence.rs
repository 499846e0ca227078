//! The facts behind a cause: amounts, names and times, as far as the caller may view them.

use std::sync::Arc;

use master_core::explain::{
    Cause, Explainer, Mismatch, Question, Reason, ResourceCapability, Rival,
};
use master_core::ids::FrameworkId;
use master_core::state::{Agent, Framework};
use master_core::{Resources, WallTime};
use resources::{Resource, ResourceQuantities};
use serde::Serialize;

use super::Rights;
use crate::doctor::report::span;

/// Roles that one line names.
const MOST_NAMES: usize = 5;

/// Times are seconds since 1970.
#[derive(Default, Serialize)]
pub(super) struct Evidence {
    #[serde(skip_serializing_if = "String::is_empty")]
    detail: String,
    /// Who holds the offer, or is served first.
    #[serde(skip_serializing_if = "Option::is_none")]
    framework_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<f64>,
}

fn text(detail: impl Into<String>) -> Evidence {
    Evidence {
        detail: detail.into(),
        ..Evidence::default()
    }
}

/// The unmet guarantees that lack something of what is withheld.
pub(super) fn guarantees_behind<'a>(
    withheld: &'a ResourceQuantities,
    unmet: &'a [(Arc<str>, ResourceQuantities)],
) -> impl Iterator<Item = &'a (Arc<str>, ResourceQuantities)> {
    let is_withheld = |name: &str| !withheld.get(name).is_zero();
    unmet
        .iter()
        .filter(move |(_, lacking)| lacking.iter().any(|(name, _)| is_withheld(name.as_str())))
}

fn list(mut items: impl Iterator<Item = String>) -> String {
    let shown = items
        .by_ref()
        .take(MOST_NAMES)
        .collect::<Vec<_>>()
        .join(", ");
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Amounts by name, as they count for a question: without volumes and revocable resources.
fn amounts(resources: &Resources) -> String {
    let ordinary =
        resources.filter(|resource| !resource.is_revocable() && !resource.is_persistent_volume());
    let others = ordinary
        .filter(|resource| resource.as_scalar().is_none())
        .map(Resource::to_unreserved);
    match ordinary.create_stripped_scalar_quantity() + others {
        all if all.is_empty() => "nothing".to_owned(),
        all => all.to_string(),
    }
}

/// Describes the causes for one framework to one caller.
pub(super) struct Witness<'a> {
    pub(super) explainer: &'a Explainer,
    pub(super) rights: &'a Rights,
    pub(super) framework: &'a Framework,
}

impl Witness<'_> {
    /// Orders the agents of a group: the oldest offers first, and the filters that end soonest.
    pub(super) fn rank(&self, cause: &Cause) -> u128 {
        match cause {
            Cause::Allocator(Reason::Offered { offer } | Reason::OfferedElsewhere { offer }) => {
                let holder = self
                    .explainer
                    .offer(*offer)
                    .and_then(|offer| self.visible(&offer.framework_id));
                holder.map_or(u128::MAX, |_| *offer as u128)
            }
            Cause::Allocator(Reason::Filtered { until }) => until.as_nanos(),
            _ => 0,
        }
    }

    /// `place` is absent for a cause that applies to all agents.
    pub(super) fn evidence(
        &self,
        cause: &Cause,
        place: Option<(&Question<'_>, Option<&Agent>)>,
    ) -> Evidence {
        match (cause, place) {
            (
                Cause::LeaderRecovering {
                    missing_agents,
                    until,
                },
                _,
            ) => Evidence {
                until: Some(until.as_secs_f64()),
                ..text(format!(
                    "waiting for {missing_agents} more, for at most {}",
                    self.time_to(*until)
                ))
            },
            (Cause::Disconnected, _) if self.framework.recovered() => {
                text("it has not subscribed since this master was elected")
            }
            (Cause::AgentDisconnected, Some((_, None))) => text("not registered"),
            (Cause::Allocator(reason), Some((question, Some(agent)))) => {
                self.on_agent(reason, question, agent)
            }
            _ => Evidence::default(),
        }
    }

    fn on_agent(&self, reason: &Reason, question: &Question<'_>, agent: &Agent) -> Evidence {
        match reason {
            Reason::Mismatch(Mismatch::Gpus) => text("GPU_RESOURCES, because the agent has GPUs"),
            Reason::Mismatch(Mismatch::MultiRole) => text("MULTI_ROLE"),
            Reason::Mismatch(Mismatch::HierarchicalRole) => text("HIERARCHICAL_ROLE"),
            Reason::Mismatch(Mismatch::Region) => {
                let domain = agent.info.domain().and_then(|domain| domain.fault_domain);
                text(
                    domain
                        .map(|domain| format!("region {}", domain.region.name))
                        .unwrap_or_default(),
                )
            }
            Reason::Capability(ResourceCapability::Shared) => text("SHARED_RESOURCES"),
            Reason::Capability(ResourceCapability::Revocable) => text("REVOCABLE_RESOURCES"),
            Reason::Capability(ResourceCapability::Refinement) => text("RESERVATION_REFINEMENT"),
            Reason::TooSmall {
                total,
                below_minimum,
            } => text(format!(
                "has {}{}",
                amounts(total),
                self.minimum(question, *below_minimum)
            )),
            Reason::InUse {
                unused,
                below_minimum,
            } => text(format!(
                "{} unused{}",
                amounts(unused),
                self.minimum(question, *below_minimum)
            )),
            Reason::Reserved { roles } => text(format!(
                "reserved for {}",
                list(roles.iter().map(ToString::to_string))
            )),
            Reason::QuotaLimit { limits, consumed } if consumed.is_empty() => {
                text(format!("limit {limits}"))
            }
            Reason::QuotaLimit { limits, consumed } => {
                text(format!("limit {limits}, consumed {consumed}"))
            }
            Reason::Headroom { withheld, unmet } => {
                let shown = guarantees_behind(withheld, unmet)
                    .filter(|(role, _)| self.rights.sees_quota(role));
                text(list(shown.map(|(role, lacking)| {
                    format!("role {role} lacks {lacking}")
                })))
            }
            Reason::Filtered { until } => {
                let until = self.explainer.wall_time(*until);
                Evidence {
                    until: Some(until.as_secs_f64()),
                    ..text(format!("expires in {}", self.time_to(until)))
                }
            }
            Reason::Offered { offer } | Reason::OfferedElsewhere { offer } => self.offer(*offer),
            Reason::Behind(rival) => self.rival(rival),
            Reason::Mismatch(Mismatch::Constraint)
            | Reason::Inactive
            | Reason::Suppressed
            | Reason::AgentDeactivated
            | Reason::NotWhitelisted
            | Reason::Due => Evidence::default(),
        }
    }

    fn time_to(&self, time: WallTime) -> String {
        span(time.as_secs_f64() - self.explainer.now.wall.as_secs_f64())
    }

    fn minimum(&self, question: &Question<'_>, is_below: bool) -> String {
        if !is_below {
            return String::new();
        }
        if !self.rights.viewer.flags {
            return ", less than the smallest offer".to_owned();
        }
        let minima: Vec<_> = question.minima().iter().map(ToString::to_string).collect();
        format!(
            ", but an offer needs {} (min_allocatable_resources)",
            minima.join(" or ")
        )
    }

    fn visible(&self, id: &FrameworkId) -> Option<&Framework> {
        let framework = self.explainer.state.frameworks.get(id)?;
        self.rights
            .viewer
            .sees_framework(&framework.info)
            .then_some(framework)
    }

    fn name(&self, framework: &Framework) -> String {
        if framework.id == self.framework.id {
            return "this framework".to_owned();
        }
        format!("{} ({})", framework.info.name, framework.id)
    }

    fn offer(&self, position: usize) -> Evidence {
        let found = self
            .explainer
            .offer(position)
            .and_then(|offer| Some((offer, self.visible(&offer.framework_id)?)));
        let Some((offer, holder)) = found else {
            return text("held by a framework that you may not view");
        };
        let age = span(self.explainer.now.wall.as_secs_f64() - offer.made.as_secs_f64());
        Evidence {
            framework_id: Some(holder.id.to_string()),
            since: Some(offer.made.as_secs_f64()),
            ..text(format!(
                "held by {} in role {} for {age}",
                self.name(holder),
                offer.role
            ))
        }
    }

    fn rival(&self, rival: &Rival) -> Evidence {
        let Some(framework) = self.visible(&rival.framework) else {
            return text("a framework that you may not view");
        };
        let why = if rival.has_unmet_guarantee && self.rights.sees_quota(&rival.role) {
            ", which is below its quota guarantee".to_owned()
        } else if self.rights.viewer.sees_all_roles() && !rival.is_preferred_by_policy {
            format!(
                ": weighted share {:.1} % against {:.1} %",
                rival.share * 100.0,
                rival.own_share * 100.0
            )
        } else {
            String::new()
        };
        Evidence {
            framework_id: Some(framework.id.to_string()),
            ..text(format!(
                "{} in role {}{why}",
                self.name(framework),
                rival.role
            ))
        }
    }
}
