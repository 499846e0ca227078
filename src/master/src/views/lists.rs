//! The cached text of long JSON arrays, such as the tasks of a framework.
//!
//! A list is divided into *runs* of consecutive entities. An unchanged run is shared by all responses, so it is neither
//! copied nor compressed again. A changed run is rebuilt from the old texts, and only its changed entities are printed.
//! The entities' addresses decide where runs end, so a change does not move the ends of other runs.
//! As in [`super::cache`], an entity is identified by its address, which a weak reference keeps unique.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;
use libprocess::http::Part;
use master_core::ids::FrameworkId;
use proto::json::{Array, Object};

use super::cache::{ByAddress, spread};
use super::page::Page;

/// The mean number of entities in a run. Longer runs compress better, and are rebuilt more often.
const RUN_LENGTH: u64 = 32;

/// Shorter runs are copied into the body: on their own they would compress badly.
const SHARED_BYTES: usize = 4096;

/// An entity, and whatever else its text depends on.
pub type Item<'a, T, C> = (&'a Arc<T>, &'a C);

/// The name of an array, and the framework that it belongs to.
type Key = (&'static str, Option<FrameworkId>);

/// What a list consists of.
pub trait Entity {
    /// Reads the memory that printing will need. Done for a whole run first, the processor waits for all of it at once.
    fn prefetch(&self) {}
}

/// All cached arrays of one kind of entity.
pub struct Lists<T, C = ()>(Mutex<BTreeMap<Key, Arc<List<T, C>>>>);

struct List<T, C> {
    runs: Mutex<Vec<Arc<Run<T, C>>>>,
    used: AtomicBool,
}

struct Run<T, C> {
    members: Vec<Member<T, C>>,
    /// The members' texts, separated by commas.
    text: Arc<str>,
    /// The same memory.
    part: Arc<Part>,
}

struct Member<T, C> {
    entity: Weak<T>,
    context: C,
    text: Range<usize>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T: Entity, C: Clone + PartialEq> Lists<T, C> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Writes the array `name` of `owner` with those `items` that are `shown`. All items are cached, so that
    /// readers with different permissions share one list. What `print` appends must depend on the item alone.
    pub fn write<'a>(
        &self,
        (object, page): (&mut Object<'_>, &mut Page),
        (name, owner): (&'static str, Option<&FrameworkId>),
        items: impl Iterator<Item = Item<'a, T, C>>,
        shown: impl Fn(&T) -> bool,
        print: &dyn Fn(&mut String, Item<'_, T, C>),
    ) where
        T: 'a,
        C: 'a,
    {
        let items: Vec<_> = items.collect();
        object.array(name, |array| {
            if items.is_empty() {
                return;
            }
            let runs = self.list((name, owner.cloned())).update(&items, print);
            for (run, items) in runs.iter().zip(split(&items)) {
                run.write(array, page, items, &shown);
            }
        });
    }

    fn list(&self, key: Key) -> Arc<List<T, C>> {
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

fn address<T>(entity: &Arc<T>) -> usize {
    Arc::as_ptr(entity).addr()
}

/// Divides a list into runs.
fn split<'a, 'b, T, C>(items: &'b [Item<'a, T, C>]) -> impl Iterator<Item = &'b [Item<'a, T, C>]> {
    items.split_inclusive(|(entity, _)| spread(address(entity)) < u64::MAX / RUN_LENGTH)
}

/// For each entity of an outdated run: that run, and the entity's place in it.
type OldTexts<T, C> = ByAddress<(Arc<Run<T, C>>, usize)>;

impl<T: Entity, C: Clone + PartialEq> List<T, C> {
    /// The runs of `items`, which replace the cached ones. Other readers of this list wait, and then find them.
    fn update(
        &self,
        items: &[Item<'_, T, C>],
        print: &dyn Fn(&mut String, Item<'_, T, C>),
    ) -> Vec<Arc<Run<T, C>>> {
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
        let mut buffer = String::new();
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

impl<T: Entity, C: Clone + PartialEq> Run<T, C> {
    fn new(
        items: &[Item<'_, T, C>],
        old: &mut OldTexts<T, C>,
        text: &mut String,
        print: &dyn Fn(&mut String, Item<'_, T, C>),
    ) -> Self {
        let new = items
            .iter()
            .filter(|(entity, _)| !old.contains_key(&address(entity)));
        new.for_each(|(entity, _)| entity.prefetch());
        text.clear();
        let member = |&item: &Item<'_, T, C>| {
            if !text.is_empty() {
                text.push(',');
            }
            let start = text.len();
            match old.remove(&address(item.0)) {
                Some((run, place)) if run.members[place].is(item) => {
                    text.push_str(run.text_of(place))
                }
                _ => print(text, item),
            }
            Member {
                entity: Arc::downgrade(item.0),
                context: item.1.clone(),
                text: start..text.len(),
            }
        };
        let members = items.iter().map(member).collect();
        let text = Arc::<str>::from(text.as_str());
        let part = Part::new(Bytes::from_owner(Arc::<[u8]>::from(text.clone())));
        Self {
            members,
            text,
            part,
        }
    }

    fn text_of(&self, place: usize) -> &str {
        &self.text[self.members[place].text.clone()]
    }

    fn holds(&self, items: &[Item<'_, T, C>]) -> bool {
        self.members.len() == items.len()
            && self
                .members
                .iter()
                .zip(items)
                .all(|(member, item)| member.is(*item))
    }

    fn write(
        &self,
        array: &mut Array<'_>,
        page: &mut Page,
        items: &[Item<'_, T, C>],
        shown: impl Fn(&T) -> bool,
    ) {
        if self.text.len() >= SHARED_BYTES && items.iter().all(|(entity, _)| shown(entity)) {
            return page.elements(array, &self.part);
        }
        for (place, (entity, _)) in items.iter().enumerate() {
            if shown(entity) {
                array.raw(self.text_of(place));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    impl Entity for u32 {}

    type Entities = Vec<(Arc<u32>, u8)>;

    fn text(entity: u32, context: u8) -> String {
        format!(
            "[{entity},{context},\"{}\"]",
            "x".repeat(entity as usize % 500)
        )
    }

    /// Checks the body, and returns how many entities were printed.
    fn read(lists: &Lists<u32, u8>, entities: &Entities, shown: fn(&u32) -> bool) -> usize {
        let printed = Cell::new(0);
        let body = Page::object(0, |object, page| {
            let items = entities.iter().map(|(entity, context)| (entity, context));
            lists.write(
                (object, page),
                ("list", None),
                items,
                shown,
                &|out, (entity, context)| {
                    printed.set(printed.get() + 1);
                    out.push_str(&text(**entity, *context));
                },
            );
        });
        let visible = entities.iter().filter(|(entity, _)| shown(entity));
        let expected: Vec<_> = visible
            .map(|(entity, context)| text(**entity, *context))
            .collect();
        assert_eq!(
            body.to_bytes(),
            format!("{{\"list\":[{}]}}", expected.join(","))
        );
        printed.get()
    }

    #[test]
    fn only_changed_entities_are_printed_for_any_reader() {
        let (lists, mut entities): (_, Entities) = (
            Lists::new(),
            (0..300).map(|n| (Arc::new(n * 7), 0)).collect(),
        );
        assert_eq!(read(&lists, &entities, |_| true), 300);
        for step in 0..200 {
            let place = step * 7919 % entities.len();
            match step % 4 {
                0 => *Arc::make_mut(&mut entities[place].0) += 1,
                1 => entities.insert(place, (Arc::new(step as u32), 0)),
                2 => entities[place].1 += 1,
                _ => drop(entities.remove(place)),
            }
            assert_eq!(
                read(&lists, &entities, |n| n % 50 > 0),
                usize::from(step % 4 < 3)
            );
            assert_eq!(
                read(&lists, &entities, |_| true) + read(&lists, &entities, |_| false),
                0
            );
        }
    }

    #[test]
    fn one_entity_can_appear_with_several_contexts() {
        let (lists, entity) = (Lists::new(), Arc::new(400));
        for contexts in [0..40, 1..41, 0..3, 0..0] {
            read(
                &lists,
                &contexts.map(|context| (entity.clone(), context)).collect(),
                |_| true,
            );
        }
    }

    #[test]
    fn a_list_is_kept_until_a_period_passes_without_a_reader() {
        let (lists, entities) = (Lists::new(), vec![(Arc::new(1), 0)]);
        read(&lists, &entities, |_| true);
        lists.expire();
        assert_eq!(read(&lists, &entities, |_| true), 0);
        lists.expire();
        lists.expire();
        assert_eq!(read(&lists, &entities, |_| true), 1);
    }
}
