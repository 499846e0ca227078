"""Three masters and an agent whose programs are replaced in place, between this build and an older release of Apache Mesos.

An older agent starts our executors and helpers, as it does between the installation of our package and its restart."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tarfile
from collections.abc import Callable, Iterator
from typing import Any

from harness.identity import USER
from harness import cluster as clusters
from harness import http, images, messages
from harness.batch import Batch, Json
from harness.cgroups import matching
from harness.cluster import mounts_below
from harness.linux_agent import remove_cgroup
from harness.sim_agent import ENDED
from harness.tasks import command_task
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, FollowingAgent, GenuineMaster

OURS = "ours"
IMAGE = {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "box"}}}}
DISK = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "allocation_info": {"role": "dev"},
        "reservations": [{"type": "DYNAMIC", "role": "dev", "principal": "p"}]}
MASTER_FLAGS = {"registry": "replicated_log", "quorum": 2, "zk_session_timeout": "8secs", "allocation_interval": "100ms"}
#: Fails in an image without /proc, /sys or /dev.
SYSTEM_FILES = "test -d /proc/self -a -d /sys/kernel -a -c /dev/null -a ! -e /usr"


def eggs(release: str) -> pathlib.Path:
    return clusters.CACHE / f"driver-{release}"


def environment(release: str) -> dict[str, str]:
    return {"MESOS_DRIVER_EGGS": str(eggs(release)), "LD_LIBRARY_PATH": str(eggs(release) / "openssl-stub")}


def has_recovered_its_log(master: Any) -> bool:
    return bool(http.get_json(master.address, "/metrics/snapshot").get("registrar/log/recovered"))


def has_recovered_its_registry(master: Any) -> bool:
    """True only of the leader."""
    return bool(http.post_json(master.address, "/master/api/v1", {"type": "GET_VERSION"}).status == 200)


class MigratingCluster:
    """Ports, directories and flags stay the same. One framework with checkpointing runs the tasks."""

    def __init__(self, daemons: Callable[[Any], Any], zk: str, archives: pathlib.Path) -> None:
        self.daemons, self.zk, self.cgroups_root = daemons, zk, f"migration-{os.getpid()}"
        self.masters: list[Any] = [None] * 3
        self.leader: Any = None
        self.agent: Any = None
        self.batch: Any = None
        self.framework: Json = {"principal": "p", "failover_timeout": 1000.0, "user": USER}
        busybox = pathlib.Path(str(shutil.which("busybox"))).read_bytes()
        applets = [(f"bin/{name}", tarfile.SYMTYPE, "sh") for name in ("mkfifo", "test")]
        images.forge(archives, "box", ("bin", tarfile.DIRTYPE, None), ("bin/sh", tarfile.REGTYPE, busybox), *applets)
        self.agent_flags = {
            "resources": clusters.Cluster.RESOURCES, "registration_backoff_factor": "50ms", "launcher": "linux", "cgroups_root": self.cgroups_root,
            "isolation": "filesystem/linux,docker/runtime,namespaces/pid,cgroups/cpu,cgroups/mem,volume/sandbox_path",
            "image_providers": "docker", "image_provisioner_backend": "copy", "docker_registry": archives, "docker_store_dir": archives / "store",
            "executor_registration_timeout": "3mins"}

    @staticmethod
    def end(daemon: Any) -> dict[str, Any]:
        """Returns where its successor runs."""
        if not daemon:
            return {}
        daemon.kill()
        return {"port": daemon.port, "directory": daemon.directory}

    def replace_masters(self, release: str) -> None:
        """One at a time, the leader last."""
        for index in sorted(range(3), key=lambda index: self.masters[index] is self.leader):
            before = self.masters[index]
            kind, more = (ElectedMaster, {}) if release == OURS else (GenuineMaster, {"environment": environment(release)})
            master = self.masters[index] = self.daemons(kind(self.zk, MASTER_FLAGS, **self.end(before), **more)).start()
            if before:
                master.until(lambda: has_recovered_its_log(master), 120, "has joined")  # noqa: B023
        self.leader = eventually(lambda: next((one for one in self.masters if has_recovered_its_registry(one)), None), 120, "a master leads")
        if self.batch:
            self.batch.scheduler.close()
            eventually(lambda: clusters.agent_active(self.leader.address), 120, "the agent has followed")
        self.batch = Batch(self.leader.address, "migration", **self.framework)
        # 1.4 ignores the roles that a subscription suppresses.
        self.batch.scheduler.call("SUPPRESS")
        self.framework["id"] = {"value": self.batch.scheduler.framework_id}

    def replace_agent(self, release: str) -> None:
        place = self.end(self.agent)
        eventually(lambda: not clusters.agent_active(self.leader.address), 60, "the master has noticed")
        if release == OURS:
            self.agent = FollowingAgent(self.zk, self.agent_flags | {"fetcher_cache_dir": place["directory"] / "cache"}, **place)
        else:
            self.agent = clusters.OracleAgent(self.zk, self.agent_flags, environment=environment(release), **place)
        self.daemons(self.agent).start(wait=False).until(lambda: clusters.agent_active(self.leader.address), 120, "has registered")

    def launch(self, stage: str) -> list[str]:
        """Starts a task with a new volume, one in an image, and a pod with a health check. Each waits for `finish`."""
        def operations(offer: Json) -> list[Json]:
            def task(kind: str, first: str, **more: Any) -> Json:
                name = f"{stage}-{kind}"
                return dict(command_task(name, offer, f"set -e; {first}; mkfifo {name}.end; read line <{name}.end", **more))

            volume = DISK | {"disk": {"persistence": {"id": stage, "principal": "p"}, "volume": {"container_path": "data", "mode": "RW"}}}
            alone = [task("volume", f"echo {stage} >data/file"), task("image", SYSTEM_FILES, container=IMAGE)]
            alone[0]["resources"].append(volume)
            check = {"type": "COMMAND", "command": {"value": "true"}, "delay_seconds": 0, "interval_seconds": 1000, "timeout_seconds": 120}
            pod = [task("pod", "true", health_check=check), task("pod-image", SYSTEM_FILES, container=IMAGE)]
            executor = {"type": "DEFAULT", "executor_id": {"value": stage}, "framework_id": self.framework["id"],
                        "resources": messages.resources(0.1, 64, 32, role="dev")}
            return [{"type": "RESERVE", "reserve": {"resources": [DISK]}}, {"type": "CREATE", "create": {"volumes": [volume]}},
                    {"type": "LAUNCH", "launch": {"task_infos": alone}},
                    {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": pod}}}]

        earlier = [offer for event in self.batch.scheduler.of_type("OFFERS") for offer in event["offers"]["offers"]]
        self.batch.scheduler.decline(earlier, refuse_seconds=0.0)
        self.batch.accept(operations)
        names = [f"{stage}-{kind}" for kind in ("volume", "image", "pod", "pod-image")]

        def ready() -> bool:
            self.batch.pump()
            if ended := [one for name in names for one in self.batch.statuses[name] if one["state"] in ENDED]:
                raise RuntimeError(f"a task has ended: {ended[0]}")
            return any(one.get("healthy") for one in self.batch.statuses[f"{stage}-pod"]) and all(self.pipe(name) for name in names)

        eventually(ready, 120, f"the tasks of '{stage}' run")
        self.batch.wait(names, ["TASK_RUNNING"])
        return names

    def pipe(self, name: str) -> pathlib.Path | None:
        return next((self.agent.work_dir / "slaves").rglob(f"{name}.end"), None)

    def finish(self, names: list[str]) -> None:
        for name in names:
            # Fails at once if the task no longer reads.
            pipe = os.open(str(self.pipe(name)), os.O_WRONLY | os.O_NONBLOCK)
            os.write(pipe, b"\n")
            os.close(pipe)
        self.batch.finish(names)

    def seen_by_master(self) -> Json:
        """The agents' IDs, the running tasks, the volumes, and the roles with quota."""
        self.batch.pump()
        state = http.get_json(self.leader.address, "/master/state")
        agents = http.get_json(self.leader.address, "/master/slaves")["slaves"]
        reserved = [one for agent in agents for one in agent["reserved_resources_full"].get("dev", [])]
        quotas = http.get_json(self.leader.address, "/master/quota").get("infos", [])
        return {"agents": [agent["id"] for agent in agents if agent["active"]],
                "tasks": sorted(task["id"] for one in state["frameworks"] for task in one["tasks"] if task["state"] == "TASK_RUNNING"),
                "volumes": sorted(one["disk"]["persistence"]["id"] for one in reserved if "disk" in one),
                "quota": sorted(one["role"] for one in quotas if one.get("guarantee"))}


@contextlib.contextmanager
def migrating_cluster(daemons: Callable[[Any], Any], zk: str, archives: pathlib.Path) -> Iterator[MigratingCluster]:
    """Leaves no process, mount or cgroup behind."""
    cluster = MigratingCluster(daemons, zk, archives)
    try:
        yield cluster
    finally:
        if cluster.batch:
            cluster.batch.scheduler.close()
        if cluster.agent:
            cluster.agent.kill()
            cluster.agent.reap()
            for mount in reversed(mounts_below(cluster.agent.directory)):
                subprocess.run(["umount", "--lazy", mount], check=False, capture_output=True)
        for group in sorted(matching(f"{cluster.cgroups_root}/**/"), reverse=True):
            if group.exists():
                remove_cgroup(group)
