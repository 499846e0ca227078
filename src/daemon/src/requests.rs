//! The records of HTTP requests: who asked for what, and the answer. The audit file gets those of changes and refusals.

mod checks;

use std::fmt::Display;
use std::sync::{Arc, OnceLock};

use libprocess::Node;
use libprocess::http::observe::{Exchange, Hold, Observer, Purpose};
use libprocess::http::{Body, Method, Request, Response};
use libprocess::metrics::Metrics;
use logging::{Log, audit};
use record::words::written;
use record::{About, Field, Fields, Level, Outcome, info, record};

/// Bytes of a refusal's body that count as its reason.
const REASON: usize = 1000;

/// Is told of each response with a 4xx status. It runs on the network thread, so it must be fast.
pub trait Refusals: std::fmt::Debug + Send + Sync {
    fn refused(&self, exchange: &Exchange, response: &Response);
}

/// Set once the daemon is ready for them.
pub type RefusalSlot = Arc<OnceLock<Box<dyn Refusals>>>;

/// Records the requests to a node. The error is why the audit file cannot be opened: each line tries again.
pub fn observe(
    node: &Node,
    audit_log: Option<&str>,
    audit_reads: bool,
    refusals: RefusalSlot,
) -> Result<(), String> {
    node.observe(Arc::new(Requests {
        audit_reads: audit_reads && audit_log.is_some(),
        refusals,
    }));
    let Some(path) = audit_log else {
        if audit_reads {
            tracing::warn!("--audit_reads has no effect without --audit_log");
        }
        return Ok(());
    };
    audit::start(path.as_ref()).map_err(|error| audit_failure(path, &error))
}

pub(crate) fn audit_failure(path: &str, error: &std::io::Error) -> String {
    format!(
        "Failed to open --audit_log '{path}': {}",
        stout::strerror(error)
    )
}

/// Adds the metric of the audit file, if there is one.
pub fn measure(metrics: &Metrics) {
    if audit::is_on() {
        let _ = metrics.pull_gauge("logging/audit_errors", || Some(audit::errors() as f64));
    }
}

#[derive(Debug)]
struct Requests {
    audit_reads: bool,
    refusals: RefusalSlot,
}

fn endpoint(exchange: &Exchange) -> &str {
    exchange.endpoint.get().map_or("", |found| &found.0)
}

/// As in 1.11.0 the log has the endpoints of master and agent themselves, but for those that load balancers ask.
fn level(exchange: &Exchange) -> Level {
    let endpoint = endpoint(exchange);
    match endpoint
        .strip_prefix("/master/")
        .or_else(|| endpoint.strip_prefix("/slave(1)/"))
    {
        None | Some("health" | "redirect") => Level::Debug,
        Some(_) if checks::has_sent(exchange) => Level::Debug,
        Some(_) => Level::Info,
    }
}

fn path(exchange: &Exchange) -> &str {
    exchange
        .endpoint
        .get()
        .map_or(exchange.uri.path(), |found| &found.1)
}

fn url(exchange: &Exchange) -> impl Display {
    written(|f| {
        f.write_str(path(exchange))?;
        exchange
            .uri
            .query()
            .map_or(Ok(()), |query| write!(f, "?{query}"))
    })
}

struct Client<'a>(&'a Exchange);

impl About for Client<'_> {
    fn describe(&self, fields: &mut Fields) {
        self.0
            .principal
            .get()
            .map(|principal| (Field::Principal, principal))
            .describe(fields);
        self.0.client.describe(fields);
    }
}

fn purpose(exchange: &Exchange) -> Option<Purpose> {
    match exchange.call.get() {
        Some(call) => Some(call.0),
        None if endpoint(exchange) == "/logging/toggle" && exchange.uri.query().is_some() => {
            Some(Purpose::Change)
        }
        None => matches!(exchange.method, Method::GET | Method::HEAD).then_some(Purpose::Read),
    }
}

/// The first line of a refusal, without what the JSON parser quotes of the request: that may be a secret.
fn reason(exchange: &Exchange, response: &Response) -> Option<String> {
    if response.status == 401
        && let Some(name) = exchange.claimed_principal()
    {
        return Some(format!("invalid credentials for principal '{name}'"));
    }
    let (Body::Bytes(body), 400..) = (&response.body, response.status.as_u16()) else {
        return None;
    };
    let text = String::from_utf8_lossy(&body[..body.len().min(REASON)]);
    let says_more = !text.starts_with(response.status.as_str());
    Some(
        text.lines()
            .next()
            .filter(|_| says_more)?
            .split(" near: ")
            .next()?
            .to_owned(),
    )
}

impl Requests {
    /// `None` for what is neither a change nor a refusal.
    fn outcome(&self, purpose: Option<Purpose>, status: Option<u16>) -> Option<Outcome> {
        match (purpose, status) {
            (_, Some(401 | 403)) => Some(Outcome::Refused),
            (Some(Purpose::Read), _) if !self.audit_reads => None,
            (_, Some(500..)) => Some(Outcome::Failed),
            (_, Some(400..)) => Some(Outcome::Refused),
            (Some(Purpose::Read | Purpose::Change), Some(..300)) => Some(Outcome::Accepted),
            (Some(Purpose::Change), None) => Some(Outcome::Unknown),
            // Endpoints that only show something answer a POST, too.
            (None, Some(200)) if self.audit_reads => Some(Outcome::Accepted),
            _ => None,
        }
    }
}

fn record_call(exchange: &Exchange, response: Option<&Response>, outcome: Outcome) {
    let mut fields = Fields::of(&[
        &exchange.call.get().map(|call| &call.1),
        &Client(exchange),
        &outcome,
        &exchange.began.elapsed(),
        &response.map(|response| (Field::Status, response.status.as_u16())),
        &response
            .and_then(|response| reason(exchange, response))
            .map(|reason| (Field::Reason, reason)),
    ]);
    fields.set(
        Field::Call,
        format_args!("{} {}", exchange.method, path(exchange)),
    );
    exchange
        .uri
        .query()
        .map(|query| (Field::Object, query))
        .describe(&mut fields);
    let part = |before: &str, field| {
        fields
            .get(field)
            .map(|value| format!("{before}{value}"))
            .unwrap_or_default()
    };
    let answer = response.map_or("the client has left".to_owned(), |response| {
        response.status.to_string()
    });

    let is_routine = matches!(outcome, Outcome::Accepted) && checks::has_sent(exchange);
    let mut log = checks::ShownAt(if is_routine {
        Level::Debug
    } else {
        Level::Info
    });
    info!(
        log,
        [fields],
        "{} by principal '{}' from {}{}: {answer}{}",
        part("Call ", Field::Call),
        fields.get(Field::Principal).unwrap_or("ANY"),
        exchange.client,
        part(" for ", Field::Object),
        part(": ", Field::Reason)
    );
}

/// The agent calls this once it has described an operator call. Returns the level of its records.
pub fn described(request: &Request) -> Level {
    if checks::may_send(request) {
        record_arrival(request);
    }
    request.exchange.as_deref().map_or(Level::Info, level)
}

fn record_arrival(request: &Request) {
    let Some(exchange) = &request.exchange else {
        return;
    };
    let headers = written(|f| {
        for name in ["User-Agent", "X-Forwarded-For"] {
            if let Some(value) = request.headers.get(name) {
                write!(
                    f,
                    " with {name}='{}'",
                    String::from_utf8_lossy(value.as_bytes())
                )?;
            }
        }
        Ok(())
    });
    record!(
        level(exchange),
        Log,
        [Client(exchange)],
        "HTTP {} for {} from {}{headers}",
        exchange.method,
        url(exchange),
        exchange.client
    );
}

impl Observer for Requests {
    fn admitted(&self, request: &Request) {
        if !checks::may_send(request) {
            record_arrival(request);
        }
    }

    fn ended(&self, exchange: &Exchange, response: Option<&Response>) -> Option<Hold> {
        let (purpose, status) = (purpose(exchange), response.map(|response| response.status));
        // Calls of schedulers and executors are many, and their 202 says nothing.
        if let Some(status) =
            status.filter(|status| *status != 202 || purpose == Some(Purpose::Change))
        {
            let took = exchange.began.elapsed();
            let is_failed_check = !status.is_success() && checks::has_sent(exchange);
            record!(
                if is_failed_check {
                    Level::Info
                } else {
                    level(exchange)
                },
                Log,
                [Client(exchange), took, (Field::Status, status.as_u16())],
                "HTTP {} for {} from {}: '{status}' after {}.{:03}ms",
                exchange.method,
                url(exchange),
                exchange.client,
                took.as_millis(),
                took.subsec_micros() % 1000
            );
        }
        if let Some(response) = response.filter(|response| response.status.is_client_error())
            && let Some(refusals) = self.refusals.get()
        {
            refusals.refused(exchange, response);
        }
        let outcome = self.outcome(purpose, status.map(|status| status.as_u16()));
        if let Some(outcome) = outcome {
            record_call(exchange, response, outcome);
        }
        let waits = audit::is_on() && (outcome.is_some() || purpose == Some(Purpose::HandedOn));
        waits.then(|| Box::pin(audited()) as Hold)
    }
}

async fn audited() {
    let (done, written) = tokio::sync::oneshot::channel::<()>();
    audit::when_written(move || drop(done));
    if tokio::time::timeout(audit::PATIENCE, written)
        .await
        .is_err()
    {
        audit::failed(
            "the file does not take lines in time; a call is answered before its line is there",
        );
    }
}
