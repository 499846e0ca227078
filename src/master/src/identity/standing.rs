//! When an empty replica may join the log.
//!
//! With more than 2 x quorum - 1 replicas, two quorums need not overlap. An empty replica with too small a quorum would initialize a
//! log of its own and later lead with an empty registry, so it neither votes nor contends until the numbers fit.
//!
//! The exception is a new cluster with a quorum of 1. That all listed replicas are empty does not prove it new, because the one with
//! the registry may be down. So only the first replica that ZooKeeper ever listed on the path may initialize beside others: nobody
//! came before it, and nobody has been alone since. It waits until all others have promised not to take its place.

use serde::{Deserialize, Serialize};

use crate::membership::ensemble;

/// What a waiting empty replica has concluded. A restart forgets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// It joins as soon as the numbers fit.
    Undecided,
    /// It also initializes the log once all others defer.
    First,
    /// The first replica may have initialized the log, so this one never will.
    Deferring,
    /// It has seen a cluster that its quorum is too small for.
    Excluded,
}

/// What another listed master says about its replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// It may be the stale entry of a predecessor.
    Silent,
    Empty(Standing),
    MayHaveRegistry,
}

impl Standing {
    /// Whether the quorum fits this number of other listed replicas.
    pub fn has_room(self, quorum: usize, others: usize) -> bool {
        // An outage of the other masters must not make a wrong quorum look right.
        let needs_others = matches!(self, Self::Deferring | Self::Excluded);
        others < ensemble(quorum) && (!needs_others || others >= quorum)
    }

    /// The standing after a round of `replies` from all other listed masters.
    pub fn after(self, quorum: usize, is_first: bool, replies: &[Reply]) -> Self {
        let with_registry = replies
            .iter()
            .filter(|reply| **reply == Reply::MayHaveRegistry)
            .count();
        if quorum > 1 {
            return if with_registry > ensemble(quorum) {
                Self::Excluded
            } else {
                self
            };
        }
        let another_is = |standing| replies.contains(&Reply::Empty(standing));
        if self == Self::Excluded || another_is(Self::Excluded) || with_registry > 0 {
            Self::Excluded
        } else if self == Self::Deferring || another_is(Self::First) {
            Self::Deferring
        } else if is_first {
            Self::First
        } else if another_is(Self::Deferring) {
            Self::Deferring
        } else {
            Self::Undecided
        }
    }

    /// Whether it initializes the log although there are too many masters.
    pub fn initializes(self, replies: &[Reply]) -> bool {
        let defers = |reply: &Reply| *reply == Reply::Empty(Self::Deferring);
        self == Self::First && replies.iter().all(defers)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_stale_entry_only_delays_a_single_master_but_a_living_one_excludes_it() {
        let after = |reply| Standing::Undecided.after(1, false, &[reply]);
        assert!(!after(Reply::Silent).has_room(1, 1));
        assert!(after(Reply::Silent).has_room(1, 0));
        assert!(!after(Reply::MayHaveRegistry).has_room(1, 0));
    }

    #[test]
    fn a_larger_quorum_has_no_exception() {
        let after = |replies: &[Reply]| Standing::Undecided.after(2, true, replies);
        assert_eq!(
            after(&[Reply::Empty(Standing::Deferring); 4]),
            Standing::Undecided
        );
        assert!(after(&[Reply::MayHaveRegistry; 3]).has_room(2, 1));
        assert!(!after(&[Reply::MayHaveRegistry; 4]).has_room(2, 1));
    }

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    struct Master {
        /// `None` while it is down.
        standing: Option<Standing>,
        is_listed: bool,
        is_first: bool,
        has_registry: bool,
        /// Its current process was listed when another master initialized.
        is_witness: bool,
    }

    /// Three masters with a quorum of 1.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    struct Cluster {
        masters: [Master; 3],
        path_is_used: bool,
    }

    impl Cluster {
        /// Starts a master, or renews its session.
        fn join(mut self, index: usize) -> Self {
            let master = &mut self.masters[index];
            master.standing.get_or_insert(Standing::Undecided);
            master.is_listed = true;
            master.is_first = !self.path_is_used;
            self.path_is_used = true;
            self
        }

        fn kill(mut self, index: usize) -> Self {
            self.masters[index].standing = None;
            self.masters[index].is_witness = false;
            self
        }

        fn expire(mut self, index: usize) -> Self {
            self.masters[index].is_listed = false;
            self
        }

        /// `cut` has a bit for each master whose reply is lost.
        fn round(mut self, index: usize, cut: u8) -> Option<Self> {
            let own = self.masters[index];
            let standing = own
                .standing
                .filter(|_| own.is_listed && !own.has_registry)?;
            let others = Vec::from_iter(
                (0..3).filter(|other| *other != index && self.masters[*other].is_listed),
            );
            if standing.has_room(1, others.len()) {
                assert!(!own.is_witness, "{self:?}");
                self.masters[index].has_registry = true;
                return Some(self);
            }
            let reply = |other: &usize| {
                let master = self.masters[*other];
                match master.standing.filter(|_| cut & (1 << other) == 0) {
                    None => Reply::Silent,
                    Some(_) if master.has_registry => Reply::MayHaveRegistry,
                    Some(standing) => Reply::Empty(standing),
                }
            };
            let replies = Vec::from_iter(others.iter().map(reply));
            let standing = standing.after(1, own.is_first, &replies);
            self.masters[index].standing = Some(standing);
            if standing.initializes(&replies) {
                assert!(
                    self.masters.iter().all(|master| !master.has_registry),
                    "{self:?}"
                );
                self.masters[index].has_registry = true;
                for other in others {
                    self.masters[other].is_witness = true;
                }
            }
            Some(self)
        }
    }

    #[test]
    fn in_every_order_only_a_newly_started_master_that_is_alone_creates_a_second_registry() {
        let mut seen = BTreeSet::new();
        let mut queue = vec![Cluster::default()];
        while let Some(cluster) = queue.pop() {
            if seen.insert(cluster) {
                for index in 0..3 {
                    queue.extend([
                        cluster.join(index),
                        cluster.kill(index),
                        cluster.expire(index),
                    ]);
                    queue.extend((0..8).filter_map(|cut| cluster.round(index, cut)));
                }
            }
        }
        let has_initialized =
            |cluster: &Cluster| cluster.masters[1..].iter().all(|master| master.is_witness);
        assert!(seen.iter().any(has_initialized));
    }
}
