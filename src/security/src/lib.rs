//! Who peers are: credentials in files, SASL's CRAM-MD5 in messages between an agent or a scheduler driver and the master,
//! and the tokens with which executors tell agents who they are.
//!
//! ```text
//! client (crammd5-authenticatee(N))            master, then its session (crammd5-authenticator-session(N))
//! AuthenticateMessage -->                      to the master
//!                     <-- Mechanisms           from the session
//! Start(CRAM-MD5)     -->
//!                     <-- Step(challenge)
//! Step(response)      -->
//!                     <-- Completed | Failed | Error
//! ```
//!
//! Each side links to the other before its first message, so the exchange and the registration that follows use one connection in
//! each direction.
//!
//! Does not answer for HTTP basic (`libprocess::http::authentication`) or for what a principal may do.
//!
//! Upstream: `src/authentication`, `src/credentials/credentials.hpp`, 3rdparty/libprocess/src/jwt.cpp.

mod authenticatee;
mod authenticator;
mod bearer;
mod combined;
mod credentials;
mod digest;
pub mod jwt;
mod sessions;
mod timeout;

pub use authenticatee::{AuthenticationError, authenticate};
pub use authenticator::Authenticator;
pub use bearer::BearerAuthenticator;
pub use combined::CombinedAuthenticator;
pub use credentials::{CredentialsError, principals_without_secret, read_credential, read_credentials};

/// The one mechanism.
const MECHANISM: &str = "CRAM-MD5";
