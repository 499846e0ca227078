//! `libmesos.so`: the native methods of the Java classes `org.apache.mesos.*`, for frameworks on the JVM.
//!
//! One module per Java class; its functions bear the names that the JVM looks for. They share:
//!
//! * [`native`]: how a native method begins and ends. Errors and panics become Java exceptions.
//! * [`message`]: protobuf messages, which cross as bytes. No protobuf class is named, so jars that carry
//!   protobuf under another name work.
//! * [`callback`]: calls from here to Java.
//! * [`handles`]: what a Java object keeps here, behind a `long`.
//! * [`process`]: the libprocess of this JVM.
//! * [`waiting`]: how Java threads wait for what runs there.
//!
//! [`c_api`] is the C interface, used by the C++ headers in `include/` and the Python package in `python/`.
//!
//! Does not answer for: what drivers do (crates `scheduler`, `executor`); the C++ symbols of upstream's library.
//!
//! Upstream: `src/java/jni`.

#![allow(non_snake_case)]

pub mod callback;
pub mod handles;
pub mod message;
pub mod native;
mod c_api;
mod decoding;
mod driver;
mod executor_driver;
mod log;
mod log_lines;
mod native_library;
mod process;
mod roles;
mod scheduler_driver;
mod state;
mod v1_scheduler;
mod waiting;
