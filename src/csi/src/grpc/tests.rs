use std::convert::Infallible;

use http_body_util::{BodyExt, Full};
use tokio::io::AsyncReadExt;
use tokio::net::UnixListener;

use super::*;

const OK: &[(&str, &str)] = &[("grpc-status", "0")];

fn listen() -> (tempfile::TempPath, UnixListener) {
    let socket = tempfile::Builder::new().make(|path| UnixListener::bind(path));
    let (listener, path) = socket.unwrap().into_parts();
    (path, listener)
}

fn frame(text: &str) -> Vec<u8> {
    let message = text.to_owned().encode_to_vec();
    [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat()
}

/// The result of a call to a server that responds in this way.
async fn result(
    status: u16,
    body: Vec<u8>,
    trailers: &[(&str, &str)],
) -> Result<String, (u32, String)> {
    let (path, listener) = listen();
    let trailers: http::HeaderMap = trailers
        .iter()
        .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
        .collect();
    let body = Bytes::from(body);
    let respond = move |_| {
        let body =
            Full::new(body.clone()).with_trailers(std::future::ready(Some(Ok(trailers.clone()))));
        std::future::ready(Ok::<_, Infallible>(
            http::Response::builder().status(status).body(body).unwrap(),
        ))
    };
    tokio::spawn(async move {
        let stream = TokioIo::new(listener.accept().await.unwrap().0);
        let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        server
            .serve_connection(stream, hyper::service::service_fn(respond))
            .await
    });
    let result = call(&path, "/a.B/C", &()).await;
    result.map_err(|status| (status.code, status.message))
}

#[tokio::test]
async fn a_response_is_exactly_one_message_of_up_to_64_mib() {
    let largest = "x".repeat(LARGEST - 10);
    assert!(result(200, frame(&largest), OK).await.unwrap() == largest);
    assert_eq!(
        result(200, frame(&(largest + "x")), OK).await.unwrap_err(),
        (13, "the answer is too large".into())
    );
    for body in [
        vec![],
        frame("a").repeat(2),
        frame("a")[..6].to_vec(),
        vec![1, 0, 0, 0, 0],
    ] {
        assert_eq!(
            result(200, body, OK).await,
            Err((13, "the answer is not one message".into()))
        );
    }
}

#[tokio::test]
async fn only_a_grpc_status_sets_the_code() {
    let busy = [
        ("grpc-status", "10"),
        ("grpc-message", "volume%20a is busy"),
        ("grpc-status-details-bin", "!"),
    ];
    assert_eq!(
        result(200, vec![], &busy).await,
        Err((10, "volume a is busy".into()))
    );
    let long = "x".repeat(20_000);
    assert_eq!(
        result(
            200,
            vec![],
            &[("grpc-status", "5"), ("grpc-message", &long)]
        )
        .await,
        Err((5, long))
    );
    assert_eq!(
        result(503, vec![], &[]).await,
        Err((2, "HTTP status 503 Service Unavailable".into()))
    );
    assert_eq!(
        result(200, frame("a"), &[]).await,
        Err((2, "the answer has no status".into()))
    );
}

#[tokio::test]
async fn a_plugin_that_closes_the_connection_or_is_gone_is_unavailable() {
    let (path, listener) = listen();
    let close = async move { listener.accept().await.unwrap().0.read_u8().await };
    let (closed, _) = tokio::join!(call::<()>(&path, "/a.B/C", &()), close);
    assert_eq!(closed.unwrap_err().code, Status::UNAVAILABLE);
    std::fs::remove_file(&path).unwrap();
    assert_eq!(
        call::<()>(&path, "/a.B/C", &()).await.unwrap_err().code,
        Status::UNAVAILABLE
    );
}

#[tokio::test]
async fn a_call_that_is_given_up_closes_its_connection() {
    let (path, listener) = listen();
    let sent = async {
        let (mut stream, mut received) = (listener.accept().await.unwrap().0, Vec::new());
        while !received.ends_with(b"request") {
            received.push(stream.read_u8().await.unwrap());
        }
        stream
    };
    let request = "request".to_owned();
    let mut stream = tokio::select! {
        result = call::<()>(&path, "/a.B/C", &request) => panic!("{result:?}"),
        stream = sent => stream,
    };
    let closed = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut Vec::new()))
        .await
        .is_ok();
    assert!(closed);
}
