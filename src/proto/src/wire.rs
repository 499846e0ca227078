//! Reads the protobuf wire format field by field, without a schema. Never panics on any input.

/// The bytes are not protobuf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// One field's payload.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Payload<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32(u32),
    /// A group, which the schema does not use: skipped.
    Group,
}

/// A cursor over the fields of one message.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

/// Protobuf's own bound on nesting.
pub(crate) const MAX_DEPTH: u32 = 100;

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn varint(&mut self) -> Result<u64, Malformed> {
        let mut value = 0u64;
        for (i, byte) in self.rest.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f).wrapping_shl(7 * i as u32);
            if byte & 0x80 == 0 {
                self.rest = &self.rest[i + 1..];
                return Ok(value);
            }
        }
        Err(Malformed)
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        if count > self.rest.len() {
            return Err(Malformed);
        }
        let (head, rest) = self.rest.split_at(count);
        self.rest = rest;
        Ok(head)
    }

    pub(crate) fn fixed32(&mut self) -> Result<u32, Malformed> {
        let bytes = self.take(4)?;
        bytes.try_into().map(u32::from_le_bytes).map_err(|_| Malformed)
    }

    pub(crate) fn fixed64(&mut self) -> Result<u64, Malformed> {
        let bytes = self.take(8)?;
        bytes.try_into().map(u64::from_le_bytes).map_err(|_| Malformed)
    }

    /// The next field's number and payload, or `None` at the end.
    #[inline(always)]
    pub(crate) fn field(&mut self) -> Result<Option<(u32, Payload<'a>)>, Malformed> {
        // Most fields have a key of one byte, and a length or a value of one byte.
        match *self.rest {
            [] => Ok(None),
            [key @ 8..0x80, length @ ..0x80, ref rest @ ..] if key & 7 == 2 => {
                let (bytes, rest) = rest.split_at_checked(usize::from(length)).ok_or(Malformed)?;
                self.rest = rest;
                Ok(Some((u32::from(key >> 3), Payload::Bytes(bytes))))
            }
            [key @ 8..0x80, value @ ..0x80, ref rest @ ..] if key & 7 == 0 => {
                self.rest = rest;
                Ok(Some((u32::from(key >> 3), Payload::Varint(u64::from(value)))))
            }
            _ => {
                // On a copy, so that the cursor itself can stay in registers.
                let mut copy = Self::new(self.rest);
                let field = copy.any_field();
                self.rest = copy.rest;
                field
            }
        }
    }

    fn any_field(&mut self) -> Result<Option<(u32, Payload<'a>)>, Malformed> {
        let (number, wire_type) = self.key()?;
        Ok(Some((number, self.payload(number, wire_type, 0)?)))
    }

    fn key(&mut self) -> Result<(u32, u8), Malformed> {
        let key = u32::try_from(self.varint()?).map_err(|_| Malformed)?;
        if key >> 3 == 0 {
            return Err(Malformed);
        }
        Ok((key >> 3, (key & 7) as u8))
    }

    fn payload(&mut self, number: u32, wire_type: u8, depth: u32) -> Result<Payload<'a>, Malformed> {
        match wire_type {
            0 => self.varint().map(Payload::Varint),
            1 => self.fixed64().map(Payload::Fixed64),
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| Malformed)?;
                self.take(length).map(Payload::Bytes)
            }
            3 => self.group(number, depth + 1),
            5 => self.fixed32().map(Payload::Fixed32),
            _ => Err(Malformed),
        }
    }

    fn group(&mut self, number: u32, depth: u32) -> Result<Payload<'a>, Malformed> {
        if depth > MAX_DEPTH {
            return Err(Malformed);
        }
        loop {
            let (inner, wire_type) = self.key()?;
            if wire_type == 4 {
                return if inner == number { Ok(Payload::Group) } else { Err(Malformed) };
            }
            self.payload(inner, wire_type, depth)?;
        }
    }
}

#[inline]
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[inline]
pub(crate) fn put_key(out: &mut Vec<u8>, number: u32, wire_type: u8) {
    put_varint(out, u64::from(number) << 3 | u64::from(wire_type));
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    put_key(out, number, 2);
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub(crate) fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::Reader;

    #[test]
    fn short_fields_are_read_as_any_other() {
        for start in 0..=u16::MAX {
            let bytes = [&start.to_be_bytes()[..], &[1; 9]].concat();
            let (mut short, mut any) = (Reader::new(&bytes), Reader::new(&bytes));
            let read = (short.field(), any.any_field());
            assert_eq!(format!("{:?}", read.0), format!("{:?}", read.1));
            assert!(read.0.is_err() || short.rest == any.rest);
        }
    }
}
