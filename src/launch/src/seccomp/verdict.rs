//! What a filter returns for a system call, and how that reaches the launch helper.
//!
//! The schema has five actions and no error number. Any other verdict is stored as the nearest action, followed by a
//! *refinement*: a rule without names, whose argument is the exact verdict. A refinement before all rules is that of the default
//! action. Helpers of other releases skip a rule without names, so they allow and deny the same calls.

use proto::mesos::seccomp::container_seccomp_profile::Syscall;
use proto::mesos::seccomp::container_seccomp_profile::syscall::{Action, Arg, arg::Operator};

/// A `SECCOMP_RET_*` value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verdict(pub(super) u32);

impl Verdict {
    /// Ends the calling thread.
    pub const KILL_THREAD: Self = Self(libc::SECCOMP_RET_KILL_THREAD);
    /// Ends all threads. Needs Linux 4.14.
    pub const KILL_PROCESS: Self = Self(libc::SECCOMP_RET_KILL_PROCESS);
    /// Allows the call and logs it. Needs Linux 4.14.
    pub const LOG: Self = Self(libc::SECCOMP_RET_LOG);
    pub(super) const ENOSYS: Self = Self(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);

    /// `errno` defaults to EPERM. Returns `None` for an unknown action.
    pub fn new(action: Action, errno: Option<u16>) -> Option<Self> {
        let errno = errno.map_or(libc::EPERM as u32, u32::from);
        match action {
            Action::ActKill => Some(Self::KILL_THREAD),
            Action::ActTrap => Some(Self(libc::SECCOMP_RET_TRAP)),
            Action::ActErrno => Some(Self(libc::SECCOMP_RET_ERRNO | errno)),
            Action::ActTrace => Some(Self(libc::SECCOMP_RET_TRACE | errno)),
            Action::ActAllow => Some(Self(libc::SECCOMP_RET_ALLOW)),
            Action::Unknown => None,
        }
    }

    /// The verdict of an action that is followed by the rule `next`.
    pub(super) fn refined(action: Action, next: Option<&Syscall>) -> Option<Self> {
        let refinement = next.filter(|rule| rule.names.is_empty());
        let exact = refinement.and_then(|rule| u32::try_from(rule.args.first()?.value).ok());
        exact
            .map(Self)
            .filter(|exact| exact.action() == action)
            .or(Self::new(action, None))
    }

    /// The nearest action of the schema.
    pub fn action(self) -> Action {
        match self.0 & libc::SECCOMP_RET_ACTION_FULL {
            libc::SECCOMP_RET_ALLOW | libc::SECCOMP_RET_LOG => Action::ActAllow,
            libc::SECCOMP_RET_TRACE => Action::ActTrace,
            libc::SECCOMP_RET_ERRNO => Action::ActErrno,
            libc::SECCOMP_RET_TRAP => Action::ActTrap,
            _ => Action::ActKill,
        }
    }

    /// `None` if [`Verdict::action`] is exact.
    pub fn refinement(self) -> Option<Syscall> {
        let exact = Arg {
            op: Operator::CmpEq as i32,
            value: self.0.into(),
            ..Arg::default()
        };
        let rule = Syscall {
            action: self.action() as i32,
            args: vec![exact],
            ..Syscall::default()
        };
        (Self::new(self.action(), None) != Some(self)).then_some(rule)
    }

    /// Whether the call is never executed.
    pub fn denies(self) -> bool {
        !matches!(self.action(), Action::ActAllow | Action::ActTrace)
    }
}
