//! One scheduler's two connections: the event stream, and calls that each wait for the previous response.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;

use proto::recordio;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::http::Reader;

/// Runs until a connection ends, a call is refused, or `on_event` fails.
pub async fn run(
    master: SocketAddr,
    subscribe: &str,
    calls: UnboundedReceiver<String>,
    on_event: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<Infallible> {
    let mut events = connect(master).await?;
    post(&mut events, "", subscribe, "200").await?;
    let header = format!(
        "Mesos-Stream-Id: {}\r\n",
        events.header("Mesos-Stream-Id").unwrap_or_default()
    );
    tokio::select! {
        result = read_events(events, on_event) => result,
        result = send_calls(master, &header, calls) => result,
    }
}

async fn connect(master: SocketAddr) -> io::Result<Reader<TcpStream>> {
    let socket = TcpStream::connect(master).await?;
    socket.set_nodelay(true)?;
    Ok(Reader::new(socket, 64 << 10))
}

/// Reads only the head of the expected response.
async fn post(
    connection: &mut Reader<TcpStream>,
    headers: &str,
    call: &str,
    expected: &str,
) -> io::Result<()> {
    let request = format!(
        "POST /api/v1/scheduler HTTP/1.1\r\nHost: m\r\nContent-Type: application/json\r\nAccept: application/json\r\n\
         {headers}Content-Length: {}\r\n\r\n{call}",
        call.len()
    );
    connection.stream.write_all(request.as_bytes()).await?;
    connection.read_head().await?;
    if connection.second_word() == expected {
        return Ok(());
    }
    connection.read_body().await?;
    let (status, body) = (
        connection.second_word(),
        String::from_utf8_lossy(&connection.body),
    );
    Err(io::Error::other(format!(
        "{call:.100} was refused with {status}: {body}"
    )))
}

async fn send_calls(
    master: SocketAddr,
    header: &str,
    mut calls: UnboundedReceiver<String>,
) -> io::Result<Infallible> {
    let mut connection = connect(master).await?;
    while let Some(call) = calls.recv().await {
        post(&mut connection, header, &call, "202").await?;
        connection.read_body().await?;
    }
    Err(io::Error::other("the scheduler left"))
}

async fn read_events(
    mut events: Reader<TcpStream>,
    mut on_event: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<Infallible> {
    let mut records = recordio::Decoder::new(1 << 30);
    while events.read_chunk().await? {
        for record in records.decode(&events.body).map_err(io::Error::other)? {
            on_event(&record)?;
        }
        events.body.clear();
    }
    Err(io::Error::other("the master ended the event stream"))
}
