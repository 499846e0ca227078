//! When a leader that reaches no master makes way. Times are durations since any fixed moment.
//!
//! It does so only for a standby that reaches one. If the masters are down for everybody, another
//! leader would gain nothing, and might have old files.

use std::time::Duration;

/// How often each process tries to reach a master, and how long it waits for the answer.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Longer than a standby needs to notice that it has lost the masters too.
const HANDOVER_AFTER: Duration = Duration::from_secs(20);

/// What the leader has found in one round.
#[derive(Clone, Copy)]
pub enum Contact {
    /// A master has answered the leader.
    Own,
    /// No master has answered the leader, but a standby says that one answers it.
    OnlyStandby,
    None,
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
    fn a_leader_resigns_only_if_it_alone_stays_cut_off() {
        assert!(resigns(&[OnlyStandby; 5]));
        assert!(!resigns(&[None; 100]));

        // A standby is the last to notice an outage of the masters, and the first to notice its end.
        let outage = [OnlyStandby, OnlyStandby, None, None, None, OnlyStandby, Own];
        assert!(!resigns(&outage.repeat(3)));
    }
}
