//! What readers see of the master, built from snapshots ([`master_core::State`]) away from the loop that
//! moves messages (upstream: src/master/readonly_handler.cpp, src/master/http.cpp).
//!
//! * [`endpoints`]: the flat endpoints (`/state`, `/slaves`, ...), whose shapes tools rely on.
//! * [`operator`]: the reads of the v1 operator API, as JSON or protobuf.
//! * [`entities`]: one framework, agent or task, as the endpoints print it.
//! * [`model`]: the same as messages of the operator API.
//! * [`answer`]: how the operator API's answers are written in either media type.
//! * [`maintenance`]: the maintenance schedule and quota.
//! * [`viewer`]: what of it one reader may see.
//! * [`scope`]: what of it one reader asks for.
//! * [`brief`]: which fields of it one reader asks for.
//! * [`building`]: where they are built.
//! * [`cache`]: what is kept of one for the next.
//! * [`lists`]: how long lists are cached.
//! * [`readings`]: how what was read from a task is cached.
//! * [`targets`]: the tasks that Prometheus should scrape, which [`labeled`] finds.
//! * [`page`]: a body that shares cached text.

pub mod answer;
pub mod brief;
pub mod building;
pub mod cache;
pub mod endpoints;
pub mod entities;
pub mod labeled;
pub mod lists;
pub mod maintenance;
pub mod model;
pub mod offer_constraints;
pub mod operator;
pub mod page;
pub mod readings;
pub mod roles;
pub mod scope;
pub mod summary;
pub mod targets;
pub mod tasks;
pub mod viewer;
