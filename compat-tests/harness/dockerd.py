"""A docker daemon of the tests' own, with one small image, and a docker command that writes down how it was called.

It is started within `formats.machine.own_network`, so that its bridge and the interfaces of its containers are not the machine's.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile

from . import privileges
from .bridges import BRIDGE_MAC
from .cluster import SCRATCH
from .containerd import Containerd
from .waiting import eventually

DIRECTORY = SCRATCH / f"dockerd-{os.getpid()}"
SOCKET = DIRECTORY / "docker.sock"
COMMAND = DIRECTORY / "docker"
CALLS = DIRECTORY / "calls"
IMAGE = "compat/busybox:1"
BUSYBOX = "/bin/busybox"
#: An image needs it for the libraries that this machine keeps outside the standard directories.
LIBRARY_CACHE = "/etc/ld.so.cache"
BRIDGE, ADDRESS = f"compat{os.getpid()}", "10.78.0.1/24"
NEEDED = {"docker": "docker.io", "dockerd": "docker.io", "containerd": "containerd",
          "ip": "iproute2"}


def why_not():
    """Why no docker daemon can be started here."""
    if reason := privileges.why_not(*privileges.Privilege):
        return reason
    missing = {package for program, package in NEEDED.items() if not shutil.which(program)}
    if not pathlib.Path(BUSYBOX).exists() or subprocess.run(["ldd", BUSYBOX], capture_output=True).returncode == 0:
        missing.add("busybox-static")  # the other busybox needs libraries, which the image has not
    return f"not installed: {', '.join(sorted(missing))}" if missing else None


def docker(*arguments, check=True):
    """What docker prints."""
    found = subprocess.run(["docker", "-H", f"unix://{SOCKET}", *arguments], capture_output=True, text=True)
    assert not check or found.returncode == 0, f"docker {arguments}: {found.stderr}"
    return found.stdout.strip()


def names(*more):
    """The containers that there are."""
    return docker("ps", "-a", "--format", "{{.Names}}", *more).split()


def write_command():
    """Each call leaves a file with its arguments in CALLS."""
    CALLS.mkdir()
    COMMAND.write_text(f"#!/bin/sh\nfile=$(mktemp {CALLS}/XXXXXX)\nprintf '%s\\0' \"$@\" > $file.new\nmv $file.new $file\n"
                       f"exec {shutil.which('docker')} \"$@\"\n")
    COMMAND.chmod(0o755)


def calls(name):
    """The arguments of all calls of that command of docker."""
    found = [file.read_text().split("\0")[:-1] for file in CALLS.iterdir() if file.suffix != ".new" and file.stat().st_size]
    return [arguments for arguments in found if name in arguments[:3]]


def make_image(image=IMAGE, programs=(), trees=(), changes=(), socket=None, empty=(),
               links=()):
    """Busybox, and these programs of the host with their libraries and these directories, at the same paths. `changes`: lines of a Dockerfile.

    `empty` has the relative paths of empty files, or with a final slash of directories.
    `links` has pairs of a symbolic link's relative path and its target."""
    with tempfile.TemporaryDirectory(dir=SCRATCH) as root:
        directory_of_programs = pathlib.Path(root) / "bin"
        for directory in ("bin", "etc", "tmp"):
            (pathlib.Path(root) / directory).mkdir()
        for path in empty:
            os.makedirs(os.path.dirname(f"{root}/{path}"), exist_ok=True)
            pathlib.Path(root, path).touch()
        for path, target in links:
            os.makedirs(os.path.dirname(f"{root}/{path}"), exist_ok=True)
            pathlib.Path(root, path).symlink_to(target)
        shutil.copy(BUSYBOX, directory_of_programs)
        for program in subprocess.run([BUSYBOX, "--list"], capture_output=True, text=True, check=True).stdout.split():
            if program != "busybox":
                (directory_of_programs / program).symlink_to("busybox")
        needed = [*map(str, programs), LIBRARY_CACHE] if programs else []
        for program in programs:
            needed += [word for word in subprocess.run(["ldd", program], capture_output=True, text=True).stdout.split() if word.startswith("/")]
        for path in sorted(set(needed)):
            if any(pathlib.Path(path).is_relative_to(tree) for tree in trees):
                continue
            inside = pathlib.Path(root) / path.lstrip("/")
            inside.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, inside)
        archive = subprocess.Popen(["tar", "-C", root, "-c", ".", *trees], stdout=subprocess.PIPE)
        subprocess.run(["docker", "-H", f"unix://{socket or SOCKET}", "import", *(f"--change={change}" for change in changes), "-", image],
                       stdin=archive.stdout, check=True, stdout=subprocess.DEVNULL)
        assert archive.wait() == 0


class Unavailable(Exception):
    """This machine does not let a docker daemon run."""


class Dockerd:
    """The daemon, in DIRECTORY."""

    def start(self, *options, separate_containerd=False):
        DIRECTORY.mkdir(parents=True)
        write_command()
        with open(DIRECTORY / "log", "ab") as log:
            for change in (["link", "add", BRIDGE, "address", BRIDGE_MAC, "type", "bridge"],
                           ["address", "add", ADDRESS, "dev", BRIDGE]):
                subprocess.run(["ip", *change], stderr=log)
        # The machine's daemon.json could contradict the options.
        (DIRECTORY / "daemon.json").write_text("{}")
        self.options = [f"--config-file={DIRECTORY}/daemon.json", *options]

        # dockerd starts a containerd of its own only if it does not find the machine's.
        self.containerd = None
        if separate_containerd or os.path.lexists("/run/containerd/containerd.sock"):
            self.containerd = Containerd(DIRECTORY / "containerd")
            self.options.append(f"--containerd={self.containerd.socket}")

        self.resume()
        make_image()
        return self

    def suspend(self):
        """Ends only the daemon's process."""
        self.process.terminate()
        self.process.wait(60)

    def resume(self):
        with open(DIRECTORY / "log", "ab") as log:
            self.process = subprocess.Popen(["dockerd", "--data-root", DIRECTORY / "data", "--exec-root", DIRECTORY / "exec", "-H", f"unix://{SOCKET}",
                                             "-p", DIRECTORY / "pid", "--bridge", BRIDGE, "--iptables=false", "--ip6tables=false", "--ip-forward=false", *self.options],
                                            stdout=log, stderr=log, start_new_session=True)
        answers = lambda: subprocess.run(["docker", "-H", f"unix://{SOCKET}", "info"], capture_output=True).returncode == 0  # noqa: E731
        eventually(lambda: self.process.poll() is not None or answers(), 60, "the docker daemon answers")
        if self.process.poll() is not None:
            why = (DIRECTORY / "log").read_text().strip().rpartition("\n")[2]
            self.clean_up()
            raise Unavailable(f"no docker daemon can be started here: {why}")

    def stop(self):
        """The daemon, its containers and everything of them."""
        if left := names():
            docker("rm", "-f", "-v", *left)
        self.clean_up()

    def clean_up(self):
        self.process.terminate()
        self.process.wait(30)
        if self.containerd:
            self.containerd.close()
        for line in reversed(pathlib.Path("/proc/self/mounts").read_text().splitlines()):
            if line.split()[1].startswith(f"{DIRECTORY}/"):
                subprocess.run(["umount", "--lazy", line.split()[1]], check=True)
        subprocess.run(["ip", "link", "delete", BRIDGE])
        shutil.rmtree(DIRECTORY, ignore_errors=True)
