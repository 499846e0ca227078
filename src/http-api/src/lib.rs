//! What the v1 HTTP APIs have in common: media types and how they are agreed on, calls read from bodies, and
//! RecordIO streams. The master's and the agent's shells use it.
//!
//! Answers for the texts and status codes of refused requests up to a well-formed call. Does not answer for
//! what a call means, for connections, or for redirects.
//!
//! Upstream: `src/common/http.{hpp,cpp}`, the first half of `Http::api`, `Http::scheduler`, `Http::executor` in
//! `src/{master,slave}/http.cpp`, `3rdparty/stout/include/stout/recordio.hpp`.

mod body;
mod call;
mod content_type;
pub mod negotiate;
pub mod parts;
mod rejection;
pub mod streaming;

pub use body::parse_value;
pub use call::{check_call, deserialize, parse_answer, parse_call, serialize};
pub use content_type::ContentType;
pub use negotiate::negotiate;
pub use proto::recordio;
pub use rejection::Rejection;
