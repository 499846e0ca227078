//! Whether a peer's uptime shows that it is a successor.
//!
//! If only pings, acknowledgements and rescinded offers were unconfirmed, the sender keeps its old
//! socket to an Apache peer until the peer answers on it or registers again. A rebooted machine
//! resets that socket within two minutes, but so can a NAT gateway or a firewall. After a reset,
//! the sender therefore reads the peer's uptime from `/metrics/snapshot`, without credentials.

use std::time::Duration;

/// Whether a process with this uptime has started within the last `waited`.
pub(super) fn started_within(uptime: Duration, waited: Duration) -> bool {
    // The two clocks may run at slightly different rates.
    uptime < waited - waited / 1000
}

/// The same for a peer without a greeting, from its response to `/metrics/snapshot`.
/// False if that has no uptime, because a broken link ends tasks.
pub(crate) fn metrics_show_successor(response: &[u8], waited: Duration) -> bool {
    uptime_in(response).is_some_and(|uptime| started_within(uptime, waited))
}

/// Whether the peer refuses to tell its uptime. A reset then breaks the link, as in Apache Mesos,
/// or the tasks of every rebooted machine in such a cluster would seem to run on.
pub(crate) fn metrics_are_locked(response: &[u8]) -> bool {
    let status = response.split(u8::is_ascii_whitespace).nth(1);
    response.starts_with(b"HTTP/") && matches!(status, Some(b"401" | b"403"))
}

fn uptime_in(response: &[u8]) -> Option<Duration> {
    let text = String::from_utf8_lossy(response).replace("\\/", "/");
    let keys = ["\"slave/uptime_secs\":", "\"master/uptime_secs\":"];
    let (_, rest) = keys.into_iter().find_map(|key| text.split_once(key))?;
    let (number, _) = rest.split_once([',', '}'])?;
    Duration::try_from_secs_f64(number.trim().parse().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITED: Duration = Duration::from_secs(40);

    #[test]
    fn only_a_short_uptime_shows_a_successor() {
        for (response, expected) in [
            (r#"{"slave/uptime_secs":12.5}"#, true),
            (r#"{"a":1,"master\/uptime_secs": 3,"b":99}"#, true),
            (r#"{"slave/uptime_secs":39.99}"#, false),
            (r#"{"slave/uptime_secs":-5}"#, false),
            (r#"{"slave/uptime_secs":1e999}"#, false),
            (r#"{"scheduler/event_queue_messages":0}"#, false),
            ("HTTP/1.1 401 Unauthorized\r\n\r\n", false),
        ] {
            assert_eq!(
                metrics_show_successor(response.as_bytes(), WAITED),
                expected,
                "{response}"
            );
        }
    }

    #[test]
    fn only_the_statuses_401_and_403_show_locked_metrics() {
        assert!(metrics_are_locked(b"HTTP/1.1 401 Unauthorized\r\n"));
        assert!(metrics_are_locked(b"HTTP/1.0 403\r\n"));
        for other in ["", "HTTP/1.1 404 x", "HTTP/1.1 200 OK\r\n\r\n 401", "x 401"] {
            assert!(!metrics_are_locked(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn a_truncated_or_damaged_response_shows_no_successor() {
        let response = br#"{"slave/uptime_secs":1234.5,"b":1}"#;
        for length in 0..response.len() {
            assert!(!metrics_show_successor(&response[..length], WAITED));
            let mut damaged = *response;
            damaged[length] = 0xff;
            assert!(!metrics_show_successor(&damaged, WAITED));
        }
    }
}
