//! Adapts a layer's tar stream where Docker is more lenient than GNU tar:
//!
//! * An entry below a symbolic link of the same layer gets the path that the link leads to within the layer.
//! * Missing padding after the last file is added.
//!
//! It only inserts bytes, and passes on unchanged what it does not understand. Safety does not depend on it: `tar` still checks every name.
//!
//! The link must lead to a directory of the same layer. A layer in xz or bzip2 can fail even then,
//! and fails without its final padding.

mod header;
#[cfg(test)]
mod tests;
mod tree;

use header::{BLOCK, Header};
use tree::{Kind, Tree};

/// The largest extension header that is read.
const MAX_EXTENSION: u64 = 1 << 20;

#[derive(Default)]
enum State {
    #[default]
    Header,
    /// `remaining` includes the padding.
    Content {
        type_flag: u8,
        remaining: u64,
        padding: u64,
    },
    /// After the end of the archive, or something unknown.
    Verbatim,
}

/// What earlier headers say about the next entry.
#[derive(Default)]
struct Extensions {
    pax: Vec<u8>,
    long_name: Vec<u8>,
    long_link: Vec<u8>,
}

impl Extensions {
    fn buffer(&mut self, type_flag: u8) -> Option<&mut Vec<u8>> {
        match type_flag {
            b'x' => Some(&mut self.pax),
            b'L' => Some(&mut self.long_name),
            b'K' => Some(&mut self.long_link),
            _ => None,
        }
    }
}

/// The filter for one archive.
#[derive(Default)]
pub struct Rewriter {
    state: State,
    /// An incomplete header.
    block: Vec<u8>,
    extensions: Extensions,
    tree: Tree,
}

impl Rewriter {
    /// Appends the result for the next part of the archive to `output`.
    pub fn push(&mut self, mut input: &[u8], output: &mut Vec<u8>) {
        while !input.is_empty() {
            match &mut self.state {
                State::Verbatim => return output.extend_from_slice(input),
                State::Header => {
                    let (part, rest) = input.split_at(input.len().min(BLOCK - self.block.len()));
                    input = rest;
                    self.block.extend_from_slice(part);
                    if self.block.len() == BLOCK {
                        let block = std::mem::take(&mut self.block);
                        self.state = self.read_header(&block, output).unwrap_or(State::Verbatim);
                        output.extend_from_slice(&block);
                    }
                }
                State::Content {
                    type_flag,
                    remaining,
                    padding,
                } => {
                    let length = (input.len() as u64).min(*remaining);
                    let (part, rest) = input.split_at(length as usize);
                    input = rest;
                    output.extend_from_slice(part);
                    if let Some(buffer) = self.extensions.buffer(*type_flag) {
                        let content = remaining.saturating_sub(*padding).min(length);
                        buffer.extend_from_slice(&part[..content as usize]);
                    }
                    *remaining -= length;
                    if *remaining == 0 {
                        self.state = State::Header;
                    }
                }
            }
        }
    }

    /// The bytes that end the output. A file that is cut short stays so, and `tar` refuses it.
    pub fn finish(&self) -> Vec<u8> {
        match self.state {
            State::Content {
                remaining, padding, ..
            } if remaining <= padding => vec![0; remaining as usize],
            _ => self.block.clone(),
        }
    }

    /// The first entry below a link that leads to no directory of the layer.
    pub fn unresolved(&self) -> Option<&str> {
        self.tree.unresolved.as_deref()
    }

    fn read_header(&mut self, block: &[u8], output: &mut Vec<u8>) -> Option<State> {
        let header = Header::parse(block)?;
        let type_flag = header.type_flag;
        let size = match self.extensions.buffer(type_flag) {
            Some(_) if header.size > MAX_EXTENSION => return None,
            Some(buffer) => {
                buffer.clear();
                header.size
            }
            None if type_flag == b'g' => header.size,
            None => self.read_entry(&header, output)?,
        };
        let remaining = size.checked_next_multiple_of(BLOCK as u64)?;
        Some(State::Content {
            type_flag,
            remaining,
            padding: remaining - size,
        })
    }

    /// Writes a header with resolved paths if the entry needs one, and returns the size of its content.
    fn read_entry(&mut self, header: &Header<'_>, output: &mut Vec<u8>) -> Option<u64> {
        let extensions = std::mem::take(&mut self.extensions);
        let mut name = header::long_or(&extensions.long_name, &header.name);
        let mut link = header::long_or(&extensions.long_link, header.link);
        let mut size = header.size;
        for (key, value) in header::pax_records(&extensions.pax)? {
            match key {
                b"path" => name = value,
                b"linkpath" => link = value,
                b"size" => size = std::str::from_utf8(value).ok()?.parse().ok()?,
                _ => {}
            }
        }
        let kind = match header.type_flag {
            0 | b'0' | b'7' if !name.ends_with(b"/") => Kind::Other,
            // Programs disagree on whether the other types have content.
            _ if size > 0 => return None,
            b'5' => Kind::Directory,
            b'2' => Kind::Link(link),
            b'1' | b'3' | b'4' | b'6' => Kind::Other,
            _ => return None,
        };
        let mut added = Vec::new();
        if header.type_flag == b'1'
            && let Some(original) = self.tree.resolve(link)
        {
            added.extend(header::pax_record("linkpath", &original));
        }
        if let Some(path) = self.tree.add(name, kind) {
            added.extend(header::pax_record("path", &path));
        }
        if !added.is_empty() {
            // The last extended header replaces earlier ones, and its last record of a key counts.
            output.extend(header::pax_entry(&[&extensions.pax[..], &added].concat()));
        }
        Some(size)
    }
}
