//! A client of the scheduler API: one connection for the stream of events, one for all other calls.
//!
//! ```text
//! Detecting --> (a random while) --> Connected --SUBSCRIBE--> Subscribing --200--> Subscribed
//!     ^                                  ^-------503, 404, 307----|                  |
//!     +----------------- either connection ends, or another master leads -------------+
//! ```
//!
//! Calls are sent in order. They are dropped when the client is not subscribed, SUBSCRIBE when it is not
//! connected. Redirections are not followed: the next detection finds the leading master.
//!
//! Upstream: `src/scheduler/scheduler.cpp`.

mod flags;
mod session;

use std::time::Duration;

use bytes::Bytes;
use http_api::ContentType;
use proto::mesos::Credential;
use proto::mesos::v1::scheduler::{ApiResult, Call, Event, call, event};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

use crate::detector::Detector;
use crate::random;
use session::Session;

/// Notices that may wait for the scheduler before reading from the master stops.
const NOTICES: usize = 1024;

/// What a scheduler hears.
#[derive(Debug, Clone, PartialEq)]
pub enum Notice {
    /// Time to send SUBSCRIBE.
    Connected,
    /// Calls are dropped from here to the next subscription.
    Disconnected,
    /// An event of the master, or an ERROR that was made here.
    Event(Box<Event>),
}

/// How to talk to the master.
#[derive(Debug, Clone)]
pub struct Options {
    /// JSON or protobuf.
    pub content_type: ContentType,
    /// For HTTP basic authentication.
    pub credential: Option<Credential>,
    /// The longest wait before connecting (MESOS_CONNECTION_DELAY_MAX).
    pub connection_delay_max: Duration,
}

impl Default for Options {
    fn default() -> Options {
        let content_type = ContentType::Protobuf;
        Options { content_type, credential: None, connection_delay_max: Duration::from_millis(500) }
    }
}

/// Why a call has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// [`Client::call`] is for other calls.
    #[error("This method doesn't support SUBSCRIBE calls")]
    Subscribe,
    /// There is nobody to ask.
    #[error("Cannot perform calls until subscribed. Current state: {0}")]
    NotSubscribed(&'static str),
    /// The connection ended before the answer.
    #[error("Connection to master interrupted")]
    Interrupted,
    /// The answer is not one.
    #[error("Failed to deserialize the response: {0}")]
    Response(String),
}

type Answer = oneshot::Sender<Result<ApiResult, CallError>>;

/// A call on its way, with who waits for its result.
struct Request {
    call: Box<Call>,
    answer: Option<Answer>,
}

/// Sends calls. The client ends when all clones are dropped.
#[derive(Clone)]
pub struct Client {
    requests: mpsc::UnboundedSender<Request>,
    reconnect: mpsc::Sender<()>,
}

impl Client {
    /// Starts on the runtime of the caller.
    pub fn start(detector: Box<dyn Detector>, options: Options) -> (Client, mpsc::Receiver<Notice>) {
        let (requests, taken) = mpsc::unbounded_channel();
        let (reconnect, reconnects) = mpsc::channel(1);
        let (notices, heard) = mpsc::channel(NOTICES);
        tokio::spawn(run(Process { detector, options, requests: taken, reconnects, notices }));
        (Client { requests, reconnect }, heard)
    }

    /// Sends a call whose outcome nobody waits for.
    pub fn send(&self, call: Call) {
        // The task ends only after all clients.
        let _ = self.requests.send(Request { call: Box::new(call), answer: None });
    }

    /// Sends a call other than SUBSCRIBE and waits for its result.
    pub async fn call(&self, call: Call) -> Result<ApiResult, CallError> {
        if call.r#type() == call::Type::Subscribe {
            return Err(CallError::Subscribe);
        }
        let (answer, result) = oneshot::channel();
        let _ = self.requests.send(Request { call: Box::new(call), answer: Some(answer) });
        result.await.unwrap_or(Err(CallError::Interrupted))
    }

    /// Gives up both connections and detects the master again.
    pub fn reconnect(&self) {
        let _ = self.reconnect.try_send(());
    }
}

struct Process {
    detector: Box<dyn Detector>,
    options: Options,
    requests: mpsc::UnboundedReceiver<Request>,
    reconnects: mpsc::Receiver<()>,
    notices: mpsc::Sender<Notice>,
}

/// Why a session is over.
enum Ended {
    /// Detect again.
    Interrupted(String),
    /// Nobody uses the client any more.
    Dropped,
}

async fn run(mut process: Process) {
    let mut latest = None;
    loop {
        let detected = tokio::select! {
            detected = process.detector.detect(&latest) => detected,
            ended = drop_requests(&mut process.requests, "DISCONNECTED") => match ended {},
            () = process.notices.closed() => return,
        };
        let master = match detected {
            Ok(Some(master)) => master,
            Ok(None) => {
                info!("Lost leading master");
                latest = None;
                continue;
            }
            Err(error) => {
                let _ = process.notices.send(error_event(format!("Failed to detect a master: {error}"))).await;
                match drop_requests(&mut process.requests, "DISCONNECTED").await {}
            }
        };
        info!("New master detected at {}", master.pid());
        let delay = random::part_of(process.options.connection_delay_max);
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            ended = drop_requests(&mut process.requests, "DISCONNECTED") => match ended {},
        }
        match Session::run(&mut process, master).await {
            Ended::Dropped => return,
            Ended::Interrupted(failure) => {
                info!("No connection to the master: {failure}");
                info!("Re-detecting master");
                latest = None;
            }
        }
    }
}

/// Refuses calls; never completes unless all clients are gone, when waiting has no sense either.
async fn drop_requests(requests: &mut mpsc::UnboundedReceiver<Request>, state: &'static str) -> std::convert::Infallible {
    while let Some(request) = requests.recv().await {
        refuse(request, state);
    }
    std::future::pending().await
}

fn refuse(request: Request, state: &'static str) {
    match request.answer {
        Some(answer) => drop(answer.send(Err(CallError::NotSubscribed(state)))),
        None => {
            let kind = request.call.r#type().as_str_name();
            tracing::warn!("Dropping {kind}: Scheduler is in state {state}");
        }
    }
}

fn error_event(message: String) -> Notice {
    let error = event::Error { message };
    Notice::Event(Box::new(Event { r#type: Some(event::Type::Error as i32), error: Some(error), ..Event::default() }))
}

/// A response that came as a whole.
struct Whole {
    code: u16,
    status: String,
    body: Bytes,
}
