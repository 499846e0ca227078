//! HTTP: what a handler of a process gets and gives, routing below a process, the server and a client.
//!
//! Upstream: `3rdparty/libprocess/include/process/http.hpp`.

mod accept;
pub mod authentication;
mod browser;
pub mod client;
mod local;
pub mod observe;
mod parts;
pub mod passwords;
mod query;
mod request;
mod response;
mod router;
mod send;
pub(crate) mod serve;
mod socket;
mod spelling;
mod turns;
mod upload;

pub use accept::{accepts_encoding, accepts_media_type};
pub use parts::{Part, Parts};
pub use query::{DecodeError, Query, percent_decode, percent_encode};
pub use request::{BodyError, BodyReader, Request};
pub use response::{Body, BodyReceiver, BodySender, Closed, Response};
pub use router::{BuiltIn, Endpoint, EndpointHelp, EndpointOptions, HttpHandler, ResponseFuture, Router};
pub use turns::{Turn, Turns};
pub use upload::LARGEST_REQUEST;

pub use ::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
