//! Calls read from bodies, and messages written as answers.

use bytes::Bytes;
use prost::{Message, Name};
use proto::json::{self, ParseError};
use proto::{DecodeError, UnknownFields};

use crate::{ContentType, Rejection, body};

/// The call in a body, with the texts of the scheduler, executor and master operator APIs. Validation of its
/// content (`Expecting 'type' to be present`, ...) is the caller's.
pub fn parse_call<M: Message + Name + Default>(content_type: ContentType, body: &Bytes) -> Result<M, Rejection> {
    read_call::<M, M>(content_type, body, proto::decode)
}

/// Like [`parse_call`], but the call stays encoded. Its fields are in no particular order. `unknown` is set only for protobuf.
pub fn check_call<M: Message + Name + Default>(content_type: ContentType, body: &Bytes, unknown: &mut UnknownFields) -> Result<Bytes, Rejection> {
    read_call::<M, Bytes>(content_type, body, |wire| match content_type {
        // The conversion leaves nothing to repair.
        ContentType::Json => proto::decode_as(&M::full_name(), wire.clone()).map(|()| wire),
        ContentType::Protobuf | ContentType::RecordIo => proto::canonical_reporting::<M>(wire, unknown),
    })
}

fn read_call<M: Name, T>(content_type: ContentType, body: &Bytes, read: impl FnOnce(Bytes) -> Result<T, DecodeError>) -> Result<T, Rejection> {
    match content_type {
        ContentType::Json => body::json::<M, T>(body, read)?.map_err(|error| {
            Rejection::bad_request(match error {
                ParseError::Json(text) => format!("Failed to parse body into JSON: {text}"),
                ParseError::Convert(text) => format!("Failed to convert JSON into Call protobuf: {text}"),
            })
        }),
        ContentType::Protobuf => body::protobuf::<M, T>(body, read)?
            .map_err(|_| Rejection::bad_request("Failed to parse body into Call protobuf")),
        ContentType::RecordIo => Err(Rejection::bad_request("Deserializing a RecordIO stream is not supported")),
    }
}

/// The message in a body, with the texts of the agent's operator API.
pub fn deserialize<M: Message + Name + Default>(content_type: ContentType, body: &Bytes) -> Result<M, Rejection> {
    match content_type {
        ContentType::Json => body::json::<M, M>(body, proto::decode)?.map_err(|error| {
            Rejection::bad_request(match error {
                ParseError::Json(text) => format!("Failed to parse body into JSON: {text}"),
                ParseError::Convert(text) => text,
            })
        }),
        ContentType::Protobuf => body::protobuf::<M, M>(body, proto::decode)?
            .map_err(|_| Rejection::bad_request("Failed to parse body into a protobuf object")),
        ContentType::RecordIo => Err(Rejection::bad_request("Deserializing a RecordIO stream is not supported")),
    }
}

/// As [`deserialize`], for what a master sends: that is as large as its cluster.
pub fn parse_answer<M: Message + Name + Default>(content_type: ContentType, body: &Bytes) -> Result<M, Rejection> {
    let read = match content_type {
        ContentType::Json => json::from_str(body).ok(),
        ContentType::Protobuf => proto::decode(body.clone()).ok(),
        ContentType::RecordIo => None,
    };
    read.map_or_else(|| deserialize(content_type, body), Ok)
}

/// A message as an answer or as one record of a stream, `evolve` + `JSON::Protobuf` in upstream's words.
/// Records of a RecordIO stream have a content type of their own; `RecordIo` itself gives JSON.
pub fn serialize<M: Message + Name>(content_type: ContentType, message: &M) -> Bytes {
    match content_type {
        ContentType::Protobuf => message.encode_to_vec().into(),
        ContentType::Json | ContentType::RecordIo => json::to_string(message).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::v1::agent::Call;

    fn refused(content_type: ContentType, body: &'static str) -> String {
        parse_call::<proto::mesos::v1::executor::Call>(content_type, &Bytes::from_static(body.as_bytes())).unwrap_err().text
    }

    // upstream: SchedulerHttpApiTest.MalformedContent, SchedulerHttpApiTest.MalformedUUID
    #[test]
    fn a_body_that_is_no_call_is_refused_with_the_reason() {
        assert!(refused(ContentType::Json, "{").starts_with("Failed to parse body into JSON: "));
        let missing = refused(ContentType::Json, r#"{"type":"SUBSCRIBE"}"#);
        assert_eq!(missing, "Failed to convert JSON into Call protobuf: Missing required fields: executor_id, framework_id");
        assert_eq!(refused(ContentType::Protobuf, "\u{1}x"), "Failed to parse body into Call protobuf");
    }

    #[test]
    fn a_checked_call_decodes_to_the_parsed_one_after_any_changed_byte() {
        type Call = proto::mesos::v1::scheduler::Call;
        let text = Bytes::from_static(br#"{"kill":{"task_id":{"value":"t"}},"type":"KILL","framework_id":{"value":"f"}}"#);
        let wire = serialize(ContentType::Protobuf, &parse_call::<Call>(ContentType::Json, &text).unwrap());
        for (content_type, valid) in [(ContentType::Json, text), (ContentType::Protobuf, wire)] {
            for (at, byte) in (0..valid.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                let body = Bytes::from([&valid[..at], &[byte], &valid[at + 1..]].concat());
                let checked = check_call::<Call>(content_type, &body, &mut UnknownFields::default()).map(|wire| Call::decode(wire).unwrap());
                assert_eq!(checked.map_err(|error| error.text), parse_call(content_type, &body).map_err(|error| error.text));
            }
        }
    }

    #[test]
    fn an_agent_call_is_read_from_both_types() {
        let body = Bytes::from_static(br#"{"type":"GET_HEALTH"}"#);
        let call: Call = deserialize(ContentType::Json, &body).unwrap();
        assert_eq!(call.r#type(), proto::mesos::v1::agent::call::Type::GetHealth);
        let again: Call = deserialize(ContentType::Protobuf, &serialize(ContentType::Protobuf, &call)).unwrap();
        assert_eq!(again, call);
        assert_eq!(serialize(ContentType::Json, &call), body);
    }
}
