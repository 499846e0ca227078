//! Layers of type `tar+zstd`. `tar` would need the program `zstd`, and does not know the format before version 1.31.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use ruzstd::decoding::StreamingDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};

use super::program;

/// Whether the file starts with a data frame or a skippable frame (RFC 8878).
pub fn is_compressed(archive: &Path) -> bool {
    let mut magic = [0; 4];
    let read = File::open(archive).and_then(|mut file| file.read_exact(&mut magic));
    read.is_ok()
        && matches!(
            u32::from_le_bytes(magic),
            0xFD2F_B528 | 0x184D_2A50..=0x184D_2A5F
        )
}

/// Decompresses every frame: `zstd:chunked` layers have one for each file, and an index in skippable frames.
fn decompress(mut input: impl BufRead, mut output: impl Write) -> io::Result<()> {
    while !input.fill_buf()?.is_empty() {
        let skip = match StreamingDecoder::new(&mut input) {
            Ok(mut frame) => io::copy(&mut frame, &mut output).map(|_| 0)?,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                length,
                ..
            })) => length,
            Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
        };
        io::copy(&mut input.by_ref().take(skip.into()), &mut io::sink())?;
    }
    Ok(())
}

/// Runs `tar` with the decompressed archive as its standard input. Dropping the future ends both.
pub async fn pipe_to_tar(archive: &Path, arguments: &[String]) -> Result<(), String> {
    let failed = |error: io::Error| format!("Failed to decompress a zstd archive: {error}");
    let (reader, writer) = io::pipe().map_err(failed)?;
    let decoder = program::access(archive, |path| {
        decompress(BufReader::new(File::open(path)?), writer)
    });
    let (decoded, unpacked) = tokio::join!(
        decoder,
        program::succeed_reading("tar", arguments, reader.into())
    );
    match decoded? {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(failed(error)),
        _ => unpacked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A frame with one raw block, "ab".
    const FRAME: &[u8] = b"\x28\xb5\x2f\xfd\x20\x02\x11\x00\x00ab";
    const SKIPPABLE: &[u8] = b"\x50\x2a\x4d\x18\x01\x00\x00\x00x";

    #[test]
    fn frames_are_joined_and_skippable_ones_left_out() {
        let mut output = Vec::new();
        decompress(&*[SKIPPABLE, FRAME, FRAME, SKIPPABLE].concat(), &mut output).unwrap();
        assert_eq!(output, b"abab");
    }

    #[test]
    fn a_truncated_frame_is_an_error() {
        for length in 1..FRAME.len() {
            assert!(
                decompress(&FRAME[..length], io::sink()).is_err(),
                "{length}"
            );
        }
    }
}
