//! Compares a definition with the master's lists: what a reload would do.

use outcomes::declared;

use super::rules::{self, Found, Record, State};
use crate::Definition;
use crate::definition::version::SURGE_LABEL;
use crate::job::ledger::Ledger;
use crate::lists::{Framework, Lists};
use crate::takeover::{self, Permissions, Refusal};
use crate::volume_claims::{self, Claims};

/// A file always allows an update. The caller decides whether a connected scheduler is in the way.
const OF_FILES: Permissions = Permissions {
    update: true,
    force: true,
};

pub struct Comparison<'a> {
    pub framework: Option<&'a Framework>,
    /// The task options that differ. The labels have only hashes, so no value is known.
    changed_keys: Vec<String>,
    /// How the number of replicas, their hosts or the surge differ.
    scale: Option<String>,
    /// The volumes that the service would no longer use.
    left_behind: Claims,
}

/// What a leader knows of one service at a reload.
pub struct Reload<'a> {
    pub group: &'a str,
    pub principal: &'a str,
    pub record: Option<&'a Record>,
    /// The definition that the process had before.
    pub current: Option<&'a Definition>,
    /// In seconds since 1970.
    pub now: i64,
}

impl<'a> Comparison<'a> {
    /// Of several frameworks with the name, only that of the `record` counts.
    pub fn new(
        definition: &Definition,
        lists: &'a Lists,
        principal: &str,
        record: Option<&Record>,
    ) -> Result<Self, Refusal> {
        let recorded_id = record.and_then(|record| record.framework_id.as_ref());
        let mut namesakes = lists.namesakes(&definition.name);
        if namesakes.iter().any(|one| Some(&one.id) == recorded_id) {
            namesakes.retain(|one| Some(&one.id) == recorded_id);
        }

        let framework = takeover::choose(namesakes, definition, principal, OF_FILES)?;
        volume_claims::check_conflict(definition, framework, lists.others(&definition.name))?;

        // The labels can be older than the record, and a refusal would leave the service without
        // a scheduler. A record without an ID has not been compared with this framework.
        if let Some(found) = framework
            && !record.is_some_and(|record| record.has_applied(definition, &found.id))
        {
            volume_claims::check_move(definition, found, lists)?;
        }

        let changed = framework.map(|found| takeover::changed_keys(found, definition));
        let before = framework.map(volume_claims::listed).unwrap_or_default();
        Ok(Self {
            changed_keys: changed.unwrap_or_default(),
            scale: framework.and_then(|found| scale(definition, found)),
            left_behind: &before - &volume_claims::claims(definition),
            framework,
        })
    }

    pub fn matches(&self) -> bool {
        self.framework.is_some() && self.changed_keys.is_empty() && self.scale.is_none()
    }

    pub(crate) fn found(&self, group: &str) -> Option<Found> {
        let framework = self.framework?;
        Some(Found {
            id: framework.id.clone(),
            is_ours: framework.group() == Some(group),
            is_connected: framework.connected,
            matches: self.matches(),
        })
    }

    /// Refuses a framework whose connected scheduler is not `is_ours`, judged by its group.
    pub fn unless_held(self, is_ours: impl Fn(&str) -> bool) -> Result<Self, Refusal> {
        match self.framework {
            Some(found) if found.connected && !found.group().is_some_and(is_ours) => {
                Err(Refusal::Held(found.hostname.clone()))
            }
            _ => Ok(self),
        }
    }

    /// One word, and its details.
    pub fn action(&self, definition: &Definition) -> (&'static str, String) {
        let Some(framework) = self.framework else {
            return match &definition.schedule {
                Some(_) if definition.is_stopped() => ("start", "a paused job".to_owned()),
                Some(schedule) => ("start", format!("a job at {}", schedule.text)),
                None => ("start", definition.replicas().in_words()),
            };
        };

        let mut changes = self.changed_keys.clone();
        changes.extend(self.scale.clone());
        let mut details = changes.join(", ");
        if !self.left_behind.is_empty() {
            let volumes = volume_claims::describe(&self.left_behind);
            details += &format!("; leaves the data in {volumes} behind");
        }

        let has_failed = framework.versions().is_some_and(|one| one.has_failed);
        match self.scale {
            _ if !self.changed_keys.is_empty() => ("update", details),
            Some(_) => ("scale", details),
            None if !framework.connected => ("take-over", "no scheduler is connected".to_owned()),
            None if has_failed => ("none", "its update has failed".to_owned()),
            None => ("none", String::new()),
        }
    }
}

impl Reload<'_> {
    /// The record to store before the service's scheduler restarts with `definition`. `None` if
    /// the scheduler can go on as it is.
    pub fn apply(&self, definition: &Definition, lists: &Lists) -> Result<Option<Record>, Refusal> {
        let comparison = Comparison::new(definition, lists, self.principal, self.record)?;
        let is_empty = comparison.framework.is_some_and(Framework::is_empty);
        let found = comparison
            .unless_held(|id| id == self.group)?
            .found(self.group);

        let hash = definition.hash();
        let recorded_id = self.record.and_then(|one| one.framework_id.as_ref());
        let is_void = recorded_id.is_some_and(|id| lists.rules_out(id, &definition.name));
        let mut record = rules::applied(self.record, &hash, found.as_ref(), is_void);
        // A new framework may have yet to lose its claim. Its ID in the record would hide the
        // service's real framework from every later comparison.
        if is_empty && record.framework_id.as_ref() != recorded_id {
            record.framework_id = None;
        }
        if found.is_none() && record.framework_id.is_some() && self.may_move(definition) {
            return Err(Refusal::UnknownVolumes);
        }
        let is_unlisted = found.is_none() && record.framework_id.is_some();
        if is_unlisted && record.job.is_some() != definition.is_job() {
            return Err(Refusal::UnlistedOtherKind);
        }
        record.job = Ledger::new(record.job.take(), definition, self.now).map(|one| one.job);

        let is_current = self.current.is_some_and(|one| one.hash() == hash);
        Ok((!is_current || self.record != Some(&record)).then_some(record))
    }

    /// A new leader does not list a service whose hosts are down, which is just when a user may
    /// change them. Only the applied definition then shows where the data is.
    fn may_move(&self, definition: &Definition) -> bool {
        let is_recorded =
            |one: &Definition| self.record.is_some_and(|r| r.definition == one.hash());
        match self.current.filter(|current| is_recorded(current)) {
            _ if is_recorded(definition) => false,
            Some(applied) => volume_claims::keeps_none(&volume_claims::claims(applied), definition),
            None => definition.is_pinned(),
        }
    }
}

impl Record {
    fn has_applied(&self, definition: &Definition, framework_id: &str) -> bool {
        self.state == State::Running
            && self.framework_id.as_deref() == Some(framework_id)
            && self.definition == definition.hash()
    }
}

fn scale(definition: &Definition, framework: &Framework) -> Option<String> {
    let key = declared::framework_key(&definition.name);
    let before = match framework.job() {
        Some(job) if job.paused => "0",
        Some(_) => "1",
        None if framework.is_per_host() => declared::EACH,
        None => framework.label_values(&key).next().unwrap_or("?"),
    };
    let after = definition.replicas().to_string();
    if before != after {
        return Some(format!("replicas from {before} to {after}"));
    }

    if volume_claims::claims(definition) != volume_claims::listed(framework) {
        return Some("the volumes' hosts".to_owned());
    }

    let before = framework.label_values(SURGE_LABEL).next().unwrap_or("1");
    let after = definition.surge().to_string();
    (before != after).then(|| format!("surge from {before} to {after}"))
}
