"""Two agents side by side, each with a simulated master of its own. The same tasks and requests go to both, and what they tell their
masters, leave in sandboxes and show must be the same."""
import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from google.protobuf.json_format import MessageToDict, ParseDict

from harness import http, messages
from harness.cluster import BIN_DIR, HAS_THEIR_DAEMONS, InstalledAgent, OracleAgent, OurAgent
from harness.golden import differences, steady
from harness.messages import decode
from harness.sim_master import OBSERVER, SimMaster

from .twins import JSON, essence

TERMINAL = {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST", "TASK_DROPPED", "TASK_GONE"}
RESOURCES = "cpus:64;mem:65536;disk:100000;ports:[31000-32000]"
#: Only our agent adds this to a status (docs/differences.md).
CONTAINERIZER_ADVICE = ("; none of the agent's --containerizers can run it: "
                        "a container of type DOCKER needs 'docker' in that flag, and any other task needs 'mesos'")
SHOWN = ["/state", "/containers", "/monitor/statistics", "/files/debug"]
READ = ["GET_STATE", "GET_AGENT", "GET_FRAMEWORKS", "GET_EXECUTORS", "GET_TASKS", "GET_CONTAINERS", "GET_OPERATIONS", "GET_RESOURCE_PROVIDERS"]
# What no two agents have in common, and what is measured.
OWN = re.compile(r'"(?:pid|timestamp|executor_pid|start_time|(?:cpus|mem|disk|processes|threads|perf|net|blkio)_(?!limit|soft)\w+)": ?[\d.e+-]+')

# How much an executor logged.
LOGS = re.compile(r'("path":"[^"]*/stderr",(?:"nlink":\d+,)?"size":)\d+')
MEASURED = re.compile("uptime|_ms|_secs|_percent|_used|event_queue|image_pull|cache_size")
# What helpers log, the first one of a container that is not launched after all among them; processes that were ended, as executors list them.
LOGGED = re.compile(r"^[IWEF]\d{4} .*\n|^Failed to synchronize with agent.*\n|^\[ \n(?:[ |\\]*-.*\n)*\]\n", re.M)


def name_due_ends(tasks):
    """After a restart, only our agent reports an end that it is about to send as forwarded."""
    for task in tasks:
        if task["state"] in TERMINAL:
            task.setdefault("status_update_state", task["state"])


class Twin:
    """One of the two: an agent, its master, a framework of that master whose updates are acknowledged."""

    def __init__(self, program, **flags):
        self.master, self.lock, self.updates = SimMaster(), threading.Lock(), []
        flags = dict(dict(resources=RESOURCES, registration_backoff_factor="50ms"), **flags)
        self.agent = program(self.master.address, flags=flags)
        self.agent.directory.chmod(0o755)  # or tasks of other users could not enter their sandboxes
        self.framework, self.names = self.master.framework(), {}
        self.new_executors = {}  # by the ID of the task that starts each
        self.master.peer.handlers.append(self._acknowledge)

    def start(self):
        self.agent.start(wait=False)
        self.agent.until_up(lambda: self.master.peer.matching("RegisterSlaveMessage"), 60, "it registers")
        self.master.admit()
        return self

    def _acknowledge(self, message):
        if not message.name.endswith("StatusUpdateMessage"):
            return
        update = decode(message.name, message.body)
        with self.lock:
            if update.update.uuid in [u.update.uuid for u in self.updates]:
                return
            self.updates.append(update)
        threading.Thread(target=self.master.acknowledge, args=(update,), daemon=True).start()

    def statuses(self, task_id):
        """All that the agent said of a task, in order."""
        with self.lock:
            found = [u.update for u in self.updates if u.update.status.task_id.value == task_id]
        return [MessageToDict(u.status, preserving_proto_field_name=True) for u in found]

    def told(self, task_id, containers=True):
        """The same without what is an agent's own, and without the chance whether a genuine command was killed before it ran. The
        container of a task of a group may or may not be there yet, or any more, when the agent looks: then without `containers`."""
        statuses = [s if containers else {k: v for k, v in s.items() if k != "container_status"} for s in self.statuses(task_id)]
        for status in statuses:
            if (status["state"], status.get("message")) == ("TASK_KILLED", "Command exited with status 1"):
                status["message"] = "Command terminated with signal Terminated"
        states = [f"{s['state']} {s.get('reason', '')} {s.get('message', '')}" for s in statuses]
        return {"states": self.essence("\n".join(states)), "statuses": [self.essence(json.dumps(s)) for s in statuses]}

    def run(self, task, launch_executor=True):
        """Sends a task as the master does: it tells what an executor is, and whether it is the first task of that."""
        task = json.loads(json.dumps(task))
        task["slave_id"] = {"value": self.master.agent_id}
        if "executor" in task:
            task["executor"]["framework_id"] = self.framework["id"]
            if launch_executor:
                self.new_executors[task["task_id"]["value"]] = task["executor"]["executor_id"]
        self.master.send("RunTaskMessage", framework=self.framework, task=parsed(task), pid="", launch_executor=launch_executor)

    def run_group(self, tasks, executor):
        """A task group for the default executor, as the master sends it."""
        executor = dict(executor, framework_id=self.framework["id"])
        tasks = [parsed(json.loads(json.dumps(dict(task, slave_id={"value": self.master.agent_id}, executor=executor)))) for task in tasks]
        self.master.send("RunTaskGroupMessage", framework=self.framework, executor=executor, task_group={"tasks": tasks}, launch_executor=True)

    def kill(self, task_id, **more):
        self.master.send("KillTaskMessage", framework_id=self.framework["id"], task_id={"value": task_id}, **more)

    def ended(self, task_id):
        statuses = self.statuses(task_id)
        return bool(statuses) and statuses[-1]["state"] in TERMINAL

    def names_of(self):
        """Literal texts by what they are called in comparisons, and in requests after a `$`."""
        return self.names | {"agent": self.master.agent_id, "framework": self.framework["id"]["value"], "work": str(self.agent.work_dir),
                             "directory": str(self.agent.directory), "launcher": str(getattr(self.agent, "launcher_dir", BIN_DIR))}

    def given(self, text):
        for name, literal in self.names_of().items():
            text = text.replace(f"${name}", literal)
        return text

    def essence(self, text):
        """What of an answer must not differ."""
        text = text.replace(CONTAINERIZER_ADVICE, "")
        text = re.sub(rf'"port": ?{self.agent.port}\b', '"port":"<port>"', steady(text, **self.names_of()))
        text = LOGS.sub(r"\g<1>0", OWN.sub(lambda found: found.group().partition(":")[0] + ":0", text))
        try:
            return essence(json.loads(text))
        except ValueError:
            return text

    def ask(self, method, path, headers=(), body=None, timeout=20.0):
        """One request; the agent's own process has the paths that no other one has."""
        process = "" if path.startswith(("/files", "/logging", "/metrics")) else "/slave(1)"
        return self.shown(http.request(self.agent.address, method, process + self.given(path), headers, body and self.given(body), timeout))

    def call(self, call, timeout=None):
        """A call of the operator API; one that waits for a container may have no answer."""
        try:
            return self.ask("POST", "/api/v1", JSON, json.dumps(call), timeout=timeout or (1.0 if "WAIT" in str(call.get("type")) else 5.0))
        except TimeoutError:
            return "no answer"

    def subscribe(self, executor_id):
        """Takes the place of an executor of the v1 API: the connection with its events."""
        ids = {"framework_id": self.framework["id"], "executor_id": {"value": executor_id}}
        subscribe = dict(ids, type="SUBSCRIBE", subscribe={"unacknowledged_tasks": [], "unacknowledged_updates": []})
        connection = http.Connection(self.agent.address)
        connection.send("POST", "/slave(1)/api/v1/executor", JSON, json.dumps(subscribe).encode())
        assert connection.head().status == 200
        return connection

    def shown(self, response):
        """But for what differs on purpose, which task_files.py and task_rights.py hold: two headers of downloads, the values of secrets."""
        ignored = ("Date", "Content-Length", "Content-Security-Policy", "X-Content-Type-Options")
        headers = {n: self.essence(v) for n, v in response.headers if n not in ignored}
        text = re.sub(r'("value":\{"data":")[^"]*', r"\1", response.text)
        return {"status": f"{response.status} {response.reason}", "headers": headers, "body": self.essence(text)}

    def metrics(self):
        """What the agent counts, but for times and how far its machine is used."""
        counted = http.get_json(self.agent.address, "/metrics/snapshot").items()
        return {name: value for name, value in counted if name.startswith(("slave/", "containerizer/")) and not MEASURED.search(name)}

    def reported(self):
        """What the agent tells its master, but for status updates; of what it repeats the last."""
        found = {}
        for message in list(self.master.peer.inbox):
            name, body = message.name.rpartition(".")[2], decode(message.name, message.body)
            if name != "StatusUpdateMessage":
                fields = MessageToDict(body, preserving_proto_field_name=True)
                if name == "ReregisterSlaveMessage" and type(self.agent) is not OurAgent:
                    name_due_ends(fields.get("tasks", []))
                text = json.dumps(fields)
                found[name + (body.executor_id.value if name == "ExitedExecutorMessage" else "")] = self.essence(text)
        return found if type(self.agent) is OurAgent else found | self.omitted_exits()

    def omitted_exits(self):
        """The messages with which only our agent releases the executors of tasks whose limits it refuses."""
        common = {"slave_id": {"value": self.master.agent_id}, "framework_id": self.framework["id"], "status": -1}
        return {"ExitedExecutorMessage" + executor["value"]: self.essence(json.dumps(common | {"executor_id": executor}))
                for task, executor in self.new_executors.items()
                if any("limits can only be set" in status.get("message", "") for status in self.statuses(task))}

    def come_again(self, kill=False):
        """The agent registers anew, after its death or because the master says that it does not know it."""
        since = self.master.mark()
        if kill:
            self.agent.kill()
            self.agent.start(wait=False)
        else:
            self.master.send("PingSlaveMessage", OBSERVER, connected=False)
        self.master.readmit(since)

    def sandbox(self, executor_id):
        return self.agent.work_dir / f"slaves/{self.master.agent_id}/frameworks/{self.framework['id']['value']}/executors/{executor_id}/runs/latest"

    def contents(self, executor_id):
        """The files of a sandbox: their modes and owners, and what is in them. Containers of tasks have the names of these."""
        root, found = self.sandbox(executor_id), {}
        with self.lock:
            tasks = {u.update.status.container_status.container_id.value: u.update.status.task_id.value for u in self.updates}
        for path in sorted(root.rglob("*")) if root.exists() else ():
            about, name = path.lstat(), "/".join(tasks.get(part, part) for part in path.relative_to(root).parts)
            text = path.read_text(errors="replace") if path.is_file() and not path.is_symlink() else ""
            lines = [self.essence(line) for line in LOGGED.sub("", text).splitlines()]
            found[steady(name)] = [oct(about.st_mode), about.st_uid, about.st_gid, lines]
        return found

    def close(self):
        self.master.close()
        self.agent.stop()
        self.agent.reap()
        self.agent.remove()


def parsed(task):
    return ParseDict(task, messages.message_class("mesos.TaskInfo")())


class TwinAgents:
    """With target ours, a genuine agent and ours; with target upstream two genuine ones."""

    def __init__(self, target, **flags):
        genuine = InstalledAgent if HAS_THEIR_DAEMONS else OracleAgent
        self.sides = [Twin(genuine, **flags), Twin(genuine if target == "upstream" else OurAgent, **flags)]
        self.each(lambda side: side.start())

    def each(self, act):
        return [act(side) for side in self.sides]

    def together(self, act):
        """On both at the same time."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(act, self.sides))

    def compare(self, act):
        """What the act gives with the genuine agent, and how the other differs from it, line by line."""
        results = [json.loads(json.dumps(result)) for result in self.each(act)]
        return results[0], list(differences(*results))

    def settled(self, act, seconds=5.0):
        """The differences that stay."""
        deadline = time.monotonic() + seconds
        while (lines := self.compare(act)[1]) and time.monotonic() < deadline:
            time.sleep(0.05)
        return lines

    def shown(self):
        def views(side):
            calls = {call: side.call({"type": call}) for call in READ}
            return calls | {path: side.ask("GET", path) for path in SHOWN}
        return self.settled(views)

    def close(self):
        for side in self.sides:
            side.close()
