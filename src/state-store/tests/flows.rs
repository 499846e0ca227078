//! The messages that three genuine masters exchanged when they began a log, wrote it, and one of them was killed: our
//! replica answers what theirs answered, and our coordinator asks what theirs asked.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use libprocess::decode::{Decoded, Decoder, Incoming, Limits, Sender};
use proto::mesos::internal::log::{
    Action, LearnedMessage, PromiseRequest, PromiseResponse, RecoverRequest, RecoverResponse, WriteRequest, WriteResponse, action,
    metadata::Status,
};
use replicated_log::{Caller, Config, Effect, Event, Log, Peer, Request, Response, Restored};

fn flows() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../compat-tests/captures/cluster/flows")
}

/// One captured message of the log: from which process, to which process of which master.
#[derive(Debug)]
struct Captured {
    from: libprocess::Upid,
    to: String,
    master: u16,
    name: String,
    body: Bytes,
}

/// All messages of the log, connection by connection, each in order.
fn captured(path: &Path) -> Vec<Captured> {
    let mut names: Vec<PathBuf> = std::fs::read_dir(path).expect("flows").map(|entry| entry.expect("a flow").path()).collect();
    names.sort();
    let mut messages = Vec::new();
    for name in names {
        let text = name.file_stem().expect("a name").to_string_lossy().into_owned();
        let Some(master) = text.rsplit_once("-to-").and_then(|(_, port)| port.parse().ok()) else { continue };
        if !(5051..=5053).contains(&master) {
            continue;
        }
        let mut bytes = BytesMut::from(&std::fs::read(&name).expect("a flow")[..]);
        let mut decoder = Decoder::new(Limits { max_header: 1 << 16, max_body: 1 << 24 });
        while let Ok(Decoded::Message(message)) = decoder.decode(&mut bytes) {
            let Incoming { from: Sender::Known(from), to: Ok(to), name, body, .. } = message else { continue };
            if let Some(name) = name.strip_prefix("mesos.internal.log.") {
                messages.push(Captured { from, to, master, name: name.to_owned(), body });
            }
        }
    }
    messages
}

fn request(message: &Captured) -> Option<Request> {
    let body = message.body.clone();
    match message.name.as_str() {
        "PromiseRequest" => Some(Request::Promise(proto::decode::<PromiseRequest>(body).expect("a request"))),
        "WriteRequest" => Some(Request::Write(proto::decode::<WriteRequest>(body).expect("a request"))),
        "RecoverRequest" => Some(Request::Recover(proto::decode::<RecoverRequest>(body).expect("a request"))),
        _ => None,
    }
}

fn response(message: &Captured) -> Option<Response> {
    let body = message.body.clone();
    match message.name.as_str() {
        "PromiseResponse" => Some(Response::Promise(proto::decode::<PromiseResponse>(body).expect("an answer"))),
        "WriteResponse" => Some(Response::Write(proto::decode::<WriteResponse>(body).expect("an answer"))),
        "RecoverResponse" => Some(Response::Recover(proto::decode::<RecoverResponse>(body).expect("an answer"))),
        _ => None,
    }
}

fn learned(message: &Captured) -> Option<Action> {
    let decoded = || proto::decode::<LearnedMessage>(message.body.clone()).expect("a notice").action;
    (message.name == "LearnedMessage").then(decoded)
}

/// What `by` sent to the replica of `to`, in order.
fn sent(all: &[Captured], by: u16, to: u16) -> impl Iterator<Item = &Captured> {
    all.iter().filter(move |message| message.from.address.port == by && message.master == to && message.to == "log-replica(1)")
}

/// What the replica of `by` answered to the question of `to` that the process `id` asked.
fn answer(all: &[Captured], by: u16, to: u16, id: &str) -> Option<Response> {
    let mut found = all.iter().filter(|message| message.from.address.port == by && message.master == to && message.to == id);
    found.find_map(response)
}

fn log(own: u16, quorum: usize, peers: &[u16]) -> Log {
    let config = Config { own: Peer(own.into()), quorum, auto_initialize: true, seed: 1 };
    let mut log = Log::new(config, Restored::default());
    let _ = log.handle(Duration::ZERO, Event::Peers(peers.iter().map(|peer| Peer((*peer).into())).collect()));
    log
}

/// Stores at once; what is left is for others.
fn stored(log: &mut Log, now: Duration, effects: Vec<Effect>) -> Vec<Effect> {
    let (mut queue, mut others) = (VecDeque::from(effects), Vec::new());
    while let Some(effect) = queue.pop_front() {
        match effect {
            Effect::Store { ticket, .. } => queue.extend(log.handle(now, Event::Stored(ticket))),
            other => others.push(other),
        }
    }
    others
}

/// Puts a member into a status in which the capture shows it, as its own recovery would.
fn voting(own: u16, peers: &[u16]) -> Log {
    let mut restored = Restored::default();
    let metadata = proto::mesos::internal::log::Metadata { status: Status::Voting.into(), promised: 0 };
    let record = proto::mesos::internal::log::Record {
        r#type: proto::mesos::internal::log::record::Type::Metadata.into(),
        metadata: Some(metadata),
        ..Default::default()
    };
    restored.add(record).expect("metadata");
    let config = Config { own: Peer(own.into()), quorum: 2, auto_initialize: true, seed: 1 };
    let mut log = Log::new(config, restored);
    let _ = log.handle(Duration::ZERO, Event::Peers(peers.iter().map(|peer| Peer((*peer).into())).collect()));
    log
}

/// Gives the member all that `by` sent to it; every answer must be the recorded one. How many were compared.
fn replay(log: &mut Log, all: &[Captured], own: u16, by: u16) -> usize {
    let mut compared = 0;
    for message in sent(all, by, own) {
        if let Some(action) = learned(message) {
            let effects = log.handle(Duration::ZERO, Event::Learned(action));
            assert!(stored(log, Duration::ZERO, effects).is_empty());
            continue;
        }
        let request = request(message).expect("a request");
        let Some(recorded) = answer(all, own, by, &message.from.id) else { continue };
        if matches!(&recorded, Response::Recover(recorded) if recorded.status() != Status::Voting) {
            continue;
        }
        let effects = log.handle(Duration::ZERO, Event::Request { caller: Caller(7), request });
        assert_eq!(stored(log, Duration::ZERO, effects), [Effect::Answer { caller: Caller(7), response: recorded }]);
        compared += 1;
    }
    compared
}

#[test]
fn our_replica_answers_the_recorded_requests_with_the_recorded_answers() {
    let path = flows();
    let all = captured(&path);
    let mut first = voting(5051, &[5051, 5052, 5053]);
    let under_the_first_leader = replay(&mut first, &all, 5051, 5052);
    let under_the_second_leader = replay(&mut first, &all, 5051, 5053);
    println!("master 1: {under_the_first_leader} and {under_the_second_leader} answers are the recorded ones");
    assert!(under_the_first_leader >= 23 && under_the_second_leader >= 4);
    let mut third = voting(5053, &[5051, 5052, 5053]);
    assert!(replay(&mut third, &all, 5053, 5052) >= 23);
}

/// Runs a member as the leader of the capture: what it asks of each other member must be what was recorded, and it is
/// given the recorded answers.
struct Leading<'a> {
    all: &'a [Captured],
    own: u16,
    log: Log,
    now: Duration,
    expected: BTreeMap<u16, VecDeque<&'a Captured>>,
    actions: VecDeque<Action>,
    asked: usize,
    told: usize,
}

impl<'a> Leading<'a> {
    fn new(all: &'a [Captured], own: u16, others: &[u16], log: Log) -> Self {
        let expected: BTreeMap<u16, VecDeque<&Captured>> = others.iter().map(|to| (*to, sent(all, own, *to).collect())).collect();
        let chosen = expected.values().next().expect("another member").iter().filter_map(|message| learned(message));
        let actions = chosen.filter(|action| action.r#type() != action::Type::Nop).collect();
        Self { all, own, log, now: Duration::ZERO, expected, actions, asked: 0, told: 0 }
    }

    fn next(&mut self, to: Peer) -> &'a Captured {
        let to = u16::try_from(to.0).expect("a port");
        self.expected.get_mut(&to).and_then(VecDeque::pop_front).unwrap_or_else(|| panic!("nothing more was sent to {to}"))
    }

    fn act(&mut self) -> Vec<Effect> {
        let Some(action) = self.actions.pop_front() else { return Vec::new() };
        let event = match action.r#type() {
            action::Type::Append => Event::Append(action.append.expect("append").bytes),
            action::Type::Truncate => Event::Truncate(action.truncate.expect("truncate").to),
            action::Type::Nop => panic!("nobody asks for that"),
        };
        self.log.handle(self.now, event)
    }

    fn run(&mut self, first: Event) {
        let mut effects = VecDeque::from(self.log.handle(self.now, first));
        while self.expected.values().any(|left| !left.is_empty()) {
            let Some(effect) = effects.pop_front() else {
                self.now = self.log.next_timeout().expect("something is due");
                effects.extend(self.log.handle(self.now, Event::Timeout));
                continue;
            };
            match effect {
                Effect::Send { to, request: id, message } => {
                    let recorded = self.next(to);
                    assert_eq!(Some(message), request(recorded), "to {to:?}");
                    self.asked += 1;
                    let port = u16::try_from(to.0).expect("a port");
                    if let Some(response) = answer(self.all, port, self.own, &recorded.from.id) {
                        let event = Event::Response { request: id, peer: to, response };
                        effects.extend(self.log.handle(self.now, event));
                    }
                }
                Effect::Tell { to, learned: action } => {
                    assert_eq!(Some(action), learned(self.next(to)), "to {to:?}");
                    self.told += 1;
                }
                Effect::Store { ticket, .. } => effects.extend(self.log.handle(self.now, Event::Stored(ticket))),
                Effect::Recovered => effects.extend(self.log.handle(self.now, Event::Elect)),
                Effect::Elected(_) | Effect::Written(_) => effects.extend(self.act()),
                Effect::Forget(_) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn our_coordinator_asks_what_the_recorded_first_leader_asked() {
    let path = flows();
    let all = captured(&path);
    let mut leading = Leading::new(&all, 5052, &[5051, 5053], log(5052, 2, &[5051, 5052, 5053]));
    leading.run(Event::Recover);
    println!("the first leader: {} requests and {} notices are the recorded ones", leading.asked, leading.told);
    assert!(leading.asked >= 50 && leading.told >= 38);
}

#[test]
fn our_coordinator_asks_what_the_recorded_second_leader_asked() {
    let path = flows();
    let all = captured(&path);
    let mut third = voting(5053, &[5051, 5052, 5053]);
    replay(&mut third, &all, 5053, 5052);
    let _ = third.handle(Duration::ZERO, Event::Peers(BTreeSet::from([Peer(5051), Peer(5053)])));
    let recorded = sent(&all, 5053, 5051).filter(|message| message.name != "RecoverRequest").count();
    let mut leading = Leading::new(&all, 5053, &[5051], third);
    leading.expected.values_mut().for_each(|left| left.retain(|message| message.name != "RecoverRequest"));
    leading.run(Event::Elect);
    println!("the second leader: {} requests and {} notices are the recorded ones", leading.asked, leading.told);
    assert_eq!(leading.asked + leading.told, recorded);
}
