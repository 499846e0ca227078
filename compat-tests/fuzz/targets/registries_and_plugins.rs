//! What registries and CNI plugins send: challenges have a scheme, and a result keeps its addresses in another version.
#![no_main]

use containerizer::provisioner::docker::challenge;
use launch::cni::result;
use libfuzzer_sys::fuzz_target;
use proto::json::Value;

fuzz_target!(|text: &str| {
    assert!(
        challenge::parse(text)
            .iter()
            .all(|one| !one.scheme.is_empty())
    );
    let configuration = [("cniVersion".to_owned(), Value::String("0.2.0".to_owned()))].into();
    if let Ok(converted) = result::convert(text, &configuration) {
        assert_eq!(result::parse(&converted), result::parse(text));
    }
});
