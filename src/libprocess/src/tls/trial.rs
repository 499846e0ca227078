//! Handshakes that only find out whether settings work. They never fall back to plain text.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::{Refusal, RefusalKind, ServerName, Tls, TlsConfig, TlsError};

/// Longer than a reverse lookup that the name server does not answer.
const TIMEOUT: Duration = Duration::from_secs(25);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// One handshake.
#[derive(Clone, Debug)]
pub struct Trial {
    pub client: TlsConfig,
    pub server: Target,
}

/// The server of a [`Trial`].
#[derive(Clone, Debug)]
pub enum Target {
    /// It runs in this process. Both sides check names as if the other had this address.
    Local(Box<TlsConfig>, IpAddr),
    /// A running program, which gets only a handshake.
    Listener(SocketAddr),
    /// A running program, which must also answer a request. A server checks the name in a client's
    /// certificate only after the handshake.
    Http(SocketAddr),
}

/// Why a [`Trial`] did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    #[error(transparent)]
    Settings(#[from] TlsError),
    /// This says nothing about TLS.
    #[error(transparent)]
    Unreachable(#[from] io::Error),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl Trial {
    /// The same trial with changed settings, on each side that runs in this process.
    pub fn with(&self, change: impl Fn(&TlsConfig) -> TlsConfig) -> Trial {
        let server = match &self.server {
            Target::Local(config, ip) => Target::Local(Box::new(change(config)), *ip),
            running => running.clone(),
        };

        let client = change(&self.client);
        Trial { client, server }
    }

    pub async fn run(&self) -> Result<(), TrialError> {
        let result = timeout(TIMEOUT, self.run_without_timeout()).await;
        result.map_err(io::Error::from)?
    }

    async fn run_without_timeout(&self) -> Result<(), TrialError> {
        let client = Tls::for_client(&self.client)?;
        let address = match &self.server {
            Target::Local(config, ip) => {
                return run_locally(&client, &Tls::for_client(config)?, *ip).await;
            }
            Target::Listener(address) | Target::Http(address) => *address,
        };

        let socket = connect(address).await?;
        let stream = client.handshake(socket, address, ServerName::None).await;
        let stream = stream.map_err(Refusal::from)?;

        if matches!(self.server, Target::Http(_)) {
            request(stream).await.map_err(|error| Refusal {
                kind: RefusalKind::Other,
                reason: format!("the server did not accept the client's certificate ({error})"),
            })?;
        }
        Ok(())
    }

    /// Whether the server would also serve a client without TLS.
    pub async fn server_accepts_plain_text(&self) -> bool {
        let address = match &self.server {
            Target::Local(config, _) => return config.support_downgrade,
            Target::Listener(address) | Target::Http(address) => *address,
        };

        let Ok(socket) = connect(address).await else {
            return false;
        };
        matches!(timeout(TIMEOUT, request(socket)).await, Ok(Ok(())))
    }
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await?
}

/// Succeeds at any HTTP response.
async fn request(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let request = b"GET /version HTTP/1.1\r\nHost: mesos\r\n\r\n";
    stream.write_all(request).await?;
    stream.flush().await?;

    let mut start = [0; 4];
    stream.read_exact(&mut start).await?;
    match &start {
        b"HTTP" => Ok(()),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

async fn run_locally(client: &Tls, server: &Tls, ip: IpAddr) -> Result<(), TrialError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let outgoing = connect(listener.local_addr()?).await?;
    let (incoming, _) = listener.accept().await?;

    let peer = SocketAddr::new(ip, 0);
    let (connected, accepted) = tokio::join!(
        client.handshake(outgoing, peer, ServerName::None),
        server.accept(incoming, peer)
    );

    // The side that refuses knows the reason. The other sees an alert or a closed connection.
    let errors = [connected.err(), accepted.err()].into_iter().flatten();
    let refusal = errors
        .map(Refusal::from)
        .min_by_key(|one| (one.kind == RefusalKind::Other, one.reason.contains("alert")));
    refusal.map_or(Ok(()), |refusal| Err(refusal.into()))
}
