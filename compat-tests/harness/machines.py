"""Machines with a shared root mount, as under systemd, that cannot change the real host.

Each has its own root tree, /dev, cgroup subtree and namespaces. The kernel's global settings are read-only there, and no process has
the capabilities to load modules, set the clock or reboot. They are connected to the bridge of `formats.machine.own_network`.
The kernel itself may still load modules that they need, such as `bridge` and `overlay`.
"""

import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterable, Iterator

from formats.machine import BRIDGE, GATEWAY
from harness.bridges import BRIDGE_MAC
from harness.cgroups import HIERARCHIES, remove_cgroup
from harness.cluster import scratch
from harness.hosts import ADDRESSES, ENVIRONMENT, HOSTS, control_groups
from harness.waiting import eventually

UNSHARE = ["unshare", "--cgroup", "--mount", "--propagation=private", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
DROPPED = "sys_module sys_time sys_boot sys_rawio sys_tty_config syslog wake_alarm audit_control audit_read mac_admin".split()
RESTRICT = ["setpriv", "--bounding-set=" + ",".join(f"-{name}" for name in DROPPED)]
#: The root is no overlay, so that it can hold the layers of images.
ROOT_TREE = """
mkdir root layers
mount -t tmpfs -o mode=755 root root
mount -t tmpfs layers layers
cd root
mkdir -p dev proc sys run mnt srv root var/{log/apt,cache/apt/archives/partial,lib/apt/lists/partial}
mkdir -m 1777 tmp var/tmp
ln -s /run var/run
for tree in "$system"/{usr,etc,bin,sbin,lib*,var/lib/dpkg} "${trees[@]}"; do
  copy=./${tree#"$system"/}
  if [ -L "$tree" ]; then
    cp -P "$tree" "$copy"
  elif [ -d "$tree" ]; then
    layer=$(mktemp -d -p "$PWD/../layers")
    mkdir -p "$layer"/{new,work} "$copy"
    mount -t overlay -o "lowerdir=$tree,upperdir=$layer/new,workdir=$layer/work" overlay "$copy"
  fi
done
mount -t tmpfs -o mode=755,nosuid,nodev run run

mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
mkdir dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
mount -t tmpfs shm dev/shm
ln -s pts/ptmx dev/ptmx

mount -t proc proc proc
for path in proc/{sys,sysrq-trigger,irq,bus,fs,acpi}; do
  if [ -e $path ]; then mount --bind -o ro $path $path; fi
done
# These belong to the network namespace.
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,rw proc/sys/net
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=755 cgroups sys/fs/cgroup
for kind in "${hierarchies[@]}"; do
  path=sys/fs/cgroup/${kind#name=}
  mkdir $path
  if [ $kind = unified ]; then mount -t cgroup2 cgroup2 $path; else mount -t cgroup -o $kind cgroup $path; fi
done
mount -o remount,bind,ro sys/fs/cgroup

pivot_root . mnt
hash -r
umount -l /mnt
cd /
mount --make-rshared /
hostname "$name"
rm -rf /etc/{hosts,hostname,resolv.conf,fstab,machine-id,docker,apt/apt.conf.d/*}
touch /etc/{resolv.conf,machine-id}
"""
#: Nothing is enabled but the journal and D-Bus. The masks also hold if a unit asks for one of these.
UNITS = """
rm -rf /etc/systemd/system/* /lib/systemd/system/*.wants /lib/systemd/system-generators
cd /etc/systemd/system
for unit in /lib/systemd/system/*{udev,sysctl,modules-load,modprobe,kmod,time{sync,date},clock,binfmt,getty,random-seed,remount,pstore,audit}*; do
  if [ -f "$unit" ]; then ln -sf /dev/null "${unit##*/}"; fi
done
mkdir multi-user.target.wants
ln -s -t multi-user.target.wants /lib/systemd/system/{systemd-journald.service,systemd-journald-dev-log.socket,dbus.socket,dbus.service}
printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' >/etc/systemd/journald.conf
printf '[Manager]\\nDefaultTimeoutStartSec=600\\n' >/etc/systemd/system.conf
rm -rf /etc/systemd/*.conf.d
cd /
"""
SYSTEMD = ["env", "container=rehearsal", "/lib/systemd/systemd", "--unit=multi-user.target"]
#: The shell reaps orphans.
PLAIN_INIT = ["bash", "-c", "sleep infinity; exit"]


class Machine:
    """`enter` is the command that runs its arguments there, and `root` is where the test sees its files."""

    def __init__(self, name: str, enter: list[str], root: pathlib.Path) -> None:
        self.name = name
        self.address = ADDRESSES[name]
        self.enter = enter
        self.root = root

    def run(self, script: str, seconds: int = 900) -> str:
        """Returns the output of a script, which must succeed."""
        # A pipe would stay open in the daemons that the script starts.
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            command = [*self.enter, "timeout", str(seconds), "bash", "-ec", f"cd\n{script}"]
            status = subprocess.call(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            output.seek(0)
            text = output.read()
        assert status == 0, f"{self.name}: status {status} of\n{script}\n{text[-4000:]}"
        return text

    def write(self, files: dict[str, str]) -> None:
        # From the inside, because an absolute link below `root` would lead to the real host.
        self.run("\n".join(f"install -D -m 644 /dev/stdin {path} <<<{shlex.quote(text)}" for path, text in files.items()))


def hosts_file() -> dict[str, str]:
    return {"/etc/hosts": "\n".join(f"{address} {names}" for names, address in HOSTS.items())}


@contextlib.contextmanager
def cgroup_subtree(name: str) -> Iterator[dict[str, pathlib.Path]]:
    groups = control_groups(name)
    if (HIERARCHIES / "unified/cgroup.procs").exists():
        own = pathlib.Path("/proc/self/cgroup").read_text().split("0::/")[1].strip()
        groups["unified"] = HIERARCHIES / "unified" / own / name
        groups["unified"].mkdir()
    try:
        yield groups
    finally:
        for group in groups.values():
            for directory, _, _ in os.walk(group, topdown=False):
                remove_cgroup(pathlib.Path(directory))


def power_off(process: subprocess.Popen[bytes], init: int, freezer: pathlib.Path) -> None:
    """There is no shutdown, in which systemd would detach devices."""
    os.kill(init, signal.SIGKILL)

    def has_ended() -> bool:
        for state in freezer.rglob("freezer.state"):
            state.write_text("THAWED")
        return process.poll() is not None

    eventually(has_ended, 120, "the machine's processes have ended", 0.1)


@contextlib.contextmanager
def boot(name: str, trees: Iterable[pathlib.Path], systemd: bool, system: str = "") -> Iterator[Machine]:
    """A machine with copies of `trees` and of the system in the directory `system`, or else this one's. Needs cgroups v1."""
    with contextlib.ExitStack() as stack:
        directory = scratch(name)
        stack.callback(shutil.rmtree, directory)
        groups = stack.enter_context(cgroup_subtree(directory.name))
        join = ["sh", "-ec", "".join(f"echo $$ >{group}/cgroup.procs; " for group in groups.values()) + 'exec "$@"', "-"]
        paths = sorted({str(tree.resolve()) for tree in trees})
        script = f"umask 022; name={name} system={shlex.quote(system)} trees=({shlex.join(paths)}) hierarchies=({shlex.join(groups)})\n{ROOT_TREE}"
        script += (UNITS if systemd else "") + 'echo up; exec "$@" &>/dev/null'
        command = [*join, "setpriv", "--pdeathsig=KILL", *UNSHARE, "bash", "-ec", script, "boot", *RESTRICT, *(SYSTEMD if systemd else PLAIN_INIT)]
        process = subprocess.Popen(command, cwd=directory, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True)
        stack.enter_context(process)
        assert process.stdout and process.stdout.readline() == b"up\n"
        init = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().strip()
        stack.callback(power_off, process, int(init), groups["freezer"])

        machine = Machine(name, [*join, "nsenter", "-t", init, "--all", *RESTRICT], pathlib.Path(f"/proc/{init}/root"))
        link = f"link add {name} type veth peer name eth0 netns {init}\nlink set {name} master {BRIDGE} up\n"
        subprocess.run(["ip", "-batch", "-"], input=link, text=True, check=True)
        machine.run(f"ip link set lo up; ip address add {machine.address}/24 dev eth0; ip link set eth0 up")
        machine.write(hosts_file())
        if systemd:
            machine.run("until systemctl is-active multi-user.target; do sleep 0.2; done", 120)
        yield machine


def guest(name: str) -> Machine:
    """The guest of scripts/cgroups2 itself."""
    assert os.environ.get("COMPAT_DISPOSABLE_MACHINE"), "this changes the machine"
    machine = Machine(name, [], pathlib.Path("/"))
    machine.run(f"ip link add {BRIDGE} address {BRIDGE_MAC} type bridge")
    machine.run(f"ip link set {BRIDGE} up; hostname {name}")
    machine.run("rm -f /etc/apt/apt.conf.d/*; mkdir -p /var/log/apt /var/lib/apt/lists/partial")
    for address in (GATEWAY, machine.address):
        machine.run(f"ip address add {address}/24 dev {BRIDGE}")
    machine.write(hosts_file())
    return machine
