//! The statuses of a task, kept as they are encoded in a `mesos.Task`: a decoded one takes six times the memory.

use prost::Message as _;
use prost::encoding::{decode_key, message};
use proto::mesos::TaskStatus;
use proto::numbers::mesos::task::STATUSES;

/// How many are kept: far more than there are states, which a hostile agent could alternate for ever.
const MOST: usize = 64;

/// One status per state, in order.
#[derive(Clone, Debug, Default)]
pub struct Statuses {
    fields: Box<[u8]>,
    /// Of the first one. Lists of all tasks are sorted by it.
    timestamp: f64,
}

/// One status within the fields.
struct Entry<'a> {
    field: &'a [u8],
    message: &'a [u8],
}

impl Entry<'_> {
    fn decode(&self) -> TaskStatus {
        // These bytes were encoded here.
        TaskStatus::decode(self.message).unwrap_or_default()
    }
}

impl Statuses {
    /// All of these.
    pub fn new(statuses: &[TaskStatus]) -> Self {
        let mut fields = Vec::with_capacity(message::encoded_len_repeated(STATUSES, statuses));
        message::encode_repeated(STATUSES, statuses, &mut fields);
        Self {
            fields: fields.into(),
            timestamp: statuses.first().map_or(0.0, TaskStatus::timestamp),
        }
    }

    /// As the fields of a `mesos.Task`.
    pub fn encoded(&self) -> &[u8] {
        &self.fields
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut rest = &*self.fields;
        std::iter::from_fn(move || {
            let whole = Some(rest).filter(|rest| !rest.is_empty())?;
            decode_key(&mut rest).ok()?;
            let length = prost::decode_length_delimiter(&mut rest).ok()?;
            let message = rest.split_off(..length)?;
            Some(Entry {
                field: whole.get(..whole.len() - rest.len())?,
                message,
            })
        })
    }

    /// The oldest first.
    pub fn iter(&self) -> impl Iterator<Item = TaskStatus> {
        self.entries().map(|entry| entry.decode())
    }

    /// The newest.
    pub fn last(&self) -> Option<TaskStatus> {
        self.entries().last().map(|entry| entry.decode())
    }

    /// The time of the oldest.
    pub fn first_timestamp(&self) -> Option<f64> {
        (!self.fields.is_empty()).then_some(self.timestamp)
    }

    /// Appends a status, which replaces the last if that has the same state. Returns whether the state is another.
    pub(crate) fn push(&mut self, status: &TaskStatus) -> bool {
        let newest = Self::new(std::slice::from_ref(status));
        let mut entries: Vec<_> = self.entries().collect();
        let replaced = entries
            .pop_if(|last| last.decode().state == status.state)
            .is_some();
        let mut timestamp = if entries.is_empty() {
            newest.timestamp
        } else {
            self.timestamp
        };
        if entries.len() >= MOST {
            entries.remove(0);
            timestamp = entries
                .first()
                .map_or(timestamp, |first| first.decode().timestamp());
        }
        let fields: Vec<_> = entries
            .iter()
            .map(|entry| entry.field)
            .chain([newest.encoded()])
            .collect();
        *self = Self {
            fields: fields.concat().into(),
            timestamp,
        };
        !replaced
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_are_the_newest_of_each_run_of_a_state_up_to_the_limit() {
        let (mut kept, mut expected) = (Statuses::default(), Vec::<TaskStatus>::new());
        assert_eq!((kept.last(), kept.first_timestamp()), (None, None));
        for number in 0..200u8 {
            let status = TaskStatus {
                state: i32::from(number / 2 % 3),
                timestamp: Some(number.into()),
                message: Some("m".repeat(number.into())),
                ..Default::default()
            };
            assert_eq!(kept.push(&status), number % 2 == 0);
            expected.pop_if(|_| number % 2 == 1);
            expected.push(status.clone());
            let newest = &expected[expected.len().saturating_sub(MOST)..];
            assert_eq!(kept.iter().collect::<Vec<_>>(), newest);
            assert_eq!(
                (kept.last(), kept.first_timestamp()),
                (Some(status), newest[0].timestamp)
            );
        }
    }
}
