//! Device rules as an eBPF program, which is how version 2 guards devices. It lives as long as its cgroup.
//!
//! Kernel: `Documentation/bpf/standardization/instruction-set.rst`, `struct bpf_cgroup_dev_ctx` in `linux/bpf.h`.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::sched::{CloneFlags, clone};
use nix::sys::resource::{RLIM_INFINITY, Resource, setrlimit};
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::sys::wait::waitpid;

use super::devices::{Kind, Rule};

const PROG_LOAD: libc::c_int = 5;
const PROG_ATTACH: libc::c_int = 8;
const PROG_TYPE_CGROUP_DEVICE: u32 = 15;
pub(super) const ATTACH_CGROUP_DEVICE: u32 = 6;
/// Programs of cgroups below can only restrict further.
const ALLOW_MULTI: u32 = 2;

const LOAD_WORD: u8 = 0x61;
const MOVE: u8 = 0xb7;
const JUMP_IF_ANY_BIT: u8 = 0x45;
const JUMP_IF_UNEQUAL: u8 = 0x55;
const EXIT: u8 = 0x95;

// Registers.
const VERDICT: u8 = 0;
const CONTEXT: u8 = 1;
const FIELD: u8 = 2;

// Offsets in the context.
const REQUEST: i16 = 0;
const MAJOR: i16 = 4;
const MINOR: i16 = 8;

// Bits of the request.
const BLOCK: i32 = 1;
const CHARACTER: i32 = 2;
const MKNOD: i32 = 1 << 16;
const READ: i32 = 2 << 16;
const WRITE: i32 = 4 << 16;

#[repr(C)]
struct Instruction {
    code: u8,
    registers: u8,
    offset: i16,
    immediate: i32,
}

#[repr(C)]
struct Load {
    kind: u32,
    length: u32,
    instructions: u64,
    license: u64,
}

#[repr(C)]
struct Attach {
    cgroup: i32,
    program: i32,
    kind: u32,
    flags: u32,
}

fn instruction(code: u8, target: u8, source: u8, offset: i16, immediate: i32) -> Instruction {
    let registers = if cfg!(target_endian = "little") {
        (source << 4) | target
    } else {
        (target << 4) | source
    };
    Instruction {
        code,
        registers,
        offset,
        immediate,
    }
}

fn verdict(allowed: bool) -> [Instruction; 2] {
    [
        instruction(MOVE, VERDICT, 0, 0, allowed.into()),
        instruction(EXIT, 0, 0, 0, 0),
    ]
}

/// Gives the verdict for what the rule covers, and jumps past its own end otherwise.
fn compile(rule: &Rule, allowed: bool) -> Vec<Instruction> {
    let bits = [
        (BLOCK, rule.kind != Kind::Char),
        (CHARACTER, rule.kind != Kind::Block),
        (MKNOD, rule.access.mknod),
        (READ, rule.access.read),
        (WRITE, rule.access.write),
    ];
    let uncovered = bits
        .iter()
        .filter(|(_, covered)| !covered)
        .map(|(bit, _)| bit)
        .sum();
    let number =
        |number: Option<u64>| number.map(|number| i32::try_from(number).unwrap_or(i32::MAX));
    let checks = [
        (REQUEST, JUMP_IF_ANY_BIT, Some(uncovered)),
        (MAJOR, JUMP_IF_UNEQUAL, number(rule.major)),
        (MINOR, JUMP_IF_UNEQUAL, number(rule.minor)),
    ];
    // From the end, so that each jump knows how far it goes.
    let mut code = Vec::from(verdict(allowed));
    for (field, jump, value) in checks {
        let Some(value) = value else { continue };
        code.insert(0, instruction(jump, FIELD, 0, code.len() as i16, value));
        code.insert(0, instruction(LOAD_WORD, FIELD, CONTEXT, field, 0));
    }
    code
}

/// Before Linux 5.11, the programs of all of root's processes count against the caller's `RLIMIT_MEMLOCK`, and systemd's
/// default allows about a dozen. If `load` is refused, a child without that limit repeats it: tasks would inherit the agent's.
///
/// # Safety
///
/// `load` must only make system calls. The child shares this process's memory and descriptors.
unsafe fn with_locked_memory(
    load: impl Fn() -> nix::Result<libc::c_long>,
) -> nix::Result<libc::c_long> {
    let loaded = Cell::new(load());
    if loaded.get() != Err(Errno::EPERM) {
        return loaded.get();
    }
    let again = || {
        loaded.set(
            setrlimit(Resource::RLIMIT_MEMLOCK, RLIM_INFINITY, RLIM_INFINITY).and_then(|()| load()),
        );
        0
    };
    let flags = CloneFlags::CLONE_VFORK | CloneFlags::CLONE_VM | CloneFlags::CLONE_FILES;
    // No signal handler may run in the child.
    let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    // SAFETY: the child has its own stack, and this thread waits until it has exited.
    let child = unsafe {
        clone(
            Box::new(again),
            &mut vec![0; 64 * 1024],
            flags,
            Some(libc::SIGCHLD),
        )
    };
    let _ = child.and_then(|child| waitpid(child, None));
    mask.thread_set_mask()?;
    loaded.get()
}

/// Loads a filter that allows or denies what the rules cover, and does the opposite for all other devices.
pub fn load(rules: &[Rule], allowed: bool) -> io::Result<OwnedFd> {
    let code: Vec<Instruction> = rules
        .iter()
        .flat_map(|rule| compile(rule, allowed))
        .chain(verdict(!allowed))
        .collect();
    let load = Load {
        kind: PROG_TYPE_CGROUP_DEVICE,
        length: u32::try_from(code.len()).map_err(|_| Errno::E2BIG)?,
        instructions: code.as_ptr() as u64,
        license: c"Apache-2.0".as_ptr() as u64,
    };
    // SAFETY: the closure makes one system call. The request and what it points to outlive it, and nobody else owns the new descriptor.
    unsafe {
        let loaded = with_locked_memory(|| {
            Errno::result(libc::syscall(
                libc::SYS_bpf,
                PROG_LOAD,
                &raw const load,
                size_of::<Load>(),
            ))
        })?;
        Ok(OwnedFd::from_raw_fd(loaded as libc::c_int))
    }
}

/// Adds such a filter to a cgroup.
pub fn attach(cgroup: &Path, rules: &[Rule], allowed: bool) -> io::Result<()> {
    let cgroup = File::open(cgroup)?;
    let program = load(rules, allowed)?;
    let attach = Attach {
        cgroup: cgroup.as_raw_fd(),
        program: program.as_raw_fd(),
        kind: ATTACH_CGROUP_DEVICE,
        flags: ALLOW_MULTI,
    };
    // SAFETY: the request is plain data of the size that is passed.
    let attached = unsafe {
        libc::syscall(
            libc::SYS_bpf,
            PROG_ATTACH,
            &raw const attach,
            size_of::<Attach>(),
        )
    };
    Ok(Errno::result(attached).map(drop)?)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use nix::sys::resource::getrlimit;

    use super::*;

    #[test]
    fn a_refused_load_is_repeated_without_the_limit_which_this_process_keeps() {
        let limit = || getrlimit(Resource::RLIMIT_MEMLOCK).unwrap();
        let before = limit();
        let may_lift = Command::new("sh")
            .args(["-c", "ulimit -l unlimited"])
            .output()
            .unwrap()
            .status
            .success();
        let old_kernel = || {
            if limit().0 != RLIM_INFINITY {
                return Err(Errno::EPERM);
            }
            // SAFETY: takes integers only.
            Errno::result(unsafe { libc::eventfd(0, libc::EFD_CLOEXEC) }.into())
        };
        // SAFETY: the closure only makes system calls.
        let loaded = unsafe { with_locked_memory(old_kernel) };
        assert_eq!((loaded.is_ok(), limit()), (may_lift, before));
        if let Ok(descriptor) = loaded {
            let target = std::fs::read_link(format!("/proc/self/fd/{descriptor}")).unwrap();
            assert_eq!(target, Path::new("anon_inode:[eventfd]"));
        }
    }
}
