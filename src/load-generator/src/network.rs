//! The agents' libprocess connections: from each address to the master, and back.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::spawn_local;

use crate::http::Reader;
use crate::tls::Identity;
use crate::{Shared, World};

pub const BACKLOG: u32 = 1024;

/// What the master has not read waits in the generator. In the kernel, the backlog of thousands of
/// agents would exhaust the TCP memory that they share with the master here.
const SEND_BUFFER: u32 = 16 << 10;

/// Like libprocess, an agent responds to every message.
const ACCEPTED: &[u8] =
    b"HTTP/1.1 202 Accepted\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\nContent-Length: 0\r\n\r\n";

/// A message from the master. `name` has no package, and the processes have no address.
pub struct Message<'a> {
    pub from: &'a str,
    pub to: &'a str,
    pub name: &'a str,
    pub body: &'a [u8],
}

/// One address of the loopback network, with its connection to the master.
pub struct Host {
    ip: Ipv4Addr,
    pub identity: Option<Identity>,
    link: Option<(SocketAddr, UnboundedSender<Bytes>)>,
}

impl Host {
    pub fn new(ip: Ipv4Addr, identity: Option<Identity>) -> Self {
        Self {
            ip,
            identity,
            link: None,
        }
    }

    /// Connects if necessary. As in libprocess, the messages on a connection that fails are lost.
    pub fn send(&mut self, master: SocketAddr, from: &str, to: &str, name: &str, body: &[Bytes]) {
        self.link
            .take_if(|(peer, queue)| *peer != master || queue.is_closed());
        let (_, queue) = self.link.get_or_insert_with(|| {
            let (queue, queued) = unbounded_channel();
            spawn_local(link(self.ip, self.identity.clone(), master, queued));
            (master, queue)
        });
        let length: usize = body.iter().map(Bytes::len).sum();
        let head = format!(
            "POST /{to}/mesos.internal.{name} HTTP/1.1\r\nUser-Agent: libprocess/{from}\r\nLibprocess-From: {from}\r\n\
             Connection: Keep-Alive\r\nHost: \r\nContent-Length: {length}\r\n\r\n"
        );
        for part in std::iter::once(head.into()).chain(body.iter().cloned()) {
            let _ = queue.send(part);
        }
    }
}

async fn link(
    ip: Ipv4Addr,
    identity: Option<Identity>,
    master: SocketAddr,
    queued: UnboundedReceiver<Bytes>,
) -> io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((ip, 0).into())?;
    socket.set_send_buffer_size(SEND_BUFFER)?;
    socket.set_nodelay(true)?;
    let socket = socket.connect(master).await?;
    match identity {
        Some(identity) => transmit(identity.connect(socket, master.ip()).await?, queued).await,
        None => transmit(socket, queued).await,
    }
}

/// Writes the queued messages, and discards the master's responses.
async fn transmit(
    stream: impl AsyncRead + AsyncWrite,
    mut queued: UnboundedReceiver<Bytes>,
) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let write = async {
        let mut parts = Vec::new();
        while queued.recv_many(&mut parts, 32).await > 0 {
            writer.write_all(&parts.concat()).await?;
            parts.clear();
        }
        Ok(())
    };
    let discard = async {
        let mut responses = [0; 1024];
        while reader.read(&mut responses).await? > 0 {}
        Ok(())
    };
    tokio::select! {
        result = write => result,
        result = discard => result,
    }
}

/// One listener serves many addresses, which saves a descriptor for each.
pub fn listen() -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    // Before Linux 5.7, only root may do this. `serve` closes connections from elsewhere in any case.
    let _ = socket.bind_device(Some(b"lo"));
    socket.bind((Ipv4Addr::UNSPECIFIED, 0).into())?;
    socket.listen(BACKLOG)
}

pub async fn accept(listener: TcpListener, world: Shared) {
    loop {
        match listener.accept().await {
            Ok((socket, _)) => drop(spawn_local(serve(socket, world.clone()))),
            Err(error) => {
                return world
                    .borrow_mut()
                    .fleet
                    .fail(format!("Failed to accept a connection: {error}"));
            }
        }
    }
}

/// Closes a connection that is not to an agent's address.
async fn serve(socket: TcpStream, world: Shared) -> io::Result<()> {
    let Some((host, identity)) = world.borrow().fleet.host_at(socket.local_addr()?) else {
        return Ok(());
    };
    socket.set_nodelay(true)?;
    match identity {
        Some(identity) => receive(identity.accept(socket).await?, host, world).await,
        None => receive(socket, host, world).await,
    }
}

async fn receive(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    host: usize,
    world: Shared,
) -> io::Result<()> {
    let (mut reader, mut responses) = (Reader::new(stream, 4096), Vec::new());
    loop {
        reader.read_head().await?;
        reader.read_body().await?;
        let path = reader.second_word().trim_start_matches('/');
        if let Some((to, name)) = path.split_once("/mesos.internal.") {
            let sender = reader.header("Libprocess-From").unwrap_or_default();
            let from = sender.split('@').next().unwrap_or_default();
            let World { fleet, schedulers } = &mut *world.borrow_mut();
            fleet.receive(
                host,
                &Message {
                    from,
                    to,
                    name,
                    body: &reader.body,
                },
            );
            schedulers.launch(fleet.counters().ended());
        }
        let asked = path.strip_suffix("/monitor/statistics");
        match asked.and_then(|process| world.borrow().fleet.statistics(host, process)) {
            Some(body) => {
                let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
                responses.extend_from_slice((head + &body).as_bytes());
            }
            None => responses.extend_from_slice(ACCEPTED),
        }
        if reader.stream.buffer().is_empty() {
            reader.stream.write_all(&responses).await?;
            responses.clear();
        }
    }
}
