//! What is kept from one answer for the next while somebody polls: the text of each task and agent, and the memory of a body.
//!
//! A piece is found by the address of its entity. Its weak reference keeps that address from being used again, and makes
//! `Arc::make_mut` move the entity before it changes: so no piece is ever stale, and the core knows nothing of them.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use master_core::ids::AgentId;
use master_core::state::{Agent, Task};
use proto::Writer;
use proto::mesos::ExecutorInfo;

use super::lists::{Entity, Lists};

/// What nobody has asked for during a whole period is freed at its end.
const PERIOD: Duration = Duration::from_secs(60);

/// Tasks as the endpoints print them.
pub static TASKS: Lists<Task> = Lists::new();
/// Executors as the endpoints print them, with their agents.
pub static EXECUTORS: Lists<ExecutorInfo, AgentId> = Lists::new();
/// Agents as `/slaves` prints them for a reader who sees all roles.
pub static FULL_AGENTS: Lists<Agent> = Lists::new();
/// Agents as `/state` prints them for who sees all roles.
pub static AGENTS: Pieces<Agent> = Pieces::new();
/// Tasks in the JSON of the operator API.
pub static API_TASKS: Pieces<Task> = Pieces::new();
/// Agents in the operator API.
pub static API_AGENTS: Forms<Agent> = Forms::new();

impl Entity for Task {
    fn prefetch(&self) {
        const CACHE_LINE: usize = 64;
        for bytes in [self.fields().rest(), self.id.as_str().as_bytes()] {
            black_box(
                bytes
                    .iter()
                    .step_by(CACHE_LINE)
                    .fold(0, |all, byte| all | byte),
            );
        }
        black_box(
            self.resources
                .iter()
                .filter(|resource| resource.is_plain())
                .count(),
        );
    }
}

impl Entity for ExecutorInfo {}
impl Entity for Agent {}

/// The memory of a body that has been sent. New pages cost more than what is written to them.
static SPARE: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// Frees what is not in use, for ever.
pub async fn expire() {
    loop {
        tokio::time::sleep(PERIOD).await;
        let _ = tokio::task::spawn_blocking(|| {
            TASKS.expire();
            EXECUTORS.expire();
            FULL_AGENTS.expire();
            AGENTS.expire();
            API_TASKS.expire();
            API_AGENTS.expire();
            swap_spare(Vec::new());
        })
        .await;
    }
}

fn swap_spare(other: Vec<u8>) -> Vec<u8> {
    std::mem::replace(
        &mut SPARE.lock().unwrap_or_else(PoisonError::into_inner),
        other,
    )
}

/// An empty buffer for a body of at most about `room` bytes.
pub fn buffer(room: usize) -> String {
    let spare = String::from_utf8(swap_spare(Vec::new())).ok();
    spare
        .filter(|spare| spare.capacity() >= room / 2)
        .unwrap_or_else(|| String::with_capacity(room))
}

/// A body whose memory [`buffer`] may hand out again once it has been sent.
pub fn body(bytes: impl Into<Vec<u8>>) -> Bytes {
    Bytes::from_owner(Body(bytes.into()))
}

struct Body(Vec<u8>);

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        self.0.clear();
        let mut spare = SPARE.lock().unwrap_or_else(PoisonError::into_inner);
        if spare.capacity() < self.0.capacity() {
            std::mem::swap(&mut *spare, &mut self.0);
        }
    }
}

/// A hash of an address. Its high bits are evenly distributed, also for addresses at regular distances.
pub(super) fn spread(address: usize) -> u64 {
    let product = (address as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (product ^ (product >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// For addresses, which no client chooses.
#[derive(Default)]
pub(super) struct AddressHasher(u64);

impl Hasher for AddressHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes
            .iter()
            .for_each(|byte| self.write_usize(usize::from(*byte)));
    }

    fn write_usize(&mut self, address: usize) {
        self.0 = spread(self.0 as usize ^ address);
    }

    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }
}

pub(super) type ByAddress<V> = HashMap<usize, V, BuildHasherDefault<AddressHasher>>;

type Table<T, P> = ByAddress<(Weak<T>, Box<P>)>;

/// Entities in both media types of the operator API.
pub struct Forms<T> {
    pub json: Pieces<T>,
    pub protobuf: Pieces<T, [u8]>,
}

impl<T> Forms<T> {
    const fn new() -> Self {
        Self {
            json: Pieces::new(),
            protobuf: Pieces::new(),
        }
    }

    fn expire(&self) {
        self.json.expire();
        self.protobuf.expire();
    }
}

/// Entities in one form, which must depend on the entity alone.
pub struct Pieces<T, P: ?Sized = str> {
    table: RwLock<Table<T, P>>,
    used: AtomicBool,
}

impl<T> Pieces<T> {
    /// Appends what `print` appends.
    pub fn write(&self, out: &mut String, entity: &Arc<T>, print: impl FnOnce(&mut String)) {
        if !self.find(entity, |text| out.push_str(text)) {
            let start = out.len();
            print(out);
            self.insert(entity, out[start..].into());
        }
    }
}

impl<T> Pieces<T, [u8]> {
    /// Writes the message that has these `fields` as the field `number`.
    pub fn message(
        &self,
        writer: &mut Writer,
        number: u32,
        entity: &Arc<T>,
        fields: impl FnOnce(&mut Writer, &T),
    ) {
        if !self.find(entity, |bytes| writer.bytes(number, bytes)) {
            writer.message(number, |writer| {
                let start = writer.as_slice().len();
                fields(writer, entity);
                self.insert(entity, writer.as_slice()[start..].into());
            });
        }
    }
}

impl<T, P: ?Sized> Pieces<T, P> {
    const fn new() -> Self {
        Self {
            table: RwLock::new(HashMap::with_hasher(BuildHasherDefault::new())),
            used: AtomicBool::new(false),
        }
    }

    fn find(&self, entity: &Arc<T>, copy: impl FnOnce(&P)) -> bool {
        self.used.store(true, Ordering::Relaxed);
        let table = self.table.read().unwrap_or_else(PoisonError::into_inner);
        table
            .get(&Arc::as_ptr(entity).addr())
            .inspect(|(_, piece)| copy(piece))
            .is_some()
    }

    fn insert(&self, entity: &Arc<T>, piece: Box<P>) {
        let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
        if table.len() == table.capacity() {
            // It grows with the entities that live, however many come and go.
            table.retain(|_, (entity, _)| entity.strong_count() > 0);
            let living = table.len();
            table.reserve(living / 2);
        }
        table.insert(Arc::as_ptr(entity).addr(), (Arc::downgrade(entity), piece));
    }

    fn expire(&self) {
        let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
        if self.used.swap(false, Ordering::Relaxed) {
            table.retain(|_, (entity, _)| entity.strong_count() > 0);
        } else {
            *table = Table::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether it had to be printed.
    fn read(pieces: &Pieces<u32>, entity: &Arc<u32>) -> bool {
        let (mut out, mut printed) = ("before ".to_owned(), false);
        pieces.write(&mut out, entity, |out| {
            printed = true;
            out.push_str(&entity.to_string());
        });
        assert_eq!(out, format!("before {entity}"));
        printed
    }

    #[test]
    fn an_entity_is_printed_once_after_each_change_and_old_texts_do_not_pile_up() {
        let (pieces, mut entity) = (Pieces::new(), Arc::new(0));
        for number in 0..1000 {
            assert!(read(&pieces, &entity) && !read(&pieces, &entity));
            assert!(read(&pieces, &Arc::new(number + 5000)));
            *Arc::make_mut(&mut entity) += 1;
        }
        assert!(pieces.table.read().unwrap().len() < 20);
    }

    #[test]
    fn texts_are_kept_until_a_period_passes_without_a_reader() {
        let (pieces, entity) = (Pieces::new(), Arc::new(0));
        read(&pieces, &entity);
        pieces.expire();
        assert!(!read(&pieces, &entity));
        pieces.expire();
        pieces.expire();
        assert!(read(&pieces, &entity));
    }

    #[test]
    fn a_kept_message_may_stand_in_another_field() {
        let (pieces, entity) = (Pieces::<_, [u8]>::new(), Arc::new("long".repeat(100)));
        let (mut writer, mut expected) = (Writer::default(), Writer::default());
        pieces.message(&mut writer, 1, &entity, |writer, text| {
            writer.string(1, text)
        });
        pieces.message(&mut writer, 2, &entity, |_, _| panic!("encoded again"));
        for number in [1, 2] {
            expected.message(number, |writer| writer.string(1, &entity));
        }
        assert_eq!(writer.finish(), expected.finish());
    }

    #[test]
    fn a_buffer_holds_nothing_of_an_earlier_body() {
        drop(body("earlier".repeat(1000)));
        assert_eq!(buffer(10), "");
    }
}
