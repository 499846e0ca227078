//! What an operator should know before a drain starts.

use std::collections::BTreeSet;

use proto::mesos::v1::master::response::GetState;

use super::room::Room;
use super::{Settings, groups, mobility};
use crate::Observation;
use crate::index::Index;

/// The protected services on the selected agents whose replicas count as soon as they run.
pub fn unchecked_services(now: &Observation<'_>, settings: &Settings) -> Vec<String> {
    let index = Index::new(now);
    let mut services = Vec::new();
    for (key, group) in groups::of(&index, &settings.ignored) {
        let replicas = group.live_on(&settings.selected);
        if group.is_listed && replicas.iter().any(|task| !task.has_health_check) {
            services.push(key.describe(&index));
        }
    }
    services
}

/// The services whose replicas can leave the selected agents one at a time.
pub fn movable_services(
    now: &Observation<'_>,
    settings: &Settings,
    state: &GetState,
) -> BTreeSet<String> {
    let index = Index::new(now);
    let mut room = Room::new(state, &settings.selected);

    let mut services = BTreeSet::new();
    for (key, group) in groups::of(&index, &settings.ignored) {
        let demands: Result<Vec<_>, _> = group
            .live_on(&settings.selected)
            .into_iter()
            .filter_map(|task| mobility::details(state, task))
            .map(|task| mobility::demand(state, task))
            .collect();
        if group.wanted.is_some() && demands.is_ok_and(|all| room.take(&all)) {
            services.insert(key.describe(&index));
        }
    }
    services
}
