//! Equal lists of resources are read once and kept once: the tasks of a job have the same.

use std::sync::Arc;

use proto::{Fields, Writer, mesos};

use crate::Resources;

const SLOTS: usize = 251;

/// Longer lists share one slot, which bounds the memory of the pool.
const LONGEST: usize = 2048;

/// Lists that were seen lately, by their bytes. Its size is fixed: a list takes the place of another.
#[derive(Debug)]
pub struct Pool {
    slots: Vec<List>,
    /// The allocation role that was read last.
    role: Option<Arc<str>>,
}

/// A valid list.
#[derive(Clone, Debug, Default)]
pub struct List {
    told: Box<[u8]>,
    pub resources: Resources,
    /// The list in [`crate::Form::Refined`], otherwise as given: nothing is sorted or merged.
    pub refined: Box<[u8]>,
}

impl Default for Pool {
    fn default() -> Self {
        Self {
            slots: vec![List::default(); SLOTS],
            role: None,
        }
    }
}

impl Pool {
    /// Reads the repeated field `number`, in any of the wire forms. The error is that of [`crate::validate`].
    pub fn read(&mut self, message: &mut Fields<'_>, number: u32) -> Result<&List, String> {
        let told = message.all(number);
        let slot = &mut self.slots[slot_of(told)];
        if *slot.told != *told {
            let mut messages: Vec<mesos::Resource> = Fields::new(told)
                .messages(number)
                .map(Fields::decode)
                .collect();
            crate::validate(&messages)?;
            let (resources, mut refined) = (
                Resources::from_valid(messages.iter(), &mut self.role),
                Writer::with_capacity(told.len()),
            );
            crate::upgrade_resources(&mut messages);
            for message in &messages {
                refined.made(number, message);
            }
            *slot = List {
                told: told.into(),
                resources,
                refined: refined.finish().into(),
            };
        }
        Ok(slot)
    }
}

fn slot_of(told: &[u8]) -> usize {
    if told.len() > LONGEST {
        return 0;
    }
    let words = told.as_chunks().0.iter().chain(told.last_chunk());
    let hash = words.fold(0u64, |hash, word| {
        hash.rotate_left(5).wrapping_add(u64::from_le_bytes(*word))
    });
    hash as usize % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pool: &mut Pool, messages: &[mesos::Resource]) -> Result<Resources, String> {
        let mut writer = Writer::default();
        messages.iter().for_each(|message| writer.made(1, message));
        Ok(pool
            .read(&mut Fields::new(writer.as_slice()), 1)?
            .resources
            .clone())
    }

    #[test]
    fn equal_lists_share_their_memory_and_none_is_taken_for_another() {
        let mut pool = Pool::default();
        for amount in 1..2 * SLOTS {
            let list = Resources::parsed(&format!("cpus(a):{amount};ports:[1-2]")).to_proto();
            let (first, second) = (
                read(&mut pool, &list).unwrap(),
                read(&mut pool, &list).unwrap(),
            );
            assert_eq!(second.to_proto(), list);
            assert!(std::ptr::eq(
                first.iter().next().unwrap(),
                second.iter().next().unwrap()
            ));
        }
    }

    #[test]
    fn an_invalid_list_is_refused_each_time() {
        let (mut pool, list) = (Pool::default(), [mesos::Resource::default()]);
        assert!(read(&mut pool, &list).is_err() && read(&mut pool, &list).is_err());
    }
}
