//! Differences in Subversion's format, version 0, which upstream's masters read with libsvn (upstream:
//! 3rdparty/stout/include/stout/svn.hpp).

use std::ops::Range;

/// A difference that makes no sense, or does not fit the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the difference cannot be applied")]
pub struct PatchError;

/// Texts larger than this are not believed.
const LIMIT: usize = 1 << 30;

/// libsvn refuses windows that make, or look at, more than this.
const WINDOW: usize = 102_400;

/// Writes a difference as pieces of the new text come in order.
///
/// libsvn reads the source as a stream: what a window looks at begins where the one before ended, or earlier, and never
/// goes back.
#[derive(Debug)]
pub struct Difference {
    text: Vec<u8>,
    /// What the window looks at.
    view: Range<usize>,
    instructions: Vec<u8>,
    data: Vec<u8>,
    target: usize,
    /// Asked for and not written yet: the next range may continue it.
    kept: Range<usize>,
}

impl Default for Difference {
    fn default() -> Self {
        Self { text: b"SVN\0".to_vec(), view: 0..0, instructions: Vec::new(), data: Vec::new(), target: 0, kept: 0..0 }
    }
}

/// Writes a number as [`number`] reads it.
fn put_number(value: usize, text: &mut Vec<u8>) {
    let groups = (usize::BITS - value.leading_zeros()).div_ceil(7).max(1);
    for group in (0..groups).rev() {
        let more = if group > 0 { 0x80 } else { 0 };
        text.push((value >> (7 * group)) as u8 & 0x7f | more);
    }
}

impl Difference {
    fn instruct(&mut self, code: u8, length: usize) {
        match u8::try_from(length) {
            Ok(short @ 1..=0x3f) => self.instructions.push(code << 6 | short),
            _ => {
                self.instructions.push(code << 6);
                put_number(length, &mut self.instructions);
            }
        }
        self.target += length;
    }

    fn end_window(&mut self) {
        for number in [self.view.start, self.view.len(), self.target, self.instructions.len(), self.data.len()] {
            put_number(number, &mut self.text);
        }
        self.text.append(&mut self.instructions);
        self.text.append(&mut self.data);
        self.target = 0;
        self.view = self.view.end..self.view.end;
    }

    /// Next comes this range of the source, which must not begin before the last one ended.
    pub fn keep(&mut self, range: Range<usize>) {
        if self.kept.end != range.start {
            self.copy();
            self.kept.start = range.start;
        }
        self.kept.end = range.end;
    }

    fn copy(&mut self) {
        let mut range = std::mem::replace(&mut self.kept, 0..0);
        while !range.is_empty() {
            let last = range.end.min(self.view.start + WINDOW).min(range.start + WINDOW - self.target);
            if last <= range.start {
                // What lies between is looked at, and left out.
                self.view.end = self.view.end.max(range.start.min(self.view.start + WINDOW));
                self.end_window();
                continue;
            }
            self.instruct(0, last - range.start);
            put_number(range.start - self.view.start, &mut self.instructions);
            self.view.end = last;
            range.start = last;
        }
    }

    /// Next come these bytes.
    pub fn insert(&mut self, mut bytes: &[u8]) {
        if !bytes.is_empty() {
            self.copy();
        }
        while !bytes.is_empty() {
            if self.target == WINDOW {
                self.end_window();
            }
            let (now, later) = bytes.split_at(bytes.len().min(WINDOW - self.target));
            self.instruct(2, now.len());
            self.data.extend_from_slice(now);
            bytes = later;
        }
    }

    /// The whole difference.
    pub fn finish(mut self) -> Vec<u8> {
        self.copy();
        if self.target > 0 {
            self.end_window();
        }
        self.text
    }
}

/// A difference that makes `target` of `source`: what both begin and end with is kept.
pub fn diff(source: &[u8], target: &[u8]) -> Vec<u8> {
    let equal = |(a, b): &(&u8, &u8)| a == b;
    let begin = source.iter().zip(target).take_while(equal).count();
    let end = source[begin..].iter().rev().zip(target[begin..].iter().rev()).take_while(equal).count();
    let mut difference = Difference::default();
    difference.keep(0..begin);
    difference.insert(&target[begin..target.len() - end]);
    difference.keep(source.len() - end..source.len());
    difference.finish()
}

/// A number in groups of seven bits, the highest first.
fn number(bytes: &mut &[u8]) -> Result<usize, PatchError> {
    let mut value = 0usize;
    loop {
        let (first, rest) = bytes.split_first().ok_or(PatchError)?;
        *bytes = rest;
        value = value.checked_mul(128).and_then(|value| value.checked_add(usize::from(first & 0x7f))).ok_or(PatchError)?;
        if value > LIMIT {
            return Err(PatchError);
        } else if first & 0x80 == 0 {
            return Ok(value);
        }
    }
}

fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Result<&'a [u8], PatchError> {
    let (piece, rest) = bytes.split_at_checked(length).ok_or(PatchError)?;
    *bytes = rest;
    Ok(piece)
}

/// The text that `source` becomes by `difference`.
pub fn patch(source: &[u8], difference: &[u8]) -> Result<Vec<u8>, PatchError> {
    let mut rest = difference.strip_prefix(b"SVN\0").ok_or(PatchError)?;
    let mut result = Vec::new();
    while !rest.is_empty() {
        let (offset, length) = (number(&mut rest)?, number(&mut rest)?);
        let view = source.get(offset..offset + length).ok_or(PatchError)?;
        let target = number(&mut rest)?;
        let (instructions, data) = (number(&mut rest)?, number(&mut rest)?);
        let instructions = take(&mut rest, instructions)?;
        window(view, target, instructions, take(&mut rest, data)?, &mut result)?;
        if result.len() > LIMIT {
            return Err(PatchError);
        }
    }
    Ok(result)
}

/// One window: copies from the source's view, from what it has made itself, and new bytes.
fn window(view: &[u8], target: usize, mut instructions: &[u8], mut data: &[u8], result: &mut Vec<u8>) -> Result<(), PatchError> {
    let begin = result.len();
    while let Some((first, rest)) = instructions.split_first() {
        instructions = rest;
        let length = match usize::from(first & 0x3f) {
            0 => number(&mut instructions)?,
            length => length,
        };
        if result.len() - begin + length > target {
            return Err(PatchError);
        }
        match first >> 6 {
            0 => {
                let offset = number(&mut instructions)?;
                result.extend_from_slice(view.get(offset..offset + length).ok_or(PatchError)?);
            }
            1 => {
                let offset = number(&mut instructions)?;
                // The copy may run into itself: that repeats a pattern.
                for at in offset..offset + length {
                    let byte = *result.get(begin + at).ok_or(PatchError)?;
                    result.push(byte);
                }
            }
            2 => result.extend_from_slice(take(&mut data, length)?),
            _ => return Err(PatchError),
        }
    }
    if result.len() - begin == target && data.is_empty() { Ok(()) } else { Err(PatchError) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_patterns_and_new_bytes_make_the_target() {
        // "aaaabbbbcccc" becomes "aaaaccccdddddddd": the example of the format's description.
        let difference = [
            &b"SVN\0"[..],
            &[0, 12, 16, 7, 1, 0x04, 0, 0x04, 8, 0x81, 0x47, 8][..],
            &b"d"[..],
        ]
        .concat();
        assert_eq!(patch(b"aaaabbbbcccc", &difference).as_deref(), Ok(&b"aaaaccccdddddddd"[..]));
    }

    #[test]
    fn a_written_difference_makes_the_text_that_its_pieces_say() {
        let mut state = 7u64;
        let mut next = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % limit
        };
        for _ in 0..60 {
            let source: Vec<u8> = (0..next(600_000)).map(|_| next(256) as u8).collect();
            let (mut difference, mut expected, mut at) = (Difference::default(), Vec::new(), 0);
            while at < source.len() {
                let most = [10, 3000, 250_000][next(3)];
                let end = (at + next(most)).min(source.len());
                match next(3) {
                    0 => {
                        let new: Vec<u8> = (0..next(most)).map(|_| next(256) as u8).collect();
                        difference.insert(&new);
                        expected.extend(new);
                    }
                    1 => at = end,
                    _ => {
                        difference.keep(at..end);
                        expected.extend_from_slice(&source[at..end]);
                        at = end;
                    }
                }
            }
            assert!(patch(&source, &difference.finish()).is_ok_and(|text| text == expected));
        }
    }

    #[test]
    fn a_difference_makes_one_text_of_another() {
        let long: Vec<u8> = (0..300_000u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        let changed = [&long[..150_000], b"new", &long[150_007..]].concat();
        let texts = [&b""[..], b"a", b"aa", b"abcabc", b"abcXabc", b"abc", &long, &changed, &long[..WINDOW], &long[1..]];
        for (source, target) in texts.iter().flat_map(|source| texts.iter().map(move |target| (*source, *target))) {
            let difference = diff(source, target);
            assert_eq!(patch(source, &difference).as_deref(), Ok(target), "{} to {} bytes", source.len(), target.len());
        }
        assert!(diff(&long, &changed).len() < 80);
    }

    #[test]
    fn what_does_not_fit_is_refused() {
        for bad in [&b""[..], b"SVN\x01", b"SVN\0\x05\x05\x01\x01\x00\x01", b"SVN\0\x00\x00\x05\x01\x01\x81x", b"SVN\0\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"] {
            assert_eq!(patch(b"abc", bad), Err(PatchError), "{bad:?}");
        }
        assert_eq!(patch(b"abc", b"SVN\0"), Ok(Vec::new()));
    }
}
