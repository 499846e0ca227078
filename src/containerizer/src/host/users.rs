//! User lookups, which may ask a directory service and take any time.
//!
//! A launch looks its user up once. Its [`Job`] keeps the result for all later steps, which pass it
//! on to their helper programs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use launch::identity::{self, Identity};
use tokio::sync::watch;

use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::{self, Job};
use crate::files::sandbox;

/// A user's ID and primary group.
pub(crate) type Ids = (u32, u32);

/// The result of a lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The name that was looked up.
    pub name: String,
    /// The user's ID.
    pub uid: u32,
    /// The ID of the primary group.
    pub gid: u32,
    /// The supplementary groups, if they were looked up.
    pub groups: Option<Vec<u32>>,
}

impl User {
    pub(crate) fn with_groups(name: &str, identity: Identity) -> User {
        User {
            name: name.to_owned(),
            uid: identity.uid,
            gid: identity.gid,
            groups: Some(identity.groups),
        }
    }
}

/// The variable that spares a helper program its lookup, if the caller's launch has found the user.
pub(crate) fn variable(name: Option<&str>) -> Option<(String, String)> {
    let user = queues::known_user(name?)?;
    let identity = Identity {
        uid: user.uid,
        gid: user.gid,
        groups: user.groups?,
    };
    Some(identity.variable(&user.name))
}

type Successes = Arc<watch::Sender<Option<User>>>;

/// The lookups that run or are queued, by the user's name and whether they include the groups.
#[derive(Debug, Default)]
pub(crate) struct Lookups(Mutex<BTreeMap<(String, bool), Successes>>);

impl Lookups {
    fn successes(&self, name: &str, with_groups: bool) -> Successes {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, successes| Arc::strong_count(successes) > 1);
        Arc::clone(all.entry((name.to_owned(), with_groups)).or_default())
    }
}

pub(crate) async fn look_up(name: String, with_groups: bool) -> Result<User, String> {
    let ask = if with_groups { ask_groups } else { ask_ids };
    share(name, with_groups, ask).await
}

/// The first success answers all callers that wait, so a burst of launches waits for a slow
/// directory service only once. Each caller still asks, because an earlier request may be on a
/// connection that has died. A failure concerns only its own caller.
async fn share(
    name: String,
    with_groups: bool,
    ask: impl FnOnce(&str) -> Result<User, String> + Send + 'static,
) -> Result<User, String> {
    let successes = Job::current().lookups().successes(&name, with_groups);
    let mut receiver = successes.subscribe();
    let next_success = async move {
        receiver.changed().await.ok()?;
        receiver.borrow().clone()
    };

    // Groups have their own slots, because a local user's other lookups still return at once.
    let operation = if with_groups { "groups" } else { "" };
    let own = blocking::run_as(operation, Dependency::User(name.clone()), move || {
        ask(&name).inspect(|user| drop(successes.send_replace(Some(user.clone()))))
    });

    tokio::select! {
        biased;
        Some(user) = next_success => Ok(user),
        result = own => result?,
    }
}

fn ask_ids(name: &str) -> Result<User, String> {
    let (uid, gid) = sandbox::ids(name)?;
    Ok(User {
        name: name.to_owned(),
        uid,
        gid,
        groups: None,
    })
}

/// Its errors have the texts of [`sandbox::ids`], which frameworks know.
fn ask_groups(name: &str) -> Result<User, String> {
    match Identity::look_up(name) {
        Ok(found) => Ok(User::with_groups(name, found)),
        Err(identity::Error::NotFound(_)) => Err(format!("No such user '{name}'")),
        Err(identity::Error::User(_, errno)) => Err(errno.desc().to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::task::JoinHandle;

    use super::*;

    type Answer = Result<User, String>;

    fn ann(uid: u32) -> User {
        let (gid, groups) = (2, vec![2, 3]);
        User::with_groups("no-such-ann", Identity { uid, gid, groups })
    }

    /// Returns once the lookup runs or is queued. The sender answers for the directory service.
    async fn start() -> (mpsc::Sender<Answer>, JoinHandle<Answer>) {
        let (job, (directory, answers)) = (Job::shared(), mpsc::channel());
        let ask = move |_: &str| answers.recv().unwrap_or(Err("closed".to_owned()));
        let lookup = tokio::spawn(job.clone().run(share(ann(1).name, true, ask)));
        while job.waiting_for().is_none() {
            tokio::task::yield_now().await;
        }
        (directory, lookup)
    }

    #[tokio::test]
    async fn one_success_answers_all_that_wait_and_no_later_lookup() {
        let scenario = async {
            let mut waiting = Vec::new();
            for _ in 0..40 {
                waiting.push(start().await);
            }

            let (directory, failing) = waiting.remove(0);
            directory.send(Err("down".to_owned())).unwrap();
            assert_eq!(failing.await.unwrap(), Err("down".to_owned()));

            waiting[3].0.send(Ok(ann(1))).unwrap();
            for (_, lookup) in &mut waiting {
                assert_eq!(lookup.await.unwrap(), Ok(ann(1)));
            }

            let (directory, later) = start().await;
            drop(waiting);
            directory.send(Ok(ann(7))).unwrap();
            assert_eq!(later.await.unwrap(), Ok(ann(7)));
        };
        Job::current().run(scenario).await;
    }

    #[test]
    fn a_launch_reuses_the_numbers_of_its_own_user_only() {
        let job = Job::current();
        job.set_user(ann(1));
        job.run_blocking(|| {
            assert_eq!(sandbox::ids("no-such-ann"), Ok((1, 2)));
            let (_, value) = variable(Some("no-such-ann")).unwrap();
            assert_eq!(value, "1:2:2,3:no-such-ann");

            assert_eq!(sandbox::ids("root"), Ok((0, 0)));
            assert_eq!(variable(Some("root")), None);
        });
    }
}
