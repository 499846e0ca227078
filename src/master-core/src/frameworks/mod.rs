//! The life of a framework: subscription, disconnection, failover, removal.

mod disconnect;
mod failover;
mod heartbeat;
mod message;
mod principals;
mod recover;
mod remove;
mod revoke;
mod roles;
mod subscribe;
mod subscribe_http;
mod subscribe_pid;
mod trouble;
mod update;

pub(crate) use heartbeat::heartbeat;
pub(crate) use message::FrameworkMessage;
pub(crate) use subscribe::{Subscription, pid_text, update_message};
