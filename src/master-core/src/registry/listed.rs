//! One of the registry's lists of agents: each agent as the bytes in which it is stored.
//!
//! Versions share what they have in common, so a copy costs little, and what changed between two of them is found
//! without looking at the rest.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::contents::Piece;

/// Agents that are shared or copied together.
const CHUNK: usize = 64;
/// All lists hold their agents in field 1, with a length.
const FIELD: u32 = 1;

/// Agents in the order in which they came.
#[derive(Clone, Debug)]
pub struct Listed<M> {
    chunks: Vec<Arc<Chunk>>,
    numbers: imbl::HashMap<Arc<str>, u64>,
    next: u64,
    /// Whether the text has the list. It keeps it when the last agent has left.
    pub(super) stands: bool,
    message: PhantomData<M>,
}

#[derive(Clone, Debug)]
struct Chunk {
    /// The number of its first agent when it began; tells the same chunk in another version.
    home: u64,
    length: usize,
    agents: BTreeMap<u64, Bytes>,
}

impl<M> Default for Listed<M> {
    fn default() -> Self {
        Self { chunks: Vec::new(), numbers: imbl::HashMap::new(), next: 0, stands: false, message: PhantomData }
    }
}

fn encoded(agent: &[u8]) -> Bytes {
    let mut text = proto::Writer::with_capacity(1 + prost::length_delimiter_len(agent.len()) + agent.len());
    text.bytes(FIELD, agent);
    text.finish().into()
}

fn decoded<M: Message + Default>(text: &Bytes) -> Option<M> {
    // The key of the field is one byte.
    M::decode_length_delimited(text.get(1..)?).ok()
}

impl<M: Message + Default> Listed<M> {
    pub fn contains(&self, id: &str) -> bool {
        self.numbers.contains_key(id)
    }

    pub fn len(&self) -> usize {
        self.numbers.len()
    }

    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    fn chunk(&self, number: u64) -> Option<usize> {
        self.chunks.partition_point(|chunk| chunk.home <= number).checked_sub(1)
    }

    /// The agent of this id.
    pub fn get(&self, id: &str) -> Option<M> {
        let number = self.numbers.get(id)?;
        decoded(self.chunks.get(self.chunk(*number)?)?.agents.get(number)?)
    }

    /// All agents, in order.
    pub fn iter(&self) -> impl Iterator<Item = M> + '_ {
        self.chunks.iter().flat_map(|chunk| chunk.agents.values()).filter_map(decoded)
    }

    /// Adds an agent at the end; one of the same id is replaced where it is.
    pub fn put(&mut self, id: &str, agent: &M) {
        self.put_encoded(id, &agent.encode_to_vec());
    }

    /// The same for an `M` that is encoded.
    pub(super) fn put_encoded(&mut self, id: &str, agent: &[u8]) {
        self.stands = true;
        let number = self.numbers.get(id).copied().unwrap_or(self.next);
        if number == self.next {
            self.next += 1;
            self.numbers.insert(id.into(), number);
            if self.chunks.last().is_none_or(|last| last.agents.len() >= CHUNK) {
                self.chunks.push(Arc::new(Chunk { home: number, length: 0, agents: BTreeMap::new() }));
            }
        }
        let text = encoded(agent);
        if let Some(chunk) = self.chunk(number).and_then(|at| self.chunks.get_mut(at)) {
            let chunk = Arc::make_mut(chunk);
            chunk.length += text.len();
            chunk.length -= chunk.agents.insert(number, text).map_or(0, |before| before.len());
        }
    }

    /// Takes an agent out.
    pub fn remove(&mut self, id: &str) -> Option<M> {
        let number = self.numbers.remove(id)?;
        let at = self.chunk(number)?;
        let chunk = Arc::make_mut(self.chunks.get_mut(at)?);
        let text = chunk.agents.remove(&number)?;
        chunk.length -= text.len();
        if chunk.agents.is_empty() {
            self.chunks.remove(at);
        }
        decoded(&text)
    }

    /// The bytes of all agents together.
    pub(super) fn length(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.length).sum()
    }

    /// Says in order what the bytes are made of, where `begin` is where those of `before` began.
    pub(super) fn pieces(&self, before: &Self, begin: usize, piece: &mut impl FnMut(Piece<'_>)) {
        let (mut at, mut old) = (begin, before.chunks.iter().peekable());
        for chunk in &self.chunks {
            while let Some(gone) = old.next_if(|old| old.home < chunk.home) {
                at += gone.length;
            }
            at += match old.next_if(|old| old.home == chunk.home) {
                Some(same) if Arc::ptr_eq(same, chunk) => {
                    piece(Piece::Kept(at..at + same.length));
                    same.length
                }
                Some(changed) => {
                    chunk.pieces(changed, at, piece);
                    changed.length
                }
                None => {
                    chunk.agents.values().for_each(|text| piece(Piece::New(text)));
                    0
                }
            };
        }
    }
}

impl Chunk {
    fn pieces(&self, before: &Self, begin: usize, piece: &mut impl FnMut(Piece<'_>)) {
        let (mut at, mut old) = (begin, before.agents.iter().peekable());
        for (number, text) in &self.agents {
            while let Some((_, gone)) = old.next_if(|(old, _)| *old < number) {
                at += gone.len();
            }
            let same = old.next_if(|(old, _)| *old == number).map(|(_, text)| text);
            match same {
                Some(same) if same.as_ptr() == text.as_ptr() => piece(Piece::Kept(at..at + text.len())),
                Some(_) | None => piece(Piece::New(text)),
            }
            at += same.map_or(0, Bytes::len);
        }
    }
}
