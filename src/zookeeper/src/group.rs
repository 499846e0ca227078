//! A group at work: one task owns the [`Machine`] and a session, and carries out what the machine says (upstream:
//! include/mesos/zookeeper/group.hpp, the shell of src/zookeeper/group.cpp).

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::client::{Event, Events};
use crate::machine::{Input, Machine, Operation, Outcome, Output, Request};
use crate::membership::{Members, Membership};
use crate::session::{self, Session};
use crate::url::Url;

/// Why a group cannot do what it was asked for; the text is upstream's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct GroupError(pub String);

impl GroupError {
    fn gone() -> Self {
        Self("the group is gone".to_owned())
    }
}

/// A membership of ours.
#[derive(Debug)]
pub struct Joined {
    /// Which.
    pub membership: Membership,
    lost: oneshot::Receiver<bool>,
}

impl Joined {
    /// Completes when it ends: true when it was cancelled by us.
    pub async fn lost(&mut self) -> bool {
        (&mut self.lost).await.unwrap_or(false)
    }
}

type Answer<T> = oneshot::Sender<Result<T, GroupError>>;

/// A watcher gets every set of members in order, beginning with the present one, then possibly the error that
/// ended the group.
pub type Watch = mpsc::UnboundedReceiver<Result<Members, GroupError>>;

enum Command {
    Join { data: Vec<u8>, label: Option<String>, answer: Answer<Joined> },
    Cancel { membership: Membership, answer: Answer<bool> },
    Read { membership: Membership, answer: Answer<Option<Vec<u8>>> },
    Watch(mpsc::UnboundedSender<Result<Members, GroupError>>),
}

/// The handle of a group. The session ends with the last one.
#[derive(Clone)]
pub struct Group {
    commands: mpsc::UnboundedSender<Command>,
}

impl Group {
    /// Begins a session with `timeout`, in which to work on the node of `url`.
    pub fn start(url: Url, timeout: Duration) -> Group {
        let (commands, inbox) = mpsc::unbounded_channel();
        tokio::spawn(Task::new(url, timeout).run(inbox));
        Group { commands }
    }

    async fn ask<T>(&self, command: impl FnOnce(Answer<T>) -> Command) -> Result<T, GroupError> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).map_err(|_| GroupError::gone())?;
        answered.await.map_err(|_| GroupError::gone())?
    }

    /// Becomes a member, however long that takes.
    pub async fn join(&self, data: Vec<u8>, label: Option<String>) -> Result<Joined, GroupError> {
        self.ask(|answer| Command::Join { data, label, answer }).await
    }

    /// Ends a membership of ours; false when it had ended before.
    pub async fn cancel(&self, membership: &Membership) -> Result<bool, GroupError> {
        self.ask(|answer| Command::Cancel { membership: membership.clone(), answer }).await
    }

    /// The data of a member; `None` when it is gone.
    pub async fn data(&self, membership: &Membership) -> Result<Option<Vec<u8>>, GroupError> {
        self.ask(|answer| Command::Read { membership: membership.clone(), answer }).await
    }

    /// Follows the members.
    pub fn watch(&self) -> Watch {
        let (watcher, watch) = mpsc::unbounded_channel();
        let _ = self.commands.send(Command::Watch(watcher));
        watch
    }
}

/// What the work of a session brings.
enum Report {
    Input(Input),
    Begun { operation: u64, session: Session },
}

enum Waiting {
    Join(Answer<Joined>),
    Cancel(Answer<bool>),
    Read(Answer<Option<Vec<u8>>>),
}

struct Task {
    url: Url,
    timeout: Duration,
    machine: Machine,
    origin: Instant,
    reports: mpsc::UnboundedSender<Report>,
    inbox: mpsc::UnboundedReceiver<Report>,
    session: Option<Session>,
    /// What runs for the present session; ends with it.
    work: JoinSet<()>,
    requests: Request,
    waiting: HashMap<Request, Waiting>,
    owned: HashMap<i32, oneshot::Sender<bool>>,
    watchers: Vec<mpsc::UnboundedSender<Result<Members, GroupError>>>,
    members: Members,
    failed: Option<GroupError>,
}

impl Task {
    fn new(url: Url, timeout: Duration) -> Task {
        let (reports, inbox) = mpsc::unbounded_channel();
        Task {
            machine: Machine::new(),
            url,
            timeout,
            origin: Instant::now(),
            reports,
            inbox,
            session: None,
            work: JoinSet::new(),
            requests: 0,
            waiting: HashMap::new(),
            owned: HashMap::new(),
            watchers: Vec::new(),
            members: Members::new(),
            failed: None,
        }
    }

    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        self.feed(Input::Start);
        loop {
            let deadline = self.machine.next_timeout().map(|at| self.origin + at);
            let timeout = async {
                match deadline {
                    Some(at) => tokio::time::sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                Some(report) = self.inbox.recv() => self.report(report),
                command = commands.recv() => match command {
                    Some(command) => self.command(command),
                    // The session ends with the connection that is dropped here.
                    None => return,
                },
                () = timeout => self.feed(Input::Timeout),
                Some(_) = self.work.join_next() => {}
            }
        }
    }

    fn report(&mut self, report: Report) {
        match report {
            Report::Input(input) => self.feed(input),
            Report::Begun { operation, session } => {
                let timeout = session.client.timeout();
                self.session = Some(session);
                self.feed(Input::Ended { operation, outcome: Outcome::Connected(timeout) });
            }
        }
    }

    fn command(&mut self, command: Command) {
        self.requests += 1;
        let request = self.requests;
        match command {
            Command::Join { data, label, answer } => {
                self.waiting.insert(request, Waiting::Join(answer));
                self.feed(Input::Join { request, data, label });
            }
            Command::Cancel { membership, answer } => {
                self.waiting.insert(request, Waiting::Cancel(answer));
                self.feed(Input::Cancel { request, membership });
            }
            Command::Read { membership, answer } => {
                self.waiting.insert(request, Waiting::Read(answer));
                self.feed(Input::Read { request, membership });
            }
            Command::Watch(watcher) => {
                let first = self.failed.clone().map_or_else(|| Ok(self.members.clone()), Err);
                if watcher.send(first).is_ok() {
                    self.watchers.push(watcher);
                }
            }
        }
    }

    fn feed(&mut self, input: Input) {
        match &input {
            Input::Disconnected { .. } => tracing::info!("Lost connection to ZooKeeper, attempting to reconnect ..."),
            Input::Reconnected { .. } => tracing::info!("Group process (zookeeper-group) reconnected to ZooKeeper"),
            Input::Ended { outcome: Outcome::Again(reason), .. } => tracing::warn!("ZooKeeper: {reason}; trying again"),
            _ => {}
        }
        for output in self.machine.handle(self.origin.elapsed(), input) {
            self.carry_out(output);
        }
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Perform { number, session, operation } => self.perform(number, session, operation),
            Output::Close => {
                if let Some(session) = self.session.take() {
                    tracing::warn!("The ZooKeeper session {} has ended", session.client.session());
                }
                self.work = JoinSet::new();
            }
            Output::Joined { request, membership } => {
                let (ended, lost) = oneshot::channel();
                self.owned.insert(membership.sequence, ended);
                if let Some(Waiting::Join(answer)) = self.waiting.remove(&request) {
                    let _ = answer.send(Ok(Joined { membership, lost }));
                }
            }
            Output::Cancelled { request, was_member } => {
                if let Some(Waiting::Cancel(answer)) = self.waiting.remove(&request) {
                    let _ = answer.send(Ok(was_member));
                }
            }
            Output::Data { request, data } => {
                if let Some(Waiting::Read(answer)) = self.waiting.remove(&request) {
                    let _ = answer.send(Ok(data));
                }
            }
            Output::Refuse { request, reason } => match self.waiting.remove(&request) {
                Some(Waiting::Join(answer)) => drop(answer.send(Err(GroupError(reason)))),
                Some(Waiting::Cancel(answer)) => drop(answer.send(Err(GroupError(reason)))),
                Some(Waiting::Read(answer)) => drop(answer.send(Err(GroupError(reason)))),
                None => {}
            },
            Output::Lost { sequence, asked } => {
                if let Some(ended) = self.owned.remove(&sequence) {
                    let _ = ended.send(asked);
                }
            }
            Output::Members(members) => {
                self.members = members;
                self.watchers.retain(|watcher| watcher.send(Ok(self.members.clone())).is_ok());
            }
            Output::Fail(reason) => {
                tracing::error!("Group aborting: {reason}");
                let error = GroupError(reason);
                self.failed = Some(error.clone());
                self.watchers.drain(..).for_each(|watcher| drop(watcher.send(Err(error.clone()))));
            }
        }
    }

    /// Begins an operation; its end comes back as a report.
    fn perform(&mut self, number: u64, session: u64, operation: Operation) {
        let reports = self.reports.clone();
        let end = move |reports: &mpsc::UnboundedSender<Report>, outcome| {
            let _ = reports.send(Report::Input(Input::Ended { operation: number, outcome }));
        };
        if operation == Operation::Connect {
            let (url, timeout) = (self.url.clone(), self.timeout);
            self.work.spawn(async move {
                match session::connect(&url, timeout).await {
                    Ok((client, events)) => {
                        tracing::info!("Group process (zookeeper-group) connected to ZooKeeper, session {}", client.session());
                        let begun = Report::Begun { operation: number, session: Session { client, url } };
                        if reports.send(begun).is_ok() {
                            follow(events, session, reports).await;
                        }
                    }
                    Err(refusal) => end(&reports, refusal.into()),
                }
            });
            return;
        }
        let Some(at) = self.session.clone() else {
            return end(&reports, Outcome::Again("there is no session".to_owned()));
        };
        self.work.spawn(async move {
            let outcome = match operation {
                Operation::Connect => return,
                Operation::CreatePath => at.create_path().await.map_or_else(Outcome::from, |()| Outcome::Done),
                Operation::Join { data, label, besides } => at.join(&data, label.as_deref(), besides.as_ref()).await,
                Operation::Remove(membership) => at.remove(&membership).await,
                Operation::Read(membership) => at.read(&membership).await,
                Operation::List => {
                    let (outcome, watch) = at.list().await;
                    // The watch must not keep the session.
                    drop(at);
                    end(&reports, outcome);
                    if let Some(watch) = watch {
                        watch.changed().await;
                        let _ = reports.send(Report::Input(Input::Changed { session }));
                    }
                    return;
                }
            };
            end(&reports, outcome);
        });
    }
}

/// Reports what becomes of a session, up to its end.
async fn follow(mut events: Events, session: u64, reports: mpsc::UnboundedSender<Report>) {
    while let Some(event) = events.recv().await {
        let input = match event {
            Event::Disconnected => Input::Disconnected { session },
            Event::Reconnected => Input::Reconnected { session },
            Event::Refused => Input::Refused { session },
            Event::Expired => Input::Expired { session },
        };
        if reports.send(Report::Input(input)).is_err() {
            return;
        }
    }
}
