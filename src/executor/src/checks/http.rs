//! One plain HTTP request to the loopback interface, without blocking. It decides only where `curl` would decide the same.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

use crate::net::{Head, Interest, Parser, Part, Side, Start};

/// Bytes of a response. This also bounds the time that a task can keep its executor busy.
const MAX_RESPONSE: usize = 1 << 20;
/// Bytes of a response's head, which stays in memory.
const MAX_HEAD: usize = 16 << 10;
const VERSION: &[u8] = b"HTTP/1.";

/// Whether `curl` finds a configuration file when it runs as this user. That may change its requests.
pub fn curl_is_configured(uid: u32) -> bool {
    // Not `getpwuid`, which can load modules and wait for a directory service.
    let users = std::fs::read("/etc/passwd").unwrap_or_default();
    let home = String::from_utf8_lossy(&users).lines().find_map(|line| {
        let mut fields = line.split(':');
        fields.nth(2).filter(|id| id.parse() == Ok(uid))?;
        fields.nth(2).map(std::ffi::OsString::from)
    });
    let homes = ["CURL_HOME", "XDG_CONFIG_HOME", "HOME"]
        .into_iter()
        .filter_map(std::env::var_os)
        .chain(home);
    homes
        .flat_map(|home| {
            [".curlrc", "curlrc", ".config/curlrc"].map(|name| Path::new(&home).join(name))
        })
        .any(|file| file.exists())
}

/// What `curl` sends for a URL.
pub struct Request {
    pub address: SocketAddr,
    text: String,
}

impl Request {
    /// `None` for HTTPS, and for a URL that `curl` would rewrite or refuse.
    pub fn of(url: &str) -> Option<Request> {
        let rest = url.strip_prefix("http://")?;
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let address = authority
            .parse()
            .ok()
            .filter(|address: &SocketAddr| address.port() != 0)?;
        let is_plain = path
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'#')
            && !path.ends_with('?')
            && !path.to_ascii_lowercase().contains("%2e")
            && !path
                .split(['/', '?'])
                .any(|segment| matches!(segment, "." | ".."));
        let host = authority.strip_suffix(":80").unwrap_or(authority);
        // Servers recognize health checks by the prefix `curl/`.
        let text = format!(
            "GET /{path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: curl/8.0.0 (Mesos)\r\nAccept: */*\r\n\r\n"
        );
        is_plain.then_some(Request { address, text })
    }
}

/// How an [`Exchange`] ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A complete response with this status code.
    Status(u16),
    /// The connection was refused, or ended early.
    Failed(ErrorKind),
    /// A redirect or an unusual response.
    NeedsCurl,
}

/// A request that is under way.
pub struct Exchange {
    stream: TcpStream,
    unsent: Vec<u8>,
    response: Response,
}

impl Exchange {
    /// `socket` does not block, and may still be connecting.
    pub fn new(socket: OwnedFd, request: &Request) -> Exchange {
        Exchange {
            stream: socket.into(),
            unsent: request.text.clone().into(),
            response: Response::new(),
        }
    }

    pub fn interest(&self) -> Interest {
        Interest {
            fd: self.stream.as_raw_fd(),
            write: !self.unsent.is_empty(),
        }
    }

    pub fn progress(&mut self) -> Option<Verdict> {
        match self.transfer().map_err(|error| error.kind()) {
            Ok(verdict) => Some(verdict),
            Err(ErrorKind::WouldBlock | ErrorKind::Interrupted) => None,
            Err(kind) => Some(Verdict::Failed(kind)),
        }
    }

    fn transfer(&mut self) -> io::Result<Verdict> {
        while !self.unsent.is_empty() {
            let sent = self.stream.write(&self.unsent)?;
            self.unsent.drain(..sent);
        }
        let mut buffer = [0; 4096];
        loop {
            let length = self.stream.read(&mut buffer)?;
            if length == 0 {
                return Ok(self.response.close());
            }
            if let Some(verdict) = self.response.push(&buffer[..length]) {
                return Ok(verdict);
            }
        }
    }
}

/// Reads a response to its end, and discards the body.
struct Response {
    parser: Parser,
    received: usize,
    status: Option<u16>,
}

impl Response {
    fn new() -> Response {
        Response {
            parser: Parser::new(Side::Responses),
            received: 0,
            status: None,
        }
    }

    fn push(&mut self, bytes: &[u8]) -> Option<Verdict> {
        // The parser would skip empty lines here.
        let starts_well = VERSION
            .iter()
            .skip(self.received)
            .zip(bytes)
            .all(|(expected, byte)| expected == byte);
        self.received += bytes.len();
        if !starts_well || self.received > self.status.map_or(MAX_HEAD, |_| MAX_RESPONSE) {
            return Some(Verdict::NeedsCurl);
        }
        self.parser.push(bytes);
        loop {
            match self.parser.next_part().transpose()? {
                Ok(Part::Head(head)) => match ordinary_status(&head) {
                    Some(code) => self.status = Some(code),
                    None => return Some(Verdict::NeedsCurl),
                },
                Ok(Part::Body(_)) => {}
                Ok(Part::End) => return self.status.map(Verdict::Status),
                Err(_) => return Some(Verdict::NeedsCurl),
            }
        }
    }

    fn close(&self) -> Verdict {
        match self.status {
            Some(code) if self.parser.ends_with_connection() => Verdict::Status(code),
            // Versions of `curl` differ on a head without its end.
            None if self.received > 0 => Verdict::NeedsCurl,
            _ => Verdict::Failed(ErrorKind::UnexpectedEof),
        }
    }
}

/// The status code of a final response whose body is delimited in one unambiguous way.
fn ordinary_status(head: &Head) -> Option<u16> {
    let Start::Response {
        code: code @ (200..300 | 400..600),
        ..
    } = head.start
    else {
        return None;
    };
    let is_delimiter = |name: &str| {
        ["Content-Length", "Transfer-Encoding"]
            .iter()
            .any(|known| name.eq_ignore_ascii_case(known))
    };
    let mut delimiters = head.headers.iter().filter(|(name, _)| is_delimiter(name));
    let is_ordinary = delimiters.next().is_none_or(|(_, value)| match code {
        204 => value == "0",
        _ => {
            value == "chunked"
                || value.len() < 10 && value.bytes().all(|byte| byte.is_ascii_digit())
        }
    });
    (is_ordinary && delimiters.next().is_none()).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(bytes: &[u8], piece: usize) -> Verdict {
        let mut response = Response::new();
        bytes
            .chunks(piece)
            .find_map(|piece| response.push(piece))
            .unwrap_or_else(|| response.close())
    }

    #[test]
    fn only_plain_urls_are_requested_in_process() {
        assert!(
            Request::of("http://[::1]:80")
                .unwrap()
                .text
                .starts_with("GET / HTTP/1.1\r\nHost: [::1]\r\n")
        );
        assert!(Request::of("https://127.0.0.1:1/").is_none());
        for rest in [
            "0",
            "65536",
            "1/a b",
            "1/a\r\nX:y",
            "1/a#b",
            "1/a/../b",
            "1/%2E",
            "1/é",
        ] {
            assert!(
                Request::of(&format!("http://127.0.0.1:{rest}")).is_none(),
                "{rest}"
            );
        }
    }

    #[test]
    fn the_verdict_on_a_damaged_response_does_not_depend_on_its_packets() {
        for rest in [
            "Content-Length: 2\r\n\r\nok",
            "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
            "\r\nok",
        ] {
            let sound = format!("HTTP/1.1 200 OK\r\n{rest}").into_bytes();
            assert_eq!(verdict(&sound, 1), Verdict::Status(200));
            for (at, byte) in
                (0..sound.len()).flat_map(|at| b"\0\r\n 19f:\xff".map(|byte| (at, byte)))
            {
                let mut damaged = sound.clone();
                damaged[at] = byte;
                assert_eq!(
                    verdict(&damaged, 1),
                    verdict(&damaged, 4096),
                    "{}",
                    damaged.escape_ascii()
                );
            }
        }
    }
}
