//! Bodies of requests, from anybody: decoded only where there is memory for what they become.
//!
//! JSON may come as it was saved in a file, with a byte-order mark or in UTF-16.

use bytes::Bytes;
use http::StatusCode;
use prost::Name;
use proto::DecodeError;
use proto::descriptor::MessageDescriptor;
use proto::json::{self, ParseError, Value};
use stout::room::{self, Room, Share};

use crate::Rejection;

const MIB: usize = 1 << 20;

/// What the requests that are being decoded may take together, and so one of them.
const MOST: usize = 1024 * MIB;

/// What of that may be a tree of JSON values. Ordinary valid calls need none.
const MOST_FOR_VALUES: usize = MOST / 2;

/// A request that takes less never waits for room, whatever others send.
const LITTLE: usize = 8 * MIB;

/// A shorter message takes little more than that, and is not looked at beforehand.
const SHORT: usize = 4096;

static DECODING: Room = Room::new(MOST);

fn reserve(share: &mut Share<'_>, bytes: usize, limit: usize) -> Result<(), Rejection> {
    if bytes > limit {
        let text = format!(
            "The request has too many values: decoding it would take more than {} MiB of memory. Send it in parts",
            limit / MIB
        );
        return Err(Rejection {
            status: StatusCode::PAYLOAD_TOO_LARGE,
            text,
        });
    }
    if bytes > LITTLE && !share.grow_to(bytes) {
        let text = "Too many large requests are being decoded at once. Try again".to_owned();
        return Err(Rejection {
            status: StatusCode::SERVICE_UNAVAILABLE,
            text,
        });
    }
    Ok(())
}

fn decoded_size<M: Name>(wire: &[u8]) -> usize {
    if wire.len() < SHORT {
        return 0;
    }
    MessageDescriptor::of::<M>().map_or(0, |descriptor| room::of_protobuf(descriptor, wire, MOST))
}

/// What `read` makes of the message `M` in a protobuf body; the outer error is want of room.
pub(crate) fn protobuf<M: Name, T>(
    body: &Bytes,
    read: impl FnOnce(Bytes) -> Result<T, DecodeError>,
) -> Result<Result<T, DecodeError>, Rejection> {
    let mut share = DECODING.share();
    reserve(&mut share, decoded_size::<M>(body), MOST)?;
    Ok(read(body.clone()))
}

/// As [`protobuf`], for JSON.
pub(crate) fn json<M: Name, T>(
    body: &[u8],
    read: impl FnOnce(Bytes) -> Result<T, DecodeError>,
) -> Result<Result<T, ParseError>, Rejection> {
    let Some(descriptor) = MessageDescriptor::of::<M>() else {
        return Ok(Err(ParseError::Convert(
            DecodeError::UnknownType(M::full_name()).to_string(),
        )));
    };
    let mut share = DECODING.share();
    reserve(&mut share, body.len(), MOST)?;
    let wire = match json::text_to_wire_without_tree(descriptor, body) {
        Some(wire) => wire,
        None => {
            reserve(
                &mut share,
                room::of_json(body, MOST_FOR_VALUES),
                MOST_FOR_VALUES,
            )?;
            match json::text_to_wire(descriptor, body) {
                Ok(wire) => wire,
                Err(error) => return Ok(Err(error)),
            }
        }
    };
    reserve(&mut share, decoded_size::<M>(&wire), MOST)?;
    Ok(read(wire.into()).map_err(ParseError::of_decoding))
}

/// The JSON that is sent to an endpoint outside of the v1 APIs. None needs more than a schedule for 100,000 machines does.
pub fn parse_value(body: &[u8]) -> Result<Value, String> {
    const LIMIT: usize = 128 * MIB;
    let mut share = DECODING.share();
    reserve(&mut share, room::of_json(body, LIMIT), LIMIT).map_err(|rejection| rejection.text)?;
    json::parse_value(body)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::mesos::v1::scheduler::Call;

    use super::*;

    fn status(text: String) -> Result<bool, u16> {
        assert!(room::of_json(text.as_bytes(), MOST) > MOST_FOR_VALUES);
        let read = json::<Call, Call>(text.as_bytes(), proto::decode);
        read.map(|call| call.is_ok())
            .map_err(|rejection| rejection.status.as_u16())
    }

    #[test]
    fn only_json_that_needs_a_tree_is_refused_for_the_size_of_that_tree() {
        let many = format!("[{}{{}}]", "{},".repeat(800_000));
        let subscribe = |fields: String| {
            status(format!(
                r#"{{"subscribe":{{"framework_info":{{"user":"","name":"",{fields}}}}}}}"#
            ))
        };
        assert_eq!(subscribe(format!(r#""capabilities":{many}"#)), Ok(true));
        assert_eq!(subscribe(format!(r#""hostname":"{many}""#)), Ok(true));
        assert_eq!(subscribe(format!(r#""unknown":{many}"#)), Err(413));
        assert_eq!(
            subscribe(format!(r#""failover_timeout":"{many}""#)),
            Err(413)
        );
    }

    #[test]
    fn there_is_room_for_twenty_thousand_launches_in_one_call() {
        let resource = r#"{"name":"cpus","type":"SCALAR","scalar":{"value":1},"allocation_info":{"role":"r"}}"#;
        let resources = [resource; 4].join(",");
        let task = format!(
            r#"{{"name":"n","task_id":{{"value":"t"}},"agent_id":{{"value":"a"}},"command":{{}},"resources":[{resources}]}}"#
        );
        let launches =
            vec![format!(r#"{{"type":"LAUNCH","launch":{{"task_infos":[{task}]}}}}"#); 100]
                .join(",");
        let text = format!(r#"{{"accept":{{"operations":[{launches}]}}}}"#);
        let call: Call = json::<Call, _>(text.as_bytes(), proto::decode)
            .unwrap()
            .unwrap();
        assert_eq!(Ok(&call), json::from_str(text.as_bytes()).as_ref());
        assert!(200 * decoded_size::<Call>(&call.encode_to_vec()) < MOST);
    }
}
