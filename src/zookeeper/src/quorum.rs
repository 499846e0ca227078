//! The quorum that the latest leader recorded, as the data of the node `<path>/log_replicas`.
//!
//! Apache Mesos creates that node without data and reads only its children. A new child would
//! instead be seen by every client that lists the candidates or the replicas.

use std::time::Duration;

use crate::client::{Client, Error};
use crate::session::{Refusal, connect, refusal};
use crate::url::Url;

const PREFIX: &str = "quorum=";

/// What the node holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    Nothing,
    Quorum(usize),
    /// Another program's data, which is neither obeyed nor overwritten.
    Unknown,
}

impl Content {
    fn parse(data: &[u8]) -> Self {
        let text = String::from_utf8_lossy(data);
        let text = text.trim();
        if text.is_empty() {
            return Self::Nothing;
        }

        let quorum = text.strip_prefix(PREFIX).and_then(|n| n.parse().ok());
        quorum.map_or(Self::Unknown, Self::Quorum)
    }

    fn quorum(self) -> Option<usize> {
        match self {
            Self::Quorum(quorum) => Some(quorum),
            Self::Nothing | Self::Unknown => None,
        }
    }
}

/// The record of one cluster. It has its own session, which starts with the first request.
pub struct QuorumRecord {
    url: Url,
    session_timeout: Duration,
    client: Option<Client>,
}

impl QuorumRecord {
    /// The record of the masters that elect their leader at `election`.
    pub fn new(election: &Url, session_timeout: Duration) -> Self {
        Self {
            url: election.below(crate::replicas::NODE),
            session_timeout,
            client: None,
        }
    }

    /// The node that holds the record.
    pub fn path(&self) -> &str {
        self.url.node()
    }

    /// The recorded quorum, if there is one.
    pub async fn read(&mut self) -> Result<Option<usize>, Refusal> {
        let client = self.client().await?;
        let (content, _) = self.fetch(&client).await?;
        Ok(content.quorum())
    }

    /// Records a quorum. A quorum of 1 restricts nobody, so it is stored as no record.
    pub async fn write(&mut self, quorum: usize) -> Result<(), Refusal> {
        let client = self.client().await?;
        let (content, version) = self.fetch(&client).await?;
        let what = format!("Failed to set '{}' in ZooKeeper", self.path());

        let data = match content {
            Content::Quorum(recorded) if recorded == quorum => return Ok(()),
            Content::Nothing | Content::Unknown if quorum <= 1 => return Ok(()),
            Content::Unknown => {
                return Err(Refusal::Final(format!("{what}: it holds unknown data")));
            }
            _ if quorum <= 1 => String::new(),
            _ => format!("{PREFIX}{quorum}"),
        };

        match client.set(self.path(), data.as_bytes(), version).await {
            Err(error @ Error::BadVersion) => Err(Refusal::Passing(format!("{what}: {error}"))),
            result => result.map_err(|error| refusal(what, &error)),
        }
    }

    /// Removes the record, and leaves the node and its children as they are.
    pub async fn clear(&mut self) -> Result<(), Refusal> {
        self.write(1).await
    }

    async fn client(&mut self) -> Result<Client, Refusal> {
        let client = match self.client.take() {
            Some(client) if !client.is_over() => client,
            _ => connect(&self.url, self.session_timeout).await?.0,
        };
        Ok(self.client.insert(client).clone())
    }

    /// The content and the version of the node.
    async fn fetch(&self, client: &Client) -> Result<(Content, i32), Refusal> {
        match client.get(self.path()).await {
            Ok((data, stat)) => Ok((Content::parse(&data), stat.version)),
            Err(Error::NoNode) => Ok((Content::Nothing, 0)),
            Err(error) => {
                let what = format!("Failed to get '{}' in ZooKeeper", self.path());
                Err(refusal(what, &error))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_form_is_a_record() {
        assert_eq!(Content::parse(b"quorum=2"), Content::Quorum(2));
        assert_eq!(Content::parse(b"quorum=3\r\n"), Content::Quorum(3));
        assert_eq!(Content::parse(b""), Content::Nothing);

        let huge = b"quorum=99999999999999999999999";
        for data in [
            &b"2"[..],
            b"quorum=",
            b"quorum=-2",
            b"10.0.0.1",
            b"\xff",
            huge,
        ] {
            assert_eq!(Content::parse(data), Content::Unknown);
        }
    }

    #[test]
    fn no_damaged_byte_makes_a_record_of_anything_but_digits() {
        for index in 0..8 {
            for byte in 0..=u8::MAX {
                let mut data = *b"quorum=2";
                data[index] = byte;

                let is_record = data.starts_with(b"quorum=") && data[7].is_ascii_digit();
                assert_eq!(Content::parse(&data).quorum().is_some(), is_record);
            }
        }
    }
}
