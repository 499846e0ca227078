//! What decoding refuses and what it accepts.

use proto::mesos::quota::QuotaConfig;
use proto::mesos::{self, FrameworkId, FrameworkInfo, TaskInfo, internal, scheduler, v1, value};
use proto::{DecodeError, decode, json};
use prost::Message;

#[test]
fn a_message_without_its_required_fields_is_refused_and_they_are_named() {
    let error = decode::<FrameworkInfo>(Vec::new()).unwrap_err();
    assert_eq!(error, DecodeError::MissingRequired("user, name".to_owned()));
    let nested = TaskInfo { resources: vec![Default::default(), Default::default()], ..Default::default() };
    assert!(decode::<TaskInfo>(nested.encode_to_vec()).is_ok());
    // A RunTaskMessage whose task is an empty submessage: framework (1) left out, task (4) empty.
    let error = decode::<internal::RunTaskMessage>(vec![0x22, 0x00]).unwrap_err();
    let DecodeError::MissingRequired(paths) = error else { panic!("{error}") };
    assert_eq!(paths, "framework, task.name, task.task_id, task.slave_id");
}

#[test]
fn what_was_decoded_does_not_keep_the_buffer_that_it_came_in() {
    let uuid = proto::mesos::Uuid { value: bytes::Bytes::from_static(b"0123456789abcdef") };
    let buffer = bytes::Bytes::from(uuid.encode_to_vec());
    let decoded: proto::mesos::Uuid = decode(buffer.clone()).unwrap();
    assert_eq!(decoded, uuid);
    assert!(buffer.is_unique());
}

#[test]
fn missing_fields_are_named_in_the_order_of_the_numbers() {
    let call = json::from_str::<v1::master::Call>(br#"{"reactivate_agent":{"agent_id":{}},"remove_quota":{}}"#);
    assert_eq!(call.unwrap_err().to_string(), "Missing required fields: remove_quota.role, reactivate_agent.agent_id.value");
}

#[test]
fn a_limit_of_nothing_is_written_for_peers_that_insist_on_required_fields() {
    let limits = [("cpus".to_owned(), value::Scalar { value: 0.0 })].into();
    let config = QuotaConfig { role: "a".into(), limits, ..QuotaConfig::default() };
    assert_eq!(json::to_string(&config), r#"{"role":"a","limits":{"cpus":{"value":0.0}}}"#);
    assert_eq!(decode(config.encode_to_vec()), Ok(config));
    // The same without the value, as it must not be.
    let entry = [&[0x0a, 1, b'a', 0x1a, 6, 0x0a, 4][..], b"cpus"].concat();
    assert_eq!(decode::<QuotaConfig>(entry), Err(DecodeError::MissingRequired("limits[0].value.value".to_owned())));
}

#[test]
fn bytes_in_json_may_lack_their_padding_and_have_a_character_too_much() {
    let data = |text: &str| json::from_str::<mesos::TaskStatus>(format!(r#"{{"task_id":{{"value":"t"}},"state":"TASK_LOST","data":"{text}"}}"#).as_bytes());
    for text in ["YWJj", "YWJ j", "YWJjZ", "YWJj=!"] {
        assert_eq!(data(text).unwrap().data.as_deref(), Some(&b"abc"[..]), "{text}");
    }
    assert_eq!(data("YWI").unwrap().data.as_deref(), Some(&b"ab"[..]));
}

#[test]
fn an_enum_number_that_the_schema_lacks_does_not_count_as_present() {
    // TaskStatus{task_id{value="t"}, state=99}
    let status = vec![0x0a, 0x03, 0x0a, 0x01, b't', 0x10, 99];
    let error = decode::<proto::mesos::TaskStatus>(status).unwrap_err();
    assert_eq!(error, DecodeError::MissingRequired("state".to_owned()));
}

#[test]
fn an_optional_enum_with_an_unknown_number_is_unset_at_any_depth() {
    let with = |r#type| FrameworkInfo { capabilities: vec![mesos::framework_info::Capability { r#type }], ..Default::default() };
    for number in [63, 99, -1, i32::MAX] {
        let bytes = with(Some(number)).encode_to_vec();
        assert_eq!(decode(bytes.clone()), Ok(with(None)));
        assert_eq!(proto::canonical::<FrameworkInfo>(bytes.into()).unwrap(), with(None).encode_to_vec());
    }
}

#[test]
fn an_unknown_enum_number_does_not_replace_an_earlier_value() {
    // TaskStatus{task_id{value="t"}, state=TASK_RUNNING, state=99}
    let status: mesos::TaskStatus = decode(vec![0x0a, 0x03, 0x0a, 0x01, b't', 0x10, 1, 0x10, 99]).unwrap();
    assert_eq!(status.state, mesos::TaskState::TaskRunning as i32);
}

#[test]
fn unknown_numbers_are_dropped_from_repeated_enums_packed_or_not() {
    let unpacked = mesos::CapabilityInfo { capabilities: vec![1000, 99, 1001] }.encode_to_vec();
    let packed = vec![0x0a, 5, 0xe8, 0x07, 99, 0xe9, 0x07];
    for bytes in [unpacked, packed] {
        assert_eq!(decode::<mesos::CapabilityInfo>(bytes).unwrap().capabilities, [1000, 1001]);
    }
}

#[test]
fn a_proto3_message_keeps_an_unknown_enum_number() {
    let mode = proto::csi::v0::volume_capability::AccessMode { mode: 99 };
    assert_eq!(decode(mode.encode_to_vec()), Ok(mode));
}

#[test]
fn a_string_that_is_not_utf8_is_accepted_and_repaired() {
    let id: FrameworkId = decode(vec![0x0a, 0x02, b'a', 0xff]).unwrap();
    assert_eq!(id.value, "a\u{fffd}");
}

#[test]
fn garbage_truncation_and_deep_nesting_are_errors() {
    assert!(decode::<FrameworkInfo>(vec![0xff; 64]).is_err());
    let info = FrameworkInfo { user: "root".into(), name: "n".into(), ..Default::default() }.encode_to_vec();
    for length in 1..info.len() {
        assert!(decode::<FrameworkInfo>(info[..length].to_vec()).is_err(), "{length} bytes");
    }
    let mut deep = Vec::new();
    for _ in 0..10_000 {
        // ContainerID.parent nested in itself
        let mut outer = vec![0x12];
        prost::encoding::encode_varint(deep.len() as u64, &mut outer);
        outer.extend_from_slice(&deep);
        deep = outer;
        if deep.len() > 200_000 {
            break;
        }
    }
    assert!(decode::<proto::mesos::ContainerId>(deep).is_err());
}

#[test]
fn json_calls_are_read_as_upstream_reads_them() {
    let text = br#"{"type":"SUBSCRIBE","unknown":{"a":[1]},"subscribe":{"framework_info":
        {"user":"root","name":"x","failover_timeout":"1.5","checkpoint":"true","id":null,"capabilities":[{"type":"NO_SUCH"}]}}}"#;
    let call: v1::scheduler::Call = json::from_str(text).unwrap();
    let info = call.subscribe.unwrap().framework_info;
    assert_eq!((info.failover_timeout, info.checkpoint, info.id), (Some(1.5), Some(true), None));
    assert_eq!(info.capabilities.len(), 1);

    let errors = [
        (r#"[]"#, "Expecting a JSON object"),
        (r#"{"type":"SUBSCRIBE","subscribe":{"framework_info":{"name":"x"}}}"#, "Missing required fields: subscribe.framework_info.user"),
        (r#"{"type":3}"#, "Not expecting a JSON number for field 'type'"),
        (r#"{"framework_id":"x"}"#, "Not expecting a JSON string for field 'framework_id'"),
        (r#"{"framework_id":{"value":{}}}"#, "Not expecting a JSON object for field 'value'"),
        (r#"{"framework_id":{"value":["x"]}}"#, "Not expecting a JSON array for field 'value'"),
        (r#"{"message":{"data":"?","agent_id":{"value":"a"},"executor_id":{"value":"e"}}}"#, "Failed to base64 decode bytes field 'data': Invalid character '?'"),
    ];
    for (text, expected) in errors {
        let error = json::from_str::<v1::scheduler::Call>(text.as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), expected, "{text}");
    }
}

#[test]
fn explicit_defaults_are_printed_unless_deprecated() {
    let info = FrameworkInfo { user: "root".into(), name: "n".into(), ..Default::default() };
    assert_eq!(json::to_string(&info), r#"{"user":"root","name":"n","failover_timeout":0.0,"checkpoint":false}"#);
}

#[test]
fn a_v1_subscribe_becomes_a_v0_subscribe_although_the_field_numbers_differ() {
    let call = v1::scheduler::Call {
        r#type: Some(v1::scheduler::call::Type::Subscribe as i32),
        subscribe: Some(v1::scheduler::call::Subscribe {
            framework_info: v1::FrameworkInfo { user: "u".into(), name: "n".into(), ..Default::default() },
            suppressed_roles: vec!["a".into(), "b".into()],
            offer_constraints: Some(Default::default()),
        }),
        ..Default::default()
    };
    let v0 = proto::evolve::devolve_scheduler_call(&call);
    assert_eq!(v0.r#type, Some(scheduler::call::Type::Subscribe as i32));
    let subscribe = v0.subscribe.unwrap();
    assert_eq!((subscribe.force, subscribe.suppressed_roles.len()), (None, 2));
    assert!(subscribe.offer_constraints.is_some());
}

#[test]
fn the_capabilities_of_mesos_112_are_carried_although_the_enum_lacks_them() {
    let sent = mesos::CapabilityInfo { capabilities: vec![1000, 1038, 1039, 1040, 1041] };
    let text = r#"{"capabilities":["CHOWN","PERFMON","BPF","CHECKPOINT_RESTORE"]}"#;
    let v0: mesos::CapabilityInfo = decode(sent.encode_to_vec()).unwrap();
    let v1: v1::CapabilityInfo = decode(sent.encode_to_vec()).unwrap();
    assert_eq!((json::to_string(&v0), json::to_string(&v1)), (text.to_owned(), text.to_owned()));
    let parsed: v1::CapabilityInfo = json::from_value(&json::parse_value(text.as_bytes()).unwrap()).unwrap();
    assert_eq!(parsed.capabilities, [1000, 1038, 1039, 1040]);
    assert!(mesos::capability_info::Capability::try_from(1039).is_err());
}
