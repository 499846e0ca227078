//! A client of the scheduler HTTP API that stays subscribed.
//!
//! [`subscribe`] finds the leading master. When the connection breaks, heartbeats stop or another master leads, it
//! subscribes again under the same framework id.
//!
//! ```text
//! Disconnected* ─► Subscribed ─► Offers, Update, ... ─► the end: teardown, or an error
//!       ▲                                 │
//!       └─────────────────────────────────┘
//! ```
//!
//! The scheduler's duties: answer every offer, acknowledge every update, and reconcile after [`Event::Subscribed`].
//!
//! The client subscribes again after a closed stream, a lost call or five missed heartbeats. After
//! one missed heartbeat, or if SUBSCRIBE gets no response, it asks the other listed masters for a
//! new leader. It retries a call after a proxy's 408, 421, 425 or 429, and SUBSCRIBE honors
//! `Retry-After`.

mod client;
mod connection;
mod event;
mod masters;
mod subscriber;
mod subscription;
mod succession;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
mod tls;
mod transport;

pub use client::Client;
pub use event::{Event, is_terminal};
pub use proto::mesos::v1 as types;
#[doc(inline)]
pub use proto::offered::take_scalars;
pub use subscriber::{Hooks, Permit, Permitting, Subscriber};
pub use subscription::{Events, subscribe, subscribe_over};
pub use transport::{Connecting, Socket, TlsTransport};

use std::path::PathBuf;

/// The settings of a subscription besides its `FrameworkInfo`.
#[derive(Clone, Default)]
pub struct Options {
    /// For HTTP basic authentication.
    pub credential: Option<types::Credential>,
    /// Encrypts all connections to masters; an `https://` address implies the default. Needs the feature `tls`.
    pub tls: Option<Tls>,
    /// Roles that get no offers at first.
    pub suppressed_roles: Vec<String>,
    /// Which agents are worth offering.
    pub offer_constraints: Option<types::scheduler::OfferConstraints>,
}

/// Files in PEM. The master's certificate and host name are always verified.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// The authorities to trust in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// A certificate chain and its key, for masters that ask for one.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Why a call failed, or a subscription ended for good.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An address, a file or a call is unusable as given.
    #[error("{0}")]
    Invalid(String),
    /// The call may or may not have arrived. Decide anew after the next [`Event::Subscribed`].
    #[error("no connection to the leading master: {0}")]
    Disconnected(String),
    /// The master refused the call, and would again.
    #[error("the master refused the call with status {status}: {message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The body of the response.
        message: String,
    },
    /// The master sent an ERROR event, such as `Framework has been removed`.
    #[error("the master ended the subscription: {0}")]
    Ended(String),
}

fn disconnected(cause: impl ToString) -> Error {
    Error::Disconnected(cause.to_string())
}

#[cfg(not(all(feature = "tls", feature = "zookeeper")))]
fn missing_feature(name: &str) -> Error {
    Error::Invalid(format!(
        "this master needs the feature '{name}': cargo add mesos-sdk --features {name}"
    ))
}
