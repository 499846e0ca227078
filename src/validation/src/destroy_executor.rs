//! The one message from master to agent that is not in the schema of Apache Mesos, whose agents drop it.

use bytes::Bytes;
use prost::Message as _;
use proto::DecodeError;

/// An operator has forced the kill of a task: the agent destroys its executor's container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestroyExecutor(pub Target);

/// The message on the wire.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Target {
    /// The executor's framework.
    #[prost(string, tag = "1")]
    pub framework: String,
    /// The executor's ID.
    #[prost(string, tag = "2")]
    pub executor: String,
    /// The task that the operator named.
    #[prost(string, tag = "3")]
    pub task: String,
}

impl prost::Name for Target {
    const NAME: &'static str = "DestroyExecutorMessage";
    const PACKAGE: &'static str = "mesos.internal";
}

impl proto::Member for DestroyExecutor {
    type Wire = Target;

    fn from_body(body: Bytes) -> Result<Self, DecodeError> {
        Target::decode(body)
            .map(Self)
            .map_err(|_| DecodeError::Malformed(proto::full_name::<Target>()))
    }

    fn to_body(&self) -> Vec<u8> {
        self.0.encode_to_vec()
    }
}

#[cfg(test)]
mod tests {
    use proto::Member as _;

    use super::*;

    #[test]
    fn the_encoding_is_stable_and_a_truncated_one_is_refused() {
        let body = Bytes::from_static(b"\x0a\x01F\x12\x01e\x1a\x01t");
        let message = DestroyExecutor::from_body(body.clone()).unwrap();
        let Target {
            framework,
            executor,
            task,
        } = &message.0;
        assert_eq!([framework, executor, task], ["F", "e", "t"]);
        assert_eq!(message.to_body(), body);
        assert!(DestroyExecutor::from_body(body.slice(..8)).is_err());
    }
}
