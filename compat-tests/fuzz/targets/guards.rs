//! What the guards read of strangers and images: no origin without the host's name changes anything, and no path leaves its
//! root file system.
#![no_main]

#[allow(dead_code)]
#[path = "../../../src/libprocess/src/http/browser.rs"]
mod browser;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};

use http::{HeaderMap, HeaderValue, Method, header};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    if let Ok(origin) = HeaderValue::from_bytes(data) {
        let headers = HeaderMap::from_iter([
            (header::ORIGIN, origin),
            (header::HOST, HeaderValue::from_static("m:5050")),
        ]);
        if browser::refusal(&Method::POST, "/master/api/v1", &headers).is_none() {
            assert!(
                String::from_utf8_lossy(data)
                    .to_lowercase()
                    .contains("://m:5050")
            );
        }
    }
    // It has links that lead out of it: `root`, `cwd`, `exe`.
    let rootfs = Path::new("/proc/self");
    if let Ok(path) = guards::within(rootfs, Path::new(OsStr::from_bytes(data))) {
        let inside = path.strip_prefix(rootfs).unwrap();
        assert!(
            inside
                .components()
                .all(|part| matches!(part, Component::Normal(_)))
        );
        assert!(!inside.starts_with("root") && !inside.starts_with("cwd"));
    }
});
