"""Tasks for agents with real executors, drawn by a seeded generator: mostly valid ones, of every kind that frameworks launch."""
import base64
import json
import shlex
import sys
import uuid as uuids

from harness import identity, privileges
from harness.cluster import REPOSITORY
from harness.messages import ranges, resources, scalar

LONG = "exec sleep 1000"
USERS = ["root", "nobody", "daemon"] if privileges.allowed(privileges.USERS) else [identity.USER]
QUICK = ["true", "false", "exit 3", "no-such-program-anywhere", "kill -9 $$", "kill -6 $$", "kill -15 $$", "echo out; echo err >&2", "pwd", "umask; id -un; ulimit -n",
         "mkdir -p a/b; echo x > a/b/c; chmod 700 a; ln -s a link", "echo $MESOS_TASK_ID $OWN; exit 1", "sleep 1000 & exit 0", "ls -A", *["env | grep -v ^MESOS_NATIVE_ | sort > environment"] * 2]
# Late enough that the task's command runs: what is killed before has another last status.
HEALTH = {"delay_seconds": 0.5, "interval_seconds": 0.2, "timeout_seconds": 5.0, "grace_period_seconds": 0.0}
CHECK = {"delay_seconds": 0.0, "interval_seconds": 0.2, "timeout_seconds": 5.0}
GRACE = {"nanoseconds": 300000000}


class Drawn:
    """One task after the other. `artifacts` is a directory with files to fetch."""

    def __init__(self, random, artifacts):
        self.random, self.artifacts, self.number = random, artifacts, 0

    def maybe(self, chance, value):
        return value if self.random.random() < chance else {}

    def environment(self, refused=True):
        """Some variables; `refused`: also such that no agent takes."""
        r = self.random
        variables = [{"name": "OWN", "value": r.choice(["1", "it's $HOME", "", "a\nb"])}, {"name": "PATH", "value": "/bin:/usr/bin"},
                     {"name": "MESOS_SANDBOX", "value": "mine"}, {"name": "LIBPROCESS_IP", "value": "127.0.0.1"}, {"name": "TWICE", "value": "1"}, {"name": "TWICE", "value": "2"},
                     {"name": "SECRET", "type": "SECRET", "secret": {"type": "VALUE", "value": {"data": base64.b64encode(b"hidden").decode()}}},
                     {"name": "EMPTY"}, {"name": "REFERENCE", "type": "SECRET", "secret": {"type": "REFERENCE", "reference": {"name": "x"}}}]
        weights = [10, 4, 2, 2, 2, 2, 2, refused, refused]
        return {"environment": {"variables": [variables[n] for n in sorted(set(r.choices(range(len(variables)), weights, k=r.randint(1, 4))))]}}

    def uri(self):
        r, name = self.random, self.random.choice(["plain.txt", "script.sh", "archive.tar.gz", "archive.zip", "plain.txt", "script.sh", "missing"])
        uri = {"value": r.choice(["", "file://"]) + f"{self.artifacts}/{name}"}
        return uri | self.maybe(0.3, {"executable": True}) | self.maybe(0.3, {"extract": r.random() < 0.5}) | self.maybe(0.3, {
            "output_file": r.choice(["named", "sub/named", "/absolute", "../out", ""])}) | self.maybe(0.2, {"cache": True})

    def command(self, text=None):
        r = self.random
        chosen = text or r.choice(QUICK)
        command = r.choice([{"value": chosen}] * 5 + [{"value": "/bin/sh", "shell": False, "arguments": ["sh", "-c", chosen]}])
        if not text and r.random() < 0.1:
            command = {"shell": False, "value": r.choice(["no-such-program", "pwd", "/tmp", ""])}
        return dict(command) | self.maybe(0.4, self.environment()) | self.maybe(0.25, {"uris": [self.uri() for _ in range(r.randint(1, 2))]}) | self.maybe(
            0.2, {"user": r.choice([*USERS, "no-such-user", ""])})

    def health_check(self):
        r = self.random
        kind = r.choice([{"type": "COMMAND", "command": {"value": r.choice(["true", "true", "false", "exit 3"])}}, {"type": "TCP", "tcp": {"port": 1}},
                         {"type": "HTTP", "http": {"port": 1, "path": "/x"}}])
        return {"health_check": dict(HEALTH, consecutive_failures=r.choice([1, 2, 3]), **kind)}

    def check(self):
        kind = self.random.choice([{"type": "COMMAND", "command": {"command": {"value": self.random.choice(["true", "exit 3"])}}}, {"type": "TCP", "tcp": {"port": 1}},
                                   {"type": "HTTP", "http": {"port": 1, "path": "/x"}}])
        return {"check": dict(CHECK, **kind)}

    def container(self):
        r = self.random
        volume = {"container_path": r.choice(["data", "/tmp/data", "a/b"]), "mode": r.choice(["RW", "RO"])}
        return r.choice([
            {"type": "MESOS"}, {"type": "MESOS", "hostname": "h"}, {"type": "DOCKER", "docker": {"image": "busybox"}}, {"type": "MESOS", "mesos": {"image": {
                "type": "DOCKER", "docker": {"name": "busybox"}}}}, {"type": "MESOS", "rlimit_info": {"rlimits": [{"type": "RLMT_NOFILE", "soft": 100, "hard": 200}]}},
            {"type": "MESOS", "volumes": [dict(volume, host_path="/tmp")]}, {"type": "MESOS", "network_infos": [{"labels": {"labels": [{"key": "k", "value": "v"}]}}]},
            {"type": "MESOS", "network_infos": [{"name": "net"}]}, {"type": "MESOS", "volumes": [dict(volume, source={"type": "SANDBOX_PATH", "sandbox_path": {
                "type": "SELF", "path": "inner"}})]}, {"type": "MESOS", "tty_info": {}}])

    def custom(self):
        """An executor of the test's own, which reports what it is told."""
        r, kind = self.random, self.random.choice(["v0_executor.py", "v1_executor.py", "v1_executor.py", None])
        run = f"exec {shlex.quote(sys.executable)} {REPOSITORY}/compat-tests/programs/{kind}" if kind else r.choice(["true", "exit 7", "kill -9 $$"])
        states = r.choice([["TASK_RUNNING"], ["TASK_RUNNING", "TASK_FINISHED"], ["TASK_FAILED"], ["TASK_STARTING", "TASK_RUNNING"]])
        executor = dict(executor_id={"value": f"executor-{self.number}"}, name=r.choice(["", "named"]), source="somewhere", command={"value": run},
                        resources=resources(0.1, 32, role="dev"))
        executor |= self.maybe(0.3, {"labels": {"labels": [{"key": "l", "value": "1"}]}}) | self.maybe(0.2, {"data": base64.b64encode(b"told").decode()})
        executor |= self.maybe(0.3, {"shutdown_grace_period": {"nanoseconds": 10 ** 9}}) | self.maybe(0.2, {"type": "CUSTOM"})
        return {"executor": executor, "data": base64.b64encode(json.dumps({"states": states}).encode()).decode()}

    def extras(self):
        """What a task has beside that which runs."""
        r = self.random
        return (self.maybe(0.2, {"labels": {"labels": [{"key": "a", "value": "b"}, {"key": "a"}]}}) | self.maybe(0.2, {"discovery": {
            "visibility": "CLUSTER", "name": "d", "ports": {"ports": [{"number": 80, "protocol": "tcp"}]}}}) | self.maybe(0.15, {"container": self.container()})
                | self.maybe(0.15, {"limits": r.choice([{"cpus": {"value": 1.0}}, {"mem": {"value": 64.0}}, {"cpus": {"value": 2.0}, "mem": {"value": 128.0}}])})
                | self.maybe(0.2, {"kill_policy": {"grace_period": GRACE}}))

    def plain(self, command):
        """What every task has; `name` tells which one it is."""
        self.number += 1
        task = {"name": f"task {self.number}", "task_id": {"value": f"t{self.number}"}, "resources": resources(0.1, 32, role="dev")}
        return task | ({"command": command} if command else {})

    def task(self):
        """A task, and what of its statuses it is killed after: a state or a reason; None for never."""
        r, task, kind = self.random, self.plain(None) | self.extras(), self.random.random()
        if r.random() < 0.2:
            task["resources"] += r.choice([[ranges("ports", (31000, 31001), allocation_info={"role": "dev"})], [scalar("disk", 10.0, allocation_info={"role": "dev"})]])
        if kind < 0.2:
            return task | self.custom(), None
        if kind < 0.6:
            return task | {"command": self.command()}, None
        task["command"] = self.command(LONG)
        if kind < 0.7:
            check = self.check()  # one by HTTP that nobody answers has no result to report
            return task | check, "TASK_RUNNING" if "http" in check["check"] else "REASON_TASK_CHECK_STATUS_UPDATED"
        if kind < 0.8:
            check = self.health_check()
            healthy = check["health_check"].get("command") == {"value": "true"}
            return task | check, "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED" if healthy else None
        return task, r.choice(["TASK_STARTING", "TASK_RUNNING"])

    def group(self):
        """An executor for a group, and its tasks, which all end well."""
        good = ["true", "echo $MESOS_TASK_ID $OWN", "env | grep -v -e ^PWD -e ^MESOS_NATIVE_ | sort", "sleep 0.2", "ls -A"]
        tasks = [self.plain({"value": self.random.choice(good)} | self.environment(refused=False)) for _ in range(self.random.randint(1, 3))]
        return {"type": "DEFAULT", "executor_id": {"value": f"group {self.number}"}, "resources": resources(0.1, 32, role="dev")}, tasks


def container_call(r):
    """Type and part of a call about containers, of the operator API of agents; `$parent` is the container of a running executor."""
    inner = {"value": r.choice(["c1", "c2", "c3"]), "parent": {"value": r.choice(["$parent"] * 8 + ["nowhere"])}}
    id = r.choice([inner, inner, inner, {"value": r.choice(["s1", "s2"])}, {"value": "d", "parent": inner}])
    volume = {"container_path": "data", "mode": "RW", "source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "x"}}}
    command = r.choice([{"value": LONG}] * 4 + [{"value": "true"}, {"value": "exit 3"}, {"value": "no-such-program"}, {
        "value": "true", "uris": [{"value": "/no/such"}]}, {"shell": False, "value": "/bin/sleep", "arguments": ["sleep", "1000"]}])
    container = r.choice([{}] * 5 + [{"container": dict(type="MESOS", **more)} for more in ({}, {"volumes": [volume]}, {"linux_info": {"share_cgroups": True}}, {
        "linux_info": {"share_cgroups": False}})] + [{"container": {"type": "DOCKER", "docker": {"image": "x"}}}])
    amounts = r.choice([{}] * 4 + [{"resources": [scalar("cpus", 0.1)]}, {"limits": {"cpus": {"value": 0.1}}}, {"resources": [scalar("gpus", 0.5)]}])
    signal = r.choice([{}, {}, {"signal": r.choice([9, 15, 0, 64, 100, -1])}])
    path = r.choice(["/frameworks/$framework/executors/t/runs/latest", "/frameworks/$framework/executors/t/runs/latest/stdout", "/nope", ""])
    type, part = r.choice([("LAUNCH_CONTAINER", dict(command=command, **container, **amounts))] * 5 + [("KILL_CONTAINER", signal)] * 3 + [
        ("WAIT_CONTAINER", {}), ("WAIT_CONTAINER", {}), ("REMOVE_CONTAINER", {}), ("LAUNCH_NESTED_CONTAINER", dict(command=command, **container)),
        ("WAIT_NESTED_CONTAINER", {}), ("KILL_NESTED_CONTAINER", signal), ("REMOVE_NESTED_CONTAINER", {}), ("ATTACH_CONTAINER_OUTPUT", {}),
        ("ATTACH_CONTAINER_INPUT", {"type": "CONTAINER_ID"}), ("PRUNE_IMAGES", None), ("LIST_FILES", {"path": path}), ("READ_FILE", {"path": path, "offset": 1})])
    return type, dict(part, container_id=id) if "_CONTAINER" in type else part or {}


def executor_call(r):
    """A call of the executor `e` about one of its tasks a and b, or another one."""
    uuid = base64.b64encode(uuids.UUID(int=r.getrandbits(128), version=4).bytes).decode()
    more = r.choice([{}, {}, {"message": "m"}, {"healthy": True}, {"agent_id": {"value": "$agent"}}, {"check_status": {"type": "TCP", "tcp": {"succeeded": True}}}])
    state = r.choice(["TASK_RUNNING", "TASK_RUNNING", "TASK_STARTING", "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_STAGING", "TASK_KILLING"])
    status = dict(task_id={"value": r.choice(["a", "b", "z"])}, state=state, source="SOURCE_EXECUTOR", uuid=uuid, executor_id={"value": "e"}, **more)
    part = r.choice([{"type": "UPDATE", "update": {"status": status}}] * 4 + [{"type": "MESSAGE", "message": {"data": "aGk="}}, {"type": "HEARTBEAT"}])
    return dict(part, framework_id={"value": "$framework"}, executor_id={"value": "e"})
