//! The rule for a service that has a replica on each machine.
//!
//! Its replica stops with the drain itself, after all moves, and nothing replaces it. Its scheduler
//! leaves absent machines out of the count, so only a present one can make the service short.

use super::rule::Service;
use super::{DrainObstacle, Guard, IndexedReading};

const KEEP_A_MACHINE: &str = "To keep a service up, undrain or repair another machine that it \
    runs on, or select fewer agents";

impl Guard {
    /// Why the service cannot spare its replicas on the selected agents now.
    pub(super) fn obstacle_of_each(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'_>,
    ) -> Option<DrainObstacle> {
        if let Some(update) = indexed.update_before_stop(service, true) {
            return Some(update);
        }
        // A patch that breaks the replica must stop the round at its first machine.
        if self.is_short(indexed, service) {
            return Some(self.shortage(indexed, service));
        }

        // It may be a proxy, which its clients need on at least one machine.
        let (leaving, staying): (Vec<_>, Vec<_>) = (service.group.live())
            .filter(|task| indexed.index.is_healthy(task) && !indexed.is_leaving(task))
            .partition(|task| {
                self.settings.selected.contains(&*task.agent_id)
                    || indexed.reading.claimed.contains(&*task.agent_id)
            });
        let is_replicated = self.replicated.contains(service.key);
        (is_replicated && staying.is_empty() && !leaving.is_empty()).then(|| {
            let cause = "the drain would stop its last replica";
            DrainObstacle::new(&indexed.index, service.key, cause).with_remedy(KEEP_A_MACHINE)
        })
    }
}
