//! The program `mesos-tcp-connect`: whether a server takes connections at `--ip` and `--port`.
//!
//! Our executors ask by themselves. Those of Apache Mesos start this program from `--launcher_dir` for each TCP check, and
//! they go on running when an agent of this build takes over: only its exit status counts for them.
//!
//! Upstream: `src/checks/tcp_connect.cpp`.

use std::fmt::Arguments;
use std::io::Write as _;
use std::net::{IpAddr, SocketAddr, TcpStream};

use stout::flags::Source;

use crate::environment;

stout::flags! {
    /// Executors give both.
    pub struct TcpConnectFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// IPv4 or IPv6 address of the server. Host names are not accepted.
        ip: Option<String>, Implemented;
        /// Port of the server.
        port: Option<i32>, Implemented;
    }
}

/// Runs the program; gives its exit status: 0 if the connection came about, otherwise 1.
pub fn main(arguments: &[String]) -> i32 {
    let variables = environment::current();
    let source = Source {
        argv: arguments,
        environment: &variables,
        prefix: None,
        read_file: &environment::read_file,
    };
    let (flags, loaded) = stout::flags::load(TcpConnectFlags::defaults(), &source);
    if flags.help {
        say(format_args!("{}", flags.usage(None)));
        return 0;
    }
    let given = loaded
        .map_err(|error| error.to_string())
        .and_then(|warnings| {
            for warning in warnings {
                let _ = writeln!(std::io::stderr(), "{warning}");
            }
            let ip = flags.ip.as_deref().ok_or("Missing required option --ip")?;
            Ok((ip, flags.port.ok_or("Missing required option --port")?))
        });
    let connected = match given {
        Ok((ip, port)) => connect(ip, port),
        Err(error) => Err(flags.usage(Some(&error))),
    };
    match connected {
        Ok(()) => 0,
        Err(text) => {
            let _ = writeln!(std::io::stderr(), "{text}");
            1
        }
    }
}

fn connect(ip: &str, port: i32) -> Result<(), String> {
    let address: IpAddr = ip
        .parse()
        .map_err(|_| format!("Cannot convert '{ip}' into a network address"))?;
    let number = u16::try_from(port).map_err(|_| format!("'{port}' is not a port"))?;
    say(format_args!("Connecting to {ip}:{port}"));
    let connection = TcpStream::connect(SocketAddr::new(address, number));
    connection.map_err(|error| {
        format!(
            "Failed to connect to {ip}:{port}: {}",
            stout::strerror(&error)
        )
    })?;
    say(format_args!("Successfully established TCP connection"));
    Ok(())
}

/// Whether anybody reads it does not change the result.
fn say(text: Arguments<'_>) {
    let _ = writeln!(std::io::stdout(), "{text}");
}
