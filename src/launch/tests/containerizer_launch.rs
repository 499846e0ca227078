//! The program `mesos-containerizer launch`, started as an agent starts it.

use std::io::{PipeWriter, Write, pipe};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command, Output, Stdio};

const PROGRAM: &str = env!("CARGO_BIN_EXE_mesos-containerizer");

struct Directory(tempfile::TempDir);

impl Directory {
    fn new() -> Directory {
        Directory(tempfile::tempdir().unwrap())
    }

    fn status(&self) -> String {
        std::fs::read_to_string(self.0.path().join("status")).unwrap()
    }
}

/// Started with its status file in `directory` and, if wanted, a control pipe.
fn start(info: &str, directory: &Directory, piped: bool) -> (Child, Option<PipeWriter>) {
    let mut command = Command::new(PROGRAM);
    command.arg("launch").env("MESOS_CONTAINERIZER_LAUNCH_INFO", info);
    command.env("MESOS_CONTAINERIZER_RUNTIME_DIRECTORY", directory.0.path());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    if !piped {
        return (command.spawn().unwrap(), None);
    }
    let (reader, writer) = pipe().unwrap();
    for fd in [reader.as_raw_fd(), writer.as_raw_fd()] {
        // SAFETY: clears a flag of a descriptor of this test.
        unsafe { libc::fcntl(fd, libc::F_SETFD, 0) };
    }
    command.env("MESOS_CONTAINERIZER_PIPE_READ", reader.as_raw_fd().to_string());
    command.env("MESOS_CONTAINERIZER_PIPE_WRITE", writer.as_raw_fd().to_string());
    let child = command.spawn().unwrap();
    // SAFETY: sets a flag of a descriptor of this test.
    unsafe { libc::fcntl(writer.as_raw_fd(), libc::F_SETFD, libc::FD_CLOEXEC) };
    (child, Some(writer))
}

fn run(info: &str, directory: &Directory) -> (Output, String) {
    let (child, _) = start(info, directory, false);
    let output = child.wait_with_output().unwrap();
    (output, directory.status())
}

fn shell(command: &str, more: &str) -> String {
    format!(r#"{{"command":{{"value":"{command}"}}{more}}}"#)
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn the_wait_status_of_the_command_is_written_down_and_the_launcher_succeeds() {
    let directory = Directory::new();
    let (output, status) = run(&shell("exit 3", ""), &directory);
    assert_eq!((output.status.code(), status.as_str()), (Some(0), "768"));
    let directory = Directory::new();
    let (_, status) = run(&shell("kill -9 $$", ""), &directory);
    assert_eq!(status, "9");
}

#[test]
fn a_command_that_cannot_start_has_the_status_that_frameworks_know() {
    for value in ["/no/such", "/tmp", "/etc/passwd"] {
        let directory = Directory::new();
        let info = format!(r#"{{"command":{{"shell":false,"value":"{value}","arguments":["x"]}}}}"#);
        let (output, status) = run(&info, &directory);
        assert!(text(&output.stderr).contains(&format!("Failed to execute '{value}': ")), "{output:?}");
        assert_eq!(launch::wait_status::describe(status.parse().unwrap()), "exited with status 233");
    }
}

#[test]
fn the_command_has_exactly_the_environment_that_was_given() {
    let directory = Directory::new();
    let more = r#","environment":{"variables":[{"name":"A","value":"1"}]}"#;
    let (output, _) = run(&shell("env -u PWD -u SHLVL -u _ | sort", more), &directory);
    assert_eq!(text(&output.stdout), "A=1\nPATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n");
}

#[test]
fn preparation_commands_run_first_and_their_failure_is_the_end() {
    let directory = Directory::new();
    let more = r#","pre_exec_commands":[{"value":"echo first"}]"#;
    let (output, status) = run(&shell("echo second", more), &directory);
    assert_eq!((text(&output.stdout), status.as_str()), ("first\nsecond\n", "0"));
    let more = r#","pre_exec_commands":[{"shell":false,"value":"false","arguments":["false"]}]"#;
    let directory = Directory::new();
    let (output, status) = run(&shell("echo never", more), &directory);
    assert_eq!((output.status.code(), text(&output.stdout), status.as_str()), (Some(1), "", "256"));
    assert!(text(&output.stderr).contains("Failed to execute pre-exec command '"), "{output:?}");
    assert!(text(&output.stderr).ends_with("exited with status 1\n"), "{output:?}");
}

#[test]
fn nothing_happens_before_the_byte_and_a_parent_that_is_gone_ends_it() {
    let directory = Directory::new();
    let (child, writer) = start(&shell("echo on", ""), &directory, true);
    let mut writer = writer.unwrap();
    writer.write_all(&[0]).unwrap();
    drop(writer);
    let output = child.wait_with_output().unwrap();
    assert_eq!((text(&output.stdout), directory.status().as_str()), ("on\n", "0"));

    let directory = Directory::new();
    let (child, writer) = start(&shell("echo never", ""), &directory, true);
    drop(writer);
    let output = child.wait_with_output().unwrap();
    assert_eq!((text(&output.stdout), directory.status().as_str()), ("", "256"));
    assert_eq!(text(&output.stderr), "Failed to synchronize with agent (it's probably exited)\n");
}

#[test]
fn a_signal_while_the_command_starts_is_its_end() {
    for delay in (0..400).map(|n| std::time::Duration::from_micros(n * 10)) {
        let directory = Directory::new();
        let (mut child, writer) = start(&shell("exec sleep 985", ""), &directory, true);
        while !directory.0.path().join("status").exists() {
            std::thread::yield_now();
        }
        writer.unwrap().write_all(b"x").unwrap();
        std::thread::sleep(delay);
        let pid = nix::unistd::Pid::from_raw(child.id() as i32);
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
        child.wait().unwrap();
        // Nothing is written by a launcher that the signal met before it had handlers.
        assert!(matches!(directory.status().as_str(), "15" | ""), "after {delay:?}: {}", directory.status());
    }
}

#[test]
fn without_a_status_file_the_launcher_dies_of_the_signal_itself() {
    for delay in (0..200).map(|n| std::time::Duration::from_micros(n * 20)) {
        let mut command = Command::new(PROGRAM);
        let mut child = command.arg("launch").env("MESOS_CONTAINERIZER_LAUNCH_INFO", shell("exec sleep 985", "")).spawn().unwrap();
        std::thread::sleep(delay);
        let pid = nix::unistd::Pid::from_raw(child.id() as i32);
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
        let status = child.wait().unwrap();
        assert_eq!(std::os::unix::process::ExitStatusExt::signal(&status), Some(15), "after {delay:?}: {status}");
    }
}

#[test]
fn signals_go_on_to_the_command() {
    let directory = Directory::new();
    let (mut child, _) = start(&shell("echo ready; exec sleep 100", ""), &directory, false);
    let mut line = [0; 6];
    std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut line).unwrap();
    // The launcher forwards once it is the parent, which it was before the line was written.
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    child.wait().unwrap();
    assert_eq!(directory.status(), "15");
}

#[test]
fn nothing_of_a_container_survives_it() {
    let directory = Directory::new();
    let (output, status) = run(&shell("setsid sleep 985 > /dev/null 2>&1 & echo $!", ""), &directory);
    assert_eq!(status, "0");
    let orphan = format!("/proc/{}/stat", text(&output.stdout).trim());
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    // Killed; perhaps not reaped yet.
    while std::fs::read_to_string(&orphan).is_ok_and(|stat| !stat.contains(") Z ")) {
        assert!(std::time::Instant::now() < deadline, "{orphan} is still there");
        std::thread::yield_now();
    }
}

#[test]
fn the_launcher_says_that_nothing_is_left_only_if_that_is_so() {
    let directory = Directory::new();
    let code = |info: String| {
        let flags = [format!("--launch_info={info}"), format!("--runtime_directory={}", directory.0.path().display())];
        Command::new(PROGRAM).args(["launch", "--report_nothing_left"]).args(flags).status().unwrap().code()
    };
    assert_eq!(code(shell("exit 3", "")), Some(launch::container::NOTHING_LEFT));
    assert_eq!(code(shell("setsid sleep 60 & exit 100", "")), Some(0));
    assert_eq!(code(shell("true", r#","pre_exec_commands":[{"value":"sleep 60 &"}]"#)), Some(0));
}

#[test]
fn a_script_without_an_interpreter_line_is_run_by_the_shell() {
    let directory = Directory::new();
    let script = directory.0.path().join("script").display().to_string();
    let make = format!(r#""pre_exec_commands":[{{"value":"echo exit 3 > {script}; chmod +x {script}"}}]"#);
    let info = format!(r#"{{"command":{{"shell":false,"value":"{script}","arguments":["script"]}},"environment":{{}},{make}}}"#);
    assert_eq!(run(&info, &directory).1, "768");
}

#[test]
fn limits_and_working_directory_are_set() {
    let directory = Directory::new();
    let more = r#","working_directory":"/proc","rlimits":{"rlimits":[{"type":"RLMT_NOFILE","soft":64,"hard":64}]}"#;
    let (output, _) = run(&shell("ulimit -n; pwd", more), &directory);
    assert_eq!(text(&output.stdout), "64\n/proc\n");
}

/// A root file system with the programs of this machine, and how it is mounted.
fn root_file_system(directory: &Directory) -> String {
    let root = directory.0.path().canonicalize().unwrap().join("rootfs");
    for name in ["usr", "proc"] {
        std::fs::create_dir_all(root.join(name)).unwrap();
    }
    for name in ["bin", "lib", "lib64"] {
        std::os::unix::fs::symlink(format!("usr/{name}"), root.join(name)).unwrap();
    }
    let (root, bind) = (root.display(), libc::MS_BIND | libc::MS_REC);
    let mount = |source: &str, target: &str| format!(r#"{{"source":"{source}","target":"{target}","flags":{bind}}}"#);
    let mounts = [mount(&root.to_string(), &root.to_string()), mount("/usr", &format!("{root}/usr"))].join(",");
    format!(r#","rootfs":"{root}","working_directory":"/work/here","clone_namespaces":[{}],"mounts":[{mounts}]"#, libc::CLONE_NEWNS)
}

/// UID 0 is not enough: containers lack CAP_SYS_ADMIN.
fn may_mount() -> bool {
    let tried = Command::new("unshare").args(["--mount", "true"]).output();
    tried.is_ok_and(|output| output.status.success())
}

#[test]
fn a_container_with_a_root_file_system_sees_nothing_else() {
    if !may_mount() {
        eprintln!("SKIPPED: mounting is not allowed here");
        return;
    }
    let directory = Directory::new();
    let info = shell("pwd; echo /*; ls /..; cd /tmp && echo *; exit 5", &root_file_system(&directory));
    let mut command = Command::new(PROGRAM);
    command.args(["launch", "--unshare_namespace_mnt"]).env("MESOS_CONTAINERIZER_LAUNCH_INFO", &info);
    let output = command.env("MESOS_CONTAINERIZER_RUNTIME_DIRECTORY", directory.0.path()).output().unwrap();
    let seen = "/work/here\n/bin /lib /lib64 /proc /tmp /usr /work\nbin\nlib\nlib64\nproc\ntmp\nusr\nwork\n*\n";
    assert_eq!((text(&output.stdout), directory.status().as_str()), (seen, "1280"), "{output:?}");
}

#[test]
fn a_root_file_system_is_a_plain_path_and_never_that_of_the_machine() {
    let namespace = r#","clone_namespaces":[131072]"#;
    for (more, error) in [
        (r#","rootfs":"/tmp""#.to_owned(), "Container rootfs is not supported if the mount namespace is not cloned\n"),
        (format!(r#","rootfs":"/nowhere"{namespace}"#), "Rootfs path '/nowhere' does not exist\n"),
        (format!(r#","rootfs":"/tmp/../tmp"{namespace}"#), "Rootfs path '/tmp/../tmp' is not an absolute path\n"),
    ] {
        let directory = Directory::new();
        let (output, status) = run(&shell("echo never", &more), &directory);
        assert_eq!((text(&output.stdout), status.as_str()), ("", "256"));
        assert!(text(&output.stderr).ends_with(error), "{output:?}");
    }
}

#[test]
fn a_command_has_the_capabilities_and_system_calls_that_its_container_has() {
    if !may_mount() {
        eprintln!("SKIPPED: a seccomp filter needs CAP_SYS_ADMIN");
        return;
    }
    let filter = r#""default_action":"ACT_ALLOW","syscalls":[{"names":["uname"],"action":"ACT_ERRNO"}]"#;
    let more = format!(r#","user":"nobody","effective_capabilities":{{"capabilities":["KILL"]}},"seccomp_profile":{{{filter}}}"#);
    let directory = Directory::new();
    let (output, _) = run(&shell("grep -E 'Cap(Eff|Bnd)' /proc/self/status; uname -s || echo no", &more), &directory);
    let seen = "CapEff:\t0000000000000020\nCapBnd:\t0000000000000020\nno\n";
    assert_eq!(text(&output.stdout), seen, "{output:?}");
}

#[test]
fn mount_refuses_an_unknown_operation() {
    let output = Command::new(PROGRAM).args(["mount", "--operation=other"]).output().unwrap();
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(1), "Unsupported mount operation 'other'\n"));
}

#[test]
fn a_launch_by_mesos_1_4_gets_its_mount_propagation_and_system_files() {
    if !may_mount() {
        eprintln!("SKIPPED: mounting is not allowed here");
        return;
    }
    let directory = Directory::new();
    root_file_system(&directory);
    let root = directory.0.path().canonicalize().unwrap().join("rootfs").display().to_string();
    let commands = format!("{PROGRAM} mount --operation=make-rslave --path=/ && mount -n --rbind /usr {root}/usr");
    let more = format!(r#","rootfs":"{root}","pre_exec_commands":[{{"value":"{commands}"}}]"#);
    let info = shell("test -c /dev/null -a -d /proc/self -a -d /sys/kernel -a -k /dev/shm && readlink /dev/fd", &more);
    let mut command = Command::new(PROGRAM);
    let output = command.args(["launch", "--unshare_namespace_mnt"]).env("MESOS_CONTAINERIZER_LAUNCH_INFO", &info).output().unwrap();
    assert_eq!(text(&output.stdout), "/proc/self/fd\n", "{output:?}");
}

#[test]
fn usage_lists_the_subcommands() {
    let output = Command::new(PROGRAM).arg("help").output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert!(text(&output.stdout).ends_with("Available subcommands:\n    help\n    launch\n    mount\n    network-cni-setup\n\n"));
    let output = Command::new(PROGRAM).args(["help", "launch"]).output().unwrap();
    assert!(text(&output.stderr).contains("--launch_info=VALUE"), "{output:?}");
}

#[test]
fn a_failure_and_its_line_break_are_one_write() {
    // A datagram socket keeps the boundaries of writes.
    let (reader, writer) = UnixDatagram::pair().unwrap();
    let info = r#"{"command":{"shell":false,"value":"/missing"}}"#;
    let mut command = Command::new(PROGRAM);
    command.arg("launch").env("MESOS_CONTAINERIZER_LAUNCH_INFO", info);
    command.stderr(OwnedFd::from(writer)).status().unwrap();
    reader.set_nonblocking(true).unwrap();
    let mut first = [0; 200];
    let length = reader.recv(&mut first).unwrap();
    assert_eq!(text(&first[..length]), "Failed to execute '/missing': No such file or directory\n");
}

#[test]
fn the_command_runs_although_standard_error_is_on_a_full_disk() {
    let info = r#"{"command": {"value": "echo ran"}, "pre_exec_commands": [{"value": "true"}]}"#;
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let mut command = Command::new(PROGRAM);
    command.arg("launch").env("MESOS_CONTAINERIZER_LAUNCH_INFO", info);

    let output = command.stderr(full).output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(0), &b"ran\n"[..]));
}
