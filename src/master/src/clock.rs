//! The clocks of the core.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use master_core::{Instant, Now, WallTime};

/// Counts from its creation. Copies agree.
#[derive(Clone, Copy, Debug)]
pub struct Clock(std::time::Instant);

impl Default for Clock {
    fn default() -> Self {
        Self(std::time::Instant::now())
    }
}

impl Clock {
    /// The monotonic time.
    pub fn instant(self) -> Instant {
        Instant(0) + self.0.elapsed()
    }

    /// The monotonic time and the time of day.
    pub fn now(self) -> Now {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        Now {
            instant: self.instant(),
            wall: WallTime(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)),
        }
    }

    /// The same instant on the system's clock.
    pub fn to_std(self, instant: Instant) -> std::time::Instant {
        self.0 + Duration::from_nanos(instant.0)
    }
}
