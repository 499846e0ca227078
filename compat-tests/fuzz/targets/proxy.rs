//! What `mesos proxy` reads: its file, and HAProxy's responses and log. No text of the file may
//! become HAProxy's syntax.
#![no_main]

use libfuzzer_sys::fuzz_target;
use proxy_core::haproxy::{Exchange, Features, Info, Slots, close_frontends, configuration};
use proxy_core::routes;
use proxy_core::selection::Servers;

fuzz_target!(|text: &str| {
    let _ = (Exchange::parse(text), Info::parse(text));
    let _ = (Slots::parse(text), close_frontends(text));

    if let Ok(file) = routes::parse(text) {
        let servers = vec![Servers::new(); file.routes.len()];
        let features = Features {
            has_idle_close: true,
        };
        let (written, _) = configuration(&file, &servers, features, "/tls");
        let written = written.replace("regsub(:[0-9]*$,)", "");
        assert!(!written.contains(['$', '"', '\'', '\\', '#']), "{written}");
    }
});
