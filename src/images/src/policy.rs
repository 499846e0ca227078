//! The decisions about retries, slots, flushes and expiry. They use no clock and no I/O. docs/reference/limits.md states the numbers.

use std::time::Duration;

use crate::error::Kind;

const MAX_RETRIES: u32 = 5;
/// Fewer, because a misspelled host fails in the same way.
const MAX_LOOKUP_RETRIES: u32 = 3;
/// The first wait if the server names none. It doubles with each retry.
pub const BACKOFF: Duration = Duration::from_millis(500);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(120);

/// How long a pull continues without a launch.
const LINGER: Duration = Duration::from_secs(60);
/// The same if its slot is needed. A framework that relaunches at once keeps its pull.
const LINGER_IF_CONTENDED: Duration = Duration::from_secs(2);
/// A download that is silent for this long may have a dead connection.
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// A flush slows the disk down, so it lets the launch go first.
const FLUSH_DELAY: Duration = Duration::from_secs(1);
const MAX_FLUSH_DELAY: Duration = Duration::from_secs(30);

const LEFTOVER_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// Long enough for a framework that backs off between launches.
const LEFTOVER_LIFETIME_IF_SHORT: Duration = Duration::from_secs(15 * 60);
const MAX_RESERVE: u64 = 4 << 30;
/// With fewer free bytes, a failure is attributed to the disk.
const FULL_BELOW: u64 = 256 << 10;

/// What follows a failed request.
#[derive(Debug, PartialEq, Eq)]
pub enum Retry {
    After(Duration),
    /// Start again at the registry's own URL, because a redirect's signature may have expired. This does not count as a retry.
    Resume,
    Never,
}

/// `has_advanced` means that a download got further than ever before.
pub fn retry(
    failure: Kind,
    retries: u32,
    retry_after: Option<Duration>,
    has_advanced: bool,
) -> Retry {
    match failure {
        Kind::Connection | Kind::Stalled if has_advanced => Retry::Resume,
        _ if retries >= MAX_RETRIES || retry_after > Some(MAX_RETRY_AFTER) => Retry::Never,
        Kind::Lookup if retries >= MAX_LOOKUP_RETRIES => Retry::Never,
        Kind::Lookup | Kind::Connection | Kind::Refused(408 | 429 | 500 | 502..=504) => {
            Retry::After(retry_after.unwrap_or(BACKOFF * 2u32.pow(retries)))
        }
        _ => Retry::Never,
    }
}

/// Whether a request may have failed only because it asked for a range. Proxies refuse that in many ways.
pub fn may_be_range_refusal(failure: Kind) -> bool {
    matches!(failure, Kind::Connection | Kind::Refused(_)) && failure != Kind::Refused(429)
}

/// What a pull is doing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Activity {
    /// It waits for a slot.
    pub is_queued: bool,
    /// The time since its last data, if it has an open request, and therefore a slot.
    pub silence: Option<Duration>,
    pub has_downloads: bool,
}

impl Activity {
    /// Whether the pull continues although its last launch left `abandoned_for` ago.
    pub fn continues(self, abandoned_for: Duration, is_registry_contended: bool) -> bool {
        let competes = self.is_queued || (self.silence.is_some() && is_registry_contended);
        abandoned_for
            < if competes {
                LINGER_IF_CONTENDED
            } else {
                LINGER
            }
    }

    /// Whether a launch takes over this abandoned pull. Otherwise it starts one with new connections.
    pub fn is_worth_adopting(self) -> bool {
        self.silence
            .is_none_or(|silence| self.has_downloads && silence < MAX_SILENCE)
    }
}

/// Whether to flush a layer of this `age`, when nothing has been unpacked for the time `quiet`.
pub fn is_flush_due(age: Duration, quiet: Duration) -> bool {
    quiet >= FLUSH_DELAY || age >= MAX_FLUSH_DELAY
}

/// The room on the store's file system.
#[derive(Debug, Clone, Copy)]
pub struct Space {
    pub total_bytes: u64,
    /// Without what is reserved for root.
    pub available_bytes: u64,
    pub free_bytes: u64,
    pub has_inodes: bool,
}

impl Space {
    pub fn is_full(self) -> bool {
        self.free_bytes < FULL_BELOW || !self.has_inodes
    }

    /// Whether less than the reserve remains after `needed` bytes.
    pub fn is_short(self, needed: u64) -> bool {
        let reserve = MAX_RESERVE.min(self.total_bytes / 10);
        self.is_full() || self.available_bytes.saturating_sub(needed) < reserve
    }
}

/// The age at which the leftovers of a pull are removed, when another needs so many bytes.
pub fn leftover_lifetime(space: Option<Space>, needed: u64) -> Duration {
    match space {
        Some(space) if space.is_full() || space.available_bytes <= needed => Duration::ZERO,
        Some(space) if space.is_short(needed) => LEFTOVER_LIFETIME_IF_SHORT,
        _ => LEFTOVER_LIFETIME,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn retries_end_unless_the_download_advances() {
        assert_eq!(
            retry(Kind::Connection, 4, None, false),
            Retry::After(seconds(8))
        );
        assert_eq!(retry(Kind::Connection, 5, None, false), Retry::Never);
        assert_eq!(retry(Kind::Connection, 5, None, true), Retry::Resume);
        assert_eq!(retry(Kind::Stalled, 0, None, true), Retry::Resume);
        assert_eq!(retry(Kind::Stalled, 0, None, false), Retry::Never);
        assert_eq!(retry(Kind::DiskFull, 0, None, true), Retry::Never);
    }

    #[test]
    fn an_abandoned_pull_ends_early_only_if_it_competes_for_a_slot() {
        let unpacking = Activity::default();
        let downloading = Activity {
            silence: Some(seconds(0)),
            ..unpacking
        };
        let queued = Activity {
            is_queued: true,
            ..unpacking
        };
        assert!(downloading.continues(seconds(59), false));
        assert!(!downloading.continues(seconds(60), false));
        assert!(downloading.continues(seconds(1), true));
        assert!(!downloading.continues(seconds(2), true));
        assert!(!queued.continues(seconds(2), true));
        assert!(unpacking.continues(seconds(59), true));
    }

    #[test]
    fn a_launch_does_not_inherit_a_dead_connection() {
        let adopts = |silence, has_downloads| {
            Activity {
                is_queued: false,
                silence,
                has_downloads,
            }
            .is_worth_adopting()
        };
        assert!(adopts(None, false), "it waits for Retry-After");
        assert!(adopts(Some(seconds(29)), true));
        assert!(!adopts(Some(seconds(30)), true));
        assert!(!adopts(Some(seconds(1)), false));
    }

    #[test]
    fn constant_unpacking_does_not_prevent_a_flush() {
        assert!(!is_flush_due(seconds(29), seconds(0)));
        assert!(is_flush_due(seconds(30), seconds(0)));
    }

    #[test]
    fn leftovers_expire_sooner_when_space_is_short() {
        let lifetime = |percent: u64, has_inodes| {
            leftover_lifetime(
                Some(Space {
                    total_bytes: 100 << 30,
                    available_bytes: percent << 30,
                    free_bytes: percent << 30,
                    has_inodes,
                }),
                1 << 30,
            )
        };
        assert_eq!(lifetime(5, true), seconds(86400));
        assert_eq!(lifetime(4, true), seconds(900));
        assert_eq!(lifetime(1, true), seconds(0));
        assert_eq!(lifetime(50, false), seconds(0));
    }
}
