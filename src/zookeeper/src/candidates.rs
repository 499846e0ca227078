//! All masters that contend for leadership.

use proto::mesos::MasterInfo;

use crate::{Group, Members, payload};

/// The members that are masters and still there, the leader first. A restarted master is listed once, with its latest record.
pub async fn read(group: &Group, members: &Members) -> Vec<MasterInfo> {
    let mut masters: Vec<MasterInfo> = Vec::new();
    for member in members {
        if let Ok(Some(data)) = group.data(member).await
            && let Ok(info) = payload::decode(member.label.as_deref(), &data)
        {
            masters.retain(|earlier| earlier.pid != info.pid);
            masters.push(info);
        }
    }
    masters
}
