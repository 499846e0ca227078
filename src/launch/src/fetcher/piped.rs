//! Runs `curl` with the body in a pipe, because AppArmor can forbid it to write files.

use std::io::{self, Read, Write};
use std::process::Stdio;

use crate::curl;
use crate::program::{self, Call, Output, Waiting};

/// `curl` prints the response code after the body, always with three digits.
const CODE_BYTES: usize = 3;
const BUFFER_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("Failed to execute 'curl': {0}")]
    Program(#[from] program::Error),
    #[error("Failed writing received data to disk/application: {}", stout::strerror(.0))]
    Copy(#[from] io::Error),
}

/// Writes the body to `file`. The result's standard output is the response code.
pub(super) fn curl(uri: &str, arguments: &[String], file: impl Write) -> Result<Output, Error> {
    let (reader, writer) = io::pipe().map_err(program::Error::Start)?;
    let (input, mut config) = io::pipe().map_err(program::Error::Start)?;
    let call = Call::new("curl")
        .args(["-q", "-w", "%{response_code}"])
        .args(arguments)
        .args(curl::FROM_INPUT)
        .stdin(input);
    let running = Waiting::start(call.stdout(writer).stderr(Stdio::null()))?;

    // `curl` reads all of this before it prints. If it has ended instead, its status says why.
    let _ = config.write_all(curl::option("url", uri).as_bytes());
    drop(config);

    let stdout = copy_body(reader, file)?;
    Ok(Output {
        stdout,
        ..running.block()?
    })
}

/// Copies all but the response code, and returns that.
fn copy_body(mut pipe: impl Read, mut file: impl Write) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; CODE_BYTES + BUFFER_BYTES];
    let mut held = 0;

    loop {
        let end = match pipe.read(&mut buffer[held..]) {
            Ok(0) => return Ok(buffer[..held].to_vec()),
            Ok(count) => held + count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };

        held = end.min(CODE_BYTES);
        file.write_all(&buffer[..end - held])?;
        buffer.copy_within(end - held..end, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_is_split_off_wherever_the_reads_end() {
        for body in ["", "1", "body 404"] {
            let printed = format!("{body}200");
            for cut in 0..printed.len() {
                let (first, second) = printed.as_bytes().split_at(cut);
                let mut file = Vec::new();

                assert_eq!(copy_body(first.chain(second), &mut file).unwrap(), b"200");
                assert_eq!(file, body.as_bytes());
            }
        }
    }
}
