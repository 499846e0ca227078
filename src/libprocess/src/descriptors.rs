//! How many files and connections this program may have open at once, and how many the programs may that it starts.
//!
//! A daemon needs more than the usual soft limit, and takes all that the hard limit allows. What it starts gets the soft
//! limit that the daemon itself was given: programs size tables by it, or know no larger descriptors than 1,023.

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The largest soft limit that is asked for: some hard limits are no limits.
const ENOUGH: u64 = 1 << 20;

/// How long to wait before the next attempt when there is no descriptor left.
const PAUSE: Duration = Duration::from_millis(100);

/// How long to stay silent about a lack that was logged.
const SILENCE: Duration = Duration::from_secs(60);

/// The soft limit with which this program was started, once it has another one.
static GIVEN: OnceLock<u64> = OnceLock::new();

/// Raises the soft limit to the hard one, within reason. Gives the limit before and the one that holds now.
pub fn raise() -> io::Result<(u64, u64)> {
    let (given, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let wanted = hard.min(ENOUGH).max(given);
    if wanted != given {
        let _ = GIVEN.set(given);
        setrlimit(Resource::RLIMIT_NOFILE, wanted, hard)?;
    }
    Ok((given, wanted))
}

/// Gives the calling process the soft limit that this program was started with. For new processes that are not yet
/// programs of their own: makes system calls, and nothing else.
pub fn restore() -> io::Result<()> {
    let Some(given) = GIVEN.get() else {
        return Ok(());
    };
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(
        Resource::RLIMIT_NOFILE,
        (*given).min(hard),
        hard,
    )?)
}

/// Lets a command start with the soft limit that this program was started with.
pub fn as_given(command: &mut Command) -> &mut Command {
    if GIVEN.get().is_some() {
        // SAFETY: `restore` makes system calls alone.
        unsafe { command.pre_exec(restore) };
    }
    command
}

/// How many connections may stay open for their last calls after their clients have closed them.
pub(crate) fn for_closed_clients() -> usize {
    (limit() / 4).min(1024) as usize
}

fn limit() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft)
}

/// Whether connections should make room, judged by a new descriptor: that is always the lowest free one.
pub(crate) fn run_short(newest: BorrowedFd<'_>) -> bool {
    let limit = limit();
    u64::from(newest.as_raw_fd().unsigned_abs()) + (limit / 3).min(2048) > limit
}

/// Refuses new work that would take the last descriptors, which the work in progress needs.
pub fn check_room() -> Result<(), String> {
    let limit = limit();
    // The size is their number since Linux 6.2, and zero before.
    let open = std::fs::File::open("/proc/self/fd").and_then(|list| {
        let lowest = u64::from(list.as_raw_fd().unsigned_abs());
        Ok(list.metadata()?.len().max(lowest))
    });
    let open = open.unwrap_or_else(|error| if is_lack(&error) { limit } else { 0 });
    if open + (limit / 6).min(1024) > limit {
        return Err(format!(
            "Too many open files: {open} of {limit} are in use; raise the hard limit"
        ));
    }
    Ok(())
}

/// Whether something failed because this program, or the machine, has no descriptor left.
pub fn is_lack(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error().map(Errno::from_raw),
        Some(Errno::EMFILE | Errno::ENFILE)
    )
}

/// Attempts to accept a connection that fail, again and again while there is no descriptor left.
#[derive(Default)]
pub(crate) struct Refusals {
    logged: Option<Instant>,
}

impl Refusals {
    /// Waits before the next attempt. Logs the first failure, and then one a minute.
    pub(crate) async fn pause(&mut self, error: &io::Error) {
        if self.logged.is_none_or(|at| at.elapsed() >= SILENCE) {
            self.logged = Some(Instant::now());
            let more = if is_lack(error) {
                "; connections wait until others are closed"
            } else {
                ""
            };
            tracing::warn!("failed to accept a connection: {error}{more}");
        }
        tokio::time::sleep(PAUSE).await;
    }
}
