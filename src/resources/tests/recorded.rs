//! What a genuine master said about its resources, read and said again.

use std::path::PathBuf;

use proto::json::{Json, Value, from_value, parse_value};
use proto::mesos::Resource;
use resources::{Resources, to_endpoint_format, upgrade_resources};

fn recording(name: &str) -> String {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/http").join(name);
    std::fs::read_to_string(path).expect(name)
}

/// Calls `visit` with the totals and the list for every key that has a list under the same name and `_full`.
fn each_full_list(value: &Value, visit: &mut impl FnMut(&Value, &[Value])) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                match (key.strip_suffix("_full").and_then(|name| fields.get(name)), value) {
                    (Some(totals), Value::Array(list)) => visit(totals, list),
                    _ => each_full_list(value, visit),
                }
            }
        }
        Value::Array(list) => list.iter().for_each(|value| each_full_list(value, visit)),
        _ => {}
    }
}

#[test]
fn the_totals_of_recorded_lists_are_the_recorded_totals() {
    for name in ["master_slaves.body", "agent_state.body"] {
        let text = recording(name);
        let value = parse_value(text.as_bytes()).expect("JSON");
        let mut seen = 0;
        each_full_list(&value, &mut |recorded, list| {
            let mut messages: Vec<Resource> = list.iter().map(|v| from_value(v).expect("a resource")).collect();
            let mut totals = String::new();
            Resources::from_proto(&messages).write(&mut totals);
            assert_eq!(parse_value(totals.as_bytes()).as_ref(), Ok(recorded));
            // The same keys in the same order.
            let keys = |text: &str| text.split('"').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
            assert!(keys(&text).windows(4).any(|window| keys(&totals).starts_with(window)), "{totals}");

            let recorded = messages.clone();
            upgrade_resources(&mut messages);
            to_endpoint_format(&mut messages);
            assert_eq!(messages, recorded);
            seen += 1;
        });
        assert!(seen > 0);
    }
}
