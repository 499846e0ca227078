//! The files that the agent reads from an image with a GPU: any bytes are parsed without a panic,
//! and a loader's cache that was read is written without a loss.
#![no_main]

use std::path::Path;

use containerizer::gpu::{LoaderCache, Note};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let _ = Note::find(data);

    let Some(mut cache) = LoaderCache::parse(data) else {
        return;
    };
    let (name, path) = ("libcuda.so.1", Path::new("/usr/lib/libcuda.so.1"));
    cache.set(name, path);
    assert_eq!(cache.find(name), Some(path));
    assert_eq!(LoaderCache::parse(&cache.to_bytes()), Some(cache));
});
