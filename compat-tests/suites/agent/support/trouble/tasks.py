"""The workload's tasks. All are BusyBox, which costs little CPU time and also runs in images."""

import shlex

from harness import messages
from harness.batch import Json
from harness.plain_image import BUSYBOX

from .framework import MAX_FAILURES, ROLE
from .host import ARTIFACT, RECORDS

CHECK_INTERVAL = 5
SICK = RECORDS / "sick"
FINISH = RECORDS / "finish"
IDLE = "while :; do sleep 1000; done"
#: Gives a task in a pod the volume of its executor.
POD_VOLUME = {
    "container_path": "data",
    "mode": "RW",
    "source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "data"}},
}


def task(name: str, shell: str, user: str = "root", **more: object) -> Json:
    return {
        "name": name,
        "task_id": {"value": name},
        "command": {"value": shell, "user": user},
        "resources": messages.resources(0.1, 64, role=ROLE),
        **more,
    }


def script(name: str, text: str, user: str = "root", **more: object) -> Json:
    """Its last argument lets `Host.process_of` find it."""
    return task(name, f"exec {BUSYBOX} sh -c {shlex.quote(text)} task:{name}", user, **more)


def service(name: str, port: int, check: str, user: str = "root", **more: object) -> Json:
    """A web server that logs each request to its `stderr` before it answers."""
    # In a pod, another user cannot follow the sandbox's absolute path, but already is there.
    prepare = "cd $MESOS_SANDBOX 2>/dev/null; echo ok >index.html"
    serve = f"exec {BUSYBOX} httpd -f -vv -h . -p {port} -r task:{name}"

    request = f"{BUSYBOX} timeout 4 {BUSYBOX} wget -q -O /dev/null http://127.0.0.1:{port}/"
    details = {"value": request} if check == "COMMAND" else {"port": port}
    return task(name, f"{prepare}; {serve}", user, health_check=health(check, details), **more)


def health(kind: str, details: Json) -> Json:
    return {
        "type": kind,
        kind.lower(): details,
        "delay_seconds": 1,
        "interval_seconds": CHECK_INTERVAL,
        "timeout_seconds": 5,
        "grace_period_seconds": 300,  # It ends at the first success.
        "consecutive_failures": MAX_FAILURES,
    }


def sick(name: str) -> Json:
    return script(name, IDLE, health_check=health("COMMAND", {"value": f"test ! -e {SICK}"}))


def with_check_that_prints(name: str) -> Json:
    return script(name, IDLE, health_check=health("COMMAND", {"value": "seq 1000"}))


def long_job(name: str) -> Json:
    return script(name, f"until test -e {FINISH}; do sleep 1; done")


def job(name: str, user: str = "root") -> Json:
    """Records each of its starts."""
    return task(name, f"echo started >>{RECORDS}/{name}", user)


def job_with_uri(name: str) -> Json:
    made = job(name)
    made["command"]["uris"] = [{"value": ARTIFACT}]
    return made


def database(name: str, user: str = "root", **more: object) -> Json:
    """Records how many rows it found, and then acknowledges each row that it has written."""
    start = f"mkdir -p data; cat data/rows | wc -l >{RECORDS}/{name}.found"
    write = f"echo row >>data/rows && echo row >>{RECORDS}/{name}.acknowledged"
    return script(name, f"{start}; while :; do {write}; sleep 1; done", user, **more)


def lines(record: str) -> list[str]:
    path = RECORDS / record
    return path.read_text().splitlines() if path.exists() else []


def acknowledged(name: str) -> int:
    return len(lines(f"{name}.acknowledged"))


def found(name: str) -> int:
    return sum(map(int, lines(f"{name}.found")))


def reserved_disk(name: str) -> Json:
    labels = {"labels": [{"key": "instance", "value": name}]}
    reservation = {"type": "DYNAMIC", "role": ROLE, "labels": labels}
    return messages.scalar("disk", 8.0, reservations=[reservation], allocation_info={"role": ROLE})


def volume(name: str) -> Json:
    disk = {"persistence": {"id": name}, "volume": {"container_path": "data", "mode": "RW"}}
    return reserved_disk(name) | {"disk": disk}


def create_volume(name: str) -> list[Json]:
    return [
        {"type": "RESERVE", "reserve": {"resources": [reserved_disk(name)]}},
        {"type": "CREATE", "create": {"volumes": [volume(name)]}},
    ]


def pod_executor(name: str, framework_id: str) -> Json:
    return {
        "type": "DEFAULT",
        "executor_id": {"value": name},
        "framework_id": {"value": framework_id},
        "resources": messages.resources(0.1, 64, 8, role=ROLE),
    }
