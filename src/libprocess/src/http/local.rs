//! HTTP through a socket in the file system, for processes of this machine.
//!
//! Upstream: `http::Server` in `3rdparty/libprocess/src/http.cpp`.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixListener as StdUnixListener;
use std::sync::Arc;

use bytes::BytesMut;
use tokio::net::{TcpStream, UnixListener};

use super::serve::serve_only;
use crate::descriptors::Refusals;
use crate::node::{Node, NodeInner};

/// There is no address to tell of clients that come without the network.
const NOWHERE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

impl Node {
    /// Answers the requests for these exact paths that come through `listener`, and all others with 403.
    pub fn serve_local(&self, listener: StdUnixListener, paths: Vec<String>) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let (node, paths, mut stop) = (Arc::clone(&self.inner), Arc::from(paths), self.inner.stop.subscribe());
        let reading = node.reading.clone();
        reading.spawn(async move {
            let listener = match UnixListener::from_std(listener) {
                Ok(listener) => listener,
                Err(error) => return tracing::error!("failed to listen on a local socket: {error}"),
            };
            tokio::select! {
                () = accept(&node, &listener, &paths) => {}
                _ = stop.wait_for(|stop| *stop) => {}
            }
        });
        Ok(())
    }
}

async fn accept(node: &Arc<NodeInner>, listener: &UnixListener, paths: &Arc<[String]>) {
    let mut refusals = Refusals::default();
    loop {
        match listener.accept().await.and_then(|(stream, _)| stream.into_std()).and_then(as_tcp) {
            Ok(stream) => drop(tokio::spawn(serve(Arc::clone(node), stream, Arc::clone(paths)))),
            Err(error) => refusals.pause(&error).await,
        }
    }
}

/// It works as any other socket: only its addresses mean nothing.
fn as_tcp(stream: std::os::unix::net::UnixStream) -> io::Result<TcpStream> {
    TcpStream::from_std(std::net::TcpStream::from(OwnedFd::from(stream)))
}

async fn serve(node: Arc<NodeInner>, stream: TcpStream, paths: Arc<[String]>) {
    let mut stop = node.stop.subscribe();
    tokio::select! {
        () = serve_only(node, stream.into(), BytesMut::new(), NOWHERE, Some(paths)) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}
