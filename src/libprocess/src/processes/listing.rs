//! `/__processes__`: the processes of this node and what waits for them.
//!
//! Upstream lists the waiting events themselves; here every entry has an empty `events` list and the number
//! is in `/metrics` where a program offers it: events are not inspected while their process owns them.
//!
//! Upstream: `ProcessManager::__processes__` in `3rdparty/libprocess/src/process.cpp`.

use std::sync::Arc;

use proto::json;

use crate::Node;
use crate::http::{Endpoint, Response, Router};

pub(super) fn install(node: &Node) {
    let listed = node.clone();
    let endpoint = Endpoint::new(move |_| {
        let answer = json::array(|list| {
            // Whoever knows the ID of a process that awaits a reply can forge that reply.
            for (id, _) in listed.processes().into_iter().filter(|(id, _)| !id.starts_with("__req_res__")) {
                list.object(|process| {
                    process.array("events", |_| {});
                    process.field("id", &id);
                });
            }
        });
        async move { Response::json(answer, None) }
    });
    node.route("__processes__", Arc::new(Router::new().route("/", endpoint)));
}
