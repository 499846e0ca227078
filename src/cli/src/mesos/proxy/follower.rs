//! Keeps the proxy's [`Cluster`] up to date from the leading master. While no master answers, the
//! cluster stays as it was.

use std::cell::RefCell;
use std::collections::HashSet;
use std::convert::Infallible;
use std::time::Duration;

use http_api::recordio::Decoder;
use libprocess::http::client::Answer;
use proxy_core::events::Event;
use proxy_core::{AgentState, Cluster};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::board::Board;
use crate::mesos::client::{CONNECT_TIMEOUT, LARGEST_RESPONSE, Read, Server};
use crate::mesos::commands::events::LONGEST_SILENCE;
use crate::mesos::run::Log;
use crate::mesos::settings::Settings;
use crate::mesos::{Failure, Kind, model};

/// The pause between two readings of the agents' states, and between two searches for a leader.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The stream has no event if a task ends while an earlier status waits for its scheduler's
/// acknowledgement. A new subscription shows that.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(60);
/// How soon a need for the executors or for a snapshot is noticed.
const NEEDS_INTERVAL: Duration = Duration::from_millis(100);
const SHORTEST_SUBSCRIPTION: Duration = Duration::from_secs(1);
/// A large read is repeated only after this multiple of its duration, so that a stream of
/// launches cannot keep the master busy.
const READ_SPACING: u32 = 4;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often the log repeats a failure that lasts.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

struct Follower<'a> {
    settings: Settings,
    cluster: &'a watch::Sender<Cluster>,
    board: &'a Board,
    /// The ID of the leader that was found last. One master can have several addresses.
    leader: &'a RefCell<Option<String>>,
    /// The leader that the log has named, unless a failure has followed.
    announced: Option<String>,
    stream_warning: Warning,
    agents_warning: Warning,
}

struct Stream<'a> {
    master: &'a Server,
    response: Answer,
    decoder: Decoder,
}

/// The text and time of the last line about a failure.
#[derive(Default)]
struct Warning(Option<(String, Instant)>);

/// Fails only at the start, for wrong settings. Later, an exit would cut off all clients.
pub async fn follow(
    settings: Settings,
    cluster: &watch::Sender<Cluster>,
    board: &Board,
) -> Result<Infallible, Failure> {
    let mut follower = Follower {
        settings,
        cluster,
        board,
        leader: &RefCell::default(),
        announced: None,
        stream_warning: Warning::default(),
        agents_warning: Warning::default(),
    };
    loop {
        let Err(failure) = follower.subscription().await else {
            continue;
        };

        board.note_silence();
        let may_pass = failure.kind == Kind::Unreachable && !failure.is_tls_refusal();
        let consequence = match cluster.borrow().is_known() {
            true => "The servers stay as they are until a master answers",
            false if may_pass || failure.is_transient() => "The ports open once a master answers",
            false => return Err(failure),
        };
        follower.stream_warning.log(&failure.and(consequence));
        follower.announced = None;
        sleep(RETRY_INTERVAL).await;
    }
}

impl Follower<'_> {
    /// Succeeds when the next subscription is due.
    async fn subscription(&mut self) -> Result<(), Failure> {
        self.board.note_request();
        let (settings, leader) = (self.settings.clone(), self.leader);
        let master = tokio::select! {
            biased;
            // A detector that has given up never finds a leader again, so it is replaced.
            failure = settings.detector_failure() => {
                self.settings.share_detector().await?;
                return Err(failure);
            }
            master = settings.master() => master?,
        };

        tokio::select! {
            result = self.read_from(&master) => result,
            () = wait_for_successor(&settings, leader) => Ok(()),
        }
    }

    async fn read_from(&mut self, master: &Server) -> Result<(), Failure> {
        let id = leader_id(master).await?;
        self.leader.replace(Some(id.clone()));

        let started = Instant::now();
        let mut stream = Stream {
            master,
            response: master.subscribe_for_ports().await?,
            decoder: Decoder::new(LARGEST_RESPONSE),
        };
        let cluster = self.cluster;

        let snapshot = stream.next().await?;
        if !snapshot.is_snapshot() {
            return Err(master.malformed("its first event is not SUBSCRIBED"));
        }
        cluster.send_modify(|cluster| cluster.apply(snapshot));
        let pause = SHORTEST_SUBSCRIPTION.max(started.elapsed() * READ_SPACING);
        self.board.note_answer(master.address());
        self.stream_warning = Warning::default();
        if self.announced.replace(id.clone()) != Some(id) {
            Log::default().line(&format!("Following the master at {}", master.address()));
        }

        tokio::select! {
            Err(failure) = stream.apply_to(cluster) => Err(failure),
            never = self.poll_agents(master) => match never {},
            never = read_executors(master, cluster) => match never {},
            () = wait_for_doubt(cluster, pause) => Ok(()),
            () = sleep(SNAPSHOT_INTERVAL) => Ok(()),
        }
    }

    /// A failure does not end the stream, whose events matter more.
    async fn poll_agents(&mut self, master: &Server) -> Infallible {
        // Only once for each subscription, because Apache Mesos has them only in its registry.
        if self.cluster.borrow().has_carried_over_tasks() {
            match read_gone_agents(master).await {
                Ok(ids) => (self.cluster).send_modify(|cluster| cluster.forget_agents(&ids)),
                Err(failure) => {
                    let failure = failure.and("The servers of gone agents may stay");
                    self.agents_warning.log(&failure);
                }
            }
        }

        loop {
            self.board.note_request();
            let agents = read_agents(master).await;
            match &agents {
                Err(failure) if failure.kind == Kind::Unreachable => self.board.note_silence(),
                _ => self.board.note_answer(master.address()),
            }
            match agents {
                Ok(agents) => (self.cluster).send_modify(|cluster| cluster.set_agents(&agents)),
                Err(failure) => {
                    let failure = failure.and("The agents' states may be out of date");
                    self.agents_warning.log(&failure);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Stream<'_> {
    async fn next(&mut self) -> Result<Event, Failure> {
        let master = self.master;
        let silence = LONGEST_SILENCE.max(master.response_timeout());
        loop {
            let record = self.decoder.next_record();
            if let Some(record) = record.map_err(|error| master.malformed(error))? {
                return master.parse(&record);
            }

            let piece = master.piece(&mut self.response, silence).await?;
            let ended = || Kind::Unreachable.because(format!("{master} ended the event stream"));
            self.decoder.push(&piece.ok_or_else(ended)?);
        }
    }

    async fn apply_to(&mut self, cluster: &watch::Sender<Cluster>) -> Result<Infallible, Failure> {
        loop {
            let event = self.next().await?;
            cluster.send_modify(|cluster| cluster.apply(event));
        }
    }
}

/// Returns when only a new subscription can tell whether a task still runs.
async fn wait_for_doubt(cluster: &watch::Sender<Cluster>, pause: Duration) {
    sleep(pause).await;
    while !cluster.borrow().needs_snapshot() {
        sleep(NEEDS_INTERVAL).await;
    }
}

/// Reads the executors whenever a new task's ports may be with its executor.
async fn read_executors(master: &Server, cluster: &watch::Sender<Cluster>) -> Infallible {
    let mut warning = Warning::default();
    loop {
        sleep(NEEDS_INTERVAL).await;
        if !cluster.borrow().needs_executors() {
            continue;
        }

        let (asked, started) = (cluster.borrow().now(), Instant::now());
        match master.query(Read::GetExecutors).await {
            Ok(list) => {
                cluster.send_modify(|cluster| cluster.set_executors(asked, &list));
                sleep(started.elapsed() * READ_SPACING).await;
            }
            Err(failure) => {
                warning.log(&failure.and("New pods are not served yet"));
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// A leader that freezes or loses its network closes no connection. Its successor could finish a
/// deployment before the stream's silence is noticed.
async fn wait_for_successor(settings: &Settings, leader: &RefCell<Option<String>>) {
    loop {
        sleep(POLL_INTERVAL).await;
        let search = async { leader_id(&settings.master().await?).await };
        if let Ok(Ok(id)) = timeout(CONNECT_TIMEOUT, search).await
            && leader.replace(Some(id.clone())) != Some(id)
        {
            return;
        }
    }
}

/// Any master redirects the call to the leader.
async fn leader_id(master: &Server) -> Result<String, Failure> {
    let response: serde_json::Value = master.query(Read::GetMaster).await?;
    Ok(response["get_master"]["master_info"]["id"].to_string())
}

async fn read_agents(master: &Server) -> Result<Vec<proxy_core::Agent>, Failure> {
    let mut agents = master.brief_agents().await?;
    master.mark_disconnected(&mut agents).await?;

    let convert = |agent: model::Agent| proxy_core::Agent {
        state: match agent.state {
            model::AgentState::Recovering => AgentState::Recovering,
            _ if agent.is_away() => AgentState::Disconnected,
            model::AgentState::Draining => AgentState::Draining,
            _ => AgentState::Connected,
        },
        id: agent.id,
        pid: agent.pid,
    };
    Ok(agents.into_iter().map(convert).collect())
}

async fn read_gone_agents(master: &Server) -> Result<HashSet<String>, Failure> {
    let removed = master.removed_agents().await?.into_iter();
    let gone = removed.filter(|agent| agent.state == model::AgentState::Gone);
    Ok(gone.map(|agent| agent.id).collect())
}

impl Warning {
    fn log(&mut self, failure: &Failure) {
        let text = failure.to_string();
        let is_repeated = (self.0.as_ref())
            .is_some_and(|(last, time)| *last == text && time.elapsed() < REMINDER_INTERVAL);
        if !is_repeated {
            Log::default().lines(&text);
            self.0 = Some((text, Instant::now()));
        }
    }
}
