//! Destinations that get one record with fields for each line: journald and Fluent Bit.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use proto::json::{Json, Value};
use proto::mesos::Parameter;

use super::Sink;

/// Longer lines are split.
const LONGEST_LINE: usize = 16 << 10;
/// Fluent Bit skips records above 32 KiB by default.
const LONGEST_RECORD: usize = 32_000;
/// The room for a line in a record whose fields leave less.
const LEAST_ROOM: usize = 1 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The start of a line whose end has not been read yet.
#[derive(Default)]
struct Splitter(Vec<u8>);

impl Splitter {
    /// The lines that `piece` completes, except empty ones. An empty piece ends the last line.
    fn lines(&mut self, piece: &[u8]) -> Vec<Vec<u8>> {
        let mut lines = Vec::new();
        for &byte in if piece.is_empty() { b"\n" } else { piece } {
            // A UTF-8 character has up to three continuation bytes, which stay with it.
            let limit = if byte & 0xc0 == 0x80 {
                LONGEST_LINE + 3
            } else {
                LONGEST_LINE
            };
            if (byte == b'\n' && !self.0.is_empty()) || self.0.len() >= limit {
                lines.push(std::mem::take(&mut self.0));
            }
            if byte != b'\n' {
                self.0.push(byte);
            }
        }
        lines
    }
}

/// journald's native protocol: one datagram for each entry.
pub(super) struct Journal {
    socket: UnixDatagram,
    path: String,
    fields: Vec<u8>,
    splitter: Splitter,
}

/// The form with a length, which allows any value.
fn journal_field(name: &str, value: &[u8]) -> Vec<u8> {
    [
        name.as_bytes(),
        b"\n",
        &(value.len() as u64).to_le_bytes(),
        value,
        b"\n",
    ]
    .concat()
}

/// journald ignores other names.
fn is_journal_name(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    name.starts_with(|first: char| first.is_ascii_uppercase())
        && name.len() <= 64
        && name.bytes().all(allowed)
}

impl Journal {
    pub(super) fn new(path: String, fields: &[Parameter]) -> io::Result<Self> {
        let valid = fields.iter().filter(|field| is_journal_name(&field.key));
        let fields = valid
            .flat_map(|field| journal_field(&field.key, field.value.as_bytes()))
            .collect();
        Ok(Self {
            socket: UnixDatagram::unbound()?,
            path,
            fields,
            splitter: Splitter::default(),
        })
    }
}

impl Sink for Journal {
    fn records(&mut self, piece: Vec<u8>) -> Vec<Vec<u8>> {
        self.splitter.lines(&piece)
    }

    fn send(&mut self, line: &[u8]) -> io::Result<()> {
        let entry = [self.fields.as_slice(), &journal_field("MESSAGE", line)].concat();
        let sent = self.socket.send_to(&entry, &self.path);
        sent.map(drop)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.path)))
    }
}

/// JSON objects on a TCP connection, without separators.
pub(super) struct FluentBit {
    address: SocketAddr,
    connection: Option<TcpStream>,
    /// An object with all fields, up to the value of `line`.
    start: String,
    splitter: Splitter,
}

impl FluentBit {
    pub(super) fn new(address: &str, fields: &[Parameter]) -> io::Result<Self> {
        let unique: BTreeMap<&str, &str> = fields
            .iter()
            .map(|field| (field.key.as_str(), field.value.as_str()))
            .collect();
        let members: String = unique
            .into_iter()
            .map(|(name, value)| format!("{}:{},", quoted(name), quoted(value)))
            .collect();
        let address = address.parse().map_err(io::Error::other)?;
        Ok(Self {
            address,
            connection: None,
            start: format!("{{{members}\"line\":"),
            splitter: Splitter::default(),
        })
    }
}

fn quoted(text: &str) -> String {
    let mut json = String::new();
    Value::String(text.to_owned()).write(&mut json);
    json
}

/// Splits a line into parts whose JSON strings have at most `room` bytes. Escaping makes one byte up to six.
fn split_to_fit(line: &str, room: usize) -> Vec<Vec<u8>> {
    if quoted(line).len() <= room {
        return vec![line.into()];
    }
    let middle = (line.len() / 2..).find(|at| line.is_char_boundary(*at));
    let halves: [&str; 2] = line.split_at(middle.unwrap_or_default()).into();
    halves
        .into_iter()
        .flat_map(|half| split_to_fit(half, room))
        .collect()
}

/// The first write after the listener has closed the connection would succeed, and be lost.
fn is_open(connection: &TcpStream) -> bool {
    use std::os::fd::AsRawFd;
    let mut socket = libc::pollfd {
        fd: connection.as_raw_fd(),
        events: libc::POLLRDHUP,
        revents: 0,
    };
    // SAFETY: one live structure, and no waiting.
    unsafe { libc::poll(&mut socket, 1, 0) <= 0 }
}

impl Sink for FluentBit {
    fn records(&mut self, piece: Vec<u8>) -> Vec<Vec<u8>> {
        let room = LONGEST_RECORD
            .saturating_sub(self.start.len() + "}".len())
            .max(LEAST_ROOM);
        let lines = self.splitter.lines(&piece);
        lines
            .iter()
            .flat_map(|line| split_to_fit(&String::from_utf8_lossy(line), room))
            .collect()
    }

    fn send(&mut self, line: &[u8]) -> io::Result<()> {
        let failed =
            |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", self.address));
        let mut connection = match self.connection.take().filter(is_open) {
            Some(connection) => connection,
            None => TcpStream::connect_timeout(&self.address, CONNECT_TIMEOUT).map_err(failed)?,
        };
        let object = format!("{}{}}}", self.start, quoted(&String::from_utf8_lossy(line)));
        connection.write_all(object.as_bytes()).map_err(failed)?;
        self.connection = Some(connection);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_do_not_depend_on_how_the_stream_is_read() {
        let long = format!("x{}", "é".repeat(LONGEST_LINE));
        let stream = format!("one\n\ntwo\n{long}\nlast");
        for size in [1, 2, 7, 4096, stream.len()] {
            let mut splitter = Splitter::default();
            let pieces = stream.as_bytes().chunks(size).chain([&[][..]]);
            let lines: Vec<String> = pieces
                .flat_map(|piece| splitter.lines(piece))
                .map(|line| String::from_utf8(line).unwrap())
                .collect();
            assert_eq!(lines.len(), 5);
            assert_eq!(
                [
                    lines[0].as_str(),
                    &lines[1],
                    &lines[2..4].concat(),
                    &lines[4]
                ],
                ["one", "two", &long, "last"]
            );
        }
    }

    #[test]
    fn a_record_fits_fluent_bits_limit_after_escaping() {
        let mut sink = FluentBit::new("127.0.0.1:1", &[]).unwrap();
        for byte in [b'x', b'"', 0x1b, 0xff] {
            let line = vec![byte; LONGEST_LINE];
            let records = sink.records([&line[..], b"\n"].concat());
            assert_eq!(records.concat(), String::from_utf8_lossy(&line).as_bytes());
            assert_eq!(records.len() == 1, byte == b'x');
            for record in records {
                assert!(
                    sink.start.len() + quoted(str::from_utf8(&record).unwrap()).len()
                        < LONGEST_RECORD
                );
            }
        }
    }
}
