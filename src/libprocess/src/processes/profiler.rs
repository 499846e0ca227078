//! `/profiler/start` and `/profiler/stop`, answered as by a build without gperftools.
//!
//! Upstream: `3rdparty/libprocess/src/profiler.cpp`.

use std::sync::Arc;

use super::HelpText;
use crate::Node;
use crate::http::{Endpoint, Response, Router};

const DISABLED: &str =
    "Perftools is disabled. To enable perftools, configure libprocess with --enable-perftools.\n";

pub(super) fn install(node: &Node, realm: Option<String>) {
    let endpoint = |summary: &str| {
        let endpoint = Endpoint::new(|_| async { Response::bad_request(DISABLED) });
        let help = HelpText::new(summary)
            .description("Mesos in Rust has no such profiler; every request is answered with an error.")
            .authenticated();
        match &realm {
            Some(realm) => endpoint.help(help).realm(realm.clone()),
            None => endpoint.help(help),
        }
    };
    let router = Router::new()
        .route("/start", endpoint("Starts the profiler."))
        .route("/stop", endpoint("Stops the profiler."));
    node.route("profiler", Arc::new(router));
}
