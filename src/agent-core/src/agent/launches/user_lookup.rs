//! A new executor waits for the lookup of its user, before it takes a turn or writes anything.
//!
//! A lookup may ask a directory service, and take any time. It therefore holds nothing that other
//! launches or writes need. Tasks wait in their executor's queue, where a KILL finds them.
//!
//! No answer is remembered: each launch gets one that was given after it arrived. The launch takes
//! that answer to its container, so that nothing waits for the directory service again.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::container_info;
use record::warning;

use super::stalled_launches::LAUNCH_TIMEOUT;
use crate::agent::Agent;
use crate::effect::{Effect, Launch, User};
use crate::ids::{ContainerId, Ticket};
use crate::state::{Executor, LaunchRequest, LaunchState};
use crate::timers::{Timer, TimerId};

#[derive(Debug, Clone, PartialEq, Eq)]
struct Query {
    name: String,
    with_groups: bool,
}

#[derive(Debug)]
struct Lookup {
    query: Query,
    /// Its launch may have ended meanwhile.
    container: ContainerId,
    timer: TimerId,
}

#[derive(Debug, Default)]
pub(in crate::agent) struct Lookups {
    /// The unanswered ones, oldest first.
    open: BTreeMap<Ticket, Lookup>,
}

/// A local user's groups can come from the directory service too. Without this wait, its executor
/// would hang before it registers, and nothing would name the cause. Docker does not use them.
fn needs_groups(launch: &Launch) -> bool {
    let info = launch.config.container_info.as_ref();
    info.is_none_or(|info| info.r#type() != container_info::Type::Docker)
}

impl Agent {
    pub(super) fn look_up_user(&mut self, launch: &Launch, name: String) {
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        let timer = Timer::UserLookup(ticket);
        let with_groups = needs_groups(launch);
        let lookup = Lookup {
            query: Query {
                name: name.clone(),
                with_groups,
            },
            container: launch.container.clone(),
            timer: self.timers.count_down(self.now, LAUNCH_TIMEOUT, timer),
        };

        self.lookups.open.insert(ticket, lookup);
        self.effects.push(Effect::LookUpUser {
            ticket,
            name,
            with_groups,
        });
    }

    pub(in crate::agent) fn user_looked_up(
        &mut self,
        ticket: Ticket,
        result: Result<User, String>,
    ) {
        let Some(query) = self.lookups.open.get(&ticket).map(|one| one.query.clone()) else {
            return;
        };

        match result {
            Ok(user) => self.user_found(ticket, &query, &user),
            Err(error) => self.user_not_found(ticket, &query.name, &error),
        }
    }

    /// The answer also serves the user's earlier launches. They thus keep their order, and do not
    /// depend on a connection to the directory that has died.
    fn user_found(&mut self, ticket: Ticket, query: &Query, user: &User) {
        let earlier = self.lookups.open.range(..=ticket);
        let served = earlier.filter(|(_, lookup)| lookup.query == *query);
        let served: Vec<Ticket> = served.map(|(ticket, _)| *ticket).collect();

        for ticket in served {
            let Some((executor, mut request)) = self.end_lookup(ticket) else {
                continue;
            };
            Arc::make_mut(&mut request).launch.user = Some(user.clone());
            if let Some(executor) = self.executor_of_container_mut(&executor.container) {
                executor.launch = LaunchState::Queued(Arc::clone(&request));
            }

            // An executor whose tasks were killed does not stay in a queue.
            self.changed_containers.insert(executor.container.clone());
            self.wait_for_turn(&request.launch);
        }
    }

    fn user_not_found(&mut self, ticket: Ticket, name: &str, error: &str) {
        let Some((executor, request)) = self.end_lookup(ticket) else {
            return;
        };

        // Frameworks know this text from Apache Mesos.
        let message = format!(
            "Failed to create executor directory '{}': \
             Failed to chown directory to '{name}': {error}",
            executor.directory
        );
        self.sandbox_failed(&executor, request.launch_executor, &message);
    }

    pub(in crate::agent) fn user_lookup_timed_out(&mut self, ticket: Ticket) {
        let Some((executor, request)) = self.end_lookup(ticket) else {
            return;
        };

        let message = format!(
            "The lookup of user '{}' has not finished within {LAUNCH_TIMEOUT}. Check the agent \
             host's directory service, such as LDAP",
            executor.user.as_deref().unwrap_or_default()
        );
        warning!(
            self,
            [executor],
            "Dropping the launch of executor {executor}: {message}"
        );
        self.sandbox_failed(&executor, request.launch_executor, &message);
    }

    /// Returns the lookup's launch, if that still waits.
    fn end_lookup(&mut self, ticket: Ticket) -> Option<(Arc<Executor>, Arc<LaunchRequest>)> {
        let lookup = self.lookups.open.remove(&ticket)?;
        self.timers.cancel(Some(lookup.timer));

        let executor = self.executor_of_container(&lookup.container)?;
        let LaunchState::LookingUp(request) = &executor.launch else {
            return None;
        };
        let request = Arc::clone(request);
        Some((executor, request))
    }
}
