//! Copies what a program prints to the daemon's log.

use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

/// Longer lines are split.
const MAX_LINE_BYTES: u64 = 4096;

/// Further lines are dropped, so that a program cannot crowd out the daemon's own.
const MAX_LINES_PER_SECOND: u32 = 1000;

/// Runs until `output` is closed. The log escapes control characters.
pub(crate) async fn log(program: String, output: impl AsyncRead + Unpin) {
    let mut output = BufReader::new(output);
    let (mut second, mut lines) = (Instant::now(), 0_u32);
    let mut line = Vec::new();
    while let Ok(1..) = (&mut output)
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', &mut line)
        .await
    {
        if second.elapsed() >= Duration::from_secs(1) {
            (second, lines) = (Instant::now(), 0);
        }
        lines = lines.saturating_add(1);
        if lines <= MAX_LINES_PER_SECOND {
            tracing::info!(
                "Output of plug-in program '{program}': {}",
                String::from_utf8_lossy(line.trim_ascii_end())
            );
        } else if lines == MAX_LINES_PER_SECOND + 1 {
            tracing::warn!(
                "Dropping output of plug-in program '{program}' beyond {MAX_LINES_PER_SECOND} lines per second"
            );
        }
        line.clear();
    }
}
