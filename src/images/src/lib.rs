//! The agent's store of Docker images, in the layout that Apache Mesos uses:
//!
//! ```text
//! <docker_store_dir>/storedImages            the images, and the IDs of their layers
//!                   /layers/<id>/rootfs...   a layer's files, in each `Format`
//!                   /layers/<id>/json        its metadata, if the image has no configuration
//!                   /layers/<digest>         an image's configuration
//!                   /staging                 what is being downloaded or unpacked
//!                   /gc                      what is being deleted
//! ```
//!
//! [`Store::get`] returns a [`Lease`] on an image's layers, and pulls those that are missing. The containerizer makes root file
//! systems of them, and provides threads, queues and programs as a [`Host`].
//!
//! | Work | Shared by | Canceled | Module |
//! |---|---|---|---|
//! | Pull | Launches with the same image name and secret | When no launch waits | `store`, `registry`, `archive` |
//! | Download and verify a layer | Pulls that the guard `image_secrets` allows to | When no pull waits | `downloads` |
//! | Unpack, sync and store a layer | Pulls that have its archive | When no pull has waited for a minute | `install` |
//! | Check a stored layer | Everyone | Never | `layers` |
//!
//! # Invariants
//!
//! * A layer gets its name in `layers` only when it is verified, complete and on disk.
//! * Whoever needs a layer pins it before looking for it. Pruning skips pinned layers.
//! * Apart from writes of `storedImages`, only a single layer's lock is held across file access.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker`.

mod archive;
pub mod challenge;
mod client;
pub mod credentials;
mod decompress;
mod digest;
mod downloads;
mod hdfs;
pub mod host;
mod index;
mod install;
mod layer;
mod layers;
mod manifest;
mod pull;
pub mod reference;
mod registry;
pub mod request;
mod settings;
mod shared;
pub mod signed;
mod staging;
mod store;
mod sync;
#[cfg(test)]
mod tests;
mod unpack;
pub mod whiteout;

pub use credentials::Credentials;
pub use host::Host;
pub use settings::{Format, Settings};
pub use store::{Lease, Store};
