//! `mesos-tls-relay serve`: encrypts the connections of an executor, as `LIBPROCESS_SSL_*` say.
//!
//! Executors start it, so that those without TLS need not load OpenSSL. The protocol is described
//! in `libprocess::tls::relay`.

use std::process::ExitCode;

fn main() -> ExitCode {
    if !std::env::args_os().skip(1).eq(["serve"]) {
        eprintln!("usage: mesos-tls-relay serve");
        return ExitCode::FAILURE;
    }

    match libprocess::tls::relay::serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mesos-tls-relay serve: {error}");
            ExitCode::FAILURE
        }
    }
}
