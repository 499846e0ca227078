//! The messages with which a new agent or driver introduces itself to a master.
//!
//! The master may still have a link to an earlier process at that address. It would answer on that
//! link, and take the link's break for the exit of the new process. The first such message of a
//! session therefore waits for [`Link::verify_peer`](super::Link::verify_peer).
//!
//! A predecessor that runs Mesos in Rust is then disconnected before the new process is registered.
//! If the check fails twice, the master handles the registration anyway, and a later break of the
//! old link disconnects the new process.

use proto::Fields;
use proto::numbers::mesos::scheduler::call;

/// Whether the sender asks to authenticate, register or subscribe.
pub fn is_registration(name: &str, body: &[u8]) -> bool {
    match name.strip_prefix("mesos.internal.").unwrap_or(name) {
        "AuthenticateMessage"
        | "RegisterSlaveMessage"
        | "ReregisterSlaveMessage"
        | "RegisterFrameworkMessage"
        | "ReregisterFrameworkMessage" => true,
        "mesos.scheduler.Call" => Fields::new(body).bytes(call::SUBSCRIBE).is_some(),
        _ => false,
    }
}
