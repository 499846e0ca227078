//! The interface for programs that have their own TLS implementation or settings.

use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to a master.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// The result of [`TlsTransport::connect`].
pub type Connecting<'a> = Pin<Box<dyn Future<Output = io::Result<Box<dyn Socket>>> + Send + 'a>>;

/// Opens the encrypted connections of [`subscribe_over`](super::subscribe_over), and verifies the masters.
pub trait TlsTransport: Send + Sync {
    /// Connects to `HOST:PORT`. `hostname` is the name that the master advertises in ZooKeeper.
    fn connect<'a>(&'a self, address: &'a str, hostname: Option<&'a str>) -> Connecting<'a>;
}
