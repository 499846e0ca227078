"""What operators set up on an agent's machine: disks, a CNI network and images. Also finds what containers have left there."""

import dataclasses
import json
import pathlib
import re

from harness import cni, messages
from harness.batch import Json
from suites.migration.support import postgres
from harness.machines import Machine

ROLE = "db"
NETWORK = "databases"
VOLUME_MB = 200
#: At most this many databases run on an agent.
SLOTS = 8
FIRST_PORT = 31000
#: The genuine agent derives its directories from this one.
LOCAL = "/var/lib/mesos/local"
WORK_DIR = f"{LOCAL}/agents/0/work"
RUNTIME_DIR = f"{LOCAL}/agents/0/run"
CONTAINER_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{64}")
READ_LOG = "{ cat /var/log/agent.log || journalctl -q -o cat; } 2>/dev/null"
UNIFIED = pathlib.Path("/sys/fs/cgroup/cgroup.controllers").exists()
DISK = 'disk() { mkdir -p "$1"; mount -t tmpfs -o "mode=755$2" disk "$1"; }\n'


@dataclasses.dataclass(frozen=True)
class Layout:
    """`script` mounts the disks. `sources` has the type of each slot's disk, unless the volumes are in the work directory."""

    script: str
    sources: tuple[str, ...] = ()

    def disk(self, slot: int) -> Json:
        """The `DiskInfo` of a slot, without a volume."""
        if not self.sources:
            return {}
        kind = self.sources[slot]
        return {"source": {"type": kind, kind.lower(): {"root": f"/mnt/disk{slot}"}}}

    def resources(self) -> list[Json]:
        resources = messages.resources(8, 8192, 1000, [(FIRST_PORT, FIRST_PORT + 99)])
        if not self.sources:
            return [*resources, messages.scalar("disk", VOLUME_MB * SLOTS, role=ROLE)]
        return resources + [messages.scalar("disk", VOLUME_MB, role=ROLE, disk=self.disk(slot)) for slot in range(SLOTS)]


LAYOUTS = {
    "root-disk": Layout(""),
    "own-disk": Layout(f"disk {WORK_DIR}"),
    "link": Layout(f"disk /data; mkdir -p /data/mesos {LOCAL}/agents/0; ln -s /data/mesos {WORK_DIR}"),
    "mount-and-path": Layout(f"for slot in $(seq 0 {SLOTS - 1}); do disk /mnt/disk$slot; done", ("MOUNT", "PATH") * 2 + ("PATH", "MOUNT") * 2),
    "nodev-var": Layout("disk /mnt/var ,nodev,nosuid; cp -a /var/. /mnt/var; mount --bind /mnt/var /var; umount /mnt/var"),
    "disk-below": Layout(f"disk {WORK_DIR}/volumes"),
}


def prepare(machine: Machine, layout: Layout, files: pathlib.Path, helpers: pathlib.Path) -> dict[str, str]:
    """Starts Docker too. `files` has the image, and `helpers` the port mapper. Returns the agent's flags."""
    machine.run(DISK + layout.script)
    addresses = {"type": "host-local", "subnet": "10.79.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "ipam": addresses}
    network = {"name": NETWORK, "type": "mesos-cni-port-mapper", "chain": "DATABASES", "excludeDevices": ["cni0"], "delegate": bridge}
    machine.write({"/etc/cni/mesos/databases.conf": json.dumps(network), "/etc/docker/daemon.json": json.dumps({"bip": "10.78.0.1/24"})})
    # If Docker had to enable forwarding, it would drop the packets of other bridges.
    machine.run(f"""echo 1 >/proc/sys/net/ipv4/ip_forward
        install -m 644 {files}/template.tar {postgres.TEMPLATE}
        if [ -d /run/systemd/system ]; then
          systemctl start docker
        else
          setsid containerd &>/var/log/containerd.log &
          until [ -S /run/containerd/containerd.sock ]; do kill -0 $!; sleep 0.1; done
          setsid dockerd --containerd=/run/containerd/containerd.sock &>/var/log/docker.log &
          until docker version &>/dev/null; do kill -0 $! || ! cat /var/log/docker.log || exit; sleep 0.3; done
        fi
        tar -xOf {files}/{postgres.IMAGE}.tar --wildcards '*/layer.tar' | docker import - {postgres.IMAGE}""")
    return {
        "ip": machine.address,
        "hostname": machine.name,
        "work_dir": WORK_DIR,
        "runtime_dir": RUNTIME_DIR,
        "resources": json.dumps(layout.resources()),
        "containerizers": "docker,mesos",
        "launcher": "linux",
        "isolation": "cgroups/cpu,cgroups/mem,filesystem/linux,docker/runtime,volume/sandbox_path",
        "image_providers": "docker",
        "docker_registry": str(files),
        "network_cni_config_dir": "/etc/cni/mesos",
        "network_cni_plugins_dir": f"{cni.PLUGINS}:{helpers}",
    }


def task_cgroups(machine: Machine) -> set[str]:
    """The CPU and memory cgroups of the databases."""
    script = "for one in $(grep -lsx postgres /proc/*/comm); do cat ${one%/*}/cgroup || true; done"
    text = machine.run(script)
    return set(re.findall("0::(.*)" if UNIFIED else r":((?:cpu|cpu,cpuacct|memory):.*)", text))


def traces(machine: Machine) -> dict[str, list[str]]:
    """What containers hold on the machine, by kind. Kinds without an entry are left out."""
    script = f"""cut -d ' ' -f 5 /proc/1/mountinfo; echo @@
        find /sys/fs/cgroup -type d 2>/dev/null || true; echo @@
        ls /var/lib/cni/networks/{NETWORK}; echo @@
        ip -o link show type veth; echo @@
        iptables -w -t nat -S"""
    mounts, cgroups, addresses, links, rules = (part.splitlines() for part in machine.run(script).split("@@"))
    found = {
        "mounts": [path for path in mounts if CONTAINER_ID.search(path) or "/volumes/roles/" in path],
        "cgroups": [path for path in cgroups if CONTAINER_ID.search(path)],
        "addresses": [name for name in addresses if name.startswith("10.")],
        "interfaces": [link for link in links if " master " in link],
        "port mappings": [rule for rule in rules if "DNAT" in rule],
    }
    return {kind: entries for kind, entries in found.items() if entries}


def hidden_data_warnings(machine: Machine) -> list[str]:
    return [line for line in machine.run(READ_LOG).splitlines() if "diverted writes" in line]


def logs(machine: Machine) -> str:
    """For the report of a failure."""
    return machine.run(f"""set +e
        echo '=== {machine.name}'
        {READ_LOG} |
          grep -E '^[WEF][0-9]|Failed|panicked|level=error' | grep -Ev '^W.* main.cpp|name servers|_unprivileged' | tail -n 25 | cut -c -500
        find {WORK_DIR}/slaves -name stderr -exec grep -HE 'PANIC|FATAL|^F[0-9]|Failed|sh: |tar: ' {{}} + |
          sed 's|^[^:]*/executors/||; /starting up/d' | tail -n 20
        true""")
