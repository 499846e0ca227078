//! What registries and CNI plugins send: challenges have a scheme, a digest means one manifest, and a result keeps
//! its addresses in another version.
#![no_main]

use images::{challenge, request, rewrite, signed};
use launch::cni::result;
use libfuzzer_sys::fuzz_target;
use proto::json::Value;

const DIGEST_OF_BRACES: &str =
    "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";

/// Gives each block that starts with an odd byte the checksum of a tar header, which a fuzzer would hardly find.
fn with_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut archive = bytes.to_vec();
    for block in archive
        .chunks_exact_mut(512)
        .filter(|block| block[0] % 2 == 1)
    {
        block[148..156].fill(b' ');
        let sum: u32 = block.iter().copied().map(u32::from).sum();
        block[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    }
    archive
}

fuzz_target!(|bytes: &[u8]| {
    let _ = request::parse(bytes);
    let mut rewriter = rewrite::Rewriter::default();
    let mut archive = Vec::new();
    rewriter.push(&with_checksums(bytes), &mut archive);
    assert!(archive.len() + rewriter.finish().len() >= bytes.len());
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    let _ = request::redirect_target(text, text);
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
