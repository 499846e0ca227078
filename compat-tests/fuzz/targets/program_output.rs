//! The output of `ldconfig -p` and `docker inspect`: any text is parsed without a panic, damaged lines do not hide the
//! entry after them, and no part of a secret is left.
#![no_main]

use std::path::Path;

use containerizer::gpu::libraries;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let cache = format!("{text}\n\tlibcuda.so.1 (libc6,x86-64) => /my libs/libcuda.so.1\n");
    let found: Vec<_> = libraries(&cache).collect();
    assert_eq!(
        found.last(),
        Some(&("libcuda.so.1", Path::new("/my libs/libcuda.so.1")))
    );
    assert!(
        found
            .iter()
            .all(|(name, _)| !name.is_empty() && !name.contains(char::is_whitespace))
    );

    let devices = format!("{text}\n/mesos-1|allocated|/dev/nvidiactl|/dev/nvidia0\n");
    let expected = (
        "mesos-1",
        "allocated",
        vec!["/dev/nvidiactl", "/dev/nvidia0"],
    );
    assert_eq!(docker::parse_devices(&devices).last(), Some(expected));

    let hidden = docker::without_secrets(text, |_| true);
    let read = |json: &str| proto::json::parse_value(json.as_bytes()).is_ok();
    assert!(hidden.is_empty() || read(&hidden));
    let mut variable = String::new();
    proto::json::Json::write(
        &proto::json::Value::String(format!("KEY={text}")),
        &mut variable,
    );
    let inspected = format!(r#"[{{"Config":{{"Env":[{variable},"OTHER=1"]}}}}]"#);
    assert_eq!(
        docker::without_secrets(&inspected, |name| name == "KEY"),
        r#"[{"Config":{"Env":["KEY=","OTHER=1"]}}]"#
    );
});
