//! MarkSlaveReachable: also admits agents that the registry does not know (it may have been lost, or
//! the agent pruned).

use proto::Writer;
use proto::numbers::mesos::internal::registry::slave;

use super::{Contents, OperationError};
use crate::state::AgentInfo;

pub(super) fn apply(registry: &mut Contents, info: &AgentInfo) -> Result<bool, OperationError> {
    let id = info.id();
    if registry.admitted.contains(id) {
        return Err(OperationError::AlreadyAdmitted);
    }
    if registry.gone.contains(id) {
        return Err(OperationError::Gone);
    }
    let mut writer = Writer::with_capacity(512);
    writer.bytes(slave::INFO, info.fields().rest());
    if let Some(entry) = registry.unreachable.remove(id) {
        entry.drain_info.iter().for_each(|drain| writer.made(slave::DRAIN_INFO, drain));
        entry.deactivated.iter().for_each(|deactivated| writer.bool(slave::DEACTIVATED, *deactivated));
    }
    registry.admitted.put_encoded(id, writer.as_slice());
    Ok(true)
}
