"""Machines on which a test follows the manual. Each has files, processes, control groups, a name and an address of its own.

They hang on the bridge of `formats.machine.own_network`. None runs systemd: `systemctl` there starts and stops what a unit names."""

import contextlib
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterable

from formats.machine import BRIDGE, GATEWAY

from .cgroups import HIERARCHIES, V2
from .cluster import scratch
from .waiting import eventually

NAMES = ["master1", "master2", "master3", "agent1", "agent2"]
FLEET = [*NAMES, "agent3", "agent4", "agent5", "agent6"]
ADDRESSES = {name: f"{GATEWAY}{number}" for number, name in enumerate(FLEET)}
HOSTS = {"localhost": "127.0.0.1", "zk1 zk2 zk3": GATEWAY, **ADDRESSES}
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/srv", "DEBIAN_FRONTEND": "noninteractive"}
SYSTEMCTL = r"""#!/bin/bash
if [[ "$1 $2" == 'disable --now' ]]; then
  for name in "${@:3}"; do "$0" stop "$name" 2>/dev/null; done
  exit 0
fi
unit=$(readlink -f "/lib/systemd/system/${*: -1}.service") && pid=/run/${unit##*/}.pid
if [[ $1 == show ]]; then
  if [[ -e $pid ]] && kill -0 "$(<"$pid")" 2>/dev/null; then echo "MainPID=$(<"$pid")"; else echo MainPID=0; fi
fi
if [[ $1 == reload ]]; then
  kill -HUP "$(<"$pid")"
  exit
fi
if [[ $1 == stop || $1 == restart ]]; then
  kill "$(<"$pid")"
  while kill -0 "$(<"$pid")" 2>/dev/null; do sleep 0.05; done
fi
if [[ $1 == *start || $2 == --now ]]; then
  cd / && set -m
  env -i PATH="$PATH" $(sed -n 's/^ExecStart=//p' "$unit") </dev/null &>>/var/log/units &
  echo $! >"$pid"
fi
"""
BOOT = """
mount -t tmpfs none disk
mkdir disk/new disk/work disk/all
mount -t overlay overlay -o lowerdir="$1",upperdir=disk/new,workdir=disk/work disk/all
cd disk/all
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount --rbind /dev dev
mkdir -p var/lib/docker
rm -f etc/docker/daemon.json
for directory in run var/lib/docker sys/fs/cgroup; do mount -t tmpfs -o mode=755 none $directory; done
for kind in "${@:2}"; do
  if [ -z "$kind" ]; then
    mount -t cgroup2 cgroup2 sys/fs/cgroup
    continue
  fi
  mkdir sys/fs/cgroup/${kind#name=}
  mount -t cgroup -o $kind cgroup sys/fs/cgroup/${kind#name=}
done
while read -r directory; do
  mkdir -p ".$directory"
  mount --bind "$directory" ".$directory"
done <../../shared
hostname $0
pivot_root . mnt
umount -l /mnt
mount --make-rshared /
echo up
cat
exit
"""


def control_groups(name: str) -> dict[str, pathlib.Path]:
    """New ones of version 1 within those of this process, by their controllers; or one of version 2, without a name."""
    if V2:
        controllers = (HIERARCHIES / "cgroup.controllers").read_text().split()
        (HIERARCHIES / "cgroup.subtree_control").write_text(" ".join(f"+{controller}" for controller in controllers))
        (HIERARCHIES / name).mkdir()
        return {"": HIERARCHIES / name}
    groups = {}
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, kind, own = line.split(":", 2)
        parent = pathlib.Path(f"/sys/fs/cgroup/{kind.removeprefix('name=')}{own}")
        if kind and (parent / "cgroup.procs").exists():
            groups[kind] = parent / name
            groups[kind].mkdir()
            for file in ("cpuset.cpus", "cpuset.mems") if kind == "cpuset" else ():
                (groups[kind] / file).write_text((parent / file).read_text())
    return groups


class Host:
    """It begins with the files of `system`, and forgets what is written to them, except in the `shared` directories of this machine."""

    def __init__(self, name: str, system: str = "/", shared: Iterable[pathlib.Path] = ()) -> None:
        self.name, self.address, self.directory = name, ADDRESSES[name], scratch(name)
        (self.directory / "disk").mkdir()
        (self.directory / "shared").write_text("".join(f"{directory.resolve()}\n" for directory in shared))
        self.groups = control_groups(self.directory.name)
        self.join = ["sh", "-ec", "".join(f"echo $$ >{group}/cgroup.procs; " for group in self.groups.values()) + 'exec "$@"', "-"]
        apart = ["unshare", "--cgroup", "--mount", "--net", "--uts", "--pid", "--fork", "--kill-child"]
        command = [*self.join, *apart, "bash", "-ec", BOOT, name, system, *self.groups]
        self.process = subprocess.Popen(command, cwd=self.directory, env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout and self.process.stdout.readline() == b"up\n"
        self.pid = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().strip()
        self.root = pathlib.Path(f"/proc/{self.pid}/root")
        if V2:
            # The root of the host's cgroups can give controllers to its children only if it has no process.
            init = self.groups[""] / "init"
            init.mkdir()
            # The boot script can still fork, so one pass is not enough.
            while pids := (self.groups[""] / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    (init / "cgroup.procs").write_text(pids[0])
            self.join = ["sh", "-ec", f'echo $$ >{init}/cgroup.procs; exec "$@"', "-"]
        self.enter = [*self.join, "nsenter", "-t", self.pid, "--all"]
        outside = f"link add {name} type veth peer name eth0 netns {self.pid}\nlink set {name} master {BRIDGE} up\n"
        inside = f"link set lo up\naddress add {self.address}/24 dev eth0\nlink set eth0 up\n"
        subprocess.run(["ip", "-batch", "-"], input=outside, text=True, check=True)
        subprocess.run(["nsenter", "-t", self.pid, "--net", "ip", "-batch", "-"], input=inside, text=True, check=True)
        hosts = "".join(f"{address} {names}\n" for names, address in HOSTS.items())
        self.run(f"rm -f /etc/hosts /etc/resolv.conf; echo '{hosts}' >/etc/hosts; : >/etc/resolv.conf\n"
                 f"install -m 755 /dev/stdin /usr/local/sbin/systemctl <<'END'\n{SYSTEMCTL}END")

    def give(self, *files: str | pathlib.Path) -> None:
        """Puts files where commands run."""
        for file in files:
            shutil.copy(file, self.root / "srv")

    def run(self, script: str, seconds: int = 120) -> str:
        """What it printed; it must succeed."""
        with open(self.directory / "output", "a+", errors="replace") as output:
            begin = output.tell()
            command = [*self.enter, "timeout", str(seconds), "bash", "-ec", f"cd\n{script}"]
            done = subprocess.run(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            output.seek(begin)
            said = output.read()
        assert done.returncode == 0, f"{self.name}: status {done.returncode} of\n{script}\n{said[-4000:]}"
        return said

    def remove(self) -> None:
        print(self.name, self.run("tail -n 30 /var/log/units /var/log/mesos/*.INFO 2>/dev/null || true"))
        self.process.communicate()

        def gone(group: pathlib.Path) -> bool:
            for directory, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
            return not group.exists()

        eventually(lambda: all([gone(group) for group in self.groups.values()]), 30, "its control groups are empty")
        shutil.rmtree(self.directory)
