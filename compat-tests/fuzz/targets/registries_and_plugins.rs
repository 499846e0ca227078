//! What registries and CNI plugins send: challenges have a scheme, a digest means one manifest, and a result keeps
//! its addresses in another version.
#![no_main]

use images::{challenge, request, rewrite, signed};
use launch::cni::result;
use libfuzzer_sys::fuzz_target;
use proto::json::Value;

const DIGEST_OF_BRACES: &str =
    "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";

fuzz_target!(|text: &str| {
    let _ = request::parse(text.as_bytes());
    let _ = request::redirect_target(text, text);
    let mut rewriter = rewrite::Rewriter::default();
    let mut archive = Vec::new();
    rewriter.push(text.as_bytes(), &mut archive);
    assert!(archive.len() + rewriter.finish().len() >= text.len());
    if let Ok(manifest) = signed::verified(text.as_bytes(), DIGEST_OF_BRACES) {
        assert_eq!(manifest, b"{}");
    }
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
