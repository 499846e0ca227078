"""The task of a case. It reports what it sees in lines that start with "> ", and is steered through an HTTP server."""

import dataclasses
import gzip
import pathlib
import shlex

from harness import messages
from harness.batch import Json
from harness.cluster import REPOSITORY
from harness.linux_agent import secret
from harness.scripted_registry import Registry, container, layer, programs
from harness.tasks import command_task

from .cases import IMAGE_USERS, USERS, Case

LINES, PADDING = 400, "x" * 90
ARCHIVE = gzip.compress(layer({"app/payload": b"fetched"}, 0o644), mtime=0)
URIS: dict[str, Json] = {
    "file": {"value": "payload", "output_file": "app/payload"},
    "executable": {"value": "payload", "output_file": "app/payload", "executable": True},
    "archive": {"value": "app.tgz"},
    "cached_archive": {"value": "app.tgz", "cache": True},
}
REPORT = f"""
cd $MESOS_SANDBOX
echo "> uid $(id -u)"
echo "> image ${{FROM_IMAGE:-none}}"
echo "> uri $(cat $MESOS_SANDBOX/app/payload || echo none)"
echo "> sandbox $(echo result > $MESOS_SANDBOX/result && echo writable)"
echo "> seed $(cat $VOLUME/seed || echo none)"
echo "> volume $(echo written > $VOLUME/written && echo writable || echo unwritable)"
echo "> groups $(id -G) umask $(umask)"
echo "> variables" $(env | grep -o '^MESOS_[A-Z_]*' | grep -v ^MESOS_NATIVE_ | sort)
seq {LINES} | sed 's/.*/> line & {PADDING}/'
echo "> first error" >&2
last() {{ echo "> last words"; echo "> last error" >&2; }}
get() {{ wget -Y off -q -O /dev/null $SERVER/$1/$CASE; }}
"""
TRAPS = "sleep 1000 & idle=$!; trap 'last; kill -9 $idle; exit 0' TERM; get ready; while :; do wait; done"
ENDS = {
    "exit_0": "get gate; last; get done; exit 0",
    "exit_3": "get gate; last; get done; exit 3",
    "signal": "get gate; last; get done; kill -9 $$",
    "kill": TRAPS,
    "kill_ignored": "trap '' TERM; last; get ready; exec sleep 1000",
    "unhealthy": TRAPS,
}


def publish(server: Registry) -> None:
    """The images of the Mesos containerizer, and the URIs."""
    for name, user in IMAGE_USERS.items():
        files = layer(programs("bin/busybox") | {"seed": b"seeded"})
        server.publish(name, server.docker_manifest(files, Env=["PATH=/bin", f"FROM_IMAGE={name}"], User=str(user or "")))
    server.content["/payload"] = "text/plain", b"fetched"
    server.content["/app.tgz"] = "application/gzip", ARCHIVE


@dataclasses.dataclass
class Workload:
    case: Case
    name: str
    server: Registry
    host_path: pathlib.Path

    @property
    def mount_point(self) -> str:
        if (self.case.image, self.case.volume) == ("no_image", "sandbox_path"):
            return str(self.host_path)  # it must be absolute, and exist
        return "vol" if self.case.image == "no_image" or self.case.volume == "persistent" else "/vol"

    def volumes(self) -> list[Json]:
        def in_sandbox(whose: str) -> Json:
            return {"source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": whose, "path": "shared"}}}

        kinds: dict[str, Json] = {
            "host_rw": {"host_path": str(self.host_path)},
            "host_ro": {"host_path": str(self.host_path), "mode": "RO"},
            "sandbox_path": {"host_path": "shared"} if self.case.containerizer == "docker" else in_sandbox("SELF"),
            "parent_path": in_sandbox("PARENT"),
            "secret": {"container_path": f"{self.mount_point}/seed", "source": {"type": "SECRET", "secret": secret("seeded")}},
            "image_volume": container(f"{self.server.address}/image")["mesos"] | {"mode": "RO"},
        }
        return [{"container_path": self.mount_point, "mode": "RW"} | kinds[self.case.volume]] if self.case.volume in kinds else []

    def container(self) -> Json | None:
        volumes = self.volumes()
        if self.case.containerizer == "docker":
            return {"type": "DOCKER", "docker": {"image": f"compat/{self.case.image}:1"}, "volumes": volumes}
        if self.case.image != "no_image":
            return container(f"{self.server.address}/{self.case.image}") | {"volumes": volumes}
        return {"type": "MESOS", "volumes": volumes} if volumes else None

    def command(self) -> Json:
        scripts, url = [REPORT + ENDS[self.case.end]], f"http://{self.server.address}"
        if self.case.executor == "custom":
            scripts[:0] = [(REPOSITORY / "compat-tests/programs/shell_executor.sh").read_text(), "executor"]
        variables = {"CASE": self.name, "SERVER": url, "VOLUME": self.mount_point}
        uri = URIS.get(self.case.uris)
        return {
            "value": f"exec /bin/busybox sh -c {shlex.join(scripts)}",
            "environment": {"variables": [{"name": name, "value": value} for name, value in variables.items()]},
            "uris": [uri | {"value": f"{url}/{uri['value']}"}] if uri else [],
            "user": USERS[self.case.user][1],
        }

    def health_check(self) -> Json | None:
        path, port = f"/health/{self.name}", self.server.server_port
        kinds: dict[str, Json] = {
            "command_check": {"type": "COMMAND", "command": {"value": "/bin/busybox wget -Y off -q -O /dev/null $SERVER/health/$CASE"}},
            "http_check": {"type": "HTTP", "http": {"port": port, "path": path}},
            "tcp_check": {"type": "TCP", "tcp": {"port": port}},
        }
        timing = {"delay_seconds": 0, "interval_seconds": 4, "timeout_seconds": 120, "grace_period_seconds": 600}
        timing["consecutive_failures"] = 1 if self.case.end == "unhealthy" else 100
        return kinds[self.case.check] | timing if self.case.check in kinds else None

    def operations(self, offer: Json) -> list[Json]:
        grace = {"grace_period": {"nanoseconds": 10**9 * (1 if self.case.end == "kill_ignored" else 60)}}
        task = command_task(
            self.name, offer, self.command(), 0.5, 128, container=self.container(), health_check=self.health_check(), kill_policy=grace
        )
        executor = {
            "executor_id": {"value": self.name},
            "framework_id": offer["framework_id"],
            "resources": messages.resources(0.1, 64, 32, role="dev"),
        }
        operations: list[Json] = []
        if self.case.volume == "persistent":
            reserved = next(one for one in offer["resources"] if one.get("reservations") and "disk" not in one)
            volume = reserved | {
                "scalar": {"value": 8},
                "disk": {"persistence": {"id": self.name}, "volume": {"container_path": "vol", "mode": "RW"}},
            }
            task["resources"].append(volume)
            operations.append({"type": "CREATE", "create": {"volumes": [volume]}})
        if self.case.executor == "group":
            return [
                *operations,
                {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor | {"type": "DEFAULT"}, "task_group": {"tasks": [task]}}},
            ]
        if self.case.executor == "custom":
            task["executor"] = executor | {"command": task.pop("command"), "container": task.pop("container")}
        return [*operations, {"type": "LAUNCH", "launch": {"task_infos": [task]}}]
