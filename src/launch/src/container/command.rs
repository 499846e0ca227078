//! Turning this process into the container's command.

use std::collections::BTreeMap;
use std::ffi::{CString, OsStr};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, Pid, access};
use proto::mesos::slave::ContainerLaunchInfo;
use proto::mesos::{CommandInfo, Environment};

use super::{Failure, vfork};
use crate::environment::DEFAULT_PATH;

/// Program, arguments and environment, ready for `exec`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executable {
    program: CString,
    arguments: Vec<CString>,
    environment: Option<Vec<CString>>,
}

/// Up to the first NUL, as C reads text.
fn c_string(text: &str) -> CString {
    let end = text.find('\0').unwrap_or(text.len());
    CString::new(text.get(..end).unwrap_or_default()).unwrap_or_default()
}

/// Refuses a command without value, in the words for its kind.
pub fn validate(command: &CommandInfo) -> Result<(), Failure> {
    match (&command.value, command.shell()) {
        (Some(_), _) => Ok(()),
        (None, true) => Err(Failure::new("Shell command is not specified")),
        (None, false) => Err(Failure::new("Executable path is not specified")),
    }
}

impl Executable {
    /// `directory` is where a program without absolute path is looked for before `PATH`.
    pub fn new(command: &CommandInfo, environment: Option<&Environment>, directory: Option<&str>) -> Executable {
        let value = command.value();
        let name = if command.shell() { "sh" } else { value };
        let program = match directory {
            Some(directory) if !name.starts_with('/') => in_directory(name, directory).unwrap_or_else(|| c_string(name)),
            _ => c_string(name),
        };
        let arguments = if command.shell() {
            vec![c"sh".to_owned(), c"-c".to_owned(), c_string(value)]
        } else {
            command.arguments.iter().map(|argument| c_string(argument)).collect()
        };
        Executable { program, arguments, environment: environment.map(variables) }
    }

    /// Starts it as a child, cheaply. `None` leaves the rest to [`Executable::exec`]: scripts without `#!`, and saying what is wrong.
    pub fn spawn(&self, session: bool) -> Option<Pid> {
        let (name, environment) = (self.program.to_str().ok()?, self.environment.as_ref()?);
        let path = if name.contains('/') {
            self.program.clone()
        } else {
            let directories = environment.iter().find_map(|variable| variable.to_str().ok()?.strip_prefix("PATH="))?;
            directories.split(':').find_map(|directory| in_directory(name, directory))?
        };
        vfork::spawn(&path, &self.arguments, environment, session)
    }

    /// Replaces this process. Comes back only with the reason why not.
    pub fn exec(&self) -> Failure {
        let arguments = pointers(&self.arguments);
        let environment = self.environment.as_deref().map(pointers);
        // SAFETY: all pointers are to text in `self` and end with null; no other thread reads `environ`.
        // The environment is exchanged first because `execvp` looks for the program in the new `PATH`.
        unsafe {
            if let Some(environment) = &environment {
                libc::environ = environment.as_ptr() as *mut *mut libc::c_char;
            }
        }

        let errno = if self.exec_directly(&arguments).is_some_and(|path| !is_shell_script(&path)) {
            Errno::ENOEXEC
        } else {
            // SAFETY: as above.
            unsafe { libc::execvp(self.program.as_ptr(), arguments.as_ptr()) };
            Errno::last()
        };
        Failure::errno(format!("Failed to execute '{}'", self.program.to_string_lossy()), errno)
    }

    /// As `execvp`, but returns a file of unknown format instead of passing it to a shell.
    fn exec_directly(&self, arguments: &[*const libc::c_char]) -> Option<PathBuf> {
        let name = self.program.to_str().ok()?;
        let search_path = std::env::var("PATH").ok();
        let directories = if name.contains('/') { "" } else { search_path.as_deref()? };

        for directory in directories.split(':') {
            let path = Path::new(directory).join(name);
            let program = c_string(path.to_str()?);
            // SAFETY: the text and the list end with null, and outlive the call.
            unsafe { libc::execv(program.as_ptr(), arguments.as_ptr()) };

            match Errno::last() {
                Errno::ENOEXEC => return Some(path),
                Errno::ENOENT | Errno::ENOTDIR | Errno::EACCES => {}
                _ => break,
            }
        }
        None
    }
}

/// Only the first line counts, because installers append binary data to their script.
fn is_shell_script(path: &Path) -> bool {
    let mut start = [0; 128];
    let length = std::fs::File::open(path).and_then(|mut file| file.read(&mut start));
    let mut line = start.iter().take(length.unwrap_or(0)).take_while(|byte| **byte != b'\n');

    !start.starts_with(b"\x7fELF") && line.all(|byte| *byte != 0)
}

/// Starts a shell command for which `launch` would prepare nothing, and returns its process id; `None` if `launch` has to do it.
///
/// The caller waits until the program is loaded. So other programs than `sh` are left to `launch`: their file system may hang.
pub fn spawn_plain(info: &ContainerLaunchInfo, session: bool) -> Option<i32> {
    let command = info.command.as_ref().filter(|command| command.shell() && command.value.is_some())?;
    let rest = ContainerLaunchInfo { command: None, environment: None, ..info.clone() };
    if rest != ContainerLaunchInfo::default() {
        return None;
    }
    Executable::new(command, info.environment.as_ref(), None).spawn(session).map(Pid::as_raw)
}

/// The list as C takes it.
pub fn pointers(texts: &[CString]) -> Vec<*const libc::c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

fn in_directory(name: &str, directory: &str) -> Option<CString> {
    let path = Path::new(directory).join(name);
    let found = path.is_file() && access(&path, AccessFlags::X_OK).is_ok();
    found.then(|| CString::new(OsStr::as_bytes(path.as_os_str())).unwrap_or_default())
}

fn variables(environment: &Environment) -> Vec<CString> {
    let mut variables: BTreeMap<&str, &str> = BTreeMap::new();
    for variable in &environment.variables {
        if let Some(before) = variables.insert(&variable.name, variable.value())
            && before != variable.value() {
                errln!("Overwriting environment variable '{}'", variable.name);
            }
    }
    variables.entry("PATH").or_insert(DEFAULT_PATH);
    variables.iter().map(|(name, value)| c_string(&format!("{name}={value}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::environment::Variable;

    fn variable(name: &str, value: &str) -> Variable {
        Variable { name: name.to_owned(), value: Some(value.to_owned()), ..Variable::default() }
    }

    fn texts(texts: &[CString]) -> Vec<&str> {
        texts.iter().map(|text| text.to_str().unwrap()).collect()
    }

    #[test]
    fn a_shell_command_is_given_to_sh() {
        let command = CommandInfo { value: Some("echo $A".to_owned()), ..CommandInfo::default() };
        let executable = Executable::new(&command, None, None);
        assert_eq!(executable.program.to_str(), Ok("sh"));
        assert_eq!(texts(&executable.arguments), ["sh", "-c", "echo $A"]);
        assert_eq!(executable.environment, None);
    }

    #[test]
    fn the_last_value_of_a_variable_wins_and_path_is_always_there() {
        let environment = Environment { variables: vec![variable("B", "1"), variable("B", "2")] };
        assert_eq!(texts(&variables(&environment)), ["B=2", &format!("PATH={DEFAULT_PATH}")]);
    }

    #[test]
    fn a_program_in_the_working_directory_is_preferred() {
        let command = CommandInfo { shell: Some(false), value: Some("sh".to_owned()), ..CommandInfo::default() };
        assert_eq!(Executable::new(&command, None, Some("/bin")).program.to_str(), Ok("/bin/sh"));
        assert_eq!(Executable::new(&command, None, Some("/proc")).program.to_str(), Ok("sh"));
    }

    #[test]
    fn a_command_without_value_is_refused() {
        let command = |shell| CommandInfo { shell: Some(shell), ..CommandInfo::default() };
        assert_eq!(validate(&command(true)).unwrap_err().0, "Shell command is not specified");
        assert_eq!(validate(&command(false)).unwrap_err().0, "Executable path is not specified");
    }
}
