//! Decides as which framework a service subscribes, and what must hold before it launches.
//!
//! ```text
//!            ┌─ Await ◄─┐
//!  lists ─► decide ─────┴─► Subscribe ─► first offer ─► claim ─► the scheduler launches
//!            └─► Leave, or a refusal     (a new framework only)  └─► Lost: tear down, and start again
//! ```

#[cfg(test)]
mod tests;

use std::sync::Arc;

use outcomes::declared;
use outcomes::version::{FAILED_VERSION_LABEL, GROUP_LABEL, PROCESS_LABEL};
use proto::mesos::v1::Label;

use crate::definition::Replicas;
use crate::definition::version::{self, label};
use crate::group::plan::Comparison;
use crate::group::rules::{self, Hold, Record, Step};
use crate::job::ledger::Listed;
use crate::lists::{self, Agent, Framework, Lists};
use crate::scheduler::{Input, Start, Task, Update};
use crate::takeover::{self, Permissions, Refusal};
use crate::template::Template;
use crate::{Definition, capacity, volume_claims};

/// The label of a service that has had a count of 0. It stays, so that no later process pulls.
const STOPPED_LABEL: &str = "mesos.run-was-stopped";

/// Where a service's definition comes from.
#[derive(Clone)]
pub enum Origin {
    CommandLine(Permissions),
    /// With the ID of the group that runs the files.
    Group(String),
}

/// One attempt of one process to be a service's scheduler.
pub struct Service {
    pub template: Arc<Template>,
    pub origin: Origin,
    /// Empty without credentials.
    pub principal: String,
    /// A random ID of this attempt.
    pub process: String,
}

pub enum Decision<'a> {
    /// Replicas may run on these agents, which have not reregistered.
    Await(Vec<&'a Agent>),
    /// The framework now belongs to another process.
    Leave(&'a Framework),
    Subscribe(Box<Subscription>),
}

pub struct Subscription {
    /// `None` for a new framework, which must pass [`Service::claim`].
    pub framework_id: Option<String>,
    /// That of the existing framework, which the master does not let a scheduler change.
    pub user: Option<String>,
    pub labels: Vec<Label>,
    pub start: Start,
    /// Present for a recurring job, unless its framework is new.
    pub job: Option<Listed>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Claim {
    Granted,
    /// Another framework has the name or a volume, or may have.
    Lost,
    /// ACLs hide the framework, so a second start could not find it.
    Hidden,
}

enum Choice<'a> {
    New,
    Existing(&'a Framework),
    /// The ID of the service's framework, which the master does not list.
    Unlisted(String),
    Leave(&'a Framework),
}

impl Service {
    fn definition(&self) -> &Definition {
        &self.template.definition
    }

    /// `record` is the service's record in its group.
    pub fn decide<'a>(
        &self,
        lists: &'a Lists,
        record: Option<&Record>,
    ) -> Result<Decision<'a>, Refusal> {
        let choice = match &self.origin {
            Origin::CommandLine(permissions) => self.choose_alone(lists, *permissions)?,
            Origin::Group(group) => self.choose_in_group(lists, group, record)?,
        };

        let mut subscription = Subscription {
            framework_id: None,
            user: None,
            labels: self.labels(),
            job: self.listed_job(&choice, record),
            start: Start {
                update: self.update_at_rest(),
                ..Start::default()
            },
        };
        match &choice {
            Choice::New => {}
            Choice::Existing(found) | Choice::Leave(found) => {
                self.adopt(found, lists, &mut subscription);
            }
            // A new leader does not list a stopped service, because no agent knows of it.
            Choice::Unlisted(id) => {
                subscription.framework_id = Some(id.clone());
                subscription.start.was_stopped = true;
            }
        }
        let count_labels = self.count_labels(subscription.start.tasks.len());
        subscription.labels.extend(count_labels);
        if subscription.start.was_stopped || self.definition().is_stopped() {
            subscription.labels.push(label(STOPPED_LABEL, true));
        }

        let is_known = match &choice {
            Choice::New => false,
            Choice::Existing(found) | Choice::Leave(found) => is_established(found, record),
            Choice::Unlisted(_) => true,
        };
        let has_all_tasks = match &subscription.job {
            Some(job) => job.is_recorded,
            // With `replicas = "each"`, no other agent gets the replica of one that is absent.
            None => Some(subscription.start.tasks.len()) >= self.definition().replicas().count(),
        };
        let awaited = self.awaited_agents(lists, is_known, has_all_tasks);
        Ok(match choice {
            _ if !awaited.is_empty() => Decision::Await(awaited),
            Choice::Leave(found) => Decision::Leave(found),
            _ => Decision::Subscribe(Box::new(subscription)),
        })
    }

    fn choose_alone<'a>(
        &self,
        lists: &'a Lists,
        permissions: Permissions,
    ) -> Result<Choice<'a>, Refusal> {
        let definition = self.definition();
        let namesakes = lists.namesakes(&definition.name);
        let found = takeover::choose(namesakes, definition, &self.principal, permissions)?;
        volume_claims::check_conflict(definition, found, lists.others(&definition.name))?;
        if let Some(found) = found {
            volume_claims::check_move(definition, found, lists)?;
        }
        Ok(found.map_or(Choice::New, Choice::Existing))
    }

    fn choose_in_group<'a>(
        &self,
        lists: &'a Lists,
        group: &str,
        record: Option<&Record>,
    ) -> Result<Choice<'a>, Refusal> {
        let definition = self.definition();
        let comparison = Comparison::new(definition, lists, &self.principal, record)?;
        let step = rules::next_step(record, &definition.hash(), comparison.found(group).as_ref());

        match (step, comparison.framework) {
            (Step::Create, _) => Ok(Choice::New),
            // Whoever can write to ZooKeeper must not make this service replace another's tasks.
            (Step::Resume(id), _) if lists.frameworks.iter().any(|other| other.id == id) => {
                Err(Refusal::WrongRecord(id))
            }
            (Step::Resume(id), _) => Ok(Choice::Unlisted(id)),
            (Step::TakeOver, Some(found)) => Ok(Choice::Existing(found)),
            (Step::Release, Some(found)) => Ok(Choice::Leave(found)),
            (Step::Yield, Some(found)) => Err(Refusal::Held(found.hostname.clone())),
            (Step::Hold(hold), _) => Err(hold.into()),
            (_, None) => Err(Hold::NotApplied.into()),
        }
    }

    fn listed_job(&self, choice: &Choice<'_>, record: Option<&Record>) -> Option<Listed> {
        let (id, found) = match choice {
            _ if !self.definition().is_job() => return None,
            Choice::New => return None,
            Choice::Existing(found) | Choice::Leave(found) => (&found.id, Some(*found)),
            Choice::Unlisted(id) => (id, None),
        };
        let recorded_id = record.and_then(|record| record.job.as_ref()?.framework_id.as_ref());
        let is_ours = |found: &Framework| match &self.origin {
            Origin::Group(group) => found.group() == Some(group),
            Origin::CommandLine(_) => false,
        };
        Some(Listed {
            published: found.and_then(Framework::job),
            is_recorded: recorded_id == Some(id) && found.is_none_or(is_ours),
        })
    }

    fn awaited_agents<'a>(
        &self,
        lists: &'a Lists,
        is_known: bool,
        has_all: bool,
    ) -> Vec<&'a Agent> {
        let definition = self.definition();
        if is_known && has_all {
            return Vec::new();
        }

        // A service with volumes launches only on its own hosts. But a framework that looks new
        // may exist on any agent, with other hosts in its definition and its data there.
        let is_confined = definition.is_pinned() && is_known;
        let hosts = definition.hosts();
        let absent = lists.recovering_agents();
        let relevant = absent.filter(|agent| !is_confined || hosts.contains(&*agent.hostname));
        relevant.collect()
    }

    fn labels(&self) -> Vec<Label> {
        let definition = self.definition();
        let mut labels = version::labels(definition);
        labels.push(label(PROCESS_LABEL, &self.process));
        labels.extend(version::surge_label(definition));
        labels.extend(volume_claims::labels(definition));
        if let Origin::Group(group) = &self.origin {
            labels.push(label(GROUP_LABEL, group));
        }
        labels
    }

    fn count_labels(&self, inherited: usize) -> Vec<Label> {
        let key = declared::framework_key(&self.definition().name);
        match self.definition().replicas() {
            // It lacks no replica between its runs.
            _ if self.definition().is_job() => Vec::new(),
            Replicas::Count(count) => vec![label(&key, count)],
            // The session corrects the number after its first list of the agents. Until then, 0
            // would wrongly say that no agent matches.
            Replicas::Each => vec![
                label(&key, inherited.max(1)),
                label(declared::EACH_LABEL, true),
            ],
        }
    }

    /// Even a new framework can get replicas of another version, from a takeover that this
    /// process has missed.
    fn update_at_rest(&self) -> Update {
        match self.origin {
            Origin::CommandLine(Permissions { update: false, .. }) => Update::Off,
            _ => Update::Idle,
        }
    }

    /// Takes over the ID, the user, the replicas, and the labels that outlast a process.
    fn adopt(&self, found: &Framework, lists: &Lists, subscription: &mut Subscription) {
        let own = found
            .active_tasks()
            .filter(|task| !self.is_foreign(&task.id));
        let tasks: Vec<_> = own.map(|task| inherit(task, lists)).collect();

        let labels = &mut subscription.labels;
        let versions = found.versions().unwrap_or_default();
        let begins_update = versions.current != self.template.version;
        let update = if versions.has_failed && !begins_update {
            labels.push(label(FAILED_VERSION_LABEL, &self.template.version));
            Update::Failed
        } else if begins_update && tasks.is_empty() {
            // No old replica will begin this update, but a failure must still be recorded.
            Update::Rolling
        } else {
            self.update_at_rest()
        };

        // A rollback must not fail because a replica of the good version ends meanwhile.
        let earlier = found.tasks.iter().filter(|_| begins_update);
        let checked = found
            .tasks
            .iter()
            .filter(|task| task.health_check.is_some());
        let has_ended = |task: &&lists::Task| task.state == lists::State::Inactive;
        let ended = found.tasks.iter().filter(has_ended);

        subscription.framework_id = Some(found.id.clone());
        subscription.user = Some(found.user.clone());
        subscription.start = Start {
            earlier: earlier.map(|task| task.id.clone()).collect(),
            ended: ended.map(|task| task.id.clone()).collect(),
            checked: checked.map(|task| task.id.clone()).collect(),
            tasks,
            update,
            was_stopped: found.label_values(STOPPED_LABEL).next().is_some(),
            ..Start::default()
        };
    }

    /// A record in ZooKeeper can name another's framework while the master does not list it.
    /// The scheduler must not see that framework's tasks, because it would replace them.
    pub fn is_foreign(&self, task_id: &str) -> bool {
        let name = task_id.rsplit_once('.').map(|(name, _)| name);
        matches!(self.origin, Origin::Group(_)) && name != Some(&self.definition().name)
    }

    /// Whether a new framework must pass its [`Service::claim`] now. A stopped one gets no offer,
    /// and neither does one that waits for a matching machine, or a job before its first slot.
    pub fn must_claim_at(&self, input: &Input) -> bool {
        let definition = self.definition();
        match input {
            Input::Subscribed => {
                definition.is_stopped() || definition.is_per_host() || definition.is_job()
            }
            _ => matches!(input, Input::Offers(_)),
        }
    }

    /// The master allows duplicate names, so a new framework looks again before its first launch.
    pub fn claim(&self, lists: &Lists, own_id: &str) -> Claim {
        // The leader may have changed since the decision to create the framework.
        if lists.recovering_agents().next().is_some() {
            return Claim::Lost;
        }
        let definition = self.definition();
        let namesakes = lists.namesakes(&definition.name);
        if !namesakes.iter().any(|framework| framework.id == own_id) {
            return Claim::Hidden;
        }

        let has_rival = namesakes.iter().any(|other| precedes(other, own_id));
        let others = lists.others(&definition.name);
        let earlier = others.filter(|other| precedes(other, own_id));
        match !has_rival && volume_claims::check_conflict(definition, None, earlier).is_ok() {
            true => Claim::Granted,
            false => Claim::Lost,
        }
    }

    /// The framework, if another process is connected as its scheduler.
    pub fn successor<'a>(&self, lists: &'a Lists, own_id: &str) -> Option<&'a Framework> {
        let mut namesakes = lists.namesakes(&self.definition().name).into_iter();
        let own = namesakes.find(|one| one.id == own_id)?;
        let is_foreign = own.label_values(PROCESS_LABEL).any(|id| id != self.process);
        (own.connected && is_foreign).then_some(own)
    }
}

/// Otherwise it may be what a lost SUBSCRIBE has left behind, while the service's real framework
/// is on an agent that has not reregistered.
fn is_established(found: &Framework, record: Option<&Record>) -> bool {
    let recorded_id = record.and_then(|record| record.framework_id.as_ref());
    !found.is_empty() || found.recovered || recorded_id == Some(&found.id)
}

/// Whether a new framework must give way to `other`. Of two simultaneous starts, the later one
/// always sees the earlier. Even an empty leftover counts, because another process may be about to
/// take it over.
fn precedes(other: &Framework, own_id: &str) -> bool {
    let is_earlier = (other.id.len(), &*other.id) < (own_id.len(), own_id);
    other.id != own_id && (other.has_tasks() || is_earlier)
}

fn inherit(listed: &lists::Task, lists: &Lists) -> Task {
    let mut task = Task::new(&listed.id, &listed.agent);
    task.hostname = lists.hostname(&listed.agent).map(str::to_owned);
    let ranges = listed.resources.port_ranges().into_iter();
    task.ports = ranges.flat_map(|(first, last)| first..=last).collect();
    task.size = Some(capacity::size_of(&listed.resources));
    let count = (listed.labels.iter()).find(|label| label.key == declared::REPLICAS);
    // Any count after `each` may be a lower one.
    let count = count.and_then(|label| Replicas::parse(&label.value).ok());
    task.launch_count = count.map(|replicas| replicas.count().unwrap_or(usize::MAX));
    task
}
