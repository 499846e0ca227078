//! Mount tables: any input is parsed without a panic, and any path is read back from the kernel's spelling.
#![no_main]

use std::os::unix::ffi::OsStrExt;

use libfuzzer_sys::fuzz_target;
use linux::mounts;

fn escape(text: &[u8]) -> Vec<u8> {
    let one = |&byte: &u8| {
        if b" \t\n\\".contains(&byte) {
            format!("\\{byte:03o}").into_bytes()
        } else {
            vec![byte]
        }
    };
    text.iter().flat_map(one).collect()
}

fuzz_target!(|data: &[u8]| {
    mounts::parse(data);
    let path = [b"/", data].concat();
    let (field, source) = (escape(&path), escape(data));
    let line: [&[u8]; 7] = [
        b"2 1 0:1",
        &field,
        &field,
        b"rw",
        b"- tmpfs",
        &source,
        b"rw,cpu\n",
    ];
    let table = mounts::parse(line.join(&b' ').repeat(2));
    assert_eq!(table.len(), 2);
    for mount in table {
        assert_eq!(mount.root.as_os_str().as_bytes(), path);
        assert_eq!(mount.target.as_os_str().as_bytes(), path);
        assert_eq!((mount.is_shared(), &*mount.filesystem), (false, "tmpfs"));
        assert_eq!(mount.options, ["rw", "cpu"]);
    }
});
