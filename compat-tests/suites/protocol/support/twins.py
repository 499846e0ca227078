"""Two masters side by side, in the same state. The same requests go to both, and what clients see must be the same: answers, events,
messages to agents, and what both masters then show."""
import json
import os
import re
import time

from google.protobuf.json_format import MessageToDict

from harness import http, messages
from harness.cluster import OracleMaster, OurMaster
from harness.golden import differences, steady
from harness.long import IS_SOAK
from harness.messages import decode
from harness.sim_agent import SimAgent
from harness.v1_scheduler import V1Scheduler
from harness.waiting import PATIENCE

KEEPALIVE = "oracle-keepalive"
# What no two masters have in common.
OWN = {"uuid", "resource_version_uuid", "status_update_uuid", "operation_uuid", "build_date", "build_time", "build_user", "git_sha", "git_tag", "git_branch", "flags",
       "log_dir"}
# Lists whose order is a fact; that of others is a hash map's.
IN_ORDER = {"statuses", "arguments", "windows"}
UNLIMITED = {"LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT": ""}
JSON = [("Content-Type", "application/json"), ("Accept", "application/json")]
SHOWN = ["/roles", "/frameworks", "/slaves", "/state-summary", "/quota", "/weights", "/maintenance/status", "/registrar(1)/registry"]
# Resources as error texts list them.
RESOURCE = r"[\w./*-]+(?:\((?:[^()]|\([^()]*\))*\))*(?:\[[^\]]*\])?(?:<\w+>)?(?:\{\w+\})?:(?:\[[^\]]*\]|\{[^}]*\}|[\d.]+)(?:<\d+>)?"
SUM = re.compile(f"{RESOURCE}(?:; {RESOURCE})+")
READ = ["GET_STATE", "GET_ROLES", "GET_QUOTA", "GET_OPERATIONS", "GET_MAINTENANCE_SCHEDULE"]
FIRST_SEED = int(os.environ.get("COMPAT_SEED", "1")) if IS_SOAK else 1
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("COMPAT_SEEDS", "1")))


class Side:
    """One of the two, with its agents and schedulers by name."""

    def __init__(self, master):
        self.master, self.address = master, master.address
        self.agents, self.schedulers, self.ports = {}, {}, {str(master.port): "master"}

    def agent(self, name, **options):
        agent = self.agents[name] = SimAgent(self.address, hostname=name, completes=True, **options)
        self.ports[str(agent.peer.port)] = name
        return agent.register()

    def scheduler(self, name, **framework):
        self.schedulers[name] = V1Scheduler(self.address, name=name, **framework)
        return self.schedulers[name]

    def given(self, value):
        """`$name` stands for the id of the agent or scheduler of that name."""
        if isinstance(value, dict):
            return {k: self.given(v) for k, v in value.items()}
        if isinstance(value, list):
            return [self.given(v) for v in value]
        if isinstance(value, str):
            for name, agent in self.agents.items():
                value = value.replace(f"${name}", agent.slave_id)
            for name, scheduler in self.schedulers.items():
                value = value.replace(f"${name}", scheduler.framework_id)
        return value

    def essence(self, text):
        """What of an answer must not differ."""
        for port, name in self.ports.items():
            text = text.replace(f'"port":{port}', f'"port":"<{name}>"').replace(f":{port}", f":<{name}>")
        text = re.sub(r"(<uuid>-O)\d+", r"\1#", steady(text))
        try:
            return essence(json.loads(text))
        except ValueError:
            return in_one_order(text)

    def ask(self, method, path, headers=(), body=None):
        body = self.given(body)
        data = body if body is None or isinstance(body, str) else json.dumps(body)
        return self.shown(http.request(self.address, method, self.given(path), headers, data))

    def shown(self, response):
        """An answer as it must be on both sides."""
        headers = {n: self.essence(v) for n, v in response.headers if n not in ("Date", "Content-Length")}
        return {"status": f"{response.status} {response.reason}", "headers": headers, "body": self.essence(response.text)}

    def received(self, agent, since):
        """What the master told the agent, but for pings and acknowledgements."""
        inbox = [m for m in self.agents[agent].peer.inbox[since:] if not m.name.endswith(("PingSlaveMessage", "AcknowledgementMessage"))]
        told = [{m.name: MessageToDict(decode(m.name, m.body), preserving_proto_field_name=True)} for m in inbox]
        return self.essence(json.dumps(told, separators=(",", ":")))

    def free_agents(self):
        """Those of which somebody could still be offered something."""
        def left(agent, name):
            return agent["resources"].get(name, 0) - agent["used_resources"].get(name, 0) - agent["offered_resources"].get(name, 0)
        return {a["hostname"] for a in http.get_json(self.address, "/slaves")["slaves"] if a["active"] and (
            left(a, "mem") >= 32 or left(a, "cpus") >= 0.01 or left(a, "cpus_revocable") >= 0.01)}

    def close(self):
        for one in [*self.schedulers.values(), *self.agents.values()]:
            one.close()
        self.master.remove()


def essence(value, key=""):
    """Without times, what is a master's own, and the order that a hash map gives."""
    if isinstance(value, dict):
        if KEEPALIVE in (value.get("name"), (value.get("framework_info") or {}).get("name")):
            return None
        return {k: essence(v, k) for k, v in value.items() if k not in OWN}
    if isinstance(value, list):
        kept = [e for e in (essence(v, key) for v in value) if e is not None]
        return kept if key in IN_ORDER else by_name(sorted(kept, key=lambda e: json.dumps(e, sort_keys=True)))
    if isinstance(value, str) and re.fullmatch(r"1\d{18}", value):  # an int64, as protobuf writes it
        value = int(value)
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        seconds = value / 1e9 if value > 1e17 else value
        return f"<{type(value).__name__}: now>" if abs(seconds - time.time()) < 1e5 else value
    return in_one_order(value) if isinstance(value, str) else value


def in_one_order(text):
    """Apache Mesos lists the resources of a sum in no set order."""
    return SUM.sub(lambda found: "; ".join(sorted(found.group().split("; "))), text)


def by_name(values):
    """Things with names as a dictionary, so that a difference is told of the one thing."""
    for key in ("id", "role", "name"):
        names = [v.get(key) for v in values if isinstance(v, dict)]
        if len(names) == len(values) > 0 and all(isinstance(n, str) for n in names) and len(set(names)) == len(names):
            return dict(zip(names, values))
    return values


class Twins:
    """With target ours, a genuine master and ours; with target upstream two genuine ones, which shows what is chance."""

    def __init__(self, target, **flags):
        genuine = dict(registry="in_memory", **flags)
        second = OracleMaster(flags=genuine, environment=UNLIMITED) if target == "upstream" else OurMaster(flags=flags, environment=UNLIMITED)
        self.sides = [Side(OracleMaster(flags=genuine, environment=UNLIMITED)), Side(second)]
        for side in self.sides:
            side.master.start()
        if target != "upstream":  # takes the number that the oracle's own framework has there
            V1Scheduler(second.address, name=KEEPALIVE, role="*").subscribe(suppressed_roles=["*"])

    def each(self, act):
        try:
            return [act(side) for side in self.sides]
        except EOFError:
            for side in self.sides:
                side.master.check_alive()
            raise

    def compare(self, act):
        """What the act gives with the genuine master, and how the other differs from it, line by line."""
        results = [json.loads(json.dumps(result)) for result in self.each(act)]
        return results[0], list(differences(*results))

    def settled(self, act, seconds=PATIENCE):
        """The differences that stay."""
        deadline = time.monotonic() + seconds
        while (lines := self.compare(act)[1]) and time.monotonic() < deadline:
            time.sleep(0.03)
        return lines

    def state_differs(self):
        def shown(side):
            calls = {call: side.ask("POST", "/api/v1", JSON, {"type": call}) for call in READ}
            return calls | {path: side.ask("GET", path) for path in SHOWN}
        return self.settled(shown)

    def close(self):
        for side in self.sides:
            side.close()


def amount(name, value, role=None, volume=None, **more):
    """A scalar resource; `role` may be a list: one reservation refines the other."""
    result = messages.scalar(name, value, **more)
    if role:
        result["reservations"] = [{"type": "DYNAMIC", "role": r} for r in ([role] if isinstance(role, str) else role)]
    if volume:
        result["disk"] = {"persistence": {"id": volume}, "volume": {"mode": "RW", "container_path": "data"}}
    return result
