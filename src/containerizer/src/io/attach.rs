//! A conversation with a container's I/O switchboard: one HTTP request and its answer, both as they come.
//!
//! Upstream: `Http::_attachContainerInput`, `Http::_attachContainerOutput` in `src/slave/http.cpp`.

use launch::net::{Parser, Side, Start};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};

pub use launch::net::Part;

/// Sends a request with a body. `headers` end with a line end each.
pub async fn ask(stream: UnixStream, path: &str, headers: &str, body: &[u8]) -> std::io::Result<Answer> {
    let length = format!("Content-Length: {}", body.len());
    let (mut request, mut answer) = send_head(stream, path, headers, &length).await?;
    request.0.write_all(body).await?;
    // Closing this half would say that nobody listens.
    answer.request = Some(request);
    Ok(answer)
}

/// Begins a request whose body comes in pieces.
pub async fn begin(stream: UnixStream, path: &str, headers: &str) -> std::io::Result<(RequestBody, Answer)> {
    send_head(stream, path, headers, "Transfer-Encoding: chunked").await
}

async fn send_head(
    stream: UnixStream,
    path: &str,
    headers: &str,
    length: &str,
) -> std::io::Result<(RequestBody, Answer)> {
    let (reader, mut writer) = stream.into_split();
    writer.write_all(format!("POST {path} HTTP/1.1\r\nHost: \r\n{headers}{length}\r\n\r\n").as_bytes()).await?;
    Ok((RequestBody(writer), Answer { reader, parser: Parser::new(Side::Responses), request: None }))
}

/// The pieces of a request.
#[derive(Debug)]
pub struct RequestBody(OwnedWriteHalf);

impl RequestBody {
    /// Sends one piece; an empty one ends the request.
    pub async fn send(&mut self, piece: &[u8]) -> std::io::Result<()> {
        let chunk = [format!("{:x}\r\n", piece.len()).as_bytes(), piece, b"\r\n"].concat();
        self.0.write_all(&chunk).await
    }
}

/// The answer as it comes.
#[derive(Debug)]
pub struct Answer {
    reader: OwnedReadHalf,
    parser: Parser,
    request: Option<RequestBody>,
}

impl Answer {
    /// The next piece. An error when the switchboard is gone before the end of the answer.
    pub async fn next(&mut self) -> std::io::Result<Part> {
        loop {
            if let Some(part) = self.parser.next_part().map_err(std::io::Error::other)? {
                return Ok(part);
            }
            let mut buffer = [0; 16 * 1024];
            let length = self.reader.read(&mut buffer).await?;
            if length == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            self.parser.push(buffer.get(..length).unwrap_or_default());
        }
    }

    /// The status code.
    pub async fn head(&mut self) -> std::io::Result<u16> {
        loop {
            if let Part::Head(head) = self.next().await?
                && let Start::Response { code, .. } = head.start
            {
                return Ok(code);
            }
        }
    }

    /// The rest, which is a text.
    pub async fn text(&mut self) -> std::io::Result<String> {
        let mut text = Vec::new();
        loop {
            match self.next().await? {
                Part::Body(bytes) => text.extend(bytes),
                Part::End => return Ok(String::from_utf8_lossy(&text).into_owned()),
                Part::Head(_) => {}
            }
        }
    }
}
