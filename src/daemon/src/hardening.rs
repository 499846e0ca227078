//! The guards of both daemons, and their warnings of what is left open.

use std::fmt::Display;

use guards::Guard;
use libprocess::Node;
use libprocess::http::{Request, Response, StatusCode};
use validation::secrets::Secrets;

/// Refuses names that no guard has.
pub fn known_guards(names: &Option<String>) -> Result<(), String> {
    guards::parse(names.as_deref().unwrap_or_default()).map(drop)
}

/// Switches off the guards that the flag names, says so, and starts the others. The names have passed [`known_guards`].
pub fn disable_guards(names: Option<&str>) {
    for guard in guards::parse(names.unwrap_or_default()).unwrap_or_default() {
        tracing::warn!(
            "The guard '{}' is switched off by --disabled_guards",
            guard.name()
        );
        guard.disable();
    }
    guards::leave_no_core_file();
}

/// What the guard `hidden_secrets` asks for.
pub fn secrets() -> Secrets {
    if Guard::HiddenSecrets.is_on() {
        Secrets::Hidden
    } else {
        Secrets::Shown
    }
}

/// The response to GET_METRICS from a principal that may not read the endpoint.
pub fn metrics_refusal() -> Response {
    let cause = "'get_endpoints' in --acls does not allow '/metrics/snapshot'";
    Response::text(StatusCode::FORBIDDEN, Guard::MetricsAcl.refusal(cause))
}

/// Refuses an operator call from a page of another origin, unless the call only reads.
pub fn origin_refusal(request: &Request, call: &str) -> Option<Response> {
    const READS: [&str; 4] = [
        "SUBSCRIBE",
        "LIST_FILES",
        "READ_FILE",
        "ATTACH_CONTAINER_OUTPUT",
    ];
    let reads = call.starts_with("GET_") || call.starts_with("WAIT_") || READS.contains(&call);
    request.foreign_origin_refusal().filter(|_| !reads)
}

/// Whether a message is dropped because it speaks for another than its sender.
pub fn refuses_sender(from: &impl Display, impersonated: Option<String>) -> bool {
    let Some(whom) = impersonated.filter(|_| Guard::MessageSenders.is_on()) else {
        return false;
    };
    tracing::warn!(
        "{}",
        Guard::MessageSenders.refusal(format_args!(
            "Ignoring a message from {from}, which is not {whom}"
        ))
    );
    true
}

/// Whether a flag is set, what anybody can do without it, and its name.
pub type Access = (bool, &'static str, &'static str);

/// Says what anybody can do, if the daemon listens beyond loopback.
pub fn warn_of_open_access(node: &Node, accesses: &[Access]) {
    let address = node.listening();
    if address.ip().is_loopback() {
        return;
    }
    let open: Vec<String> = accesses
        .iter()
        .filter(|(set, ..)| !set)
        .map(|(_, what, flag)| format!("{what} (--{flag})"))
        .collect();
    if !open.is_empty() {
        tracing::warn!(
            "Anybody who reaches {address} can, unauthenticated: {}. Set these flags to prevent it",
            open.join("; ")
        );
    }
    if !node.config().require_peer_address_ip_match {
        tracing::warn!(
            "Messages can be forged in the name of a peer until it has sent from the address it announces; if all peers do, set \
             LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH=true. An agent with --require_verified_master is safe from forged master messages, \
             also behind NAT. Only TLS client certificates tell programs of one host apart"
        );
    }
}
