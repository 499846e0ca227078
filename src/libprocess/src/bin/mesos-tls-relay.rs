//! `mesos-tls-relay`: encrypts the connections of an executor, as `LIBPROCESS_SSL_*` say.
//!
//! ```text
//! mesos-tls-relay serve               all connections: see `libprocess::tls::relay`
//! mesos-tls-relay connect IP:PORT     standard input: a socket of the program
//! mesos-tls-relay accept              the same, and as standard output the connection that was accepted
//! ```
//! Executors start it, so that those without TLS need not load OpenSSL.
//! Executors up to release 0.6.0 run `connect` or `accept` for each connection, also after an
//! upgrade. Those modes end when either side closes.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::process::ExitCode;

use libprocess::tls::Tls;
use tokio::net::{TcpStream, UnixStream};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mesos-tls-relay {}: {error}", arguments.join(" "));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> io::Result<()> {
    if arguments == ["serve"] {
        return libprocess::tls::relay::serve();
    }

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(relay(arguments))
}

async fn relay(arguments: &[String]) -> io::Result<()> {
    let invalid = |text: &str| io::Error::new(io::ErrorKind::InvalidInput, text);
    let tls = Tls::of_process()?.ok_or_else(|| invalid("LIBPROCESS_SSL_ENABLED is not set"))?;
    let program = std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    program.set_nonblocking(true)?;
    let mut program = UnixStream::from_std(program)?;
    let mut peer = match arguments {
        [side, address] if side == "connect" => {
            let address: SocketAddr = address.parse().map_err(|_| invalid("not an address"))?;
            tls.connect(address, None).await?
        }
        [side] if side == "accept" => {
            let accepted = std::net::TcpStream::from(io::stdout().as_fd().try_clone_to_owned()?);
            accepted.set_nonblocking(true)?;
            let peer = accepted.peer_addr()?;
            tls.accept(TcpStream::from_std(accepted)?, peer).await?
        }
        _ => return Err(invalid("usage: mesos-tls-relay serve | connect IP:PORT | accept")),
    };
    // The program sees the end of its connection, and reports it. Standard error may be a task's.
    let _ = tokio::io::copy_bidirectional(&mut program, &mut peer).await;
    Ok(())
}
