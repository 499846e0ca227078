//! A container's input and output: loggers, I/O switchboards, and the clients that attach to them.

pub mod attach;
pub(crate) mod logger;
pub(crate) mod switchboard;
