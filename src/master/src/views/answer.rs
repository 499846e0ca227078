//! An answer of the operator API under construction, described once for both of its media types.
//!
//! Each element of a list is written, printed and forgotten before the next: a large state is never there as messages.
//! JSON shows lists also when they are empty, as upstream does in these answers and the general mapping does not.

use std::sync::Arc;

use master_core::state::Task;
use prost::{Message, Name};
use proto::Writer;
use proto::descriptor::MessageDescriptor;
use proto::json::{Json as _, Object, V1, V1Encoded};

use super::cache::{API_TASKS, Forms};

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

    /// The same for entities that are kept in `forms`.
    pub fn cached<'t, M: Name, T: 't>(
        &mut self,
        field: (u32, &str),
        forms: &Forms<T>,
        items: impl Iterator<Item = &'t Arc<T>>,
        write: impl Fn(&mut Writer, &T),
    ) {
        let object = match self {
            Self::Protobuf(writer) => return items.for_each(|item| forms.protobuf.message(writer, field.0, item, &write)),
            Self::Json(object) => object,
        };
        let Some(descriptor) = MessageDescriptor::of::<M>() else { return };
        let mut element = Writer::default();
        let mut print = |out: &mut String, item: &T| {
            element.clear();
            write(&mut element, item);
            V1Encoded(descriptor, element.as_slice()).write(out);
        };
        object.array(field.1, |array| items.for_each(|item| array.written(|out| forms.json.write(out, item, |out| print(out, item)))));
    }

    /// A list of tasks, from their records.
    pub fn tasks<'t>(&mut self, field: (u32, &str), tasks: impl Iterator<Item = &'t Arc<Task>>) {
        let object = match self {
            Self::Protobuf(writer) => return tasks.for_each(|task| writer.bytes(field.0, task.fields().rest())),
            Self::Json(object) => object,
        };
        let Some(descriptor) = MessageDescriptor::of::<proto::mesos::Task>() else { return };
        let print = |out: &mut String, task| API_TASKS.write(out, task, |out| V1Encoded(descriptor, task.fields().rest()).write(out));
        object.array(field.1, |array| tasks.for_each(|task| array.written(|out| print(out, task))));
    }

    /// A list of messages that are made one by one.
    pub fn made<M: Message + Name>(&mut self, field: (u32, &str), messages: impl Iterator<Item = M>) {
        match self {
            Self::Protobuf(writer) => messages.for_each(|message| writer.made(field.0, &message)),
            Self::Json(object) => object.array(field.1, |array| messages.for_each(|message| array.element(&V1(&message)))),
        }
    }
}
