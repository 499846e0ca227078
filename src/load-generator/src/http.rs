//! Reads the HTTP/1.1 that masters write: messages, responses and event streams.

use std::io::{self, ErrorKind};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

/// The latest head and body are kept in buffers that are reused.
pub struct Reader<R> {
    pub stream: BufReader<R>,
    pub head: String,
    pub body: Vec<u8>,
    line: String,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub fn new(stream: R, capacity: usize) -> Self {
        Self {
            stream: BufReader::with_capacity(capacity, stream),
            head: String::new(),
            body: Vec::new(),
            line: String::new(),
        }
    }

    /// The path of a request, or the status code of a response.
    pub fn second_word(&self) -> &str {
        self.head.split(' ').nth(1).unwrap_or_default()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| {
            let (key, value) = line.split_at_checked(name.len())?;
            Some(
                value
                    .strip_prefix(':')
                    .filter(|_| key.eq_ignore_ascii_case(name))?
                    .trim(),
            )
        })
    }

    pub async fn read_head(&mut self) -> io::Result<()> {
        self.head.clear();
        self.body.clear();
        while !self.head.ends_with("\r\n\r\n") {
            if self.stream.read_line(&mut self.head).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    pub async fn read_body(&mut self) -> io::Result<()> {
        if let Some(length) = self.header("Content-Length") {
            return self
                .read_exactly(length.parse().map_err(io::Error::other)?)
                .await;
        }
        if self.header("Transfer-Encoding").is_some() {
            while self.read_chunk().await? {}
        }
        Ok(())
    }

    /// Appends a chunk to the body. Returns whether more follow.
    pub async fn read_chunk(&mut self) -> io::Result<bool> {
        self.line.clear();
        if self.stream.read_line(&mut self.line).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let size = usize::from_str_radix(self.line.trim_end(), 16).map_err(io::Error::other)?;
        self.read_exactly(size).await?;
        self.stream.read_exact(&mut [0; 2]).await?;
        Ok(size > 0)
    }

    async fn read_exactly(&mut self, size: usize) -> io::Result<()> {
        let start = self.body.len();
        self.body.resize(start + size, 0);
        self.stream
            .read_exact(&mut self.body[start..])
            .await
            .map(drop)
    }
}
