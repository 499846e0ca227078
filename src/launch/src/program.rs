//! Programs that an operator or a framework supplies, which may be shell scripts without a `#!` line.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// As [`Command::new`], but `/bin/sh` runs an executable file that the kernel does not recognize.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    // With a hook, the standard library calls `execvp`, which has that fallback. `posix_spawn` does not.
    // SAFETY: the hook does nothing.
    unsafe { command.pre_exec(|| Ok(())) };
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_needs_no_first_line_and_a_missing_program_is_still_an_error() {
        let path = std::env::temp_dir().join(format!("mesos-script-{}", std::process::id()));
        // Written by another process: a descriptor that a concurrent fork inherits would make the file busy.
        let write = r#"echo 'echo "$1"' >"$0" && chmod +x "$0""#;
        Command::new("sh")
            .args(["-c", write])
            .arg(&path)
            .status()
            .unwrap();
        assert_eq!(command(&path).arg("a b").output().unwrap().stdout, b"a b\n");
        std::fs::remove_file(&path).unwrap();
        assert_eq!(
            command(&path).output().unwrap_err().kind(),
            std::io::ErrorKind::NotFound
        );
    }
}
