//! `mesos-containerizer network-cni-setup`, on a process with namespaces of its own.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A process that waits in new namespaces; it ends with the test.
struct Waiting(Child);

impl Waiting {
    fn start() -> Option<Waiting> {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--uts", "--net", "sh", "-c", "echo; exec sleep 1000"]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
        let mut byte = [0];
        let ready = std::io::Read::read(child.stdout.as_mut()?, &mut byte).is_ok_and(|length| length == 1);
        let waiting = Waiting(child);
        ready.then_some(waiting)
    }

    /// What is at `path` for the process.
    fn path(&self, path: &Path) -> PathBuf {
        Path::new(&format!("/proc/{}/root", self.0.id())).join(path.strip_prefix("/").unwrap())
    }

    fn run(&self, program: &str, arguments: &[&str]) -> String {
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.0.id())).args(["--uts", "--net", program]);
        String::from_utf8(command.args(arguments).output().unwrap().stdout).unwrap()
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_container_finds_its_own_names_in_its_image_and_on_the_host() {
    let Some(container) = Waiting::start() else {
        eprintln!("SKIPPED: namespaces are not allowed here");
        return;
    };
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("root");
    let (image, hosts) = (root.join("image"), root.join("hosts"));
    std::fs::create_dir_all(&image).unwrap();
    std::fs::write(&hosts, "10.0.0.2 web\n").unwrap();
    let before = std::fs::read_to_string("/etc/hosts").ok();
    let run = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mesos-containerizer"));
        command.args(["network-cni-setup", &format!("--pid={}", container.0.id())]).args(more);
        let output = command.output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(run(&[]), (Some(1), "Path to 'resolv.conf' not specified.\n".to_owned()));
    let rootfs = format!("--rootfs={}", image.display());
    let own = [format!("--etc_hosts_path={}", hosts.display()), format!("--etc_resolv_conf={}", hosts.display())];
    let all = ["--hostname=web", "--bind_host_files", "--bind_readonly", &rootfs, &own[0], &own[1]];
    assert_eq!(run(&all), (Some(0), String::new()));
    for path in [Path::new("/etc/hosts"), &image.join("etc/hosts"), &image.join("etc/resolv.conf")] {
        let path = container.path(path);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "10.0.0.2 web\n", "{}", path.display());
        assert!(std::fs::write(&path, "changed").is_err(), "{}", path.display());
    }
    assert_eq!(container.run("uname", &["-n"]), "web\n");
    assert!(container.run("cat", &["/proc/net/route", "/proc/net/fib_trie"]).contains("127.0.0.1"), "the loopback interface is up");
    assert_eq!(std::fs::read_to_string(image.join("etc/hosts")).unwrap(), "", "nothing is mounted outside");
    assert_eq!(std::fs::read_to_string("/etc/hosts").ok(), before);
    drop(container);
}
