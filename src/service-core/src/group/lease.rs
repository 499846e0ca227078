//! Who leads, and until when. Times are durations since any fixed moment.
//!
//! The member with the lowest number leads. ZooKeeper ends its session no sooner than a session
//! timeout after its last request. A lease counts from the *sending* of that request, so it ends
//! before another member can lead, however late the response arrives.

use std::time::Duration;

#[derive(Debug, PartialEq, Eq)]
pub enum Position {
    First,
    Behind,
    /// The session has expired, or somebody has deleted the node.
    Missing,
}

/// The place of a member in the election.
pub(super) fn number(member: &str) -> Option<u64> {
    member.rsplit_once('-')?.1.parse().ok()
}

/// `members` are the names of the nodes, each of the form `RANDOM-NUMBER`.
pub fn position(members: &[String], own: &str) -> Position {
    if !members.iter().any(|member| member == own) {
        return Position::Missing;
    }

    let first = members.iter().filter_map(|member| number(member)).min();
    if first.is_some() && first == number(own) {
        Position::First
    } else {
        Position::Behind
    }
}

#[derive(Clone, Copy)]
pub struct Lease {
    timeout: Duration,
    until: Duration,
}

impl Lease {
    /// `sent` is the time of the request whose response had this member first.
    pub fn new(sent: Duration, timeout: Duration) -> Self {
        Self {
            timeout,
            until: sent + timeout,
        }
    }

    pub fn remaining(&self, now: Duration) -> Duration {
        self.until.saturating_sub(now)
    }

    pub fn is_valid(&self, now: Duration) -> bool {
        now < self.until
    }

    /// A lease that has ended stays ended, because services may have stopped meanwhile.
    pub fn renew(&mut self, sent: Duration, now: Duration) {
        if self.is_valid(now) {
            self.until = self.until.max(sent + self.timeout);
        }
    }

    pub fn end(&mut self) {
        self.until = Duration::ZERO;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_response_does_not_revive_a_lease() {
        let second = Duration::from_secs(1);
        let mut lease = Lease::new(Duration::ZERO, second * 10);

        lease.renew(second * 9, second * 11);
        assert!(!lease.is_valid(second * 11));
    }
}
