//! Cached lists against lists that are serialized from scratch.

use std::cell::Cell;

use super::*;
use crate::views::cache::Cache;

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
    let items = entities.iter().map(|(entity, context)| (entity, context));
    let list = lists.serialize(("list", None), items, &mut |out, (entity, context)| {
        printed.set(printed.get() + 1);
        out.push_str(&text(**entity, *context));
    });
    let body = Page::object(&Cache::default(), 0, |object, page| {
        object.array("list", |array| list.write(array, Some(page), shown))
    });
    let copied =
        proto::json::object(|object| object.array("list", |array| list.write(array, None, shown)));
    assert_eq!(body.to_bytes(), copied);
    let texts = entities
        .iter()
        .map(|(entity, context)| (entity, text(**entity, *context)));
    assert!(
        list.texts()
            .map(|(entity, text)| (entity, text.to_owned()))
            .eq(texts)
    );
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
        Lists::default(),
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
    let (lists, entity) = (Lists::default(), Arc::new(400));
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
    let (lists, entities) = (Lists::default(), vec![(Arc::new(1), 0)]);
    read(&lists, &entities, |_| true);
    lists.expire();
    assert_eq!(read(&lists, &entities, |_| true), 0);
    lists.expire();
    lists.expire();
    assert_eq!(read(&lists, &entities, |_| true), 1);
}

#[test]
fn only_changed_entities_are_encoded_as_protobuf() {
    let lists = Lists::<u32, (), Vec<u8>>::default();
    let mut entities: Vec<_> = (0..300).map(Arc::new).collect();
    let encode = |number: u32| {
        let mut writer = Writer::default();
        writer.string(1, &number.to_string());
        writer.finish()
    };
    for step in 0..50 {
        let (mut writer, mut encoded) = (Writer::default(), 0);
        let items = entities.iter().map(|entity| (entity, &()));
        let list = lists.serialize(("list", None), items, &mut |out, (entity, ())| {
            encoded += 1;
            out.extend(encode(**entity));
        });
        list.write(&mut writer);
        let expected: Vec<u8> = entities
            .iter()
            .flat_map(|entity| encode(**entity))
            .collect();
        assert_eq!(
            (writer.finish(), encoded),
            (expected, if step == 0 { 300 } else { 1 })
        );
        *Arc::make_mut(&mut entities[step * 5]) += 1000;
    }
}
