//! SUPPRESS and REVIVE (upstream: src/master/master.cpp `suppress`, `revive`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use record::{info, warning, words};

use crate::ids::FrameworkId;
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::time::Instant;

/// Doctor lists an unused revive for a day, so each new one is listed for at least the other half.
const REVIVE_REPLACED_AFTER: Duration = Duration::from_secs(12 * 3600);

fn first_recent_revive(earlier: Option<Instant>, now: Instant) -> Instant {
    earlier.filter(|earlier| now - *earlier < REVIVE_REPLACED_AFTER).unwrap_or(now)
}

impl Master {
    pub(crate) fn suppress(&mut self, id: &FrameworkId, roles: &[String]) {
        self.state.counters.messages_suppress_offers += 1;
        let Some(roles) = self.checked_roles(id, roles, "SUPPRESS") else { return };
        self.allocator.suppress(id, &roles);
        self.note_suppression(id, &roles, true);
    }

    pub(crate) fn revive(&mut self, id: &FrameworkId, roles: &[String]) {
        self.state.counters.messages_revive_offers += 1;
        let Some(roles) = self.checked_roles(id, roles, "REVIVE") else { return };
        self.allocator.revive(id, &roles);
        self.note_suppression(id, &roles, false);
    }

    /// A single wrong role makes the whole call void.
    fn checked_roles(&mut self, id: &FrameworkId, roles: &[String], call: &str) -> Option<BTreeSet<String>> {
        let framework = self.framework(id)?;
        let wrong = roles.iter().find_map(|role| match resources::roles::validate(role) {
            Err(text) => Some(format!("role '{role}' is invalid: {text}")),
            Ok(()) if !framework.roles.contains(role) => Some(format!("role '{role}' is not subscribed to")),
            Ok(()) => None,
        });
        if let Some(text) = wrong {
            warning!(self, [id, self.refusal(call, &text)], "Dropping {call} call from framework {}: {text}", self.framework_name(id));
            return None;
        }
        info!(self, [id, self.accepted(call)], "Processing {call} call for framework {}", self.framework_name(id));
        Some(roles.iter().cloned().collect())
    }

    /// Keeps what is suppressed for views and metrics; no roles means all.
    fn note_suppression(&mut self, id: &FrameworkId, roles: &BTreeSet<String>, suppressed: bool) {
        let now = self.now.instant;
        let Some(framework) = self.framework_mut(id) else { return };
        framework.unused_revive = if suppressed { None } else { Some(first_recent_revive(framework.unused_revive, now)) };
        let roles = if roles.is_empty() { framework.roles.clone() } else { roles.clone() };
        for role in &roles {
            if suppressed {
                framework.suppressed_roles.insert(role.clone());
            } else {
                framework.suppressed_roles.remove(role);
            }
        }
        self.update_waits(id, &roles);
        let done = if suppressed { "Suppressed offers" } else { "Unsuppressed offers and cleared filters" };
        info!(self, in ALLOCATOR, [id], "{done} for roles {{ {} }} of framework {id}", words::list(&roles));
        let counters = self.state.counters.framework(id);
        for role in roles {
            counters.suppressed.insert(Arc::from(role), suppressed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_unused_revive_does_not_hide_a_new_one() {
        let hour = |hours: u64| Instant(0) + Duration::from_secs(hours * 3600);
        assert_eq!(first_recent_revive(Some(hour(0)), hour(1)), hour(0));
        assert_eq!(first_recent_revive(Some(hour(0)), hour(23)), hour(23));
        assert_eq!(first_recent_revive(Some(hour(0)), hour(48)), hour(48));
    }
}
