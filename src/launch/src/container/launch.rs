//! `mesos-containerizer launch`: from a `ContainerLaunchInfo` to a running command.
//!
//! Order: status file, signal handlers, the byte on the control pipe, terminal, all that is looked up in the host's files,
//! mount namespace, mounts and file operations, preparation commands, volumes that cover the host's files, cgroup namespace, root file system,
//! limits, working directory, system calls, user, capabilities,
//! privileges, command.
//!
//! Upstream: `src/slave/containerizer/mesos/launch.cpp`.

use std::os::fd::{FromRawFd, OwnedFd};
use std::path::Path;
use std::process::Stdio;

use guards::Held;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::ForkResult;
use proto::mesos::CommandInfo;
use proto::mesos::seccomp::ContainerSeccompProfile;
use proto::mesos::slave::ContainerLaunchInfo;

use super::capabilities::Capabilities;
use super::command::{self, Executable};
use super::flags::LaunchFlags;
use super::untrusted::Untrusted;
use super::{Failure, cgroup_namespace, covered, files, limits, older_agents, refusal, root, supervise, umask};
use crate::identity::Identity;
use crate::seccomp::{self, Program};

/// Becomes the container, or its parent. Comes back only if `--help`-like checks fail early; any later failure
/// ends the process with exit status 1.
pub fn execute(flags: &LaunchFlags) -> i32 {
    guards::inherit();
    // Started from a sealed copy, it is named after a descriptor.
    let _ = nix::sys::prctl::set_name(c"mesos-containerizer");
    let Err(Failure(text)) = try_execute(flags);
    if !text.is_empty() {
        errln!("{text}");
    }
    supervise::exit(1)
}

fn try_execute(flags: &LaunchFlags) -> Result<std::convert::Infallible, Failure> {
    if let Some(directory) = &flags.runtime_directory {
        supervise::open_status_file(&format!("{directory}/status"))?;
        // A parent that did not give the container a session of its own is helped out. Fails if it did.
        let _ = nix::unistd::setsid();
        supervise::adopt_orphans();
    }
    supervise::install_signal_handlers()?;
    // First, for a parent takes it for a failure of its own when this process ends before it is told to go on.
    let control = synchronize(flags.pipe_read, flags.pipe_write)?;
    let report = |Failure(text): &Failure| control.iter().for_each(|control| refusal::report(control, text));
    let info = launch_info(flags)?;
    if info.tty_slave_path.is_some() {
        take_terminal()?;
    }
    let user = other_user(&info)?;
    let capabilities = Capabilities::of(&info)?;
    if capabilities.is_some() && user.is_some() {
        Capabilities::keep()?;
    }
    // Made here, where the library for it can be found.
    let filter = match &info.seccomp_profile {
        Some(profile) => Some(filter(profile, capabilities.as_ref())?),
        None => None,
    };
    prepare(flags, &info).inspect_err(report)?;
    if supervise::stays() {
        close_on_exec();
    }
    cgroup_namespace::enter(&info, flags.namespace_mnt_target);
    if let Some(target) = flags.namespace_mnt_target {
        enter_mount_namespace(target)?;
    }
    if let Some(directory) = &info.rootfs {
        errln!("Changing root to {directory}");
        umask::with_usual(|| root::enter(directory)).inspect_err(report)?;
    }
    if let Some(rlimits) = &info.rlimits {
        limits::install(rlimits)?;
    }
    if let Some(directory) = &info.working_directory {
        enter_directory(directory, info.rootfs.is_some(), report)?;
    }
    // No guard refuses anything from here on.
    drop(control);
    if let Some(filter) = &filter {
        filter.load().map_err(|error| Failure(error.to_string()))?;
    }
    if let Some(user) = &user {
        user.assume().map_err(|error| Failure(error.to_string()))?;
    }
    if let Some(capabilities) = &capabilities {
        capabilities.assume()?;
    }
    if let Some(value) = info.no_new_privileges {
        forbid_new_privileges(value)?;
    }
    // Checked by `launch_info`.
    let command = info.command.as_ref().ok_or_else(|| Failure::new("Launch command is not specified"))?;
    let executable = Executable::new(command, info.environment.as_ref(), info.working_directory.as_deref());
    start(flags, &executable)
}

/// The user to switch to, unless this process is that user. The host's `/etc/passwd` must still be visible.
fn other_user(info: &ContainerLaunchInfo) -> Result<Option<Identity>, Failure> {
    let Some(name) = &info.user else { return Ok(None) };
    let mut user = Identity::find(name).map_err(|error| Failure(error.to_string()))?;
    for group in &info.supplementary_groups {
        if !user.groups.contains(group) {
            user.groups.push(*group);
        }
    }
    Ok(Some(user).filter(|user| !user.is_current()))
}

fn filter(profile: &ContainerSeccompProfile, capabilities: Option<&Capabilities>) -> Result<Program, Failure> {
    let bounding = Capabilities::bounding(capabilities)?;
    seccomp::compile(profile, &bounding).map_err(|error| Failure(format!("Failed to create Seccomp filter: {error}")))
}

fn launch_info(flags: &LaunchFlags) -> Result<ContainerLaunchInfo, Failure> {
    let text = flags.launch_info.as_ref().ok_or_else(|| Failure::new("Flag --launch_info is not specified"))?;
    let info: ContainerLaunchInfo = proto::json::from_str(text.as_bytes())
        .map_err(|error| Failure(format!("Failed to parse launch info: {error}")))?;
    let command = info.command.as_ref().ok_or_else(|| Failure::new("Launch command is not specified"))?;
    command::validate(command)?;
    Ok(info)
}

/// Waits until the parent sends a byte; gives the pipe.
fn synchronize(read: Option<i32>, write: Option<i32>) -> Result<Option<OwnedFd>, Failure> {
    let (read, write) = match (read, write) {
        (None, None) => return Ok(None),
        (Some(read), Some(write)) => (read, write),
        _ => {
            let text = "Flag --pipe_read and --pipe_write should either be both set or both not set";
            return Err(Failure::new(text));
        }
    };
    nix::unistd::close(write).map_err(|errno| Failure::errno("Failed to close pipe[1]", errno))?;
    let mut byte = [0u8];
    let length = loop {
        // SAFETY: the buffer is a live local of that size; a bad descriptor is an error.
        match unsafe { libc::read(read, byte.as_mut_ptr().cast(), byte.len()) } {
            -1 if Errno::last() == Errno::EINTR => continue,
            length => break length,
        }
    };
    if length != 1 {
        return Err(Failure::new("Failed to synchronize with agent (it's probably exited)"));
    }
    // SAFETY: it has just been read from, and the parent has left it to this process.
    let control = unsafe { OwnedFd::from_raw_fd(read) };
    fcntl(&control, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC)).map_err(|errno| Failure::errno("Failed to close pipe[0]", errno))?;
    Ok(Some(control))
}

/// Makes the terminal on standard input the controlling one.
fn take_terminal() -> Result<(), Failure> {
    // SAFETY: the request takes an integer.
    match unsafe { libc::ioctl(libc::STDIN_FILENO, libc::TIOCSCTTY, 0) } {
        -1 => Err(Failure::errno("Failed to set control tty", Errno::last())),
        _ => Ok(()),
    }
}

#[allow(deprecated, reason = "agents still send `pre_exec_commands`")]
fn prepare(flags: &LaunchFlags, info: &ContainerLaunchInfo) -> Result<(), Failure> {
    if flags.unshare_namespace_mnt {
        unshare(CloneFlags::CLONE_NEWNS).map_err(|errno| Failure::errno("Failed to unshare mount namespace", errno))?;
    }
    if flags.namespace_mnt_target.is_some() && !info.mounts.is_empty() {
        return Err(Failure::new("Mounts are not supported if 'namespace_mnt_target' is set"));
    }
    if let Some(directory) = &info.rootfs {
        if flags.namespace_mnt_target.is_some() {
            return Err(Failure::new("Container rootfs is not supported if 'namespace_mnt_target' is set"));
        }
        // Else it would become the root of the machine.
        if !flags.unshare_namespace_mnt && !info.clone_namespaces.contains(&libc::CLONE_NEWNS) {
            return Err(Failure::new("Container rootfs is not supported if the mount namespace is not cloned"));
        }
        errln!("Preparing rootfs at '{directory}'");
        root::validate(directory)?;
    }
    // The mounts that 1.7 lists go on top of `/sys` and `/dev`. 1.4 lists none: its preparation commands need the image's own.
    let bare_rootfs = older_agents::bare_rootfs(info);
    bare_rootfs.filter(|_| !info.mounts.is_empty()).map_or(Ok(()), older_agents::complete)?;
    let mut untrusted = Untrusted::inherited();
    umask::with_usual(|| files::prepare_mounts(info, &mut untrusted)).map_err(|Failure(why)| Failure(format!("Failed to prepare mounts: {why}")))?;
    for target in &info.masked_paths {
        if let Err(Failure(why)) = files::mask(target, &untrusted) {
            errln!("Failed to mask container paths: {why}");
        }
    }
    let mut operations = info.file_operations.iter().filter(|operation| !covered::is_link_in_volume(info, operation));
    umask::with_usual(|| operations.try_for_each(|operation| files::execute(operation, &untrusted)))?;
    info.pre_exec_commands.iter().try_for_each(run_preparation)?;
    bare_rootfs.filter(|_| info.mounts.is_empty()).map_or(Ok(()), older_agents::complete)?;
    umask::with_usual(|| files::cover_host(info, untrusted)).map_err(|Failure(why)| Failure(format!("Failed to prepare mounts: {why}")))
}

/// Runs a preparation command, as the agent's user.
fn run_preparation(command: &CommandInfo) -> Result<(), Failure> {
    let value = command.value.as_ref();
    let value = value.ok_or_else(|| Failure::new("The 'value' of a preparation command is not specified"))?;
    let shown = proto::json::to_string(command);
    errln!("Executing pre-exec command '{shown}'");
    let process = if command.shell() {
        let mut shell = crate::program::command("sh");
        shell.args(["-c", value]);
        shell
    } else {
        use std::os::unix::process::CommandExt;
        let mut process = crate::program::command(value);
        process.args(command.arguments.get(1..).unwrap_or_default());
        if let Some(name) = command.arguments.first() {
            process.arg0(name);
        }
        process
    };
    let failed = |why: String| Failure(format!("Failed to execute pre-exec command '{shown}': {why}"));
    let output = crate::program::Call::from(process).stdin(Stdio::inherit()).inherit_output().run();
    let output = output.map_err(|_| failed("exited with unknown status".to_owned()))?;
    if output.status.success() { Ok(()) } else { Err(failed(output.ending())) }
}

fn enter_mount_namespace(target: i32) -> Result<(), Failure> {
    let path = format!("/proc/{target}/ns/mnt");
    let file = std::fs::File::open(path).map_err(|error| Failure::io("Failed to enter mount namespace", &error))?;
    setns(file, CloneFlags::CLONE_NEWNS).map_err(|errno| Failure::errno("Failed to enter mount namespace", errno))
}

/// Creates the directory if the image forgot to. A guard's refusal also goes to `report`.
fn enter_directory(directory: &str, in_image: bool, report: impl Fn(&Failure)) -> Result<(), Failure> {
    let failed = |error| {
        let failure = Failure::io(format!("Failed to chdir into current working directory '{directory}'"), &error);
        if guards::is_refusal(&error) {
            report(&failure);
        }
        failure
    };
    let sandbox = if in_image { None } else { Untrusted::inherited().find(directory).map_err(failed)? };
    let held = match sandbox {
        Some(sandbox) => sandbox,
        None => {
            // Links count by their text: those in `/proc` would lead root out of the image.
            let path = guards::within(Path::new("/"), &std::path::absolute(directory).map_err(failed)?).map_err(Failure)?;
            let (root, path) = (Held::trusted("/").map_err(failed)?, path.strip_prefix("/").unwrap_or(&path));
            if let Err(error) = umask::with_usual(|| root.make_directories(path)) {
                errln!("Failed to create working directory '{directory}': {}", stout::strerror(&error));
            }
            root.find(path).map_err(failed)?
        }
    };
    nix::unistd::fchdir(&held).map_err(|errno| failed(errno.into()))
}

fn forbid_new_privileges(value: bool) -> Result<(), Failure> {
    // SAFETY: takes integers only.
    match unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, libc::c_ulong::from(value), 0, 0, 0) } {
        -1 => Err(Failure::errno("Failed to set NO_NEW_PRIVS", Errno::last())),
        _ => Ok(()),
    }
}

/// Replaces this process, or a child of it if its status has to be written down.
fn start(flags: &LaunchFlags, executable: &Executable) -> Result<std::convert::Infallible, Failure> {
    if supervise::stays() {
        let failed = |errno: nix::errno::Errno| Failure(format!("Failed to fork() the command: {}", crate::program::start_error(&errno.into())));
        match supervise::fork_container(executable).map_err(failed)? {
            ForkResult::Parent { child } => supervise::wait_for(child, flags),
            ForkResult::Child => {}
        }
    }
    Err(executable.exec())
}

/// Keeps all but the standard descriptors from the command.
fn close_on_exec() {
    // SAFETY: takes integers only. Fails before Linux 5.11.
    if unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC) } == 0 {
        return;
    }
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else { return };
    let numbers = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    for fd in numbers.filter(|fd| *fd > 2).collect::<Vec<_>>() {
        // SAFETY: sets a flag on a descriptor of this process; one that is gone is an error that does not matter.
        unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
}
