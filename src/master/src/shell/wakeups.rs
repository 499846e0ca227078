//! How the core's thread and the network thread wake each other.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

use libprocess::http::Response;
use libprocess::{Node, Sending};
use tokio::sync::{mpsc, oneshot};

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Lets the thread that made it wait for a channel, without the timers and queues of a runtime.
pub(super) struct Sleeper(Waker);

impl Sleeper {
    pub(super) fn new() -> Self {
        Self(Arc::new(Unpark(std::thread::current())).into())
    }

    /// Returns the next input, or sleeps until there may be one, for at most `timeout`.
    pub(super) fn receive<T>(
        &self,
        inputs: &mut mpsc::Receiver<T>,
        timeout: Option<Duration>,
    ) -> Option<T> {
        if let Poll::Ready(input) = inputs.poll_recv(&mut Context::from_waker(&self.0)) {
            return input;
        }
        timeout.map_or_else(std::thread::park, std::thread::park_timeout);
        None
    }
}

/// The messages and responses of one batch.
pub(super) struct Output {
    pub(super) sending: Sending,
    responses: Vec<(oneshot::Sender<Response>, Response)>,
}

impl Output {
    pub(super) fn new(node: &Node) -> Self {
        Self {
            sending: node.sending(),
            responses: Vec::new(),
        }
    }

    pub(super) fn respond(&mut self, to: oneshot::Sender<Response>, response: Response) {
        self.responses.push((to, response));
    }

    /// Wakes the network thread once. From this thread, each connection would need a wake-up of its own.
    pub(super) fn release(self, node: &Node) {
        if self.sending.sockets() + self.responses.len() > 1 {
            node.network_thread()
                .spawn(async move { self.wake_connections() });
        } else {
            self.wake_connections();
        }
    }

    fn wake_connections(self) {
        for (to, response) in self.responses {
            _ = to.send(response);
        }
    }
}
