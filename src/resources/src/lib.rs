//! The algebra of what a cluster shares out.
//!
//! * [`Resources`]: a compact, always combined collection of [`Resource`]s, built from and turned back into
//!   `proto::mesos::Resource` (upstream: include/mesos/resources.hpp, src/common/resources.cpp).
//! * [`Scalar`], [`Ranges`], [`Set`]: the three kinds of [`Value`] (upstream: src/common/values.cpp).
//! * [`ResourceQuantities`], [`ResourceLimits`]: names with amounts (upstream: src/common/resource_quantities.cpp).
//! * [`validate`], [`parse`]: what clients and command lines may say, and the texts they get when they may not.
//! * [`format`]: the three wire forms of a reserved resource (upstream: src/common/resources_utils.cpp).
//! * [`operation`]: how offer operations convert resources.
//! * [`roles`], [`attributes`], [`json`]; [`id!`]: types for ids.
//!
//! Amounts are kept in thousandths, as upstream computes them: a fourth decimal that a client sends is rounded
//! away when the message becomes [`Resources`]. Nothing here blocks, reads a clock or draws random numbers.

pub mod abridged;
mod attributes;
mod display;
mod encode;
mod entries;
pub mod format;
mod id;
mod indexed;
pub mod json;
mod key;
mod limits;
mod name;
pub mod operation;
mod operation_input;
mod operators;
mod parse;
mod pool;
mod quantities;
mod ranges;
mod resource;
#[allow(clippy::module_inception)]
mod resources;
pub mod roles;
mod scalar;
mod set;
mod store;
pub mod surprises;
pub mod unmounted;
mod validation;
mod value;

#[doc(hidden)]
pub use arcstr::ArcStr;
pub use abridged::Abridged;
pub use attributes::Attributes;
pub use encode::Form;
pub use format::{downgrade_resources, to_endpoint_format, upgrade_resources};
pub use limits::ResourceLimits;
pub use name::Name;
pub use operation_input::{each_resource, validate_and_upgrade};
pub use operation::{
    ResourceConversion, apply_checkpointed_resources, consumed_resources, is_final, needs_checkpointing,
    resource_conversions, resource_provider,
};
pub use pool::{List, Pool};
pub use quantities::ResourceQuantities;
pub use ranges::{Range, Ranges};
pub use resource::Resource;
pub use resources::Resources;
pub use scalar::Scalar;
pub use set::Set;
pub use validation::{validate, validate_gpus, validate_resource};
pub use value::{ParsedValue, Value};
