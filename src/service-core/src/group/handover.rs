//! When a leader that reaches no master makes way. Times are durations since any fixed moment.
//!
//! It does so only for a standby that reaches one, and has the applied definitions. Any other
//! leader would gain nothing, and would keep the lead after the masters have returned.

use std::collections::BTreeSet;
use std::time::Duration;

use super::lease;
use super::rules::{Record, State};

/// How often each process tries to reach a master, and how long it waits for the answer.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Longer than a standby needs to notice that it has lost the masters too.
const HANDOVER_AFTER: Duration = Duration::from_secs(20);

/// What the leader has found in one round.
#[derive(Clone, Copy)]
pub enum Contact {
    /// A master has answered the leader.
    Own,
    /// No master has answered the leader, and [`has_successor`] holds.
    OnlyStandby,
    None,
}

/// A standby that says that it reaches a master.
pub struct Standby {
    /// The name of its node.
    pub member: String,
    /// Those of its definitions.
    pub hashes: BTreeSet<String>,
}

/// Whether the first of these standbys could run every service that the leader can, whose hashes
/// are `own`. Those before it in the election reach no master, and make way for it in turn.
pub fn has_successor(standbys: &[Standby], records: &[Record], own: &BTreeSet<String>) -> bool {
    let first = standbys.iter().min_by_key(|one| lease::number(&one.member));
    let mut running = records
        .iter()
        .filter(|one| one.state == State::Running && own.contains(&one.definition));
    first.is_some_and(|first| running.all(|record| first.hashes.contains(&record.definition)))
}

#[derive(Default)]
pub struct Handover {
    cut_off_since: Option<Duration>,
}

impl Handover {
    /// Returns whether the leader must resign.
    pub fn is_due(&mut self, now: Duration, contact: Contact) -> bool {
        match contact {
            Contact::OnlyStandby => now >= *self.cut_off_since.get_or_insert(now) + HANDOVER_AFTER,
            Contact::Own | Contact::None => {
                self.cut_off_since = None;
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Contact::{None, OnlyStandby, Own};
    use super::*;

    fn resigns(rounds: &[Contact]) -> bool {
        let mut handover = Handover::default();
        let mut rounds = std::iter::zip(0.., rounds);
        rounds.any(|(number, contact)| handover.is_due(PROBE_INTERVAL * number, *contact))
    }

    #[test]
    fn no_leader_makes_way_if_a_standby_with_other_files_would_follow() {
        let standby = |member: &str, hash: &str| Standby {
            member: member.to_owned(),
            hashes: [hash.to_owned()].into(),
        };
        let records = ["new", "in nobody's files"].map(|hash| Record {
            definition: hash.to_owned(),
            ..Record::default()
        });
        let own = ["new".to_owned()].into();
        let succeeds = |standbys: &[Standby]| has_successor(standbys, &records, &own);
        assert!(succeeds(&[standby("a-2", "old"), standby("b-1", "new")]));
        assert!(!succeeds(&[standby("a-2", "new"), standby("b-1", "old")]));
        assert!(!succeeds(&[]));
    }

    #[test]
    fn a_leader_resigns_only_if_it_alone_stays_cut_off() {
        assert!(resigns(&[OnlyStandby; 5]));
        assert!(!resigns(&[None; 100]));

        // A standby is the last to notice an outage of the masters, and the first to notice its end.
        let outage = [OnlyStandby, OnlyStandby, None, None, None, OnlyStandby, Own];
        assert!(!resigns(&outage.repeat(3)));
    }
}
