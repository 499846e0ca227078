//! From a detected master to a registered framework: authentication, SUBSCRIBE again and again, the answer.

use libprocess::Upid;
use proto::mesos::scheduler::{Call, call};
use proto::mesos::{FrameworkId, MasterInfo};
use stout::Duration;

use super::{Callback, Core, Effect, Leader, Now};

/// The longest wait between two registrations.
const REGISTRATION_RETRY_INTERVAL_MAX: Duration = Duration::from_mins(1);

impl Core {
    pub(super) fn detected(&mut self, now: Now, master: Option<MasterInfo>) {
        if self.connected {
            self.callback(Callback::Disconnected);
        }
        self.connected = false;
        self.retry = None;
        self.master = master.and_then(|info| Some(Leader { upid: zookeeper::payload::pid_of(&info)?, info }));
        match &self.master {
            Some(Leader { upid, .. }) => {
                tracing::info!("New master detected at {upid}");
                self.effects.push(Effect::Link(upid.clone()));
                self.authentication.succeeded = false;
                if self.options.credential.is_some() {
                    let longest = self.options.authentication_backoff_factor.as_nanos().saturating_mul(2);
                    self.authenticate(now, self.options.authentication_timeout_min, Duration::from_nanos(longest));
                } else {
                    tracing::info!("No credentials provided. Attempting to register without authentication");
                    self.register(now, self.options.registration_backoff_factor);
                }
            }
            None => tracing::info!("No master detected"),
        }
    }

    /// Tries again, for a random time between the shortest and `least` plus `more`.
    pub(super) fn authenticate(&mut self, now: Now, least: Duration, more: Duration) {
        let Some(Leader { upid, .. }) = &self.master else { return };
        tracing::info!("Authenticating with master {upid}");
        let longest = Duration::from_nanos(least.as_nanos().saturating_add(more.as_nanos()));
        let longest = longest.min(self.options.authentication_timeout_max);
        let range = longest.to_std().saturating_sub(least.to_std()).mul_f64(now.random.clamp(0.0, 1.0));
        let timeout = least.as_nanos().saturating_add(i64::try_from(range.as_nanos()).unwrap_or(i64::MAX));
        self.authentication.attempt += 1;
        self.authentication.longest = longest;
        self.authentication.deadline = Some(now.instant + Duration::from_nanos(timeout).to_std());
        let attempt = self.authentication.attempt;
        self.effects.push(Effect::Authenticate(upid.clone(), attempt, Duration::from_nanos(timeout)));
    }

    pub(super) fn authenticated(&mut self, now: Now, attempt: u64, result: Result<bool, String>) {
        let Some(Leader { upid, .. }) = &self.master else { return };
        if attempt != self.authentication.attempt {
            return;
        }
        match result {
            Ok(true) => {
                tracing::info!("Successfully authenticated with master {upid}");
                self.authentication.succeeded = true;
                self.register(now, self.options.registration_backoff_factor);
            }
            Ok(false) => {
                tracing::error!("Master {upid} refused authentication");
                self.error("Master refused authentication".to_owned());
            }
            Err(why) => {
                tracing::info!("Failed to authenticate with master {upid}: {why}");
                let least = self.options.authentication_timeout_min;
                let more = (self.authentication.longest.as_nanos() - least.as_nanos()).max(0).saturating_mul(2);
                self.retry = Some((self.authentication.deadline.unwrap_or(now.instant), Duration::from_nanos(more)));
            }
        }
    }

    /// Repeats the authentication if that has failed, or else the registration.
    pub(super) fn try_again(&mut self, now: Now, longest: Duration) {
        match &self.master {
            Some(Leader { upid, .. }) if self.options.credential.is_some() && !self.authentication.succeeded => {
                // The link may be what failed.
                self.effects.push(Effect::Link(upid.clone()));
                self.authenticate(now, self.options.authentication_timeout_min, longest);
            }
            _ => self.register(now, longest),
        }
    }

    pub(super) fn register(&mut self, now: Now, longest: Duration) {
        if self.connected || self.master.is_none() {
            return;
        }
        if self.options.credential.is_some() && !self.authentication.succeeded {
            return;
        }
        let subscribe = call::Subscribe {
            framework_info: self.framework.clone(),
            force: self.id().map(|_| self.failover),
            suppressed_roles: self.suppressed_roles.iter().cloned().collect(),
            offer_constraints: Some(self.offer_constraints.clone()),
        };
        self.send(&Call { subscribe: Some(subscribe), ..self.call(call::Type::Subscribe) });
        let mut longest = longest.min(REGISTRATION_RETRY_INTERVAL_MAX);
        let failover_timeout = Duration::from_secs_f64(self.framework.failover_timeout()).unwrap_or(Duration::ZERO);
        if failover_timeout > Duration::ZERO {
            longest = longest.min(Duration::from_nanos(failover_timeout.as_nanos() / 10));
        }
        let wait = longest.to_std().mul_f64(now.random.clamp(0.0, 1.0));
        let doubled = Duration::from_nanos(longest.as_nanos().saturating_mul(2));
        self.retry = Some((now.instant + wait, doubled));
    }

    /// The master that registered this framework, unless the message does not count.
    pub(super) fn connect(&mut self, from: &Upid, what: &str) -> Option<MasterInfo> {
        if self.connected {
            return None;
        }
        if !self.is_leader(from) {
            let leader = self.master.as_ref().map(|master| master.upid.to_string()).unwrap_or_default();
            tracing::warn!(
                "Ignoring framework {what} message because it was sent from '{from}' instead of the leading master '{leader}'"
            );
            return None;
        }
        self.connected = true;
        self.failover = false;
        self.retry = None;
        self.master.as_ref().map(|master| master.info.clone())
    }

    pub(super) fn registered(&mut self, from: &Upid, id: FrameworkId, info: Option<MasterInfo>) {
        let Some(known) = self.connect(from, "registered") else { return };
        tracing::info!("Framework registered with {}", id.value);
        self.framework.id = Some(id.clone());
        self.send_postponed_update();
        self.callback(Callback::Registered(id, info.unwrap_or(known)));
    }

    pub(super) fn reregistered(&mut self, from: &Upid, info: Option<MasterInfo>) {
        let Some(known) = self.connect(from, "reregistered") else { return };
        tracing::info!("Framework reregistered with {}", self.id().unwrap_or_default().value);
        self.send_postponed_update();
        self.callback(Callback::Reregistered(info.unwrap_or(known)));
    }
}
