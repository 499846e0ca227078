//! Questions to other masters and to agents.
//!
//! They are asked without the reader's password.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use daemon::vitals::{self, Vitals};
use libprocess::{Address, Event, Node, Upid};
use proto::mesos::internal::log::{RecoverResponse, metadata::Status};

/// A round ends after this long without a reply.
const SILENCE: Duration = Duration::from_secs(2);

/// Ends the process of a round, also if the round is cancelled.
struct Asker<'a>(&'a Node, String);

impl Drop for Asker<'_> {
    fn drop(&mut self) {
        self.0.terminate(&self.1);
    }
}

/// Collects one reply from each address. `send` gets the name of the process that awaits them.
async fn round<T>(
    node: &Node,
    mut awaited: BTreeSet<Address>,
    send: impl FnOnce(&str),
    parse: impl Fn(Bytes) -> Option<T>,
) -> BTreeMap<Address, T> {
    let asker = Asker(
        node,
        format!("{}{}", vitals::ASKER, uuid::Uuid::new_v4().as_u128()),
    );
    let mut replies = BTreeMap::new();
    let Ok(mut mailbox) = node.spawn_process(&asker.1) else {
        return replies;
    };
    send(&asker.1);
    let mut deadline = tokio::time::Instant::now() + SILENCE;
    while !awaited.is_empty()
        && let Ok(Some(Event::Message(message))) =
            tokio::time::timeout_at(deadline, mailbox.recv()).await
    {
        if awaited.remove(&message.from.address) {
            deadline = tokio::time::Instant::now() + SILENCE;
            replies.extend(parse(message.body).map(|reply| (message.from.address, reply)));
        }
    }
    replies
}

/// The status of each replica that answers. Replicas of Apache Mesos answer too.
pub async fn replicas(node: &Node, replicas: &BTreeSet<Upid>) -> BTreeMap<Address, Status> {
    let send = |asker: &str| {
        replicas
            .iter()
            .for_each(|to| node.send(asker, to, "mesos.internal.log.RecoverRequest", Bytes::new()))
    };
    let parse = |body| {
        proto::decode::<RecoverResponse>(body)
            .ok()
            .map(|response| response.status())
    };
    round(
        node,
        replicas.iter().map(|replica| replica.address).collect(),
        send,
        parse,
    )
    .await
}

pub async fn vitals(node: &Node, daemons: BTreeSet<Address>) -> BTreeMap<Address, Vitals> {
    let send = |asker: &str| {
        for &address in &daemons {
            node.send(
                "master",
                &Upid {
                    id: vitals::PROCESS.to_owned(),
                    address,
                },
                vitals::REQUEST,
                asker.to_owned(),
            );
        }
    };
    let asked = vitals::time();
    round(node, daemons.clone(), send, |body| {
        let mut reply: Vitals = serde_json::from_slice(&body).ok()?;
        // An exact clock would have shown a time between the request and now.
        let time = reply.time.unwrap_or(asked);
        reply.clock_offset = time - time.clamp(asked, vitals::time().max(asked));
        Some(reply)
    })
    .await
}
