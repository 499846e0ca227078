//! Fetches and caches the permissions that an authorizer plug-in grants. See docs/plugins/kinds.md#authorizers.
//!
//! The permissions of connected frameworks are refreshed in the background, at most once a second,
//! and the old ones apply meanwhile. A response is invalid if it exceeds the limits, or has an
//! unknown action, objects that an action cannot have, a denying rule that matches nothing, or a
//! lifetime out of range.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use authorizer::{PermissionRule, Permissions};
use plugins::Plugin;
use plugins::v1::get_permissions_response::Rule;
use plugins::v1::{self, GetPermissionsRequest, GetPermissionsResponse};
use tokio::sync::OnceCell;

use crate::outage::OutageLog;

const DEADLINE: Duration = Duration::from_secs(5);

const MAX_LIFETIME: Duration = Duration::from_secs(3600);

const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Identities in the cache.
const CAPACITY: usize = 4096;

/// Whom permissions are for. The default is the anonymous subject.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The principal's name.
    pub name: Option<String>,
    /// From an authenticator plug-in.
    pub claims: BTreeMap<String, String>,
}

impl Identity {
    /// Without claims.
    pub fn named(name: Option<String>) -> Self {
        Self {
            name,
            claims: BTreeMap::new(),
        }
    }
}

/// A valid answer of the plug-in.
#[derive(Debug, Clone)]
pub struct Answer {
    /// What the identity may do.
    pub permissions: Permissions,
    expires: Instant,
}

impl Answer {
    /// How much longer it may be used.
    pub fn lifetime(&self) -> Duration {
        self.expires.saturating_duration_since(Instant::now())
    }
}

/// Empty while the plug-in is being asked.
type Slot = Arc<OnceCell<Option<Answer>>>;

/// The client of an authorizer plug-in. Clones share the cache.
#[derive(Debug, Clone)]
pub struct AuthorizerPlugin {
    plugin: Plugin,
    cache: Arc<Mutex<HashMap<Identity, Slot>>>,
    log: Arc<OutageLog>,
}

impl AuthorizerPlugin {
    /// With an empty cache.
    pub fn new(plugin: Plugin) -> Self {
        Self {
            plugin,
            cache: Arc::default(),
            log: Arc::default(),
        }
    }

    /// From the cache, or else from the plug-in. Concurrent callers share one request. `None`: there is no valid answer.
    pub async fn permissions(&self, identity: &Identity) -> Option<Answer> {
        self.slot(identity)
            .get_or_init(|| self.fetch(identity))
            .await
            .clone()
    }

    /// Completes when `granted` can no longer be confirmed: the plug-in answers otherwise, or not at all.
    pub async fn withdrawn(self, identity: Identity, granted: Permissions) {
        while let Some(answer) = self
            .permissions(&identity)
            .await
            .filter(|answer| answer.permissions == granted)
        {
            tokio::time::sleep(answer.lifetime().max(MIN_POLL_INTERVAL)).await;
        }
    }

    fn slot(&self, identity: &Identity) -> Slot {
        let current = |slot: &Slot| {
            slot.get().is_none_or(|answer| {
                answer
                    .as_ref()
                    .is_some_and(|answer| !answer.lifetime().is_zero())
            })
        };
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(slot) = cache.get(identity).filter(|slot| current(slot)) {
            return slot.clone();
        }
        if cache.len() >= CAPACITY {
            cache.retain(|_, slot| current(slot));
            // Otherwise every later miss could scan a full cache.
            if cache.len() > CAPACITY * 3 / 4 {
                cache.clear();
            }
        }
        let slot = Slot::default();
        cache.insert(identity.clone(), slot.clone());
        slot
    }

    /// Asks the plug-in, bypassing the cache.
    pub async fn fetch(&self, identity: &Identity) -> Option<Answer> {
        let principal = identity.name.clone().map(|value| v1::Principal {
            value,
            claims: identity.claims.clone(),
        });
        let request = GetPermissionsRequest { principal };
        let response = self
            .plugin
            .call(v1::authorizer::GET_PERMISSIONS, &request, DEADLINE)
            .await;
        let answer = response
            .and_then(|response| validate(response).map_err(|why| self.plugin.invalid(why)));
        answer.inspect_err(|error| self.log.warn(error)).ok()
    }
}

#[derive(Debug, thiserror::Error)]
enum InvalidAnswer {
    #[error("lifetime_seconds must be between 0 and 3600")]
    Lifetime,
    #[error("a rule has both objects and any_object")]
    AmbiguousObjects,
    #[error("a rule that denies has no actions, or neither objects nor any_object")]
    EmptyDenial,
    #[error(transparent)]
    Rules(#[from] authorizer::PermissionsError),
}

fn validate(response: GetPermissionsResponse) -> Result<Answer, InvalidAnswer> {
    let lifetime = Duration::try_from_secs_f64(response.lifetime_seconds).ok();
    let lifetime = lifetime
        .filter(|lifetime| *lifetime <= MAX_LIFETIME)
        .ok_or(InvalidAnswer::Lifetime)?;
    let rules = response
        .rules
        .into_iter()
        .map(rule)
        .collect::<Result<Vec<_>, _>>()?;
    Ok(Answer {
        permissions: Permissions::new(&rules)?,
        expires: Instant::now() + lifetime,
    })
}

fn rule(rule: Rule) -> Result<PermissionRule, InvalidAnswer> {
    let any_object = rule.any_object();
    if any_object && !rule.objects.is_empty() {
        return Err(InvalidAnswer::AmbiguousObjects);
    }
    if !rule.allow && (rule.actions.is_empty() || !any_object && rule.objects.is_empty()) {
        return Err(InvalidAnswer::EmptyDenial);
    }
    Ok(PermissionRule {
        allow: rule.allow,
        actions: rule.actions,
        objects: (!any_object).then_some(rule.objects),
    })
}
