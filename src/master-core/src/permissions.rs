//! Permissions that an authorizer plug-in grants to the principals of agents and frameworks.
//!
//! ```text
//! registration --fetch--> in force --lifetime--> in force, being fetched --failure--> none
//!                            ^----------------------answer-----'-----retry after 1 s---'
//! ```
//!
//! Only registrations wait for the plug-in. The permissions of a connected framework are renewed in the background, so its
//! calls are decided at once and stay in order. Permissions that no connected framework uses expire.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use authorizer::{Authorizer, Permissions};
use proto::mesos::internal::RegisterSlaveMessage;
use proto::mesos::scheduler::call::Subscribe;
use record::warning;

use crate::agents::Reregistration;
use crate::effect::Effect;
use crate::event::NewStream;
use crate::ids::{Claims, FrameworkId, Pid, Principal, RequestId};
use crate::master::Master;
use crate::state::Framework;
use crate::time::Instant;
use crate::timers::Timer;

/// Why a call is refused while its principal has no permissions.
pub(crate) const UNAVAILABLE: &str = "The authorizer plug-in is unavailable";

/// The shortest interval between two requests for one principal.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long nobody is removed after a registration was refused. Agents and drivers retry at least once a minute.
const GRACE_PERIOD: Duration = Duration::from_secs(120);

/// Registrations of one principal that may wait.
const MAX_WAITING: usize = 100_000;

/// The plug-in's answer for one principal.
#[derive(Clone, Debug)]
pub struct Grant {
    /// What the principal may do.
    pub permissions: Permissions,
    /// When to ask again.
    pub lifetime: Duration,
}

/// Whom permissions are for. Frameworks with the same name and different claims do not share them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grantee {
    /// `None` is the anonymous subject.
    pub name: Option<String>,
    /// Empty except for a framework that has subscribed over HTTP.
    pub claims: Claims,
}

impl Grantee {
    fn new(name: Option<&str>, claims: Option<&Claims>) -> Self {
        Self {
            name: name.map(str::to_owned),
            claims: claims.cloned().unwrap_or_default(),
        }
    }
}

fn claims_of(framework: &Framework) -> Option<&Claims> {
    framework.http().map(|http| &http.claims)
}

/// A request to join the cluster.
#[derive(Debug)]
pub(crate) enum Registration {
    NewAgent(Pid, Box<RegisterSlaveMessage>, Option<Principal>),
    ReturningAgent(Pid, Box<Reregistration>, Option<Principal>),
    Driver(Pid, Box<Subscribe>, Option<Principal>),
    Http(RequestId, Box<Subscribe>, NewStream),
}

impl Registration {
    fn peer(&self) -> Peer {
        match self {
            Self::NewAgent(..) | Self::ReturningAgent(..) => Peer::Agent,
            Self::Driver(..) | Self::Http(..) => Peer::Framework,
        }
    }

    fn grantee(&self) -> Grantee {
        match self {
            Self::NewAgent(.., principal) | Self::ReturningAgent(.., principal) => {
                Grantee::new(name_of(principal.as_ref()), None)
            }
            Self::Driver(_, call, principal) => {
                let stated = call.framework_info.principal.as_deref();
                Grantee::new(stated.or(name_of(principal.as_ref())), None)
            }
            Self::Http(_, call, stream) => Grantee::new(
                call.framework_info.principal.as_deref(),
                Some(&stream.claims),
            ),
        }
    }
}

pub(crate) fn name_of(principal: Option<&Principal>) -> Option<&str> {
    principal?.value.as_deref()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Peer {
    Agent,
    Framework,
}

#[derive(Debug)]
struct Waiting {
    registration: Registration,
    /// [`Master::caller`] at its arrival.
    caller: Option<(Option<Principal>, SocketAddr)>,
}

/// The exchange with the plug-in. The permissions of principals without claims are in `Config::authorizer`.
#[derive(Debug, Default)]
pub(crate) struct PermissionRequests {
    /// An authorizer for each set of claims, with how many names it knows.
    with_claims: BTreeMap<Claims, (Authorizer, usize)>,
    /// Unanswered requests by principal, with the registrations that wait for them.
    pending: BTreeMap<Grantee, Vec<Waiting>>,
    /// When the other principals' timers are due.
    renewals: BTreeMap<Grantee, Instant>,
    /// How many registrations wait.
    waiting: BTreeMap<Peer, usize>,
    /// Until when absent peers are not removed.
    reprieves: BTreeMap<Peer, Instant>,
}

impl Master {
    /// What decides about principals with these claims.
    pub(crate) fn authorizer_for(&self, claims: Option<&Claims>) -> Cow<'_, Authorizer> {
        let own = &self.config.authorizer;
        let Some(claims) = claims.filter(|claims| own.is_delegated() && !claims.is_empty()) else {
            return Cow::Borrowed(own);
        };
        let known = self.permission_requests.with_claims.get(claims);
        known.map_or_else(
            || Cow::Owned(Authorizer::delegated()),
            |(known, _)| Cow::Borrowed(known),
        )
    }

    pub(crate) fn authorizer_of(&self, framework: &Framework) -> Cow<'_, Authorizer> {
        self.authorizer_for(claims_of(framework))
    }

    fn set_permissions(
        &mut self,
        Grantee { name, claims }: &Grantee,
        permissions: Option<Permissions>,
    ) {
        let name = name.as_deref();
        if claims.is_empty() {
            return self.config.authorizer.set_permissions(name, permissions);
        }
        let all = &mut self.permission_requests.with_claims;
        let (authorizer, names) = all
            .entry(claims.clone())
            .or_insert_with(|| (Authorizer::delegated(), 0));
        *names += usize::from(permissions.is_some());
        *names -= usize::from(authorizer.permissions(name).is_some());
        authorizer.set_permissions(name, permissions);
        if *names == 0 {
            all.remove(claims);
        }
    }

    /// Whether a plug-in decides, and its answer for this principal is not at hand.
    pub(crate) fn lacks_permissions(
        &self,
        principal: Option<&str>,
        claims: Option<&Claims>,
    ) -> bool {
        self.config.authorizer.is_delegated()
            && self.authorizer_for(claims).permissions(principal).is_none()
    }

    /// False for an agent that is refused anyway, because it has not authenticated.
    pub(crate) fn agent_lacks_permissions(&self, principal: Option<&Principal>) -> bool {
        self.lacks_permissions(name_of(principal), None)
            && (principal.is_some() || !self.config.authenticate_agents)
    }

    pub(crate) fn framework_lacks_permissions(&self, id: &FrameworkId) -> bool {
        let lacks = || {
            self.framework(id).is_some_and(|framework| {
                self.lacks_permissions(framework.info.principal.as_deref(), claims_of(framework))
            })
        };
        self.config.authorizer.is_delegated() && lacks()
    }

    /// Holds a registration until the plug-in has answered for its principal.
    pub(crate) fn await_permissions(&mut self, registration: Registration) {
        let principal = registration.grantee();
        self.fetch_permissions(&principal);
        let requests = &mut self.permission_requests;
        match requests
            .pending
            .get_mut(&principal)
            .filter(|waiting| waiting.len() < MAX_WAITING)
        {
            Some(waiting) => {
                *requests.waiting.entry(registration.peer()).or_default() += 1;
                waiting.push(Waiting {
                    registration,
                    caller: self.caller.clone(),
                });
            }
            None => self.turn_away(registration),
        }
    }

    fn fetch_permissions(&mut self, principal: &Grantee) {
        if let Some(due) = self.permission_requests.renewals.remove(principal) {
            self.timers
                .clear(due, Timer::Permissions(principal.clone()));
        }
        if !self.permission_requests.pending.contains_key(principal) {
            self.permission_requests
                .pending
                .insert(principal.clone(), Vec::new());
            self.emit(Effect::FetchPermissions {
                principal: principal.clone(),
            });
        }
    }

    pub(crate) fn permissions_fetched(&mut self, principal: Grantee, grant: Option<Grant>) {
        // An answer may be for the master that this one succeeded.
        let Some(all) = self.permission_requests.pending.remove(&principal) else {
            return;
        };
        let lifetime = grant.as_ref().map(|grant| grant.lifetime);
        self.set_permissions(&principal, grant.map(|grant| grant.permissions));
        let due = self.now.instant + lifetime.unwrap_or_default().max(RETRY_INTERVAL);
        self.permission_requests
            .renewals
            .insert(principal.clone(), due);
        self.timers.set(due, Timer::Permissions(principal));
        for Waiting {
            registration,
            caller,
        } in all
        {
            self.permission_requests
                .waiting
                .entry(registration.peer())
                .and_modify(|count| *count -= 1);
            self.caller = caller;
            match lifetime {
                Some(_) => self.resume_registration(registration),
                None => self.turn_away(registration),
            }
        }
        self.caller = None;
    }

    fn resume_registration(&mut self, registration: Registration) {
        match registration {
            Registration::NewAgent(from, message, principal) => {
                self.register_agent(from, *message, principal.as_ref())
            }
            Registration::ReturningAgent(from, message, principal) => {
                self.reregister_agent(from, *message, principal.as_ref())
            }
            Registration::Driver(from, call, principal) => {
                self.subscribe_pid(&from, *call, principal.as_ref())
            }
            Registration::Http(request, call, stream) => {
                self.subscribe_http(request, *call, stream)
            }
        }
    }

    /// Agents and drivers get no response, so they retry. An error would end a driver.
    fn turn_away(&mut self, registration: Registration) {
        self.grant_reprieve(registration.peer(), GRACE_PERIOD);
        match registration {
            Registration::NewAgent(from, ..)
            | Registration::ReturningAgent(from, ..)
            | Registration::Driver(from, ..) => {
                warning!(
                    self,
                    [from],
                    "Ignoring the registration of {from}: {UNAVAILABLE}"
                );
            }
            Registration::Http(request, ..) => self.respond(request, 503, UNAVAILABLE),
        }
    }

    /// A timer: the permissions are old, or the last request failed. They stay in force until the new request is answered.
    pub(crate) fn renew_permissions(&mut self, principal: Grantee) {
        let uses = |framework: &Framework| {
            framework.connected()
                && framework.info.principal == principal.name
                && claims_of(framework).map_or(principal.claims.is_empty(), |claims| {
                    *claims == principal.claims
                })
        };
        if self
            .state
            .frameworks
            .values()
            .any(|framework| uses(framework))
        {
            self.fetch_permissions(&principal);
        } else {
            self.permission_requests.renewals.remove(&principal);
            self.set_permissions(&principal, None);
        }
    }

    /// An authenticator plug-in is holding up a subscription, or has failed it.
    pub(crate) fn subscription_delayed(&mut self, failed: bool) {
        self.grant_reprieve(
            Peer::Framework,
            if failed { GRACE_PERIOD } else { RETRY_INTERVAL },
        );
    }

    fn grant_reprieve(&mut self, peer: Peer, duration: Duration) {
        let until = self.now.instant + duration;
        let reprieve = self
            .permission_requests
            .reprieves
            .entry(peer)
            .or_insert(until);
        *reprieve = until.max(*reprieve);
    }

    /// The later time for a timer that would remove a peer while a plug-in may be keeping that peer out.
    pub(crate) fn postponed(&self, timer: &Timer) -> Option<Instant> {
        let may_return = |id| {
            self.framework(id)
                .is_some_and(|framework| framework.info.failover_timeout() > 0.0)
        };
        let peer = match timer {
            Timer::AgentReregister(_) | Timer::RecoveredAgents(_) => Peer::Agent,
            Timer::Failover(id) if may_return(id) => Peer::Framework,
            _ => return None,
        };
        let (requests, now) = (&self.permission_requests, self.now.instant);
        let reprieve = requests
            .reprieves
            .get(&peer)
            .copied()
            .filter(|until| *until > now);
        let undecided = requests.waiting.get(&peer).is_some_and(|count| *count > 0);
        reprieve.or_else(|| undecided.then(|| now + RETRY_INTERVAL))
    }
}
