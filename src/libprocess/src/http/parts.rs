//! A body made of parts that several responses can share. A part is compressed once, however often it is sent.
//!
//! Each part is deflated on its own and ends on a byte boundary, so any sequence of parts is one valid gzip member.

use std::io::{self, Write as _};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};

/// Deflate, no name, no time, fastest level, unknown system (RFC 1952).
const GZIP_HEADER: &[u8] = &[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 0xff];

/// An empty last block (RFC 1951).
const LAST_BLOCK: &[u8] = &[3, 0];

/// Some bytes of a body.
#[derive(Debug)]
pub struct Part {
    bytes: Bytes,
    deflated: OnceLock<Option<(Bytes, Crc)>>,
}

impl Part {
    pub fn new(bytes: Bytes) -> Arc<Self> {
        Arc::new(Self {
            bytes,
            deflated: OnceLock::new(),
        })
    }
}

/// A body as the concatenation of its parts.
#[derive(Clone, Debug, Default)]
pub struct Parts(Arc<[Arc<Part>]>);

impl From<Vec<Arc<Part>>> for Parts {
    fn from(parts: Vec<Arc<Part>>) -> Self {
        Self(parts.into())
    }
}

impl From<Bytes> for Parts {
    fn from(bytes: Bytes) -> Self {
        vec![Part::new(bytes)].into()
    }
}

impl Parts {
    /// The body in one piece. This copies it, unless it has only one part.
    pub fn to_bytes(&self) -> Bytes {
        match &*self.0 {
            [only] => only.bytes.clone(),
            _ => self.plain().concat().into(),
        }
    }

    pub(super) fn length(&self) -> usize {
        self.0.iter().map(|part| part.bytes.len()).sum()
    }

    pub(super) fn plain(&self) -> Vec<Bytes> {
        self.0.iter().map(|part| part.bytes.clone()).collect()
    }

    /// The pieces of the body in the gzip format. This blocks while new parts are compressed.
    pub(super) fn gzip(&self) -> Option<Vec<Bytes>> {
        let (mut pieces, mut sum) = (vec![Bytes::from_static(GZIP_HEADER)], Crc::new());
        for part in &*self.0 {
            let (deflated, crc) = part
                .deflated
                .get_or_init(|| deflate(&part.bytes).ok())
                .as_ref()?;
            pieces.push(deflated.clone());
            sum.combine(crc);
        }
        pieces.push(
            [
                LAST_BLOCK,
                &sum.sum().to_le_bytes(),
                &sum.amount().to_le_bytes(),
            ]
            .concat()
            .into(),
        );
        Some(pieces)
    }
}

/// Blocks that refer to no earlier bytes and end on a byte boundary, and the checksum of `bytes`.
fn deflate(bytes: &[u8]) -> io::Result<(Bytes, Crc)> {
    let mut crc = Crc::new();
    crc.update(bytes);
    // A stored block is cheaper than starting a compressor, and hardly longer.
    if let Ok(length @ ..64) = u8::try_from(bytes.len()) {
        return Ok(([&[0, length, 0, !length, 0xff], bytes].concat().into(), crc));
    }
    let mut encoder = DeflateEncoder::new(Vec::with_capacity(bytes.len() / 4), Compression::fast());
    encoder.write_all(bytes)?;
    // The first call may only write output that was still pending.
    encoder.flush()?;
    encoder.flush()?;
    Ok((Bytes::copy_from_slice(encoder.get_ref()), crc))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    /// Seeded bytes out of an alphabet of this size.
    fn noise(length: usize, alphabet: u64) -> Bytes {
        let mut seed = length as u64;
        let next = |_| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((seed >> 33) % alphabet) as u8
        };
        (0..length).map(next).collect()
    }

    #[test]
    fn parts_in_any_order_are_one_gzip_member() {
        let lengths = [0, 1, 63, 64, 300, 31_745, 32_768, 65_536, 100_000];
        let sizes = lengths
            .into_iter()
            .flat_map(|length| [(length, 3), (length, 256)]);
        let mut all: Vec<_> = sizes
            .map(|(length, alphabet)| Part::new(noise(length, alphabet)))
            .collect();
        while !all.is_empty() {
            let parts = Parts::from(all.clone());
            let (compressed, mut read) = (parts.gzip().unwrap().concat(), Vec::new());
            let mut decoder = flate2::bufread::GzDecoder::new(&*compressed);
            decoder.read_to_end(&mut read).unwrap();
            assert!(read == parts.to_bytes() && decoder.into_inner().is_empty());
            all.truncate(all.len().saturating_sub(3));
            all.reverse();
        }
    }
}
