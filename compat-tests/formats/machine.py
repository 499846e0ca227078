"""A machine for the daemons of a sample: a network of its own, and one directory that they all call HOME, so that what they write down is the same
wherever it is made and opened. What a daemon starts ends with it."""
import contextlib
import ctypes
import filecmp
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from harness import dockerd, http, privileges
from harness.bridges import BRIDGE_MAC
from harness.cluster import BIN_DIR, REPOSITORY, Daemon, OurAgent, OurMaster, scratch

#: Checkpoints and links hold absolute paths.
HOME = pathlib.Path("/srv")
#: What is not in the archive, but put there where it is opened: the programs under test, and what tasks of the sample need.
TOOLS = HOME / "tools"
PYTHON, TESTS = TOOLS / "python", TOOLS / "compat-tests"
ENVIRONMENT = {"PATH": f"/usr/sbin:/usr/bin:/sbin:/bin:{TESTS}/volume-driver", "COMPAT_VOLUMES": f"{HOME}/driver"}
#: The address at which containers with a network of their own find their agent.
BRIDGE, GATEWAY, SUBNET = "sample", "10.77.0.1", "10.77.0.0/24"
BUSYBOX = pathlib.Path("/bin/busybox")
#: The prefix of the headers in which an archive keeps extended attributes, in hexadecimal.
ATTRIBUTE = "MESOS.attribute."
NEW_NETWORK = 0x40000000
#: Process ids in the sample are higher than those of the first processes where it is opened: nobody is taken for a task.
RECORDED_PIDS = 20000
#: By it agents know whether the machine was started anew since.
BOOT_ID = pathlib.Path("/proc/sys/kernel/random/boot_id")
ENTER = f"""set -e
echo sample > /proc/sys/kernel/hostname
mount --bind "$0" {HOME}
mount --bind "$1" {TOOLS}/bin
mount --bind {TOOLS}/boot_id {BOOT_ID}
if [ "$2" != 0 ]; then echo "$2" > /proc/sys/kernel/ns_last_pid; fi
shift 2
exec "$@"
"""
#: Otherwise dockerd uses the machine's daemon.json and containerd.
HIDE_MACHINES_DOCKER = """set -e
for directory in /etc/docker /run/containerd; do
  if [ -d $directory ]; then mount -t tmpfs none $directory; fi
done
exec "$@"
"""


def why_not() -> str | None:
    """Why there can be no such machine here."""
    missing = [program for program in ("unshare", "ip") if not shutil.which(program)]
    if missing:
        return f"not installed: {', '.join(missing)}"
    return privileges.why_not(*privileges.Privilege)


@contextlib.contextmanager
def own_network() -> Iterator[None]:
    """This thread, and what it starts, are alone in a network: its ports are all free, and no address in a sample is anybody's."""
    libc = ctypes.CDLL(None, use_errno=True)

    def change(result: int) -> None:
        if result:
            raise OSError(ctypes.get_errno(), "cannot change the network")
    with open("/proc/thread-self/ns/net") as before:
        change(libc.unshare(NEW_NETWORK))
        try:
            for command in (["link", "set", "lo", "up"],
                            ["link", "add", BRIDGE, "address", BRIDGE_MAC, "type", "bridge"],
                            ["address", "add", f"{GATEWAY}/24", "dev", BRIDGE], ["link", "set", BRIDGE, "up"]):
                subprocess.run(["ip", *command], check=True)
            yield
        finally:
            change(libc.setns(before.fileno(), NEW_NETWORK))


def halt_table_of(process: str) -> None:
    """SIGSTOP for all that are in the process table of this one, which is not that of the tests."""
    def table(path: pathlib.Path) -> str:
        try:
            return os.readlink(path / "ns/pid")
        except OSError:
            return ""
    own = table(pathlib.Path("/proc") / process)
    if own in ("", table(pathlib.Path("/proc/self"))):
        return
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        if table(path) == own:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(path.name), signal.SIGSTOP)


class Inhabitant(Daemon):
    """A daemon that sees the machine's directory at HOME, and its own processes alone."""
    first_pid = 0

    def spawn(self, command: list[Any], environment: dict[str, str], **popen: Any) -> Daemon:
        inside = ["unshare", "--uts", "--pid", "--mount-proc", "--fork", "--kill-child", "sh", "-c", ENTER,
                  self.directory.parent, BIN_DIR, self.first_pid]
        return super().spawn(inside + command, ENVIRONMENT, **popen)

    def kill(self) -> None:
        """SIGKILL for the daemon and all that it started; when this returns they are gone. None of them sees another one end."""
        if self.alive():
            children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
            if children:
                halt_table_of(children[0])
            os.kill(int(children[0]) if children else self.process.pid, signal.SIGKILL)
        super().kill()

    stop = kill


class Master(Inhabitant, OurMaster):
    pass


class Agent(Inhabitant, OurAgent):
    pass


class Docker(Inhabitant):
    """A docker daemon, with the image of the tests. Containers are in the network of the machine."""

    def start(self) -> "Docker":
        dockerd.DIRECTORY, dockerd.SOCKET = self.directory, self.directory / "docker.sock"
        where = HOME / "docker"
        self.spawn(["sh", "-c", HIDE_MACHINES_DOCKER, "sh",
                    "dockerd", "--data-root", where / "data", "--exec-root", where / "exec",
                    "-H", f"unix://{where}/docker.sock", "-p", where / "pid",
                    "--bridge=none", "--iptables=false", "--ip6tables=false", "--ip-forward=false"], {})
        self.until_up(lambda: not subprocess.run(["docker", "-H", f"unix://{dockerd.SOCKET}", "info"], capture_output=True).returncode, 60, "answers")
        dockerd.make_image()
        return self

    def kill(self) -> None:
        """Its containers would leave control groups behind."""
        if self.alive() and (left := dockerd.names()):
            dockerd.docker("rm", "-f", "-v", *left)
        super().kill()

    stop = kill


class Machine:
    """`flags` of its daemons by their names, which are also those of their directories; `boot` counts how often it was started.
    `disk` is the file system for its directory, if it needs a special one."""

    def __init__(self, flags: dict[str, dict[str, Any]], boot: int = 1, disk: pathlib.Path | None = None) -> None:
        self.flags, self.directory = flags, pathlib.Path(tempfile.mkdtemp(dir=disk)) if disk else scratch("machine")
        self.directory.chmod(0o755)
        self.daemons: list[Inhabitant] = []
        self.made_by = ""
        tools = self.directory / TOOLS.name
        (tools / "bin").mkdir(parents=True)
        (tools / "boot_id").write_text(f"00000000-0000-4000-8000-{boot:012}\n")
        (tools / "compat-tests").symlink_to(REPOSITORY / "compat-tests")
        (tools / "python").write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
        (tools / "python").chmod(0o755)

    def path(self, inside: str | pathlib.Path) -> pathlib.Path:
        """Where the tests find what daemons see at a path below HOME."""
        return self.directory / pathlib.Path(inside).relative_to(HOME)

    def _start(self, kind: Any, name: str, first_pid: int, more: dict[str, Any], **options: Any) -> Any:
        (self.directory / name).mkdir(exist_ok=True)
        flags: dict[str, Any] = dict(self.flags[name], work_dir=HOME / name / "work", **more)
        daemon = kind(flags=flags, port=int(flags["port"]), directory=self.directory / name, **options)
        daemon.first_pid = first_pid
        self.daemons.append(daemon)
        return daemon

    def master(self, first_pid: int = 0, **more: Any) -> Master:
        started = self._start(Master, "master", first_pid, more).start()
        self.made_by = http.get_json(started.address, "/version").get("git_sha", "")
        return started

    def docker(self) -> Docker:
        (self.directory / "docker").mkdir()
        (self.directory / TOOLS.name / "docker").symlink_to(shutil.which("docker") or "docker")
        daemon = Docker("dockerd", 0, self.directory / "docker")
        self.daemons.append(daemon)
        return daemon.start()

    def agent(self, name: str, first_pid: int = 0, wait: bool = True, **more: Any) -> Agent:
        more = dict(runtime_dir=HOME / name / "run", launcher_dir=TOOLS / "bin", registration_backoff_factor="50ms", **more)
        return self._start(Agent, name, first_pid, more, master=f"127.0.0.1:{self.flags['master']['port']}").start(wait)

    def kill(self) -> None:
        for daemon in reversed(self.daemons):
            daemon.kill()

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def save(self, archive: pathlib.Path, **about: Any) -> None:
        """What the daemons have left, and a manifest beside it. Programs of this machine are named, not kept."""
        borrowed = []

        def kept(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
            path = self.directory / entry.name
            if entry.isfile() and entry.size == BUSYBOX.stat().st_size and filecmp.cmp(path, BUSYBOX, shallow=False):
                borrowed.append(entry.name)
                return None
            for name in os.listxattr(path, follow_symlinks=False):
                entry.pax_headers = {**entry.pax_headers, ATTRIBUTE + name: os.getxattr(path, name, follow_symlinks=False).hex()}
            # Output of the daemons themselves; and what no archive can bring back.
            output = path.parent.parent == self.directory and path.name.startswith(("stdout", "stderr"))
            return entry if (entry.isfile() or entry.isdir() or entry.issym()) and not output else None
        with tarfile.open(archive, "w:gz") as tar:
            for name in sorted(os.listdir(self.directory)):
                if name not in (TOOLS.name, "docker"):
                    tar.add(self.directory / name, name, filter=kept)
        manifest = dict(made_by=self.made_by, **about, flags=self.flags, busybox=borrowed, busybox_size=BUSYBOX.stat().st_size)
        lines = ",\n".join(f'"{key}": {json.dumps(value, default=str)}' for key, value in manifest.items())
        archive.with_name(archive.name.replace(".tar.gz", ".json")).write_text(f"{{\n{lines}\n}}\n")


def reset_age(tar: tarfile.TarFile, directory: pathlib.Path) -> None:
    """Dates the extracted files as if the sample had just been made.

    Agents remove old sandboxes and partial downloads, so a test would otherwise depend on the date.
    """
    age = time.time() - max(entry.mtime for entry in tar)
    for entry in tar:
        modified = entry.mtime + age
        os.utime(directory / entry.name, (modified, modified), follow_symlinks=False)


def unpack(archive: pathlib.Path, rebooted: bool = False, disk: pathlib.Path | None = None) -> tuple[Machine, dict[str, Any]]:
    """A machine with the files of a sample, and the sample's manifest. `rebooted`: the machine was started anew since."""
    about = json.loads(archive.with_name(archive.name.replace(".tar.gz", ".json")).read_text())
    machine = Machine(about["flags"], 2 if rebooted else 1, disk)
    with tarfile.open(archive) as tar:
        tar.extractall(machine.directory, filter="fully_trusted", numeric_owner=True)
        reset_age(tar, machine.directory)
        for entry in tar:
            for header, value in entry.pax_headers.items():
                if header.startswith(ATTRIBUTE):
                    os.setxattr(machine.directory / entry.name, header.removeprefix(ATTRIBUTE), bytes.fromhex(value), follow_symlinks=False)
    for name in about["busybox"]:
        shutil.copy(BUSYBOX, machine.directory / name)
        # A layer with fewer bytes than were counted is damaged.
        os.truncate(machine.directory / name, max(BUSYBOX.stat().st_size, about.get("busybox_size", 0)))
    return machine, about
