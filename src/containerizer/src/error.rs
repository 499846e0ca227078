//! Retrying what fails for lack of file descriptors.

use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);
/// Ten minutes.
const ATTEMPTS: u32 = 6000;

/// Repeats `attempt` while no descriptor is free. Blocks.
pub fn with_retries<T>(mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    for _ in 0..ATTEMPTS {
        match attempt() {
            Err(error) if error.contains(nix::errno::Errno::EMFILE.desc()) => {
                std::thread::sleep(PAUSE)
            }
            done => return done,
        }
    }
    attempt()
}
