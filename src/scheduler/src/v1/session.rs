//! The time between a detection and the next: two connections to one master.

use std::collections::VecDeque;
use std::future::{Future, pending};
use std::pin::Pin;

use base64::Engine as _;
use bytes::Bytes;
use http_api::recordio::Decoder;
use libprocess::http::client::{Answer as HttpAnswer, ClientError, Connection};
use libprocess::http::{BodyReader, HeaderMap, Method};
use proto::mesos::MasterInfo;
use proto::mesos::v1::scheduler::{ApiResult, Event, Response, call};
use tokio::sync::mpsc;
use tracing::{error, info, warn};

use super::{Answer, CallError, Ended, Notice, Options, Process, Request, Whole, error_event, refuse};

/// Bytes of one event.
const MAX_EVENT: usize = 256 * 1024 * 1024;
/// Notices that may wait besides those that the scheduler was given.
const MAX_OUTBOX: usize = 1024;
/// Bytes of the answer to a call.
const MAX_ANSWER: usize = 256 * 1024 * 1024;
/// A starting master answers SUBSCRIBE with 404, and then with 503 until it has recovered. So many of those are no warning.
const REFUSALS_AT_START: u32 = 3;

type Subscribing = Pin<Box<dyn Future<Output = Result<HttpAnswer, ClientError>> + Send>>;

enum State {
    Connected,
    Subscribing(Subscribing),
    Subscribed { body: BodyReader, decoder: Decoder, stream_id: String },
}

impl State {
    fn name(&self) -> &'static str {
        match self {
            State::Connected => "CONNECTED",
            State::Subscribing(_) => "SUBSCRIBING",
            State::Subscribed { .. } => "SUBSCRIBED",
        }
    }
}

/// A call that was written to the calls' connection.
struct Sent {
    kind: call::Type,
    answer: Option<Answer>,
    outcome: Result<Whole, ClientError>,
}

/// A call to be written.
struct Posted {
    kind: call::Type,
    answer: Option<Answer>,
    headers: HeaderMap,
    body: Bytes,
}

/// Two connections and what came of them so far.
pub(super) struct Session<'a> {
    options: Options,
    notices: mpsc::Sender<Notice>,
    /// What the scheduler is still to hear. While it is long, the master is not read; calls go on.
    outbox: VecDeque<Notice>,
    requests: &'a mut mpsc::UnboundedReceiver<Request>,
    path: String,
    events: std::sync::Arc<Connection>,
    state: State,
    refusals_at_start: u32,
    posts: mpsc::UnboundedSender<Posted>,
    sent: mpsc::UnboundedReceiver<Sent>,
}

impl Session<'_> {
    /// Connects, talks, and says why that is over.
    pub(super) async fn run(process: &mut Process, master: MasterInfo) -> Ended {
        let Some(upid) = zookeeper::payload::pid_of(&master) else {
            return Ended::Interrupted(format!("malformed PID '{}'", master.pid()));
        };
        let authority = upid.address.to_string();
        let connected = tokio::try_join!(Connection::connect(&authority), Connection::connect(&authority));
        let (events, calls) = match connected {
            Ok(both) => both,
            Err(error) => return Ended::Interrupted(error.to_string()),
        };
        let path = format!("/{}/api/v1/scheduler", upid.id);
        let (posts, posted) = mpsc::unbounded_channel();
        let (outcomes, sent) = mpsc::unbounded_channel();
        let calls = std::sync::Arc::new(calls);
        let poster = tokio::spawn(post_all(calls.clone(), path.clone(), posted, outcomes));
        let mut session = Session {
            options: process.options.clone(),
            notices: process.notices.clone(),
            outbox: VecDeque::from([Notice::Connected]),
            requests: &mut process.requests,
            path,
            events: std::sync::Arc::new(events),
            state: State::Connected,
            refusals_at_start: 0,
            posts,
            sent,
        };
        let ended = session.talk(&calls, &mut process.reconnects, &mut process.detector, master).await;
        poster.abort();
        ended
    }

    async fn talk(
        &mut self,
        calls: &Connection,
        reconnects: &mut mpsc::Receiver<()>,
        detector: &mut Box<dyn crate::detector::Detector>,
        master: MasterInfo,
    ) -> Ended {
        let latest = Some(master);
        let notices = self.notices.clone();
        let ended = loop {
            let events = self.events.clone();
            let interrupted = |text: &str| Ended::Interrupted(text.to_owned());
            tokio::select! {
                permit = notices.reserve(), if !self.outbox.is_empty() => match (permit, self.outbox.pop_front()) {
                    (Ok(permit), Some(notice)) => permit.send(notice),
                    _ => break Ended::Dropped,
                },
                step = next(&mut self.state), if self.outbox.len() < MAX_OUTBOX => match self.step(step).await {
                    Ok(()) => {}
                    Err(ended) => break ended,
                },
                Some(sent) = self.sent.recv() => self.answered(sent),
                request = self.requests.recv() => match request {
                    Some(request) => self.request(request),
                    None => break Ended::Dropped,
                },
                _ = detector.detect(&latest) => break interrupted("another master leads"),
                Some(()) = reconnects.recv() => break interrupted("Received reconnect request from scheduler"),
                () = events.closed() => break interrupted("Subscribe connection interrupted"),
                () = calls.closed() => break interrupted("Non-subscribe connection interrupted"),
            }
        };
        self.outbox.push_back(Notice::Disconnected);
        for notice in self.outbox.drain(..) {
            if self.notices.send(notice).await.is_err() {
                return Ended::Dropped;
            }
        }
        ended
    }

    fn request(&mut self, request: Request) {
        let kind = request.call.r#type();
        let body = http_api::serialize(self.options.content_type, request.call.as_ref());
        let mut headers = headers(&self.options);
        match (&self.state, kind) {
            (State::Connected, call::Type::Subscribe) => {
                let (events, path) = (self.events.clone(), self.path.clone());
                let subscribing = async move { events.request(Method::POST, &path, headers, body).await };
                self.state = State::Subscribing(Box::pin(subscribing));
            }
            (State::Subscribed { stream_id, .. }, kind) if kind != call::Type::Subscribe => {
                if let Ok(stream_id) = stream_id.parse() {
                    headers.insert("Mesos-Stream-Id", stream_id);
                }
                // The task that takes it lives as long as the session.
                let _ = self.posts.send(Posted { kind, answer: request.answer, headers, body });
            }
            (state, _) => refuse(request, state.name()),
        }
    }

    async fn step(&mut self, step: Step) -> Result<(), Ended> {
        match step {
            Step::Subscribed(Err(failure)) => {
                error!("Request for call type SUBSCRIBE failed: {failure}");
                Err(Ended::Interrupted(failure.to_string()))
            }
            Step::Subscribed(Ok(answer)) if answer.status.as_u16() == 200 => {
                let stream_id = answer.header("Mesos-Stream-Id").unwrap_or_default().to_owned();
                self.state = State::Subscribed { body: answer.body, decoder: Decoder::new(MAX_EVENT), stream_id };
                Ok(())
            }
            Step::Subscribed(Ok(answer)) => {
                self.state = State::Connected;
                match whole(answer).await {
                    Ok(whole) if matches!(whole.code, 404 | 503) && self.refusals_at_start < REFUSALS_AT_START => {
                        self.refusals_at_start += 1;
                        let cause = if whole.code == 503 { String::from_utf8_lossy(&whole.body) } else { "No scheduler API yet".into() };
                        info!("The master is not ready for SUBSCRIBE: {cause}");
                    }
                    Ok(whole) => self.refused(call::Type::Subscribe, &whole),
                    Err(failure) => return Err(Ended::Interrupted(failure)),
                }
                Ok(())
            }
            Step::Read(None) => {
                let text = "End-Of-File received from master. The master closed the event stream";
                error!("{text}");
                Err(Ended::Interrupted(text.to_owned()))
            }
            Step::Read(Some(Err(failure))) => {
                error!("Failed to decode the stream of events: {failure}");
                Err(Ended::Interrupted(failure))
            }
            Step::Read(Some(Ok(records))) => {
                for record in records {
                    let notice = match http_api::parse_answer::<Event>(self.options.content_type, &record) {
                        Ok(event) => Notice::Event(Box::new(event)),
                        Err(rejection) => error_event(format!("Failed to de-serialize event: {}", rejection.text)),
                    };
                    self.outbox.push_back(notice);
                }
                Ok(())
            }
        }
    }

    /// The outcome of a call other than SUBSCRIBE.
    fn answered(&mut self, sent: Sent) {
        let whole = match sent.outcome {
            Ok(whole) => whole,
            Err(failure) => {
                error!("Request for call type {} failed: {failure}", sent.kind.as_str_name());
                return;
            }
        };
        match sent.answer {
            // Whoever asked may have stopped waiting.
            Some(answer) => drop(answer.send(result(&self.options, &whole))),
            None if matches!(whole.code, 200 | 202) => {}
            None => self.refused(sent.kind, &whole),
        }
    }

    fn refused(&mut self, kind: call::Type, whole: &Whole) {
        let (status, kind) = (&whole.status, kind.as_str_name());
        let body = String::from_utf8_lossy(&whole.body);
        if matches!(whole.code, 503 | 404 | 307) {
            warn!("Received '{status}' ({body}) for {kind}");
        } else {
            self.outbox.push_back(error_event(format!("Received unexpected '{status}' ({body}) for {kind}")));
        }
    }
}

/// What the subscription brings.
enum Step {
    Subscribed(Result<HttpAnswer, ClientError>),
    Read(Option<Result<Vec<Bytes>, String>>),
}

async fn next(state: &mut State) -> Step {
    match state {
        State::Connected => pending().await,
        State::Subscribing(subscribing) => Step::Subscribed(subscribing.await),
        State::Subscribed { body, decoder, .. } => Step::Read(match body.read().await {
            None => None,
            Some(Err(error)) => Some(Err(error.to_string())),
            Some(Ok(bytes)) => Some(decoder.decode(&bytes).map_err(|error| error.to_string())),
        }),
    }
}

fn headers(options: &Options) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let mut insert = |name: &'static str, value: &str| {
        if let Ok(value) = value.parse() {
            headers.insert(name, value);
        }
    };
    insert("Accept", options.content_type.as_str());
    insert("Content-Type", options.content_type.as_str());
    if let Some(credential) = &options.credential {
        let text = format!("{}:{}", credential.principal, credential.secret());
        insert("Authorization", &format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(text)));
    }
    headers
}

async fn whole(mut answer: HttpAnswer) -> Result<Whole, String> {
    let code = answer.status.as_u16();
    let status = answer.status.to_string();
    let body = answer.read_all(MAX_ANSWER).await.map_err(|error| error.to_string())?;
    Ok(Whole { code, status, body })
}

/// Writes calls one after the other, so that they arrive in order.
async fn post_all(
    connection: std::sync::Arc<Connection>,
    path: String,
    mut posted: mpsc::UnboundedReceiver<Posted>,
    outcomes: mpsc::UnboundedSender<Sent>,
) {
    while let Some(Posted { kind, answer, headers, body }) = posted.recv().await {
        let outcome = match connection.request(Method::POST, &path, headers, body).await {
            Ok(answer) => match whole(answer).await {
                Ok(whole) => Ok(whole),
                Err(_) => return,
            },
            Err(error) => Err(error),
        };
        if outcomes.send(Sent { kind, answer, outcome }).is_err() {
            return;
        }
    }
}

fn result(options: &Options, whole: &Whole) -> Result<ApiResult, CallError> {
    let mut result = ApiResult { status_code: u32::from(whole.code), ..ApiResult::default() };
    match whole.code {
        200 if !whole.body.is_empty() => {
            let response = http_api::parse_answer::<Response>(options.content_type, &whole.body);
            result.response = Some(response.map_err(|rejection| CallError::Response(rejection.text))?);
        }
        200 | 202 => {}
        _ => {
            let body = String::from_utf8_lossy(&whole.body);
            result.error = Some(format!("Received unexpected '{}' ({body})", whole.status));
        }
    }
    Ok(result)
}
