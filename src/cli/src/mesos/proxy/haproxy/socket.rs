//! Commands for one process of HAProxy.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;

use proxy_core::haproxy::{
    Info, Move, SHOW_FRONTENDS, SHOW_INFO, SHOW_SLOTS, Slots, close_frontends, close_port,
};
use proxy_core::selection::{Selection, Servers};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};

/// For a check, a start or a command.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A line must fit into HAProxy's buffer of 16 KiB.
const COMMANDS_PER_LINE: usize = 50;

pub struct Socket(pub PathBuf);

impl Socket {
    pub async fn slots(&self) -> io::Result<Slots> {
        Slots::parse(&self.ask(SHOW_SLOTS).await?).ok_or_else(|| malformed(SHOW_SLOTS))
    }

    pub async fn info(&self) -> io::Result<Info> {
        Info::parse(&self.ask(SHOW_INFO).await?).ok_or_else(|| malformed(SHOW_INFO))
    }

    /// Gives each server a slot, as far as slots are free.
    pub async fn address_slots(&self, selections: &[Selection]) -> io::Result<Slots> {
        let mut slots = self.slots().await?;
        let moves = slots.moves(selections);
        let responses = (self.run(&Vec::from_iter(moves.iter().map(Move::command)))).await?;

        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        while !moves.is_empty() {
            slots = self.slots().await?;
            if moves.iter().all(|one| slots.shows(one)) {
                break;
            }
            if Instant::now() > deadline {
                return Err(io::Error::other(outcomes::brief(&responses)));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(slots)
    }

    /// Enables the slots of the servers, and disables the others.
    pub async fn switch(&self, mut slots: Slots, selections: &[Selection]) -> io::Result<Slots> {
        let commands = slots.switches(selections);
        if !commands.is_empty() {
            let responses = self.run(&commands).await?;
            // The responses are sentences that differ between releases, so the result is read back.
            slots = self.slots().await?;
            if !slots.switches(selections).is_empty() {
                return Err(io::Error::other(outcomes::brief(&responses)));
            }
        }
        self.run(&slots.closures(selections)).await?;
        Ok(slots)
    }

    pub async fn close_ports(&self, addresses: Servers) -> io::Result<()> {
        let commands = Vec::from_iter(addresses.into_iter().flat_map(close_port));
        self.run(&commands).await.map(drop)
    }

    /// Leaves new connections and the checks to its successor, which lacks the `dropped` ports.
    pub async fn retire(&self, dropped: Servers) -> io::Result<()> {
        self.close_ports(dropped).await?;
        let frontends = close_frontends(&self.ask(SHOW_FRONTENDS).await?);
        (self.run(&frontends.ok_or_else(|| malformed(SHOW_FRONTENDS))?)).await?;
        self.run(&self.slots().await?.stop_checks()).await.map(drop)
    }

    async fn run(&self, commands: &[String]) -> io::Result<String> {
        let mut responses = String::new();
        for line in commands.chunks(COMMANDS_PER_LINE) {
            responses += &self.ask(&line.join("; ")).await?;
        }
        Ok(responses)
    }

    async fn ask(&self, line: &str) -> io::Result<String> {
        let exchange = async {
            let mut stream = UnixStream::connect(&self.0).await?;
            stream.write_all(format!("{line}\n").as_bytes()).await?;
            let mut response = Vec::new();
            stream.read_to_end(&mut response).await?;
            Ok(String::from_utf8_lossy(&response).into_owned())
        };
        in_time(exchange).await
    }
}

fn malformed(command: &str) -> io::Error {
    io::Error::other(format!("its response to '{command}' is malformed"))
}

pub async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let text = format!("it does not answer within {RESPONSE_TIMEOUT:?}");
    let late = |_| io::Error::new(ErrorKind::TimedOut, text);
    timeout(RESPONSE_TIMEOUT, work).await.map_err(late)?
}
