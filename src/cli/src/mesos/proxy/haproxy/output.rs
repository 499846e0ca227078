//! Reads a process's standard error, which has its alerts and a line for each request.

use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter};
use std::sync::Arc;
use std::thread;

use nix::fcntl::{FcntlArg, fcntl};
use proxy_core::haproxy::Exchange;
use proxy_core::metrics::Service;
use proxy_core::routes::Route;
use tokio::sync::oneshot;

use crate::mesos::proxy::board::Board;

const MOST_MESSAGE_BYTES: usize = 64 << 10;
/// HAProxy drops a line that does not fit, and never waits. This is Linux's default maximum.
const PIPE_BYTES: i32 = 1 << 20;

/// The process's end of the pipe, and its first messages once it has exited.
pub fn open(
    routes: &[Route],
    board: Arc<Board>,
) -> io::Result<(PipeWriter, oneshot::Receiver<String>)> {
    let (reader, writer) = io::pipe()?;
    let _ = fcntl(&reader, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES));

    let services = Vec::from_iter(routes.iter().map(Service::of));
    let (sender, messages) = oneshot::channel();
    // The runtime's one thread can be busy with a large snapshot for seconds.
    thread::Builder::new().spawn(move || sender.send(read(reader, &services, &board)))?;
    Ok((writer, messages))
}

/// Later messages, about each change of a slot, are discarded.
fn read(pipe: PipeReader, services: &[Service], board: &Board) -> String {
    let mut messages = String::new();
    for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if let Some(exchange) = Exchange::parse(&line) {
            if let Some(service) = services.get(exchange.route) {
                board.traffic().count(service, &exchange);
            }
        } else if messages.len() < MOST_MESSAGE_BYTES {
            messages.extend([&*line, "\n"]);
        }
    }
    messages
}
