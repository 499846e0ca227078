//! Questions to the agent's operator API, which starts, ends and watches containers for executors.
//!
//! Each question has a connection of its own, closed with the answer: some answers take as long as a container lives.
//!
//! Upstream: `DefaultExecutor::post` in `src/launcher/default_executor.cpp`.

pub mod calls;
mod older_agents;

use bytes::Bytes;
use prost::Message as _;
use proto::mesos::agent::Call;

use crate::Environment;
use crate::net::{Connection, Interest, Part, Ready, Start};

const PROTOBUF: &str = "application/x-protobuf";
/// Bytes of an answer that are kept; only the output of a check can have more.
const MAX_BODY: usize = 1024 * 1024;

/// What the agent said.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answer {
    /// 200
    pub code: u16,
    /// `OK`
    pub reason: String,
    /// A message, a stream of records, or a text.
    pub body: Bytes,
}

impl Answer {
    /// The body of a refusal.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

/// Why there is no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// The agent did not get the question.
    #[error("{0}")]
    Unreachable(String),
    /// It may have got it.
    #[error("{0}")]
    Interrupted(String),
}

/// Where the agent is and how to ask.
#[derive(Debug, Clone)]
pub struct AgentApi {
    environment: Environment,
}

impl AgentApi {
    /// That of the agent that started this executor.
    pub fn new(environment: Environment) -> AgentApi {
        AgentApi { environment }
    }

    /// Asks a question with one answer.
    pub fn ask(&self, call: &Call) -> Result<Exchange, Unanswered> {
        let exchange = self.post(call, &format!("Accept: {PROTOBUF}\r\n"))?;
        Ok(Exchange { fallback: older_agents::equivalent(call).map(|call| Box::new((self.clone(), call))), ..exchange })
    }

    /// Asks a question that is answered by a stream of records.
    pub fn ask_for_stream(&self, call: &Call) -> Result<Exchange, Unanswered> {
        self.post(call, &format!("Accept: application/recordio\r\nMessage-Accept: {PROTOBUF}\r\n"))
    }

    fn post(&self, call: &Call, accept: &str) -> Result<Exchange, Unanswered> {
        let agent = &self.environment.agent;
        let connection = match &self.environment.domain_socket {
            Some(path) => Connection::connect_path(path),
            None => Connection::connect(agent.address),
        };
        let mut connection = connection.map_err(|error| Unanswered::Unreachable(stout::strerror(&error)))?;
        let host = if self.environment.domain_socket.is_some() { String::new() } else { agent.address.to_string() };
        let authorization = match &self.environment.authentication_token {
            Some(token) => format!("Authorization: Bearer {token}\r\n"),
            None => String::new(),
        };
        // The versions of the schema have the same bytes.
        let body = call.encode_to_vec();
        let head = format!(
            "POST /{}/api/v1 HTTP/1.1\r\n{accept}Content-Type: {PROTOBUF}\r\n{authorization}Host: {host}\r\n\
             Content-Length: {}\r\n\r\n",
            agent.id,
            body.len()
        );
        let request = [head.into_bytes(), body].concat();
        connection.send(&request).map_err(|closed| Unanswered::Interrupted(closed.to_string()))?;
        Ok(Exchange { connection, answer: Answer::default(), body: Vec::new(), fallback: None })
    }
}

/// A question that is under way. Dropping it closes the connection.
#[derive(Debug)]
pub struct Exchange {
    connection: Connection,
    answer: Answer,
    body: Vec<u8>,
    /// The call to send instead if the agent is too old for this one.
    fallback: Option<Box<(AgentApi, Call)>>,
}

impl Exchange {
    /// What to wait for.
    pub fn interest(&self) -> Interest {
        self.connection.interest()
    }

    /// Whether the head of the answer has arrived.
    pub fn has_begun(&self) -> bool {
        self.answer.code != 0
    }

    /// The part of the body that has arrived.
    pub(crate) fn received(&self) -> &[u8] {
        &self.body
    }

    /// The answer, once it is complete.
    pub fn progress(&mut self, ready: &Ready) -> Option<Result<Answer, Unanswered>> {
        let mut parts = Vec::new();
        let closed = self.connection.progress(ready, &mut parts);
        for part in parts {
            match part {
                Part::Head(head) => {
                    if let Start::Response { code, reason } = head.start {
                        self.answer = Answer { code, reason, body: Bytes::new() };
                    }
                }
                Part::Body(bytes) => {
                    let room = MAX_BODY.saturating_sub(self.body.len());
                    self.body.extend_from_slice(bytes.get(..room).unwrap_or(&bytes));
                }
                Part::End => {
                    let body = std::mem::take(&mut self.body).into();
                    let answer = Answer { body, ..std::mem::take(&mut self.answer) };
                    let Some(fallback) = self.fallback.take().filter(|_| older_agents::rejected(&answer)) else { return Some(Ok(answer)) };
                    let (agent, call) = *fallback;
                    return agent.ask(&call).map(|exchange| *self = exchange).err().map(Err);
                }
            }
        }
        closed.err().map(|closed| Err(Unanswered::Interrupted(closed.to_string())))
    }
}
