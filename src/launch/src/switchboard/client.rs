//! One client's connection, from its request to the end of the answer.

use crate::net::{Connection, Head, Interest, Part, Ready, Start};
use proto::recordio::Decoder;

use super::protocol::{self, Format, Refusal, Request};

/// Bytes of a call that has no records.
const MAX_CALL: usize = 1024 * 1024;

/// What a connection is for.
#[derive(Debug)]
pub enum Role {
    /// Its request is not complete.
    New { request: Option<Request>, length: usize },
    /// It hears what the container writes.
    Output(Format),
    /// It writes to the container. The first record only names the container.
    Input { format: Format, records: Decoder, named: bool, ended: bool },
    /// Only the answer has to get out.
    Done,
}

/// A client.
#[derive(Debug)]
pub struct Client {
    connection: Connection,
    /// What it does.
    pub role: Role,
}

/// What the rest of the program has to know.
#[derive(Debug, PartialEq, Eq)]
pub enum News {
    /// The agent has the answer to an input.
    Acknowledged,
    /// It is attached to the container's output.
    WantsOutput,
    /// It wants to write to the container.
    WantsInput,
}

impl Client {
    /// A client that said nothing yet.
    pub fn new(connection: Connection) -> Client {
        Client { connection, role: Role::New { request: None, length: 0 } }
    }

    /// What to wait for; `patient` while nothing more can be taken from it.
    pub fn interest(&self, patient: bool) -> Option<Interest> {
        let interest = self.connection.interest();
        (interest.write || !patient).then_some(interest)
    }

    /// Whether the answer is out.
    pub fn is_over(&self) -> bool {
        matches!(self.role, Role::Done) && !self.connection.interest().write
    }

    /// Whether something waits to be sent.
    pub fn is_behind(&self) -> bool {
        self.connection.interest().write
    }

    /// Sends bytes. A client that cannot be reached is found out by [`Client::progress`].
    pub fn send(&mut self, bytes: &[u8]) {
        if self.connection.send(bytes).is_err() {
            self.role = Role::Done;
        }
    }

    /// Ends the conversation with a text.
    pub fn answer(&mut self, status: &str, text: &str) {
        self.send(protocol::answer(status, text).as_bytes());
        self.role = Role::Done;
    }

    /// Ends the stream of a client that is attached to the output.
    pub fn end_output(&mut self) {
        if matches!(self.role, Role::Output(_)) {
            self.send(b"0\r\n\r\n");
            self.role = Role::Done;
        }
    }

    /// Reads and writes what can be. `Err` when the connection is of no more use.
    pub fn progress(&mut self, ready: &Ready) -> Result<Option<News>, ()> {
        let mut parts = Vec::new();
        let closed = self.connection.progress(ready, &mut parts).is_err();
        let mut news = None;
        for part in parts {
            news = news.or(self.take(part));
        }
        if closed { Err(()) } else { Ok(news) }
    }

    fn take(&mut self, part: Part) -> Option<News> {
        match (&mut self.role, part) {
            (Role::New { request, .. }, Part::Head(head)) => match understand(&head) {
                Ok(Request::Input(format)) => {
                    self.role = Role::Input { format, records: Decoder::new(crate::net::MAX_RECORD), named: false, ended: false };
                    return Some(News::WantsInput);
                }
                Ok(other) => *request = Some(other),
                Err((status, text)) => self.answer(status, &text),
            },
            (Role::New { length, .. }, Part::Body(bytes)) => {
                // The agent has checked the call and the container is known.
                *length += bytes.len();
                if *length > MAX_CALL {
                    self.answer("413 Request Entity Too Large", "");
                }
            }
            (Role::New { request, .. }, Part::End) => match request.take() {
                Some(Request::Acknowledge) => {
                    self.answer("200 OK", "");
                    return Some(News::Acknowledged);
                }
                Some(Request::Output { format, stream }) => {
                    self.role = Role::Output(format);
                    self.send(protocol::stream_head(format, stream).as_bytes());
                    return Some(News::WantsOutput);
                }
                Some(Request::Input(_)) | None => {}
            },
            (Role::Input { records, .. }, Part::Body(bytes)) => records.push(&bytes),
            (Role::Input { ended, .. }, Part::End) => *ended = true,
            (Role::Input { .. } | Role::Output(_) | Role::Done, _) => {}
        }
        None
    }
}

fn understand(head: &Head) -> Result<Request, Refusal> {
    match &head.start {
        Start::Request { method, path } if method == "POST" => Request::of(head, path),
        _ => Err(("405 Method Not Allowed", String::new())),
    }
}
