//! The agent's files: checkpoints, the runtime directory, sandboxes, and who may access them.

pub mod checkpoint;
pub(crate) mod file_tree;
pub(crate) mod origin;
pub mod paths;
pub(crate) mod private;
pub(crate) mod removal;
pub(crate) mod runtime_dir;
pub(crate) mod sandbox;
pub(crate) mod store_dir;
pub mod umask;
