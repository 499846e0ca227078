//! Lists and detaches the eBPF device filters of a v2 cgroup, including those that an earlier process attached.
//!
//! Kernel: `union bpf_attr` in `linux/bpf.h`.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;

use super::device_filter::ATTACH_CGROUP_DEVICE;

const PROG_DETACH: libc::c_int = 9;
const PROG_GET_FD_BY_ID: libc::c_int = 13;
const PROG_QUERY: libc::c_int = 16;
/// The kernel's limit for one cgroup.
const MAX_PROGRAMS: u32 = 64;

#[repr(C)]
#[derive(Default)]
struct Query {
    cgroup: i32,
    kind: u32,
    query_flags: u32,
    attach_flags: u32,
    ids: u64,
    count: u32,
    /// Newer kernels write results to later fields, whatever size they are given. Older ones require zeros.
    later_fields: [u32; 25],
}

#[repr(C)]
struct Detach {
    cgroup: i32,
    program: i32,
    kind: u32,
}

/// # Safety
///
/// `request` must have the layout that `command` expects, and its addresses must be valid.
unsafe fn bpf<T>(command: libc::c_int, request: &mut T) -> io::Result<libc::c_long> {
    // SAFETY: see above.
    let result = unsafe {
        libc::syscall(
            libc::SYS_bpf,
            command,
            std::ptr::from_mut(request),
            size_of::<T>(),
        )
    };
    Ok(Errno::result(result)?)
}

/// The IDs of the filters on the cgroup itself, without those that it inherits.
pub fn list(cgroup: &Path) -> io::Result<Vec<u32>> {
    let cgroup = File::open(cgroup)?;
    let mut ids = vec![0; MAX_PROGRAMS as usize];
    let mut query = Query {
        cgroup: cgroup.as_raw_fd(),
        kind: ATTACH_CGROUP_DEVICE,
        ids: ids.as_mut_ptr() as u64,
        count: MAX_PROGRAMS,
        ..Query::default()
    };
    // SAFETY: `ids` has room for `count` entries and outlives the call.
    unsafe { bpf(PROG_QUERY, &mut query) }?;
    ids.truncate(query.count as usize);
    Ok(ids)
}

/// Detaches one of the filters that [`list`] returned.
pub fn detach(cgroup: &Path, mut id: u32) -> io::Result<()> {
    let cgroup = File::open(cgroup)?;
    // SAFETY: the request begins with the ID, and nobody else owns the new descriptor.
    let program = unsafe { OwnedFd::from_raw_fd(bpf(PROG_GET_FD_BY_ID, &mut id)? as libc::c_int) };
    let mut request = Detach {
        cgroup: cgroup.as_raw_fd(),
        program: program.as_raw_fd(),
        kind: ATTACH_CGROUP_DEVICE,
    };
    // SAFETY: the request has no addresses.
    unsafe { bpf(PROG_DETACH, &mut request) }.map(drop)
}
