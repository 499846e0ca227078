//! A master on a virtual clock, with an in-memory registrar, driven by one-line commands. The trace of
//! effects is text: see `scripts/*.txt`.

#![allow(dead_code)] // Each test binary uses a part.

pub mod build;
pub mod harness;
mod hooks;
pub mod render;
mod words;

pub use words::Words;
