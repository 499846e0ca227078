//! An answer of the operator API under construction, described once for both of its media types.
//!
//! Each element of a list is written, printed and forgotten before the next: a large state is never there as messages.
//! JSON shows lists also when they are empty, as upstream does in these answers and the general mapping does not.

use std::sync::Arc;

use master_core::state::{Agent, Framework, Task};
use prost::{Message, Name};
use proto::Writer;
use proto::descriptor::MessageDescriptor;
use proto::mesos::master::response::get_agents;
use proto::json::{Json as _, Object, V1, V1Encoded};

use super::cache::Cache;
use super::model;
use super::viewer::Viewer;

/// A message that is being written.
pub enum Answer<'a, 'b> {
    Protobuf(&'a mut Writer),
    Json(&'a mut Object<'b>),
}

impl Answer<'_, '_> {
    /// A field of an enum type: its number, and the name that it has in JSON.
    pub fn enumeration(&mut self, field: (u32, &str), value: i32, name: &str) {
        match self {
            Self::Protobuf(writer) => writer.enumeration(field.0, value),
            Self::Json(object) => object.field(field.1, name),
        }
    }

    /// A message within this one.
    pub fn message(&mut self, field: (u32, &str), write: impl FnOnce(&mut Answer<'_, '_>)) {
        self.large_message(field, 0, write);
    }

    /// The same for one of about so many bytes in protobuf.
    pub fn large_message(&mut self, field: (u32, &str), bytes: usize, write: impl FnOnce(&mut Answer<'_, '_>)) {
        match self {
            Self::Protobuf(writer) => writer.message_of_about(field.0, bytes, |writer| write(&mut Answer::Protobuf(writer))),
            Self::Json(object) => object.object(field.1, |object| write(&mut Answer::Json(object))),
        }
    }

    /// A list of messages of the type `M`, of which `write` writes the fields.
    pub fn list<M: Name, T>(&mut self, field: (u32, &str), items: impl Iterator<Item = T>, write: impl Fn(&mut Writer, T)) {
        match self {
            Self::Protobuf(writer) => items.for_each(|item| writer.message(field.0, |writer| write(writer, item))),
            Self::Json(object) => object.array(field.1, |array| {
                let Some(descriptor) = MessageDescriptor::of::<M>() else { return };
                let mut element = Writer::default();
                for item in items {
                    element.clear();
                    write(&mut element, item);
                    array.element(&V1Encoded(descriptor, element.as_slice()));
                }
            }),
        }
    }

    /// The list of all registered agents, for a reader who sees all roles.
    pub fn agents<'t>(&mut self, field: (u32, &'static str), agents: impl Iterator<Item = &'t Arc<Agent>>, cache: &Cache) {
        let (key, items, mut element) = ((field.1, None), agents.map(|agent| (agent, &())), Writer::default());
        match self {
            Self::Protobuf(writer) => {
                let list = cache.encoded_agents.serialize(key, items, &mut |out, (agent, ())| {
                    element.clear();
                    element.message(field.0, |element| model::agent(element, agent));
                    out.extend_from_slice(element.as_slice());
                });
                list.write(writer);
            }
            Self::Json(object) => {
                let Some(descriptor) = MessageDescriptor::of::<get_agents::Agent>() else { return };
                let list = cache.api_agents.serialize(key, items, &mut |out, (agent, ())| {
                    element.clear();
                    model::agent(&mut element, agent);
                    V1Encoded(descriptor, element.as_slice()).write(out);
                });
                object.array(field.1, |array| list.write(array, None, |_| true));
            }
        }
    }

    /// A list of those tasks of the frameworks that the reader sees, from their records.
    pub fn tasks<'t, I: Iterator<Item = &'t Arc<Task>>>(
        &mut self,
        field: (u32, &'static str),
        lists: impl Iterator<Item = (&'t Framework, I)>,
        viewer: &Viewer,
        cache: &Cache,
    ) {
        let lists = lists.filter(|(framework, _)| viewer.sees_framework(&framework.info));
        match self {
            Self::Protobuf(writer) => {
                for (framework, tasks) in lists {
                    let shown = tasks.filter(|task| viewer.sees_task(task, &framework.info));
                    shown.for_each(|task| writer.bytes(field.0, task.fields().rest()));
                }
            }
            Self::Json(object) => object.array(field.1, |array| {
                let Some(descriptor) = MessageDescriptor::of::<proto::mesos::Task>() else { return };
                for (framework, tasks) in lists {
                    let (key, items) = ((field.1, Some(&framework.id)), tasks.map(|task| (task, &())));
                    let list = cache.api_tasks.serialize(key, items, &mut |out, (task, ())| V1Encoded(descriptor, task.fields().rest()).write(out));
                    list.write(array, None, |task| viewer.sees_task(task, &framework.info));
                }
            }),
        }
    }

    /// A list of messages that are made one by one.
    pub fn made<M: Message + Name>(&mut self, field: (u32, &str), messages: impl Iterator<Item = M>) {
        match self {
            Self::Protobuf(writer) => messages.for_each(|message| writer.made(field.0, &message)),
            Self::Json(object) => object.array(field.1, |array| messages.for_each(|message| array.element(&V1(&message)))),
        }
    }
}
