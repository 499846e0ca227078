//! A replica that waits for admission.

use std::collections::VecDeque;

use libprocess::{Event, Mailbox, Message};
use tokio::sync::oneshot;

const KEPT: usize = 16;

/// Keeps the mailbox empty until the release, and returns the latest messages: a peer may ask before this replica has read the
/// membership, and would otherwise wait for its timeout.
pub async fn until(mut release: oneshot::Receiver<()>, mailbox: &mut Mailbox) -> VecDeque<Message> {
    let mut latest = VecDeque::new();
    loop {
        tokio::select! {
            released = &mut release => match released {
                Ok(()) => return latest,
                // The master is exiting. That is no admission.
                Err(_) => std::future::pending().await,
            },
            Some(event) = mailbox.recv() => if let Event::Message(message) = event {
                latest.push_back(message);
                if latest.len() > KEPT {
                    latest.pop_front();
                }
            },
        }
    }
}
