"""A scheduler that speaks libprocess messages by hand (what the v0 driver does, with every mistake possible)."""
import base64
import json
import uuid

from google.protobuf.json_format import MessageToDict

from .identity import framework_info
from .messages import decode, encode, make
from .peer import Peer
from .sim_agent import fence


class PidScheduler:
    """Framework messages arrive in `peer.inbox`; `id` is the process id in its UPID."""

    def __init__(self, master, peer=None, id=None, **framework):
        self.master = f"master@{master}"
        self.peer, self.id = peer or Peer(), id or f"scheduler-{uuid.uuid4()}"
        self.upid = self.peer.upid(self.id)
        self.framework = framework_info(**dict(dict(name="pid"), **framework))
        self.framework_id = self.framework.get("id", {}).get("value")

    def call(self, type, **fields):
        message = make("mesos.scheduler.Call", type=type, **fields)
        if self.framework_id and type != "SUBSCRIBE":
            message.framework_id.value = self.framework_id
        self.peer.send(self.master, "mesos.scheduler.Call", encode(message), self.id)

    def subscribe(self, wait=True, force=None, **more):
        since = self.peer.mark()
        fields = dict(framework_info=self.framework, **more)
        if force is not None:
            fields["force"] = force
        own = {"framework_id": self.framework["id"]} if "id" in self.framework else {}
        self.call("SUBSCRIBE", subscribe=fields, **own)
        if wait:
            message = self.wait("FrameworkRegisteredMessage", since=since)
            self.framework_id = message.framework_id.value
            self.framework["id"] = {"value": self.framework_id}
        return self

    def send(self, name, /, **fields):
        self.peer.send(self.master, f"mesos.internal.{name}", encode(make(f"mesos.internal.{name}", **fields)), self.id)

    def wait(self, name, matches=None, since=0, seconds=15.0):
        def mine(m):
            return m.to == self.id and (matches is None or matches(decode(m.name, m.body)))
        found = self.peer.wait(f"mesos.internal.{name}", mine, since, seconds)
        return decode(found.name, found.body)

    def received(self, name, since=0):
        return [decode(m.name, m.body) for m in self.peer.matching(f"mesos.internal.{name}", lambda m: m.to == self.id, since)]

    def error(self, seconds=10):
        return self.wait("FrameworkErrorMessage", seconds=seconds).message

    def offers(self, since=0, seconds=15.0):
        return list(self.wait("ResourceOffersMessage", since=since, seconds=seconds).offers)

    def close(self):
        self.peer.close()


class Driver(PidScheduler):
    """`events` and `call` as those of a V1Scheduler; the events are the messages of the old API."""
    ended = left = False

    @property
    def events(self):
        mine = [m for m in list(self.peer.inbox) if m.to == self.id and not m.name.endswith("SubmitSchedulerResponse")]
        return [dict(MessageToDict(decode(m.name, m.body), preserving_proto_field_name=True), type=m.name.rpartition(".")[2]) for m in mine]

    def call(self, type, expect=None, **fields):
        fields = json.loads(json.dumps(fields).replace('"agent_id"', '"slave_id"'))
        for part in fields.values():
            part.update({name: base64.b64decode(part[name]) for name in ("uuid", "data") if name in part})
        super().call(type, **fields)

    def acknowledge(self, status):
        self.call("ACKNOWLEDGE", acknowledge={k: status[k] for k in ("agent_id", "task_id", "uuid")})

    def fence(self):
        fence(self.peer, self.master, self.id)
