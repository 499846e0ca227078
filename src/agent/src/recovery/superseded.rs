//! Skips the status updates that no longer matter, without decoding them. A task whose health flaps has thousands.
//!
//! An update is superseded if it is acknowledged and the next one has the same nonterminal state.

use agent_core::ids::Uuid;
use agent_core::task::is_terminal;
use bytes::Bytes;
use containerizer::checkpoint;
use prost::Message;

/// The last acknowledged updates are always read, and so checked for damage.
const ALWAYS_READ: usize = 16;

/// The few fields of a `StatusUpdateRecord` that are needed here.
#[derive(Message)]
struct Record {
    #[prost(message, optional, tag = "2")]
    update: Option<Update>,
    #[prost(bytes = "bytes", tag = "3")]
    uuid: Bytes,
}

#[derive(Message)]
struct Update {
    #[prost(message, required, tag = "4")]
    status: Status,
    #[prost(bytes = "bytes", tag = "6")]
    uuid: Bytes,
}

#[derive(Message)]
struct Status {
    #[prost(int32, tag = "2")]
    state: i32,
}

/// The content of `task.updates` without the superseded updates and their acknowledgements, and the UUIDs of those updates.
/// `None` if the file is not a sequence of whole records with acknowledgements in order.
pub(super) fn strip(content: &Bytes) -> Option<(Bytes, Vec<Uuid>)> {
    // Each record has the index of its update.
    let (mut records, mut updates) = (Vec::new(), Vec::<(Uuid, i32)>::new());
    let (mut rest, mut acknowledged) = (&content[..], 0);
    while !rest.is_empty() {
        let (body, tail) = checkpoint::split_record(rest)?;
        let (record, framed) = (
            Record::decode(content.slice_ref(body)).ok()?,
            &rest[..rest.len() - tail.len()],
        );
        if let Some(update) = record.update {
            records.push((framed, updates.len()));
            updates.push((Uuid::from_bytes(&update.uuid)?, update.status.state));
        } else if updates.get(acknowledged)?.0 == Uuid::from_bytes(&record.uuid)? {
            records.push((framed, acknowledged));
            acknowledged += 1;
        } else {
            return None;
        }
        rest = tail;
    }
    let is_superseded = |index: usize| {
        let state = updates[index].1;
        index + ALWAYS_READ < acknowledged && !is_terminal(state) && updates[index + 1].1 == state
    };
    let kept = records
        .iter()
        .filter(|(_, index)| !is_superseded(*index))
        .map(|(framed, _)| *framed);
    let superseded = (0..updates.len())
        .filter(|index| is_superseded(*index))
        .map(|index| updates[index].0);
    Some((Vec::from_iter(kept).concat().into(), superseded.collect()))
}

#[cfg(test)]
mod tests {
    use proto::mesos::TaskState::{self, TaskRunning, TaskStarting};
    use proto::mesos::internal::{StatusUpdate, StatusUpdateRecord};

    use super::*;

    fn update(number: u8, state: TaskState) -> Vec<u8> {
        let mut update = StatusUpdate {
            uuid: Some(vec![number; 16].into()),
            ..StatusUpdate::default()
        };
        update.status.set_state(state);
        checkpoint::record(&StatusUpdateRecord {
            update: Some(update),
            ..StatusUpdateRecord::default()
        })
    }

    fn ack(number: u8) -> Vec<u8> {
        checkpoint::record(&StatusUpdateRecord {
            uuid: Some(vec![number; 16].into()),
            ..StatusUpdateRecord::default()
        })
    }

    /// Updates from 20 on are not acknowledged.
    fn file(first_running: u8) -> Vec<u8> {
        let mut records = vec![update(0, TaskStarting), ack(0)];
        records.extend((first_running..40).map(|number| update(number, TaskRunning)));
        records.extend((first_running..20).map(ack));
        records.concat()
    }

    #[test]
    fn changes_of_state_and_unacknowledged_updates_stay() {
        let superseded = (1..4).map(|number| Uuid([number; 16])).collect();
        assert_eq!(strip(&file(1).into()), Some((file(4).into(), superseded)));
    }

    #[test]
    fn no_damaged_byte_makes_an_unacknowledged_update_superseded() {
        let sound = file(1);
        for at in 0..sound.len() {
            let mut content = sound.clone();
            content[at] ^= 1 << (at % 8);
            let (_, superseded) = strip(&content.into()).unwrap_or_default();
            assert!(superseded.iter().all(|uuid| uuid.0[0] < 20), "byte {at}");
        }
        assert_eq!(strip(&Bytes::from(sound).slice(..10)), None);
    }
}
