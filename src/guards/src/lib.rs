//! What keeps a task from being more than its user.
//!
//! Answers for: the guards that `--disabled_guards` switches off ([`Guard`]), and the one way in which a privileged
//! program touches what lies beneath a directory that a task or an image can shape ([`Held`]). It also keeps a
//! sandbox that hangs from blocking an executor ([`sandbox_writer`]).
//!
//! Does not answer for: authentication (crate `security`) and access control lists (crate `authorizer`).
//!
//! To add a guard: a line in the table of `switches.rs`, [`Guard::is_on`] where it acts, [`Guard::refusal`] for the message,
//! and a row in docs/operate/security.md.

mod beneath;
mod core_files;
pub mod sandbox_writer;
mod switches;

pub use beneath::{Held, is_refusal, within};
pub use core_files::leave_no_core_file;
pub use switches::{Guard, VARIABLE, disabled, inherit, parse};
