//! The BPF program of a filter.
//!
//! The C library tries a new system call first, and falls back to an older one only after ENOSYS. An allow list must therefore
//! return ENOSYS for calls that are newer than the list. libseccomp has no rules for ranges, so its program is extended here.

use libc::{
    BPF_ABS, BPF_JA, BPF_JEQ, BPF_JGE, BPF_JGT, BPF_JMP, BPF_LD, BPF_RET, BPF_W, sock_filter,
};
use nix::errno::Errno;

use super::{SeccompError, Verdict};

/// Calls below this are numbered in the order of their introduction. Those of x32, and ARM's private ones, are above.
pub(super) const ORDERED_CALLS: u32 = 1024;
// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;

/// A compiled filter.
pub struct Program(Vec<sock_filter>);

fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k,
    }
}

/// Skips `jt` instructions if the comparison is true, and otherwise `jf`.
fn jump(comparison: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter {
        jt,
        jf,
        ..statement(BPF_JMP | comparison, k)
    }
}

impl Program {
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        let decode = |&[a, b, jt, jf, k @ ..]: &[u8; 8]| sock_filter {
            code: u16::from_ne_bytes([a, b]),
            jt,
            jf,
            k: u32::from_ne_bytes(k),
        };
        Self(bytes.as_chunks().0.iter().map(decode).collect())
    }

    pub(super) fn instruction_count(&self) -> usize {
        self.0.len()
    }

    /// Returns ENOSYS instead of `denial` for calls above the `newest` one of their architecture. Allows no additional call.
    pub(super) fn hide_newer_calls(
        &mut self,
        denial: Verdict,
        newest: impl Iterator<Item = (u32, u32)>,
    ) {
        for (to_end, instruction) in (0..).zip(self.0.iter_mut().rev()) {
            if (u32::from(instruction.code), instruction.k) == (BPF_RET, denial.0) {
                *instruction = jump(BPF_JA, to_end, 0, 0);
            }
        }
        for (architecture, number) in newest {
            self.0.extend([
                statement(BPF_LD | BPF_W | BPF_ABS, ARCHITECTURE),
                jump(BPF_JEQ, architecture, 0, 4),
                statement(BPF_LD | BPF_W | BPF_ABS, NUMBER),
                jump(BPF_JGT, number, 0, 2),
                jump(BPF_JGE, ORDERED_CALLS, 1, 0),
                statement(BPF_RET, Verdict::ENOSYS.0),
            ]);
        }
        self.0.push(statement(BPF_RET, denial.0));
    }

    /// Applies the filter to this thread and its descendants, irreversibly.
    pub fn load(&self) -> Result<(), SeccompError> {
        let failed = |errno: Errno| SeccompError::Load(errno.desc());
        let program = libc::sock_fprog {
            len: u16::try_from(self.0.len()).map_err(|_| failed(Errno::E2BIG))?,
            filter: self.0.as_ptr().cast_mut(),
        };
        let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
        // SAFETY: the kernel only reads `program` and its instructions, which outlive the call.
        let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) };
        Errno::result(result).map(drop).map_err(failed)
    }
}
