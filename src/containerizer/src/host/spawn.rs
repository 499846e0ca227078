//! Starting a process without copying the agent's page tables, as `posix_spawn` does, which knows neither namespaces nor
//! limits.
//!
//! The child gets exactly three standard files and the descriptors that are named, every other one of this program
//! closes on exec; default signal dispositions and an empty signal mask; the limit of descriptors that this program was
//! started with; optionally a session of its own.
//!
//! Upstream: `3rdparty/libprocess/src/subprocess.cpp` (which forks).

mod namespaces;
mod shared_errno;

use std::collections::BTreeMap;
use std::ffi::CString;
use std::io;
use std::os::fd::RawFd;
use std::path::Path;

pub use namespaces::{Enter, join, spawn_in, spawn_joining};

/// What to start.
pub struct Command<'a> {
    /// The program.
    pub path: &'a Path,
    /// With the program's name in front.
    pub arguments: &'a [String],
    /// The whole environment.
    pub environment: &'a BTreeMap<String, String>,
    /// Standard input, output and error.
    pub standard: [RawFd; 3],
    /// Descriptors that stay open under their numbers.
    pub inherit: &'a [RawFd],
    /// Whether the child leads a new session.
    pub session: bool,
}

fn c_string(text: &[u8]) -> io::Result<CString> {
    CString::new(text).map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "text contains a NUL byte"))
}

fn pointers(texts: &[CString]) -> Vec<*mut libc::c_char> {
    texts.iter().map(|text| text.as_ptr().cast_mut()).chain([std::ptr::null_mut()]).collect()
}

/// Starts it and gives its process id. The caller has to wait for it.
pub fn spawn(command: &Command<'_>) -> io::Result<i32> {
    spawn_in(command, 0, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::os::fd::AsRawFd;

    #[test]
    fn the_child_has_only_what_it_is_given_and_a_session_of_its_own() {
        let (mut reader, writer) = std::io::pipe().unwrap();
        let (kept, other) = std::io::pipe().unwrap();
        let null = std::fs::File::open("/dev/null").unwrap();
        let environment = BTreeMap::from([("A".to_owned(), "1".to_owned()), ("PATH".to_owned(), "/usr/bin:/bin".to_owned())]);
        let script = "echo $A; echo /proc/self/fd/*; cut -d' ' -f1,6 /proc/$$/stat";
        let pid = spawn(&Command {
            path: Path::new("/bin/sh"),
            arguments: &["sh".to_owned(), "-c".to_owned(), script.to_owned()],
            environment: &environment,
            standard: [null.as_raw_fd(), writer.as_raw_fd(), writer.as_raw_fd()],
            inherit: &[kept.as_raw_fd()],
            session: true,
        })
        .unwrap();
        drop(writer);
        let mut output = String::new();
        reader.read_to_string(&mut output).unwrap();
        nix::sys::wait::waitpid(nix::unistd::Pid::from_raw(pid), None).unwrap();
        let lines: Vec<&str> = output.lines().collect();
        assert_eq!(lines[0], "1");
        assert!(lines[1].contains(&format!("/proc/self/fd/{}", kept.as_raw_fd())), "{output}");
        assert!(!lines[1].split(' ').any(|fd| fd == format!("/proc/self/fd/{}", other.as_raw_fd())), "{output}");
        assert_eq!(lines[2], format!("{pid} {pid}"));
    }

    #[test]
    fn a_program_that_is_not_there_is_an_error() {
        let command = Command {
            path: Path::new("/nonexistent"),
            arguments: &[],
            environment: &BTreeMap::new(),
            standard: [0, 1, 2],
            inherit: &[],
            session: false,
        };
        assert_eq!(spawn(&command).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
