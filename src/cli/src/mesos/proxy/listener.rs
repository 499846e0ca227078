//! Answers requests for the proxy's status and metrics. It changes nothing.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::board::Board;
use crate::mesos::Failure;

/// Clients must not use up the descriptors with which the proxy reaches HAProxy and the master.
const MOST_CLIENTS: usize = 32;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub struct Listener {
    board: Arc<Board>,
    open: Option<(SocketAddr, JoinHandle<Infallible>)>,
}

impl Listener {
    pub fn new(board: Arc<Board>) -> Self {
        Self { board, open: None }
    }

    /// The previous address is closed first, because the new one may overlap it.
    pub async fn move_to(&mut self, address: Option<SocketAddr>) -> Result<(), Failure> {
        if address == self.open.as_ref().map(|(address, _)| *address) {
            return Ok(());
        }
        if let Some((_, task)) = self.open.take() {
            task.abort();
            let _ = task.await;
        }

        if let Some(address) = address {
            let socket = TcpListener::bind(address).await.map_err(|error| {
                let cause = stout::strerror(&error);
                Failure::new(format!("Cannot listen on {address} for 'status': {cause}"))
            })?;
            self.open = Some((address, tokio::spawn(accept(socket, self.board.clone()))));
        }
        Ok(())
    }
}

async fn accept(socket: TcpListener, board: Arc<Board>) -> Infallible {
    let mut clients = JoinSet::new();
    loop {
        if clients.len() >= MOST_CLIENTS {
            clients.join_next().await;
        }
        match socket.accept().await {
            Ok((client, _)) => drop(clients.spawn(serve(client, board.clone()))),
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

async fn serve(client: TcpStream, board: Arc<Board>) {
    let respond = |request| std::future::ready(Ok::<_, Infallible>(response(&request, &board)));
    let mut options = http1::Builder::new();
    let options = options.keep_alive(false).half_close(true);
    let connection = options.serve_connection(TokioIo::new(client), service_fn(respond));
    let _ = timeout(CLIENT_TIMEOUT, connection).await;
}

fn response<Body>(request: &Request<Body>, board: &Board) -> Response<String> {
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let (status, text) = match request.uri().path() {
        _ if !is_read => (StatusCode::METHOD_NOT_ALLOWED, "Use GET\n".to_owned()),
        "/" | "/status" => (StatusCode::OK, board.status_text()),
        "/metrics" => (StatusCode::OK, board.metrics_text()),
        _ => (
            StatusCode::NOT_FOUND,
            "Try /status or /metrics\n".to_owned(),
        ),
    };

    let mut response = Response::new(text);
    *response.status_mut() = status;
    let plain = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, plain);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
