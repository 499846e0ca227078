//! Contending for leadership: being a member of the group, and knowing when one is so no longer (upstream:
//! src/zookeeper/contender.cpp, src/master/contender/zookeeper.cpp).

use proto::mesos::MasterInfo;

use crate::group::{Group, GroupError, Joined};
use crate::payload;

/// A master that contends, under what it says of itself.
#[derive(Clone)]
pub struct Contender {
    group: Group,
    data: Vec<u8>,
}

/// A place among the candidates.
pub struct Candidacy {
    group: Group,
    joined: Joined,
}

impl Contender {
    /// Contends in this group as `info`.
    pub fn new(group: Group, info: &MasterInfo) -> Contender {
        Contender { group, data: payload::encode(info) }
    }

    /// Enters, however long that takes.
    pub async fn contend(&self) -> Result<Candidacy, GroupError> {
        tracing::info!("Joining the ZK group");
        let joined = self.group.join(self.data.clone(), Some(payload::JSON_LABEL.to_owned())).await?;
        tracing::info!("New candidate (id='{}') has entered the contest for leadership", joined.membership.sequence);
        Ok(Candidacy { group: self.group.clone(), joined })
    }
}

impl Candidacy {
    /// The number in the queue for leadership: the smallest leads.
    pub fn sequence(&self) -> i32 {
        self.joined.membership.sequence
    }

    /// Completes when the place is lost: the session ended, or somebody removed the node.
    pub async fn lost(&mut self) {
        self.joined.lost().await;
    }

    /// Gives the place up; false when it was lost before.
    pub async fn withdraw(self) -> Result<bool, GroupError> {
        self.group.cancel(&self.joined.membership).await
    }
}
