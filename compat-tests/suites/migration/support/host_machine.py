"""A host with a master and a replaceable agent. It changes mounts and networks, so it must run through `harness.namespaces`."""

import collections
import json
import os
import pathlib
import re
import subprocess
from typing import Any

from harness import cni, messages
from harness.batch import Batch, Json
from harness.cgroups import hierarchy
from harness.cluster import BIN_DIR, start_master
from harness.namespaces import HOST
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.zookeeper import AGENTS
from harness import plain_image
from suites.migration.support import host_facts

#: Shell commands that run in the parent of the work directory and the runtime directory. systemd mounts /run with `nodev`.
SYSTEMD = "mount --make-rshared /; mount -t tmpfs -o nodev,nosuid,mode=755 none run"
LAYOUTS = {
    "private": "mkdir work",
    "shared": f"{SYSTEMD}; mkdir work",
    "disk": f"{SYSTEMD}; mkdir work; mount -t tmpfs -o nodev,mode=755 none work",
    "link": f"{SYSTEMD}; mkdir real; ln -s real work",
    "disk_below": f"{SYSTEMD}; mkdir -p work/volumes; mount -t tmpfs -o mode=755 none work/volumes",
}
ISOLATORS = ["cgroups/cpu", "cgroups/mem", "cgroups/devices", "cgroups/pids", "namespaces/pid", "namespaces/ipc", "volume/secret", "volume/image"]
UUID = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
SECONDS = 120


def volume(name: str) -> Json:
    """A persistent volume, which is mounted in the sandbox under its name."""
    disk = {"persistence": {"id": name}, "volume": {"container_path": name, "mode": "RW"}}
    return dict(messages.scalar("disk", 16, role="dev", allocation_info={"role": "dev"}, disk=disk))


def network_flags(directory: pathlib.Path) -> Json:
    """Defines the network `mapped`."""
    addresses = {"type": "host-local", "subnet": "10.78.0.0/24", "routes": [{"dst": "0.0.0.0/0"}], "dataDir": str(directory / "leases")}
    bridge = {"cniVersion": "0.2.0", "type": "bridge", "bridge": "cni0", "isGateway": True, "ipam": addresses}
    network = {"name": "mapped", "type": "mesos-cni-port-mapper", "chain": "MAPPED", "delegate": bridge}
    (directory / "cni").mkdir()
    (directory / "cni/mapped.conf").write_text(json.dumps(network))
    return {"ip": HOST, "network_cni_config_dir": directory / "cni", "network_cni_plugins_dir": f"{cni.PLUGINS}:{BIN_DIR}"}


class Machine:
    def __init__(self, directory: pathlib.Path, layout: str, build: str, **flags: object) -> None:
        assert os.getppid() == 1 and HOST in cni.ip("address", "show", "lo"), "not in the namespaces of harness.namespaces"
        os.umask(0o022)
        self.directory = directory
        self.base = directory / "work/agents/0"
        self.inherited_mounts = {mount.target for mount in host_facts.mount_table()} - {"/", "/proc", "/dev/shm"}
        # A new network namespace copies this from the machine, where Docker may have set it.
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
        self.initial_sysctls = host_facts.sysctls()
        (self.base / "run").mkdir(parents=True)
        subprocess.run(["sh", "-ec", f"mount --make-rprivate /; {LAYOUTS[layout]}"], cwd=self.base, check=True)
        self.flags: Json = {
            "launcher": "linux",
            "cgroups_root": directory.name,
            "cgroups_enable_cfs": "true",
            "resources": "cpus:16;mem:8192;disk:1000;disk(dev):100;ports:[31000-31009]",
            "registration_backoff_factor": "10ms",
            # 1.11.0 always waits this long, and then kills the executors that have not returned.
            "executor_reregistration_timeout": "12secs",
            "fetcher_cache_dir": directory / "fetch",
            **plain_image.flags(directory, *ISOLATORS),
            **network_flags(directory),
            **flags,
        }
        self.master = start_master("ours", allocation_interval="50ms")
        self.agent = self.start_agent(build)
        self.agent_id = self.agent.wait_registered(SECONDS)
        self.agent.until((self.agent.work_dir / "meta/slaves/latest/slave.info").exists, SECONDS, "has stored its ID")
        self.batch = Batch(self.master.address, "host_effects")
        #: The process of each running task.
        self.pids: dict[str, int] = {}
        #: What replaces the texts that differ between runs.
        self.aliases = {str(self.base): "", str(directory): "/SCRATCH", directory.name: "ROOT"}
        self.aliases |= {self.agent_id: "AGENT", self.batch.scheduler.framework_id: "FRAMEWORK"}

    def start_agent(self, build: str) -> Any:
        agent: Any = AGENTS[build](self.master.address, self.flags, port=5051, directory=self.directory)
        agent.address = f"{HOST}:{agent.port}"
        return agent.start(wait=False)

    def replace_agent(self, build: str) -> None:
        self.agent.kill()
        self.agent = self.start_agent(build)
        self.agent.wait_reregistered(SECONDS)

    def launch(self, name: str, container: Json, executor: str | None = None, **more: Any) -> None:
        """Starts a task of `nobody` that writes to a new persistent volume and sleeps. With `executor`, it is a task group."""
        command = {"value": f"echo row >$MESOS_SANDBOX/{name}/table && exec sleep 1000", "user": "nobody"}

        def operations(offer: Json) -> list[Json]:
            task = command_task(name, offer, command, 1, 128, container=container, **more)
            task["resources"].append(volume(name))
            create = {"type": "CREATE", "create": {"volumes": [volume(name)]}}
            if not executor:
                return [create, {"type": "LAUNCH", "launch": {"task_infos": [task]}}]
            info = {"type": "DEFAULT", "executor_id": {"value": executor}, "framework_id": offer["framework_id"]}
            info["resources"] = messages.resources(1, 128, 32, role="dev")
            # The executor is root, so the volume stays root's.
            task["command"] = command | {"user": "root"}
            return [create, {"type": "LAUNCH_GROUP", "launch_group": {"executor": info, "task_group": {"tasks": [task]}}}]

        self.batch.accept(operations)
        container_id = self.wait(name, "TASK_RUNNING")["container_status"]["container_id"]
        self.aliases[container_id["value"]] = name.upper()
        if executor:
            self.aliases[container_id["parent"]["value"]] = executor.upper()
        self.pids[name] = self.agent.until(lambda: self.sleeper(container_id["value"]), SECONDS, f"{name} sleeps")

    def sleeper(self, container: str) -> int | None:
        for file in (hierarchy("freezer") / self.directory.name).glob(f"**/{container}/cgroup.procs"):
            for pid in file.read_text().split():
                if pathlib.Path(f"/proc/{pid}/cmdline").read_text().startswith("sleep\0"):
                    return int(pid)
        return None

    def wait(self, name: str, state: str) -> Json:
        (status,) = self.batch.wait([name], [state, *ENDED])
        assert status["state"] == state, status
        return status

    def kill(self, *names: str) -> None:
        for name in names:
            self.batch.scheduler.kill(name, self.agent_id)
            del self.pids[name]
        for name in names:
            self.wait(name, "TASK_KILLED")

    def wait_idle(self) -> None:
        def is_idle() -> bool:
            self.batch.pump()
            return not self.agent.state()["frameworks"]

        self.agent.until(is_idle, SECONDS, "all executors have ended")

    def is_own(self, mount: host_facts.Mount) -> bool:
        """Other suites remove or rename their mount points at any time, which also changes the copies in these namespaces."""
        target = pathlib.Path(mount.target)
        if target.is_relative_to(self.directory.parent):
            return target.is_relative_to(self.directory)
        return mount.target not in self.inherited_mounts

    def read_facts(self) -> host_facts.Facts:
        yield from host_facts.mounts("host", "self", self.is_own)
        yield from host_facts.process("agent", self.agent.process.pid)
        for name, pid in self.pids.items():
            has_image = not os.path.samefile(f"/proc/{pid}/root", "/")
            yield from host_facts.mounts(name, pid, (lambda _: True) if has_image else self.is_own)
            yield from host_facts.process(name, pid)
        yield from host_facts.cgroups(self.directory.name)
        yield from host_facts.files(self.base / "work")
        yield from host_facts.files(self.base / "run")
        yield from host_facts.files(self.directory / "leases")
        yield from host_facts.firewall()
        yield from host_facts.interfaces()
        yield from host_facts.changed_sysctls(self.initial_sysctls)

    def normalize(self, text: str) -> str:
        for actual, alias in self.aliases.items():
            text = text.replace(actual, alias)
        return re.sub(rf"{UUID}|(?<=net:\[)\d+", "ID", text)

    def facts(self) -> dict[str, list[str]]:
        """The sorted values of each subject."""
        values = collections.defaultdict(list)
        # A file that vanishes during the reading makes it start again.
        for subject, value in self.agent.until(lambda: list(self.read_facts()), SECONDS, "the host is read"):
            values[self.normalize(subject)].append(self.normalize(value))
        return {subject: sorted(found) for subject, found in values.items()}
