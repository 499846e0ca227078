//! Decodes the arguments of a C call.

use bytes::Bytes;
use prost::{Message, Name};

/// Why a call was rejected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Null pointer for {0}")]
    Null(&'static str),
    #[error("Size {0} is above the limit of 2147483647")]
    TooLarge(usize),
    #[error("This driver has no method '{0}'")]
    UnknownMethod(String),
    #[error("Argument {0} must be {1}")]
    Invalid(usize, &'static str),
    #[error("Invalid {0}: {1}")]
    Decode(&'static str, #[source] proto::DecodeError),
    #[error("Internal error in libmesos; see standard error")]
    Panic,
}

/// Values with the position of their parameter. The elements of a list share one position.
#[derive(Default)]
pub struct Arguments(Vec<(usize, Bytes)>);

impl Arguments {
    pub fn push(&mut self, position: usize, data: &[u8]) {
        self.0.push((position, Bytes::copy_from_slice(data)));
    }

    fn all(&self, position: usize) -> impl Iterator<Item = Bytes> {
        self.0
            .iter()
            .filter(move |(at, _)| *at == position)
            .map(|(_, data)| data.clone())
    }

    /// Reads an argument that may be absent.
    pub fn optional<T>(
        &self,
        position: usize,
        read: fn(&Self, usize) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        self.all(position)
            .next()
            .map(|_| read(self, position))
            .transpose()
    }

    pub fn bytes(&self, position: usize) -> Result<Bytes, Error> {
        let mut values = self.all(position);
        values
            .next()
            .filter(|_| values.next().is_none())
            .ok_or(Error::Invalid(position, "given exactly once"))
    }

    pub fn text(&self, position: usize) -> Result<String, Error> {
        utf8(position, self.bytes(position)?)
    }

    pub fn texts(&self, position: usize) -> Result<Vec<String>, Error> {
        self.all(position)
            .map(|data| utf8(position, data))
            .collect()
    }

    pub fn number(&self, position: usize) -> Result<u32, Error> {
        self.text(position)?
            .parse()
            .map_err(|_| Error::Invalid(position, "a decimal number"))
    }

    pub fn flag(&self, position: usize, default: bool) -> Result<bool, Error> {
        Ok(self
            .optional(position, Self::number)?
            .map_or(default, |number| number != 0))
    }

    pub fn message<M: Message + Name + Default>(&self, position: usize) -> Result<M, Error> {
        decode(self.bytes(position)?)
    }

    pub fn message_or_default<M: Message + Name + Default>(
        &self,
        position: usize,
    ) -> Result<M, Error> {
        Ok(self.optional(position, Self::message)?.unwrap_or_default())
    }

    pub fn messages<M: Message + Name + Default>(&self, position: usize) -> Result<Vec<M>, Error> {
        self.all(position).map(decode).collect()
    }
}

fn utf8(position: usize, data: Bytes) -> Result<String, Error> {
    String::from_utf8(data.into()).map_err(|_| Error::Invalid(position, "UTF-8 text"))
}

fn decode<M: Message + Name + Default>(data: Bytes) -> Result<M, Error> {
    crate::decoding::decode(data).map_err(|error| Error::Decode(M::NAME, error))
}
