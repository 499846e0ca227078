//! Starting a process, in the agent's namespaces or in others. It lends the child this program's memory until it became
//! the new program, and copies nothing.
//!
//! Upstream: `ns::clone` in `src/linux/ns.hpp`.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicI32, Ordering};

use libprocess::descriptors;
use nix::errno::Errno;
use nix::sched::{CloneFlags, clone, setns};
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, UnixCredentials, recvmsg, setsockopt, sockopt};

use super::shared_errno::SharedErrno;
use super::{Command, c_string, pointers};

/// Namespaces and their names under `/proc/<pid>/ns`. Those of mounts are for the new program to enter: it could not be
/// found in them.
const NAMES: [(libc::c_int, &str); 4] =
    [(libc::CLONE_NEWIPC, "ipc"), (libc::CLONE_NEWNET, "net"), (libc::CLONE_NEWPID, "pid"), (libc::CLONE_NEWUTS, "uts")];

/// Namespaces of another process.
#[derive(Debug, Clone, Copy)]
pub struct Enter {
    /// Whose.
    pub target: i32,
    /// Which, as `CLONE_NEW...`.
    pub namespaces: libc::c_int,
}

/// As [`spawn`](super::spawn), in new namespaces (`CLONE_NEW...`). With `enter` the child is in these of another process,
/// and a new process namespace is within that process's.
pub fn spawn_in(command: &Command<'_>, namespaces: libc::c_int, enter: Option<Enter>) -> io::Result<i32> {
    let Some(enter) = enter else { return clone_in(command, namespaces, false, None, &[]) };
    let wanted = NAMES.iter().filter(|(flag, _)| enter.namespaces & flag != 0);
    let open = |(flag, name): &(libc::c_int, &str)| Ok((*flag, File::open(format!("/proc/{}/ns/{name}", enter.target))?));
    let opened: Vec<(libc::c_int, File)> = wanted.map(open).collect::<io::Result<_>>()?;
    let both = enter.namespaces & namespaces & libc::CLONE_NEWPID != 0;
    // Entering changes where a thread is, or its later children: that thread must end.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, move || {
            opened.iter().try_for_each(|(flag, file)| setns(file, CloneFlags::from_bits_retain(*flag)))?;
            match clone_in(command, namespaces, both, None, &[]) {
                Err(error) if error.raw_os_error() == Some(libc::EINVAL) && enter.namespaces & libc::CLONE_NEWPID != 0 => {
                    clone_in(command, namespaces, both, Some(SharedErrno::new()?), &[])
                }
                cloned => cloned,
            }
        })?;
        thread.join().unwrap_or_else(|_| Err(io::Error::other("the thread failed")))
    })
}

/// As [`spawn`](super::spawn). The child [joins](join) `cgroups` before it becomes the program.
pub fn spawn_joining(command: &Command<'_>, cgroups: &[File]) -> io::Result<i32> {
    clone_in(command, 0, false, None, cgroups)
}

/// Moves this process to the cgroups whose `cgroup.procs` these are, as far as it can. Safe between `fork` and `exec`.
pub fn join(cgroups: &[File]) {
    for processes in cgroups {
        let _ = nix::unistd::write(processes, b"0");
    }
}

/// The program and its text, for use where nothing can be allocated.
struct Prepared<'a> {
    command: &'a Command<'a>,
    path: CString,
    argv: Vec<*mut libc::c_char>,
    envp: Vec<*mut libc::c_char>,
    cgroups: &'a [File],
    /// Gets a byte, with which comes the child's process id.
    announce: Option<RawFd>,
    /// Why there is no program.
    failure: &'a AtomicI32,
}

impl Prepared<'_> {
    fn fail(&self) -> ! {
        self.failure.store(Errno::last_raw(), Ordering::SeqCst);
        // SAFETY: ends the child alone.
        unsafe { libc::_exit(127) }
    }

    /// Runs in the child.
    fn become_program(&self) -> ! {
        join(self.cgroups);
        // SAFETY: only system calls, on descriptors and live locals of the parent's thread, which waits meanwhile.
        unsafe {
            for signal in 1..=64 {
                libc::signal(signal, libc::SIG_DFL);
            }
            let mut none: libc::sigset_t = std::mem::zeroed();
            libc::sigemptyset(&mut none);
            libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut());
            if let Some(socket) = self.announce
                && libc::send(socket, [0u8].as_ptr().cast(), 1, libc::MSG_NOSIGNAL) != 1
            {
                self.fail();
            }
            if self.command.session {
                libc::setsid();
            }
            for (from, to) in self.command.standard.iter().copied().zip(0..) {
                // One that has its number already would close on exec.
                if libc::dup2(from, to) < 0 || libc::fcntl(to, libc::F_SETFD, 0) < 0 {
                    self.fail();
                }
            }
            for fd in self.command.inherit {
                libc::fcntl(*fd, libc::F_SETFD, 0);
            }
            if descriptors::restore().is_err() {
                self.fail();
            }
            libc::execve(self.path.as_ptr(), self.argv.as_ptr().cast(), self.envp.as_ptr().cast());
            self.fail()
        }
    }
}

fn stack() -> Vec<u8> {
    vec![0; 32 * 1024]
}

/// A process can make a process namespace only within its own. If this thread's children are to be in another one (`twice`),
/// a child there makes the new one, and leaves its own child to this program.
///
/// Before Linux 3.13, `CLONE_PARENT` and `CLONE_VM` can be refused across PID namespaces. With `old_kernel` neither is used:
/// the memory is copied, and with `twice` the program becomes a child of the entered namespace's first process.
fn clone_in(command: &Command<'_>, namespaces: libc::c_int, twice: bool, old_kernel: Option<SharedErrno>, cgroups: &[File]) -> io::Result<i32> {
    let arguments: Vec<CString> = command.arguments.iter().map(|a| c_string(a.as_bytes())).collect::<io::Result<_>>()?;
    let variables = command.environment.iter().map(|(name, value)| c_string(format!("{name}={value}").as_bytes()));
    let variables: Vec<CString> = variables.collect::<io::Result<_>>()?;
    let pair = twice.then(UnixStream::pair).transpose()?;
    if let Some((here, _)) = &pair {
        setsockopt(here, sockopt::PassCred, &true)?;
    }
    let local = AtomicI32::new(0);
    let failure = old_kernel.as_ref().map_or(&local, SharedErrno::get);
    let prepared = Prepared {
        command,
        path: c_string(command.path.as_os_str().as_bytes())?,
        argv: pointers(&arguments),
        envp: pointers(&variables),
        cgroups,
        announce: pair.as_ref().map(|(_, there)| there.as_raw_fd()),
        failure,
    };
    let (lent, sibling) = match old_kernel {
        None => (CloneFlags::CLONE_VFORK | CloneFlags::CLONE_VM, CloneFlags::CLONE_PARENT),
        Some(_) => (CloneFlags::CLONE_VFORK, CloneFlags::empty()),
    };
    let flags = lent | CloneFlags::from_bits_retain(namespaces);
    let (mut first, mut second) = (stack(), if twice { stack() } else { Vec::new() });
    // No handler of this program may run in the child, which shares its memory.
    let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    let program = || -> isize { prepared.become_program() };
    // SAFETY: each child uses its own stack, and is gone or a program of its own when `clone` is back. The one between makes
    // one system call.
    let cloned = unsafe {
        if twice {
            let between = || -> isize {
                if let Err(errno) = clone(Box::new(program), &mut second, flags | sibling, Some(libc::SIGCHLD)) {
                    failure.store(errno as i32, Ordering::SeqCst);
                }
                0
            };
            clone(Box::new(between), &mut first, lent, Some(libc::SIGCHLD))
        } else {
            clone(Box::new(program), &mut first, flags, Some(libc::SIGCHLD))
        }
    };
    let restored = mask.thread_set_mask();
    let mut pid = cloned?;
    restored?;
    if let Some((here, there)) = pair {
        drop(there);
        nix::sys::wait::waitpid(pid, None)?;
        match sender(&here)? {
            Some(child) => pid = child,
            // It never was.
            None => return Err(io::Error::from_raw_os_error(failure.load(Ordering::SeqCst))),
        }
    }
    match failure.load(Ordering::SeqCst) {
        0 => Ok(pid.as_raw()),
        errno => {
            let _ = nix::sys::wait::waitpid(pid, None);
            Err(io::Error::from_raw_os_error(errno))
        }
    }
}

/// Who sent a byte, as this process sees it; `None` if nobody did.
fn sender(socket: &UnixStream) -> io::Result<Option<nix::unistd::Pid>> {
    let mut byte = [0u8];
    let mut parts = [io::IoSliceMut::new(&mut byte)];
    let mut space = nix::cmsg_space!(UnixCredentials);
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut parts, Some(&mut space), MsgFlags::empty())?;
    if message.bytes == 0 {
        return Ok(None);
    }
    let credentials = message.cmsgs()?.find_map(|one| match one {
        ControlMessageOwned::ScmCredentials(credentials) => Some(nix::unistd::Pid::from_raw(credentials.pid())),
        _ => None,
    });
    credentials.map(Some).ok_or_else(|| io::Error::other("the child did not say who it is"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::io::Read;
    use std::path::Path;

    /// Starts a shell command, and gives the process id; `None` where that is not allowed.
    fn shell(script: &str, output: &impl AsRawFd, namespaces: libc::c_int, enter: Option<Enter>) -> Option<i32> {
        let environment = BTreeMap::from([("PATH".to_owned(), "/usr/bin:/bin".to_owned())]);
        let null = File::open("/dev/null").unwrap();
        let command = Command {
            path: Path::new("/bin/sh"),
            arguments: &["sh".to_owned(), "-c".to_owned(), script.to_owned()],
            environment: &environment,
            standard: [null.as_raw_fd(), output.as_raw_fd(), output.as_raw_fd()],
            inherit: &[],
            session: true,
        };
        match spawn_in(&command, namespaces, enter) {
            Err(error) if error.raw_os_error() == Some(libc::EPERM) => {
                eprintln!("SKIPPED: namespaces are not allowed here");
                None
            }
            started => Some(started.unwrap()),
        }
    }

    fn wait(pid: i32) {
        nix::sys::wait::waitpid(nix::unistd::Pid::from_raw(pid), None).unwrap();
    }

    #[test]
    fn a_program_can_be_the_first_one_of_a_process_namespace() {
        let (mut reader, writer) = io::pipe().unwrap();
        let Some(pid) = shell("echo $$; read line <&0 || echo end", &writer, libc::CLONE_NEWPID, None) else { return };
        wait(pid);
        drop(writer);
        let mut output = String::new();
        reader.read_to_string(&mut output).unwrap();
        assert_eq!(output, "1\nend\n");
    }

    #[test]
    fn a_process_namespace_can_be_within_that_of_another_process() {
        let (mut reader, writer) = io::pipe().unwrap();
        let Some(outer) = shell("sleep 100", &writer, libc::CLONE_NEWPID, None) else { return };
        let enter = Some(Enter { target: outer, namespaces: libc::CLONE_NEWPID });
        let inner = shell("echo $$; sleep 100", &writer, libc::CLONE_NEWPID, enter).unwrap();
        drop(writer);
        let mut output = [0u8; 2];
        reader.read_exact(&mut output).unwrap();
        assert_eq!(&output, b"1\n");
        // Its ids in the agent's namespace, in that of the outer one, and in its own.
        let status = std::fs::read_to_string(format!("/proc/{inner}/status")).unwrap();
        let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:")).unwrap();
        let ids: Vec<i32> = ids.split_whitespace().map(|id| id.parse().unwrap()).collect();
        assert_eq!((ids[ids.len() - 3], ids[ids.len() - 1]), (inner, 1), "{ids:?}");
        // The inner one ends with the outer one.
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(outer), nix::sys::signal::Signal::SIGKILL).unwrap();
        wait(inner);
        wait(outer);
    }

    #[test]
    fn a_program_that_is_not_there_is_an_error_in_namespaces_too() {
        let environment = BTreeMap::new();
        let path = Path::new("/nonexistent");
        let command = Command { path, arguments: &[], environment: &environment, standard: [0, 1, 2], inherit: &[], session: false };
        let own = Some(Enter { target: std::process::id() as i32, namespaces: libc::CLONE_NEWPID });
        for enter in [None, own] {
            let error = spawn_in(&command, libc::CLONE_NEWPID, enter).unwrap_err();
            assert!(matches!(error.raw_os_error(), Some(libc::ENOENT | libc::EPERM)), "{error}");
        }
    }
}
