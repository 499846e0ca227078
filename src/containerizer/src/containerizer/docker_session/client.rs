//! Starts a session's switchboard, and Docker's client behind it.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt as _;

use nix::sys::termios::{SetArg, cfmakeraw, tcgetattr, tcsetattr};
use proto::mesos::TtyInfo;

use super::{Launch, Session, SessionError, processes};
use crate::files::sandbox::Output;
use crate::host::process::{self, Handle};
use crate::host::program;
use crate::io::switchboard::{ContainerIo, Switchboard};

fn failed(error: io::Error) -> SessionError {
    SessionError::Start(stout::strerror(&error))
}

/// Blocks. The session has its switchboard even if the client fails to start.
pub(super) fn start(launch: &Launch, session: &Session) -> Result<Handle, SessionError> {
    let config = &launch.config;
    let terminal = config
        .container_info
        .as_ref()
        .and_then(|info| info.tty_info);
    let words = launch.parent.settings.docker.session(&docker::Session {
        container: &launch.parent.name,
        command: &config.command_info,
        user: launch.user.for_docker(),
        terminal: terminal.is_some(),
        variable: &processes::marker(&launch.id),
    });
    let null = || {
        File::options()
            .write(true)
            .open("/dev/null")
            .map_err(failed)
    };
    let output = Output {
        stdout: null()?,
        stderr: null()?,
    };
    let started = Switchboard::start_unrecorded(&launch.driver.steps.config, config, &output);
    let (switchboard, io) = started.map_err(SessionError::Start)?;
    session.switchboard.get_or_init(|| switchboard);
    if let Some(terminal) = terminal {
        prepare_terminal(&io, terminal).map_err(|errno| failed(errno.into()))?;
    }
    spawn(&words, io).map_err(failed)
}

/// The terminal in the container echoes and edits lines, so this one must not, even before the client has started.
fn prepare_terminal(io: &ContainerIo, terminal: TtyInfo) -> nix::Result<()> {
    let mut modes = tcgetattr(&io.stdin)?;
    cfmakeraw(&mut modes);
    tcsetattr(&io.stdin, SetArg::TCSANOW, &modes)?;
    let Some(size) = terminal.window_size else {
        return Ok(());
    };
    let clamp = |value: u32| u16::try_from(value).unwrap_or(u16::MAX);
    launch::terminal::resize(&io.stdin, (clamp(size.rows), clamp(size.columns)))
}

/// The client gets a controlling terminal, because only then does it learn of new window sizes.
fn spawn(words: &[String], io: ContainerIo) -> io::Result<Handle> {
    let has_terminal = io.terminal.is_some();
    let mut command = program::command(words.first().map_or("", String::as_str));
    command
        .args(words.iter().skip(1))
        .stdin(io.stdin)
        .stdout(io.stdout)
        .stderr(io.stderr);
    // SAFETY: both calls are async-signal-safe, and nothing is allocated.
    unsafe {
        command.pre_exec(move || {
            nix::unistd::setsid()?;
            if has_terminal {
                nix::errno::Errno::result(libc::ioctl(0, libc::TIOCSCTTY, 0))?;
            }
            Ok(())
        });
    }
    let pid = command.spawn()?.id().cast_signed();
    Handle::open(pid).inspect_err(|_| process::end_child(pid))
}
