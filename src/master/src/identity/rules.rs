//! When a registry gets its ID, and when different IDs stop a master.
//!
//! Different IDs must prove different logs. So an ID is created only when every master of the ensemble replies that it has none,
//! and only by one of them.

use std::collections::{BTreeMap, BTreeSet};

use libprocess::Address;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::standing::Standing;
use crate::membership::ensemble;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RegistryId(Uuid);

impl RegistryId {
    pub fn random() -> Self {
        Self(Uuid::new_v4())
    }
}

impl std::fmt::Display for RegistryId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl From<RegistryId> for String {
    fn from(id: RegistryId) -> Self {
        id.to_string()
    }
}

#[derive(Debug, thiserror::Error)]
#[error("it is not a UUID")]
pub struct NotAnId;

impl TryFrom<String> for RegistryId {
    type Error = NotAnId;

    fn try_from(text: String) -> Result<Self, NotAnId> {
        text.parse().map(Self).map_err(|_| NotAnId)
    }
}

/// What a master says about its replica.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Claim {
    pub id: Option<RegistryId>,
    /// False while the master is still checking whether it may join.
    pub admitted: bool,
    /// Set while an empty replica waits for admission.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty: Option<Standing>,
}

/// All other listed masters. `None` stands for one that is silent or knows no IDs.
pub type Replies = BTreeMap<Address, Option<Claim>>;

#[derive(Debug, PartialEq, Eq)]
pub enum Joining {
    Join,
    /// The masters of the other cluster are starting too, and are fewer: they will exit.
    Wait,
    Refuse {
        other: Address,
        theirs: RegistryId,
    },
}

/// What a starting master with the ID `own` does.
pub fn joining(own: RegistryId, replies: &Replies) -> Joining {
    let identified = replies
        .iter()
        .filter_map(|(address, claim)| Some((*address, (*claim)?.id?, (*claim)?.admitted)));
    let (same, foreign): (Vec<_>, Vec<_>) = identified.partition(|(_, id, _)| *id == own);
    match foreign.iter().max_by_key(|(_, _, admitted)| *admitted) {
        None => Joining::Join,
        Some((_, _, false)) if same.len() + 1 > foreign.len() => Joining::Wait,
        Some(&(other, theirs, _)) => Joining::Refuse { other, theirs },
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Naming {
    Adopt(RegistryId),
    Create,
    Wait,
}

/// What a voting master without an ID does.
pub fn naming(own: Address, quorum: usize, replies: &Replies) -> Naming {
    // A surplus master with an empty replica has no ID, and is no part of the ensemble.
    let mut replies = replies.clone();
    replies.retain(|_, claim| claim.is_none_or(|claim| claim.empty.is_none()));
    let admitted: Vec<_> = replies
        .values()
        .flatten()
        .filter(|claim| claim.admitted)
        .collect();
    let complete = admitted.len() == replies.len() && replies.len() + 1 == ensemble(quorum);
    let ids: Vec<_> = admitted.iter().filter_map(|claim| claim.id).collect();
    let unanimous = ids.iter().collect::<BTreeSet<_>>().len() == 1;
    match ids.first() {
        Some(id) if unanimous && (complete || ids.len() >= quorum) => Naming::Adopt(*id),
        None if complete && replies.keys().all(|other| own < *other) => Naming::Create,
        _ => Naming::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: RegistryId = RegistryId(Uuid::from_u128(1));
    const Y: RegistryId = RegistryId(Uuid::from_u128(2));
    const SILENT: Option<Claim> = None;
    const WITHOUT_ID: Option<Claim> = Some(Claim {
        id: None,
        admitted: true,
        empty: None,
    });

    fn running(id: RegistryId) -> Option<Claim> {
        Some(Claim {
            id: Some(id),
            admitted: true,
            empty: None,
        })
    }

    fn starting(id: RegistryId) -> Option<Claim> {
        Some(Claim {
            id: Some(id),
            admitted: false,
            empty: None,
        })
    }

    fn address(port: u16) -> Address {
        Address {
            ip: [10, 0, 0, 1].into(),
            port,
        }
    }

    /// The masters have the ports from 2 on.
    fn replies(claims: &[Option<Claim>]) -> Replies {
        (2..).map(address).zip(claims.iter().copied()).collect()
    }

    fn refusal(port: u16) -> Joining {
        Joining::Refuse {
            other: address(port),
            theirs: Y,
        }
    }

    #[test]
    fn silence_and_missing_ids_prove_nothing() {
        assert_eq!(joining(X, &replies(&[])), Joining::Join);
        assert_eq!(
            joining(X, &replies(&[SILENT, WITHOUT_ID, running(X), starting(X)])),
            Joining::Join
        );
    }

    #[test]
    fn one_running_master_of_another_cluster_stops_even_a_majority() {
        assert_eq!(
            joining(
                X,
                &replies(&[running(X), running(Y), starting(X), starting(Y)])
            ),
            refusal(3)
        );
    }

    #[test]
    fn of_two_clusters_that_start_at_once_only_the_larger_stays() {
        assert_eq!(
            joining(X, &replies(&[starting(X), starting(Y)])),
            Joining::Wait
        );
        assert_eq!(
            joining(X, &replies(&[starting(Y), starting(Y)])),
            refusal(3)
        );
        assert_eq!(joining(X, &replies(&[starting(Y)])), refusal(2));
    }

    #[test]
    fn only_the_first_master_of_a_complete_ensemble_creates_an_id() {
        assert_eq!(naming(address(1), 1, &replies(&[])), Naming::Create);
        assert_eq!(
            naming(address(1), 2, &replies(&[WITHOUT_ID; 2])),
            Naming::Create
        );
        assert_eq!(
            naming(address(9), 2, &replies(&[WITHOUT_ID; 2])),
            Naming::Wait
        );
        for others in [
            &[WITHOUT_ID][..],
            &[WITHOUT_ID; 3],
            &[WITHOUT_ID, SILENT],
            &[WITHOUT_ID, starting(X)],
        ] {
            assert_eq!(
                naming(address(1), 2, &replies(others)),
                Naming::Wait,
                "{others:?}"
            );
        }
    }

    #[test]
    fn waiting_empty_replicas_are_no_part_of_the_ensemble() {
        let empty = Some(Claim {
            id: None,
            admitted: false,
            empty: Some(Standing::Deferring),
        });
        assert_eq!(naming(address(9), 1, &replies(&[empty; 2])), Naming::Create);
        assert_eq!(
            naming(address(1), 2, &replies(&[WITHOUT_ID, empty])),
            Naming::Wait
        );
    }

    #[test]
    fn an_id_is_adopted_from_a_complete_ensemble_or_a_quorum_that_agrees() {
        assert_eq!(
            naming(address(1), 2, &replies(&[WITHOUT_ID, running(X)])),
            Naming::Adopt(X)
        );
        assert_eq!(
            naming(address(1), 3, &replies(&[running(X); 3])),
            Naming::Adopt(X)
        );
        assert_eq!(
            naming(address(1), 2, &replies(&[SILENT, running(X)])),
            Naming::Wait
        );
        assert_eq!(
            naming(address(1), 2, &replies(&[running(Y), running(X)])),
            Naming::Wait
        );
    }
}
