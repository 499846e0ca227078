//! Operations that change what resources are: reservations, persistent volumes, disks of resource providers.
//!
//! Such an operation counts at once in the master's books and in the allocator's (but for disks that are made or
//! destroyed, see [`hold`]); the agent then writes it down and reports. What the agent could not do it reports too,
//! together with the resources that it really has.
//!
//! Upstream: src/master/master.cpp `_accept`, `_apply`, `updateOperationStatus`, `acknowledgeOperationStatus`.

mod absent;
mod acknowledge;
mod convert;
mod end;
pub(crate) mod hold;
mod perform;
mod reconcile;
mod status;
