//! Capabilities of Linux 5.8 and 5.9. The schema has no names for them, so the JSON mapping drops them from a call.

const NEWER: [&str; 3] = ["\"PERFMON\"", "\"BPF\"", "\"CHECKPOINT_RESTORE\""];

/// Logs those that a JSON body names.
pub(crate) fn warn_of_newer(body: &[u8]) {
    let Some(text) = std::str::from_utf8(body)
        .ok()
        .filter(|text| text.contains("\"linux_info\""))
    else {
        return;
    };
    for name in NEWER.into_iter().filter(|name| text.contains(name)) {
        tracing::warn!(
            "Ignoring the capability {name} in a call: the API has no such name. Linux accepts SYS_ADMIN in its place"
        );
    }
}
