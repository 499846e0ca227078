//! Who may speak to a replica: the members, known by the address that their connection comes from.
//!
//! A member with several addresses sends from another one than it announces. It is asked a question that only it can answer;
//! where the answer comes from is its address, too. Messages wait meanwhile, as do those of a replica that ZooKeeper is about to
//! announce. A replica whose session has ended stays known.
//!
//! That question is itself answered from any source, or two such members would wait for each other. It changes nothing, and the answer
//! goes to the member's announced address.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use guards::Guard;
use libprocess::{Address, Message, Upid};
use proto::mesos::internal::log::RecoverRequest;

/// How long a message waits for its sender to be known.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// Between two questions to one member.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// Messages that wait, and their bytes. The oldest is forgotten, as if it were lost.
const WAITING: usize = 256;
const WAITING_BYTES: usize = 64 << 20;

struct Member {
    replica: Upid,
    sources: HashSet<IpAddr>,
    asked: Option<Instant>,
}

#[derive(Default)]
pub struct Senders {
    members: HashMap<Address, Member>,
    waiting: VecDeque<(Instant, Message)>,
    warned: Option<Instant>,
}

impl Senders {
    /// A replica of another node is a member.
    pub fn add(&mut self, replica: &Upid) {
        let new = || Member {
            replica: replica.clone(),
            sources: HashSet::new(),
            asked: None,
        };
        self.members
            .entry(replica.address)
            .or_insert_with(new)
            .replica
            .clone_from(replica);
    }

    /// A member has answered from there.
    pub fn learn(&mut self, member: Address, source: IpAddr) {
        if let Some(member) = self.members.get_mut(&member) {
            member.sources.insert(source);
        }
    }

    pub fn admits(&self, message: &Message) -> bool {
        let Some(source) = message.source.filter(|_| Guard::LogMembers.is_on()) else {
            return true;
        };
        let named = message.from.address;
        self.members.get(&named).is_some_and(|member| {
            named.sends_from(source)
                || member.sources.contains(&source)
                || message.name == proto::full_name::<RecoverRequest>()
        })
    }

    pub fn holds_messages(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Keeps a message that is not admitted.
    pub fn hold(&mut self, now: Instant, message: Message) {
        self.waiting.push_back((now, message));
        while self.waiting.len() > WAITING
            || self
                .waiting
                .iter()
                .map(|(_, one)| one.body.len())
                .sum::<usize>()
                > WAITING_BYTES
        {
            self.discard_oldest(now);
        }
    }

    /// Only this deserves a warning: at a start, genuine members speak before ZooKeeper lists them.
    fn discard_oldest(&mut self, now: Instant) {
        if let Some((_, message)) = self.waiting.pop_front()
            && let Some(source) = message.source
            && self.warned.is_none_or(|warned| now - warned > PATIENCE)
        {
            let cause = format_args!(
                "Discarding a message of {} from {source}, which is not a known replica of the log",
                message.from
            );
            tracing::warn!("{}", Guard::LogMembers.refusal(cause));
            self.warned = Some(now);
        }
    }

    /// The waiting messages that are admitted now, in order, and the members to ask because of the others.
    pub fn review(&mut self, now: Instant) -> (Vec<Message>, Vec<Upid>) {
        let is_overdue = |(since, _): &(Instant, Message)| now - *since >= PATIENCE;
        while self.waiting.front().is_some_and(is_overdue) {
            self.discard_oldest(now);
        }

        let (mut admitted, mut to_ask) = (Vec::new(), Vec::new());
        for (since, message) in std::mem::take(&mut self.waiting) {
            if self.admits(&message) {
                admitted.push(message);
                continue;
            }
            if let Some(member) = self.members.get_mut(&message.from.address)
                && member.asked.is_none_or(|asked| now - asked > INTERVAL)
            {
                member.asked = Some(now);
                to_ask.push(member.replica.clone());
            }
            self.waiting.push_back((since, message));
        }
        (admitted, to_ask)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_heard_from_where_it_answers_and_nobody_else_in_its_name() {
        let (mut senders, now) = (Senders::default(), Instant::now());
        let member: Upid = "log-replica(1)@10.0.0.1:5050".parse().unwrap();
        let [announced, second, stranger] = [1, 2, 3].map(|host| Message {
            from: member.clone(),
            source: Some([10, 0, 0, host].into()),
            to: "log-replica(1)".into(),
            name: String::new(),
            body: Default::default(),
            tag: None,
        });
        for message in [&stranger, &second, &announced] {
            senders.hold(now, message.clone());
        }
        assert_eq!(senders.review(now), (vec![], vec![]));
        senders.add(&member);
        assert_eq!(senders.review(now), (vec![announced], vec![member.clone()]));
        senders.learn(member.address, second.source.unwrap());
        assert_eq!(senders.review(now), (vec![second], vec![]));
        assert!(senders.warned.is_none());
        assert_eq!(senders.review(now + PATIENCE), (vec![], vec![]));
        assert!(senders.waiting.is_empty() && senders.warned.is_some());
    }
}
