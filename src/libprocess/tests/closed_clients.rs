//! The limit on connections that outlive their clients. A program of its own, because it lowers the descriptor limit.

mod wire;

use std::sync::Arc;

use libprocess::http::{Endpoint, Response, Router};
use nix::sys::resource::{Resource, setrlimit};
use tokio::sync::{mpsc, oneshot};
use wire::*;

#[tokio::test]
async fn retries_of_a_call_that_hangs_use_a_quarter_of_the_descriptors() {
    setrlimit(Resource::RLIMIT_NOFILE, 200, 200).unwrap();
    let (node, (report, mut calls)) = (node().await, mpsc::unbounded_channel());
    let endpoint = Endpoint::new(move |_| {
        let (respond, response) = oneshot::channel();
        report.send(respond).unwrap();
        async { response.await.unwrap_or_else(|_| Response::accepted()) }
    });
    node.route("p", Arc::new(Router::new().route("/call", endpoint)));
    let mut all = Vec::new();
    for _ in 0..300 {
        Raw::connect(&node)
            .await
            .say("POST /p/call HTTP/1.1\r\n\r\n")
            .await;
        all.push(soon(calls.recv()).await.unwrap());
    }
    soon(all.last_mut().unwrap().closed()).await;
    assert_eq!(all.iter().filter(|call| !call.is_closed()).count(), 50);
}
