//! The cached serialization of long lists, such as the tasks of a framework.
//!
//! A list is divided into *runs* of consecutive entities. An unchanged run is shared by all responses, so it is neither
//! serialized nor compressed again. A changed run is rebuilt from the old texts, and only its changed entities are printed.
//! The entities' addresses decide where runs end, so a change does not move the ends of other runs.
//!
//! An entity is identified by its address. A weak reference keeps that address from being used again, and makes `Arc::make_mut`
//! move the entity before it changes. No text is therefore ever stale, and the core knows nothing of the cache.

mod address;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;
use libprocess::http::Part;
use master_core::ids::FrameworkId;
use proto::Writer;
use proto::json::Array;

use self::address::{ByAddress, spread};
use super::page::Page;

/// The mean number of entities in a run. Longer runs compress better, and are rebuilt more often.
const RUN_LENGTH: u64 = 32;

/// Shorter runs are copied into the body: on their own they would compress badly.
const SHARED_BYTES: usize = 4096;

/// An entity, and whatever else its text depends on.
pub type Item<'a, T, C> = (&'a Arc<T>, &'a C);

/// Appends the text of an item, which must depend on the item alone.
pub type Print<'p, T, C, E> = &'p mut dyn FnMut(&mut E, Item<'_, T, C>);

/// The name of a list, and the framework that it belongs to.
type Key = (&'static str, Option<FrameworkId>);

/// A buffer for serialized entities: `String` for elements of a JSON array, `Vec<u8>` for protobuf fields.
pub trait Encoding: Default + Clone + AsRef<[u8]> + Send + Sync + 'static {
    fn clear(&mut self);

    /// Appends what stands between two entities.
    fn separate(&mut self);

    fn append(&mut self, other: &Self, range: Range<usize>);
}

impl Encoding for String {
    fn clear(&mut self) {
        String::clear(self);
    }

    fn separate(&mut self) {
        self.push(',');
    }

    fn append(&mut self, other: &Self, range: Range<usize>) {
        self.push_str(&other[range]);
    }
}

impl Encoding for Vec<u8> {
    fn clear(&mut self) {
        Vec::clear(self);
    }

    fn separate(&mut self) {}

    fn append(&mut self, other: &Self, range: Range<usize>) {
        self.extend_from_slice(&other[range]);
    }
}

/// All cached lists of one kind of entity in one form.
pub struct Lists<T, C = (), E = String>(Mutex<ListsByKey<T, C, E>>);

type ListsByKey<T, C, E> = BTreeMap<Key, Arc<List<T, C, E>>>;
type Runs<T, C, E> = Vec<Arc<Run<T, C, E>>>;

struct List<T, C, E> {
    runs: Mutex<Runs<T, C, E>>,
    used: AtomicBool,
}

struct Run<T, C, E> {
    members: Vec<Member<T, C>>,
    text: Arc<E>,
    /// The same memory.
    part: Arc<Part>,
}

struct Member<T, C> {
    entity: Weak<T>,
    context: C,
    text: Range<usize>,
}

/// Lends the text of a run to its part.
struct Shared<E>(Arc<E>);

impl<E: Encoding> AsRef<[u8]> for Shared<E> {
    fn as_ref(&self) -> &[u8] {
        E::as_ref(&self.0)
    }
}

/// Some items with their texts.
pub struct Serialized<'a, T, C, E> {
    items: Vec<Item<'a, T, C>>,
    runs: Runs<T, C, E>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn address<T>(entity: &Arc<T>) -> usize {
    Arc::as_ptr(entity).addr()
}

/// Divides a list into runs.
fn split<'a, 'b, T, C>(items: &'b [Item<'a, T, C>]) -> impl Iterator<Item = &'b [Item<'a, T, C>]> {
    items.split_inclusive(|(entity, _)| spread(address(entity)) < u64::MAX / RUN_LENGTH)
}

impl<T, C, E> Default for Lists<T, C, E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T, C: Clone + PartialEq, E: Encoding> Lists<T, C, E> {
    /// Brings the list `name` of `owner` up to date. Pass all items, also those that a reader may not see: readers with
    /// different permissions then share one list.
    pub fn serialize<'a>(
        &self,
        (name, owner): (&'static str, Option<&FrameworkId>),
        items: impl Iterator<Item = Item<'a, T, C>>,
        print: Print<'_, T, C, E>,
    ) -> Serialized<'a, T, C, E> {
        let items: Vec<_> = items.collect();
        let runs = if items.is_empty() {
            Vec::new()
        } else {
            self.list((name, owner.cloned())).update(&items, print)
        };
        Serialized { items, runs }
    }

    fn list(&self, key: Key) -> Arc<List<T, C, E>> {
        let new = || {
            Arc::new(List {
                runs: Mutex::default(),
                used: AtomicBool::new(true),
            })
        };
        let mut lists = lock(&self.0);
        let list = lists.entry(key).or_insert_with(new);
        list.used.store(true, Ordering::Relaxed);
        list.clone()
    }

    /// Frees the lists that nobody has read since the last call.
    pub(super) fn expire(&self) {
        lock(&self.0).retain(|_, list| list.used.swap(false, Ordering::Relaxed));
    }
}

impl<'a, T, C> Serialized<'a, T, C, String> {
    /// Each entity with its text.
    pub fn texts(&self) -> impl Iterator<Item = (&'a Arc<T>, &str)> {
        let texts = self.runs.iter().flat_map(|run| run.texts());
        self.items.iter().map(|(entity, _)| *entity).zip(texts)
    }

    /// Appends the entities that are `shown`. With the array's `page`, whole runs are shared instead of copied.
    pub fn write(
        &self,
        array: &mut Array<'_>,
        mut page: Option<&mut Page>,
        shown: impl Fn(&T) -> bool,
    ) {
        for (run, items) in self.runs.iter().zip(split(&self.items)) {
            if !items.iter().all(|(entity, _)| shown(entity)) {
                let visible = items
                    .iter()
                    .zip(run.texts())
                    .filter(|((entity, _), _)| shown(entity));
                visible.for_each(|(_, text)| array.raw(text));
            } else if let Some(page) = page.as_mut().filter(|_| run.text.len() >= SHARED_BYTES) {
                page.elements(array, &run.part);
            } else {
                array.raw(&run.text);
            }
        }
    }
}

impl<T, C> Serialized<'_, T, C, Vec<u8>> {
    /// Appends all fields.
    pub fn write(&self, writer: &mut Writer) {
        self.runs.iter().for_each(|run| writer.fields(&run.text));
    }
}

/// For each entity of an outdated run: that run, and the entity's place in it.
type OldTexts<T, C, E> = ByAddress<(Arc<Run<T, C, E>>, usize)>;

impl<T, C: Clone + PartialEq, E: Encoding> List<T, C, E> {
    /// The runs of `items`, which replace the cached ones. Other readers of this list wait, and then find them.
    fn update(&self, items: &[Item<'_, T, C>], print: Print<'_, T, C, E>) -> Runs<T, C, E> {
        let mut runs = lock(&self.runs);
        let mut old: ByAddress<_> = runs
            .drain(..)
            .map(|run| (run.members[0].address(), run))
            .collect();
        let mut unchanged = |items: &[Item<'_, T, C>]| {
            let first = address(items[0].0);
            old.get(&first)?.holds(items).then(|| old.remove(&first))?
        };
        let kept: Vec<_> = split(items).map(&mut unchanged).collect();
        // An old run is freed when its last living entity has been copied, so that the next new run can take its memory.
        let mut texts = OldTexts::default();
        for run in old.into_values() {
            let living = run
                .members
                .iter()
                .enumerate()
                .filter(|(_, member)| member.entity.strong_count() > 0);
            texts.extend(living.map(|(place, member)| (member.address(), (run.clone(), place))));
        }
        let mut buffer = E::default();
        let mut rebuilt = |items| Arc::new(Run::new(items, &mut texts, &mut buffer, print));
        runs.extend(
            kept.into_iter()
                .zip(split(items))
                .map(|(run, items)| run.unwrap_or_else(|| rebuilt(items))),
        );
        runs.clone()
    }
}

impl<T, C: PartialEq> Member<T, C> {
    fn address(&self) -> usize {
        self.entity.as_ptr().addr()
    }

    fn is(&self, (entity, context): Item<'_, T, C>) -> bool {
        self.address() == address(entity) && self.context == *context
    }
}

impl<T, C: Clone + PartialEq, E: Encoding> Run<T, C, E> {
    fn new(
        items: &[Item<'_, T, C>],
        old: &mut OldTexts<T, C, E>,
        text: &mut E,
        print: Print<'_, T, C, E>,
    ) -> Self {
        text.clear();
        let member = |(index, &item): (usize, &Item<'_, T, C>)| {
            if index > 0 {
                text.separate();
            }
            let start = text.as_ref().len();
            match old.remove(&address(item.0)) {
                Some((run, place)) if run.members[place].is(item) => {
                    text.append(&run.text, run.members[place].text.clone())
                }
                _ => print(text, item),
            }
            Member {
                entity: Arc::downgrade(item.0),
                context: item.1.clone(),
                text: start..text.as_ref().len(),
            }
        };
        let members = items.iter().enumerate().map(member).collect();
        let text = Arc::new(text.clone());
        let part = Part::new(Bytes::from_owner(Shared(text.clone())));
        Self {
            members,
            text,
            part,
        }
    }

    fn holds(&self, items: &[Item<'_, T, C>]) -> bool {
        self.members.len() == items.len()
            && self
                .members
                .iter()
                .zip(items)
                .all(|(member, item)| member.is(*item))
    }
}

impl<T, C> Run<T, C, String> {
    fn texts(&self) -> impl Iterator<Item = &str> {
        self.members
            .iter()
            .map(|member| &self.text[member.text.clone()])
    }
}
