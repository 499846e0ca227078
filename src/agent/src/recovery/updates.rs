//! A task's status updates and their acknowledgements, as far as they can be read.

use std::collections::HashSet;
use std::path::Path;

use agent_core::effect::RunPath;
use agent_core::ids::Uuid;
use bytes::Bytes;
use containerizer::checkpoint;
use proto::mesos::internal::{StatusUpdate, StatusUpdateRecord, status_update_record::Type};

use super::reader::{Found, Reader};
use super::{plausible, superseded};

const REMEDY: &str =
    "the other updates are kept; the framework may receive one twice, or can reconcile the task";

/// What is left of a file.
#[derive(Default)]
struct Salvage {
    records: Vec<StatusUpdateRecord>,
    superseded: Vec<Uuid>,
    /// Why records are left out.
    damage: Option<String>,
    /// Bytes at the end that are no whole record.
    torn: usize,
}

fn salvage(content: &Bytes, check: impl Fn(&StatusUpdate) -> Result<(), String>) -> Salvage {
    let (mut found, mut known, mut rest) = (Salvage::default(), HashSet::new(), &content[..]);
    while let Some((record, tail)) = checkpoint::split_record(rest) {
        rest = tail;
        let record = proto::decode::<StatusUpdateRecord>(content.slice_ref(record))
            .map_err(|error| error.to_string());
        let record = record.and_then(|record| match &record.update {
            Some(update) => {
                check(update)?;
                known.insert(update.uuid.clone());
                Ok(record)
            }
            None if known.contains(&record.uuid) => Ok(record),
            None => Err("it acknowledges an update that it does not have".to_owned()),
        });
        match record {
            Ok(record) => found.records.push(record),
            Err(why) => found.damage = found.damage.or(Some(why)),
        }
    }
    if found.damage.is_some() {
        found.records = in_order(found.records);
    }
    Salvage {
        torn: rest.len(),
        ..found
    }
}

/// Updates are acknowledged in order, so that one acknowledgement stands for the lost ones before it.
fn in_order(records: Vec<StatusUpdateRecord>) -> Vec<StatusUpdateRecord> {
    let mut last = records.iter().rev().find_map(|record| record.uuid.clone());
    let mut whole = Vec::new();
    for record in records {
        let Some(uuid) = record.update.as_ref().map(|update| update.uuid.clone()) else {
            continue;
        };
        whole.push(record);
        if last.is_some() {
            last.take_if(|last| Some(&*last) == uuid.as_ref());
            whole.push(StatusUpdateRecord {
                r#type: Type::Ack as i32,
                update: None,
                uuid,
            });
        }
    }
    whole
}

/// See [`agent_core::recovered::RecoveredTask`].
#[derive(Default)]
pub(super) struct Updates {
    pub records: Vec<StatusUpdateRecord>,
    pub superseded: Vec<Uuid>,
    pub gaps: bool,
}

/// Skips the superseded updates, unless the file is damaged: its repair needs all records.
fn skim(content: &Bytes, check: impl Fn(&StatusUpdate) -> Result<(), String>) -> Salvage {
    superseded::strip(content)
        .map(|(rest, superseded)| Salvage {
            superseded,
            ..salvage(&rest, &check)
        })
        .filter(|found| found.damage.is_none())
        .unwrap_or_else(|| salvage(content, check))
}

/// Leaves the file so that what is appended can be read.
pub(super) fn read(
    reader: &mut Reader,
    path: &Path,
    run: &RunPath,
    task: &str,
) -> Result<Updates, String> {
    let (found, length) = match reader.judge(path, checkpoint::read_sealed(path))? {
        Found::Nothing => return Ok(Updates::default()),
        Found::Damaged(why) => (
            Salvage {
                damage: Some(why),
                ..Salvage::default()
            },
            0,
        ),
        Found::Sound(content) => (
            skim(&content, |update| plausible::update(update, run, task)),
            content.len(),
        ),
    };
    let gaps = found.damage.is_some() || found.torn > 0 || length == 0;
    if let Some(why) = &found.damage {
        reader.report(path, why, REMEDY);
        reader.repair(path, || checkpoint::write_messages(path, &found.records));
    } else if gaps {
        // A kill in the middle of a write leaves the same, which is no error.
        checkpoint::report_damage(path, &"it does not end with a whole record", REMEDY);
        reader.repair(path, || {
            std::fs::OpenOptions::new()
                .write(true)
                .open(path)?
                .set_len((length - found.torn) as u64)
        });
    }
    Ok(Updates {
        records: found.records,
        superseded: found.superseded,
        gaps,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whichever_byte_is_damaged_no_acknowledgement_is_out_of_order_and_earlier_records_stay() {
        let pair = |number: u8| {
            let uuid = Some(Bytes::from(vec![number; 16]));
            let update = Some(StatusUpdate {
                uuid: uuid.clone(),
                ..StatusUpdate::default()
            });
            [
                StatusUpdateRecord {
                    r#type: Type::Update as i32,
                    update,
                    uuid: None,
                },
                StatusUpdateRecord {
                    r#type: Type::Ack as i32,
                    update: None,
                    uuid,
                },
            ]
        };
        let records: Vec<_> = (1..4).flat_map(pair).collect();
        let sound: Vec<u8> = records.iter().flat_map(checkpoint::record).collect();
        for (at, mask) in
            (0..sound.len()).flat_map(|at| [1, 0x10, 0x80, 0xff].map(|mask| (at, mask)))
        {
            let mut content = sound.clone();
            content[at] ^= mask;
            let found = salvage(&content.into(), |_| Ok(())).records;
            let before = at / (sound.len() / 3) * 2;
            assert_eq!(found[..before], records[..before], "byte {at}");
            let updates: Vec<_> = found
                .iter()
                .filter_map(|record| record.update.as_ref()?.uuid.clone())
                .collect();
            let acknowledged: Vec<_> = found
                .iter()
                .filter_map(|record| record.uuid.clone())
                .collect();
            assert!(updates.starts_with(&acknowledged), "byte {at}");
        }
    }
}
