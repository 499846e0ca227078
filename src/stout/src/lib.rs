//! Values as Mesos spells them, and the engine behind every command line flag.
//!
//! Answers for: [`Duration`], [`Bytes`], [`Version`], [`RateLimit`], number parsing with upstream's
//! error texts, [`flags`], input that people write ([`text`], [`names`], [`secrets`]) and the [`room`] that input takes. Everything is pure: the
//! environment, the arguments and the file reader are handed in by the program.
//!
//! Does not answer for: resources and attributes (crate `resources`), JSON and its protobuf mapping
//! (crate `proto`), logging itself (the programs).
//!
//! Upstream: `3rdparty/stout`.

pub mod bytes;
pub mod duration;
pub mod downloads;
pub mod flags;
pub mod mesos_run;
pub mod names;
pub mod rate_limit;
mod release;
pub mod room;
pub mod secrets;
pub mod spans;
pub mod strings;
pub mod text;
pub mod version;

pub use bytes::Bytes;
pub use duration::Duration;
pub use proto::number;
pub use rate_limit::RateLimit;
pub use release::Release;
pub use version::{MESOS_VERSION, Version};

/// The text of an operating system error as C's `strerror` gives it, without Rust's `(os error N)`.
pub fn strerror(error: &std::io::Error) -> String {
    let text = error.to_string();
    match text.rfind(" (os error ") {
        Some(end) => text.get(..end).unwrap_or(&text).to_owned(),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn strerror_has_no_error_number() {
        let error = std::io::Error::from_raw_os_error(2);
        assert_eq!(super::strerror(&error), "No such file or directory");
    }
}
