//! The agent's store of Docker images, in the layout of Apache Mesos, with three more entries:
//!
//! ```text
//! <docker_store_dir>/storedImages            the images, and the IDs of their layers
//!                   /layers/<id>/rootfs...   a layer's files, in each `Format`
//!                   /layers/<id>/json        its metadata, if the image has no configuration
//!                   /layers/<digest>         an image's configuration
//!                   /staging                 what is being unpacked
//!                   /gc                      what is being deleted
//!                   /unfinishedLayers        which layers of unfinished pulls are this agent's
//!                   /partial                 downloads of layers
//!                   /unflushed/<boot ID>     as `layers`, for what may not be on disk yet
//! ```
//!
//! [`Store::get`] returns a [`Lease`] on an image's layers, and pulls those that are missing. The containerizer makes root file
//! systems of them, and provides threads, queues and programs as a [`Host`].
//!
//! | Work | Shared by | Canceled | Module |
//! |---|---|---|---|
//! | Pull | Launches with the same image name and secret | A minute after the last launch has left | `jobs`, `registry`, `archive` |
//! | Download and verify a layer | Pulls that the guard `image_secrets` allows to | When no pull waits | `downloads`, `blob`, `partial` |
//! | Unpack and store a layer | Pulls that have its archive | When no pull waits | `install` |
//! | Flush a layer, and move it to `layers` | Nobody waits | Never | `flush` |
//! | Check a stored layer | Everyone | Never | `layers` |
//!
//! `policy` decides on retries, slots and expiry, `owner` on sharing, and `limits` on what a registry may send.
//! The modules are in four folders: `remote` (the client of registries), `pull`, `unpack` and `store`.
//!
//! # Pulls
//!
//! A pull replaces older versions of the same name, whichever secrets they were pulled with. With
//! `cached: false`, the agent sends HEAD for a manifest that it has fetched since its start, and
//! GET only if the digest has changed, because Docker Hub does not count HEAD against its rate
//! limit. The agent sends credentials after the registry has refused a request, and renews a token
//! after a 401 or 403.
//!
//! If a launch is killed or times out, its pull continues, so that a relaunch can take it over.
//! Such a pull stops early if another needs its slot of `--max_concurrent_pulls`. A pull needs no
//! slot while it just unpacks, or while it waits for a retry or for another pull.
//!
//! * If the tag has moved in the registry, the relaunch pulls the new version instead. The agent
//!   does not make that check for an archive, even with `cached: false`.
//! * The relaunch opens new connections if no download has begun, or if the download has stalled.
//! * The launch of a custom executor or of an image volume can outlast its killed tasks, up to
//!   `--executor_registration_timeout`.
//!
//! Pulls of the same layer share one download, unless that download is slow. An interrupted
//! download resumes with a range request. If the registry refuses the range, the agent tries once
//! from the first byte. After a restart, resuming needs a new launch, because the agent stores no
//! credentials.
//!
//! Partial downloads and the layers of unfinished pulls are removed when they expire, at a pruning,
//! or when a pull needs the space. Those that an earlier release left, and all layers of a store
//! that another agent may have used, stay until a pruning.
//!
//! A pull that does not fit on the disk frees its space again, and its error names
//! `--docker_store_dir`. With a path in `--docker_registry`, the next repository is tried after a
//! 400, 401, 403 or 404, and the one in `library` only after a 404. An interrupted copy from HDFS
//! starts again.
//!
//! # Flushing
//!
//! Tasks start while their new layers are still in `unflushed`. After a reboot, such layers are
//! pulled again. After a rollback to Apache Mesos, running tasks keep them, and new tasks pull them
//! again. A launch waits for the disk, and so for other tasks' writes, only if it repairs a stored
//! layer or converts one for another backend.
//!
//! # Checks and repair
//!
//! Extended attributes record each layer's file count and size. If files are missing, the image is
//! pulled again. A layer is checked at these times, whose figures are in docs/reference/limits.md:
//!
//! * At its first use after a restart, and then periodically.
//! * When a task fails or becomes unhealthy soon after its start.
//! * At a launch, if the backend is `copy` or the store is in a temporary directory.
//!
//! If a layer fails its check at every flush, each pull leaves a copy of it, which stays as long as
//! a task uses it.
//!
//! # Invariants
//!
//! * An archive is unpacked only after its whole digest is verified.
//! * A layer gets its name in `layers` only when it is complete and on disk.
//! * Whoever needs a layer pins it before looking for it. Pruning skips pinned layers.
//! * An agent that has seen another in its store removes no layers (`neighbors`).
//! * Apart from writes of `storedImages` and the locks of `neighbors`, only a single layer's lock is held across file access.
//!
//! Upstream: `src/slave/containerizer/mesos/provisioner/docker`.

mod error;
pub mod host;
mod policy;
mod pull;
pub mod reference;
mod registry;
mod remote;
mod settings;
mod shared;
mod store;
#[cfg(test)]
mod tests;
mod unpack;

pub use host::Host;
pub use pull::progress::Observer;
pub use remote::credentials::Credentials;
pub use remote::{challenge, credentials, request, signed};
pub use settings::{Format, Needs, Settings};
pub use store::Store;
pub use store::lease::Lease;
pub use unpack::{rewrite, whiteout};
