//! Reads a log across rotations. Generation 0 is the file itself, 1 is `FILE.1`, and so on.
//!
//! Daemons do not tell a file's identity, so a position includes the bytes before it. Each read fetches those again. If they
//! differ, the file was renamed, and is looked for among the older generations.

use super::{PIECE, Remote, Sink};
use crate::mesos::output::note;
use crate::mesos::{Failure, Kind};

/// How many bytes identify a position.
const OVERLAP: usize = 1024;
/// The first step back from the end of a log. Most users want only a few lines.
const FIRST_STEP: u64 = 1 << 16;

#[derive(Default)]
pub struct Cursor {
    generation: usize,
    offset: u64,
    /// The bytes before `offset`. If there are none, this is the start of the oldest generation.
    seen: Vec<u8>,
    /// Whether bytes may have been deleted before they were read.
    pub has_gap: bool,
}

/// Only the current file has to be readable.
fn optional<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.kind != Kind::Unreachable && failure.refusal.is_some() => Ok(None),
        result => result.map(Some),
    }
}

impl Remote {
    fn generation(&self, number: usize) -> Self {
        let mut file = self.clone();
        if number > 0 {
            file.path += &format!(".{number}");
        }
        file
    }

    /// Whether the agent's logrotate logger writes it, and not the task itself.
    pub async fn has_logger(&self) -> Result<bool, Failure> {
        let mut settings = self.clone();
        settings.path += ".logrotate.conf";
        Ok(optional(settings.size().await)?.is_some())
    }

    /// The first piece of the oldest generation that is newer than this one and not empty.
    async fn successor(&self, generation: usize) -> Result<Option<(usize, Vec<u8>)>, Failure> {
        for number in (0..generation).rev() {
            let data = optional(self.generation(number).read(0, PIECE).await)?;
            if let Some(data) = data.filter(|data| !data.is_empty()) {
                return Ok(Some((number, data)));
            }
        }
        Ok(None)
    }
}

impl Cursor {
    /// The start of the oldest generation.
    pub async fn oldest(log: &Remote) -> Result<Self, Failure> {
        log.size().await?;
        let mut cursor = Self::default();
        while optional(log.generation(cursor.generation + 1).size().await)?.is_some() {
            cursor.generation += 1;
        }
        Ok(cursor)
    }

    /// The start of a generation is expressed as the end of the one before it, which can be recognized.
    pub async fn at(log: &Remote, mut generation: usize, mut offset: u64) -> Result<Self, Failure> {
        while offset == 0 {
            let Some(size) = optional(log.generation(generation + 1).size().await)? else {
                return Ok(Self {
                    generation,
                    ..Self::default()
                });
            };
            (generation, offset) = (generation + 1, size);
        }
        let start = offset.saturating_sub(OVERLAP as u64);
        let seen = log
            .generation(generation)
            .read(start, offset - start)
            .await?;
        let offset = if seen.is_empty() {
            0
        } else {
            start + seen.len() as u64
        };
        Ok(Self {
            generation,
            offset,
            seen,
            has_gap: false,
        })
    }

    /// Where the last `lines` lines begin. A line can span two generations.
    pub async fn before_last(log: &Remote, mut lines: usize) -> Result<Self, Failure> {
        let log = &log.on_one_connection();
        let (mut generation, mut end) = (0, log.size().await?);
        let (mut is_last_piece, mut step) = (true, FIRST_STEP);
        while lines > 0 {
            if end == 0 {
                let Some(size) = optional(log.generation(generation + 1).size().await)? else {
                    break;
                };
                (generation, end) = (generation + 1, size);
                continue;
            }
            let start = end.saturating_sub(step);
            step = (step * 2).min(PIECE);
            let mut data = log.generation(generation).read_range(start, end).await?;
            // A line break at the very end begins no line.
            if std::mem::take(&mut is_last_piece) {
                data.pop();
            }
            end = start;
            for index in memchr::memrchr_iter(b'\n', &data) {
                lines -= 1;
                if lines == 0 {
                    end += index as u64 + 1;
                    break;
                }
            }
        }
        Self::at(log, generation, end).await
    }

    pub fn advance(&mut self, data: &[u8]) {
        self.offset += data.len() as u64;
        self.seen
            .extend(&data[data.len().saturating_sub(OVERLAP)..]);
        self.seen.drain(..self.seen.len().saturating_sub(OVERLAP));
    }

    /// What follows this position in a generation; `None` if that is another file.
    async fn rest(&self, log: &Remote, generation: usize) -> Result<Option<Vec<u8>>, Failure> {
        let start = self.offset - self.seen.len() as u64;
        let data = optional(log.generation(generation).read(start, PIECE).await)?;
        if self.seen.is_empty() && optional(log.generation(generation + 1).size().await)?.is_some()
        {
            return Ok(None);
        }
        Ok(data.and_then(|data| data.strip_prefix(&self.seen[..]).map(<[u8]>::to_vec)))
    }

    /// The generation that the file has become. While logrotate renames the files, one number is missing.
    async fn search(&self, log: &Remote) -> Result<Option<usize>, Failure> {
        let (mut generation, mut missing) = (self.generation, 0);
        while missing < 2 {
            if self.rest(log, generation).await?.is_some() {
                return Ok(Some(generation));
            }
            let exists = optional(log.generation(generation).size().await)?.is_some();
            missing = if exists { 0 } else { missing + 1 };
            generation += 1;
        }
        Ok(None)
    }

    async fn relocate(&mut self, log: &Remote) -> Result<(), Failure> {
        // A restarting agent serves no files. The second search begins when it is known to serve them.
        for _ in 0..2 {
            if let Some(generation) = self.search(log).await? {
                self.generation = generation;
                return Ok(());
            }
            log.read(0, 1).await?;
        }
        note(
            "Warning: lines may be missing. No uncompressed copy was kept when the file was truncated or rotated",
        );
        *self = Self::at(log, 0, 0).await?;
        self.has_gap = true;
        Ok(())
    }

    /// The next bytes; none at the end of the log.
    async fn next(&mut self, log: &Remote) -> Result<Vec<u8>, Failure> {
        loop {
            let Some(data) = self.rest(log, self.generation).await? else {
                self.relocate(log).await?;
                continue;
            };
            if !data.is_empty() {
                return Ok(data);
            }
            let Some((generation, data)) = log.successor(self.generation).await? else {
                return Ok(Vec::new());
            };
            // It is the successor only if no file has moved or grown meanwhile.
            let is_next = generation + 1 == self.generation
                || log
                    .successor(self.generation)
                    .await?
                    .is_some_and(|(again, _)| again == generation);
            if is_next && self.rest(log, self.generation).await? == Some(Vec::new()) {
                *self = Self {
                    has_gap: self.has_gap,
                    generation,
                    ..Self::default()
                };
                return Ok(data);
            }
        }
    }

    /// Copies to the present end of the log.
    pub async fn catch_up(&mut self, log: &Remote, sink: Sink<'_>) -> Result<(), Failure> {
        let log = &log.on_one_connection();
        // Without a limit, a fast writer would keep this from ending.
        let mut limit = None;
        loop {
            let data = self.next(log).await?;
            if data.is_empty() {
                return Ok(());
            }
            self.advance(&data);
            sink(&data)?;
            if self.generation == 0 {
                if limit.is_some_and(|size| self.offset >= size) {
                    return Ok(());
                }
                if limit.is_none() {
                    limit = optional(log.size().await)?;
                }
            }
        }
    }
}
