//! What an agent says of itself, kept as its encoded `mesos.SlaveInfo`: a decoded one takes eight times the memory.

use std::sync::Arc;

use prost::Message as _;
use proto::mesos::{Attribute, DomainInfo, SlaveInfo};
use proto::numbers::mesos::{resource, slave_id, slave_info, value};

use crate::Fields;

/// Clones share their memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentInfo(Arc<[u8]>);

impl From<&SlaveInfo> for AgentInfo {
    fn from(info: &SlaveInfo) -> Self {
        Self(info.encode_to_vec().into())
    }
}

impl AgentInfo {
    pub fn fields(&self) -> Fields<'_> {
        Fields::new(&self.0)
    }

    pub fn to_proto(&self) -> SlaveInfo {
        self.fields().decode()
    }

    /// The message without its `resources`, which are most of it.
    pub fn without_resources(&self) -> SlaveInfo {
        let mut fields = self.fields();
        fields.all(slave_info::RESOURCES);
        SlaveInfo {
            hostname: self.hostname().into(),
            ..fields.decode()
        }
    }

    pub fn id(&self) -> &str {
        self.fields()
            .message(slave_info::ID)
            .and_then(|mut id| id.string(slave_id::VALUE))
            .unwrap_or_default()
    }

    pub fn hostname(&self) -> &str {
        self.fields()
            .string(slave_info::HOSTNAME)
            .unwrap_or_default()
    }

    pub fn attributes(&self) -> Vec<Attribute> {
        self.fields()
            .messages(slave_info::ATTRIBUTES)
            .map(Fields::decode)
            .collect()
    }

    pub fn domain(&self) -> Option<DomainInfo> {
        self.fields()
            .message(slave_info::DOMAIN)
            .map(Fields::decode)
    }

    /// The name and amount of each of its scalar resources.
    pub fn scalars(&self) -> impl Iterator<Item = (&str, f64)> {
        self.fields()
            .messages(slave_info::RESOURCES)
            .filter_map(|mut fields| {
                Some((
                    fields.string(resource::NAME)?,
                    fields
                        .message(resource::SCALAR)?
                        .double(value::scalar::VALUE)?,
                ))
            })
    }
}
