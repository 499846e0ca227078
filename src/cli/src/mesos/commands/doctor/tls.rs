//! Tells a master that TLS keeps doctor from examining apart from one that does not answer.

use outcomes::runbooks;

use crate::mesos::Failure;
use crate::mesos::client::Server;

/// If TLS caused the failure, returns one that says so, and that does not count as unreachable.
pub(super) async fn with_cause(master: &Server, failure: Failure) -> Failure {
    // A dying master, or a proxy without one, also closes connections. A handshake proves TLS.
    // An HTTP status, such as a proxy's 502, proves that TLS works.
    let was_closed = failure.is_transient() && failure.refusal.is_none();
    let cause = if failure.is_tls_refusal() {
        failure.to_string()
    } else if !was_closed || !master.speaks_tls().await {
        return failure;
    } else if master.access.tls.is_none() {
        format!("{master} requires TLS: use --ca, and --cert and --key if it verifies clients")
    } else {
        // A master sends no alert if it refuses the name in a client's certificate.
        format!(
            "{master} closes the connection after the TLS handshake: check --cert and --key, or \
             the masters behind it if it is a proxy"
        )
    };

    let has_expired = cause.contains("expired");
    let failure = Failure::new(cause).and("Doctor could not examine this master");
    if has_expired {
        let runbook = runbooks::path("certificate_expiring");
        return failure.and(&format!("To renew a certificate, see {runbook}"));
    }
    failure
}
