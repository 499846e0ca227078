//! Resources as bytes, without the messages in between: most have an amount and nothing else.

use proto::Writer;
use proto::numbers::mesos::resource as number;
use proto::numbers::mesos::resource::allocation_info;
use proto::numbers::mesos::value;

use crate::{Resource, Resources, Value, to_endpoint_format};

/// How reservations are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// That of [`Resources::to_proto`].
    Refined,
    /// That of [`to_endpoint_format`].
    Endpoint,
}

impl Resources {
    /// Writes them as elements of the repeated field `field`.
    pub fn encode(&self, writer: &mut Writer, field: u32, form: Form) {
        for resource in self.iter() {
            if resource.is_plain() {
                writer.message(field, |writer| encode_plain(writer, resource, form));
                continue;
            }
            let mut message = [resource.to_proto()];
            if form == Form::Endpoint {
                to_endpoint_format(&mut message);
            }
            message.iter().for_each(|message| writer.made(field, message));
        }
    }
}

fn encode_plain(writer: &mut Writer, resource: &Resource, form: Form) {
    writer.string(number::NAME, resource.name().as_str());
    writer.enumeration(number::TYPE, resource.value().kind() as i32);
    match resource.value() {
        Value::Scalar(amount) => {
            writer.message(number::SCALAR, |writer| writer.double(value::scalar::VALUE, amount.value()));
        }
        Value::Ranges(ranges) => writer.message(number::RANGES, |writer| {
            for range in ranges.iter() {
                writer.message(value::ranges::RANGE, |writer| {
                    writer.unsigned(value::range::BEGIN, range.begin);
                    writer.unsigned(value::range::END, range.end);
                });
            }
        }),
        Value::Set(set) => writer.made(number::SET, &set.to_proto()),
    }
    if form == Form::Endpoint {
        writer.string(number::ROLE, "*");
    }
    if let Some(role) = resource.allocation_role() {
        writer.message(number::ALLOCATION_INFO, |writer| {
            if !role.is_empty() {
                writer.string(allocation_info::ROLE, role);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use proto::Writer;
    use proto::mesos::TaskResourceLimitation;
    use proto::numbers::mesos::task_resource_limitation::RESOURCES;

    use super::Form;
    use crate::{Resources, to_endpoint_format};

    #[test]
    fn what_is_written_is_what_the_messages_are() {
        let mut resources = Resources::parsed("cpus:1.5;cpus(a):0.001;mem(b):64;ports:[1-2,5-9];k:{x,y}");
        for role in [None, Some(""), Some("r")] {
            resources.unallocate();
            if let Some(role) = role {
                resources.allocate(role);
            }
            for form in [Form::Refined, Form::Endpoint] {
                let mut messages = resources.to_proto();
                if form == Form::Endpoint {
                    to_endpoint_format(&mut messages);
                }
                let mut writer = Writer::default();
                resources.encode(&mut writer, RESOURCES, form);
                let written: TaskResourceLimitation = proto::decode(writer.finish()).unwrap();
                assert_eq!(written.resources, messages);
            }
        }
    }
}
