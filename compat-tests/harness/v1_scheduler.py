"""A v1 scheduler over plain HTTP and JSON: one connection for the event stream, one per call."""
import base64
import json
import threading
import time

from . import secured
from .http import Connection, RecordStream, post_json
from .identity import framework_info
from .waiting import Timeout, patient

PATH = "/api/v1/scheduler"


class EventStream:
    """A subscription: `events` holds every event in order; the stream is read on a thread of its own."""

    def __init__(self, address, path):
        self.address, self.path = address, path
        self.events, self.condition, self.ended = [], threading.Condition(), False
        self.stream_id = self.connection = self.response = self.reader = None

    def open(self, call):
        """Sends SUBSCRIBE, which a stream must answer."""
        self.ended = False
        self.connection = Connection(self.address, timeout=60)
        self.connection.send("POST", self.path, [("Content-Type", "application/json"), ("Accept", "application/json"),
                                                 ("Connection", "close")], json.dumps(call).encode())
        self.response = self.connection.head()
        assert self.response.status == 200, f"{self.response} {self.connection.buffer[:300]!r}"
        self.stream_id = self.response.header("Mesos-Stream-Id")
        reader = threading.Thread(target=self._read, args=(RecordStream(self.connection),), daemon=True)
        reader.start()
        self.reader = reader

    def _read(self, stream):
        try:
            while True:
                record = stream.next()
                if record is None:
                    break
                with self.condition:
                    self.events.append(json.loads(record))
                    self.condition.notify_all()
        except (OSError, EOFError, ValueError):
            pass
        with self.condition:
            self.ended = True
            self.condition.notify_all()

    def wait(self, type, matches=None, since=0, seconds=15.0):
        """The first event of that type at or after position `since`."""
        seconds = patient(seconds)

        def seen():
            return next((e for e in self.events[since:] if e["type"] == type and (matches is None or matches(e))), None)
        with self.condition:
            if not self.condition.wait_for(lambda: seen() or self.ended, seconds) or not seen():
                raise Timeout(f"no {type} within {seconds} s (stream ended: {self.ended}); got {json.dumps(self.events[since:])[-1500:]}")
            return seen()

    def wait_end(self, seconds=15.0):
        """Waits until the other side closed the stream."""
        with self.condition:
            if not self.condition.wait_for(lambda: self.ended, patient(seconds)):
                raise Timeout(f"the stream did not end; got {self.events[-3:]}")

    def mark(self):
        return len(self.events)

    def of_type(self, type, since=0):
        return [e for e in self.events[since:] if e["type"] == type]

    def close(self):
        """Closes the stream: the other side sees the subscriber disconnect."""
        if self.connection:
            self.connection.close(self.reader)


class V1Scheduler(EventStream):
    """With `agent_id`, offers of other agents are given back at once."""

    def __init__(self, master, path=PATH, agent_id=None, **framework):
        super().__init__(master, path)
        self.agent_id, self.framework_id = agent_id, None
        self.framework = framework_info(**dict(dict(name="v1"), **framework))

    @property
    def master(self):
        """Whom it calls; may be changed before it subscribes again."""
        return self.address

    @master.setter
    def master(self, address):
        self.address = address

    def subscribe(self, wait=True, **subscribe):
        """Sends SUBSCRIBE; returns self once SUBSCRIBED came (or the stream ended, with an ERROR)."""
        call = {"type": "SUBSCRIBE", "subscribe": dict(framework_info=self.framework, **subscribe)}
        if "id" in self.framework:
            call["framework_id"] = self.framework["id"]
        self.open(call)
        if wait:
            event = self.wait("SUBSCRIBED")
            self.framework_id = event["subscribed"]["framework_id"]["value"]
            self.framework["id"] = {"value": self.framework_id}
        return self

    def offers(self, since=0, seconds=15.0):
        """The offers of the next OFFERS event (that has some of the agent)."""
        deadline = time.monotonic() + patient(seconds)
        while True:
            event = self.wait("OFFERS", since=since, seconds=deadline - time.monotonic())
            offers = event["offers"]["offers"]
            wanted = [o for o in offers if self.agent_id in (None, o["agent_id"]["value"])]
            if len(wanted) < len(offers):
                self.decline([o for o in offers if o not in wanted], refuse_seconds=3600.0)
            if wanted:
                return wanted
            since = self.events.index(event, since) + 1

    def update(self, task_id, state=None, since=0, seconds=15.0):
        """The next UPDATE of that task (and state)."""
        event = self.wait("UPDATE", lambda e: e["update"]["status"]["task_id"]["value"] == task_id
                          and state in (None, e["update"]["status"]["state"]), since, seconds)
        return event["update"]["status"]

    def call(self, type, expect=202, headers=None, **fields):
        """Sends a call; `expect` is the status that must come back (None: any)."""
        headers = {"Mesos-Stream-Id": self.stream_id} if headers is None else headers
        call = dict(type=type, framework_id={"value": self.framework_id}, **fields)
        response = post_json(self.master, self.path, call, headers)
        assert expect is None or response.status == expect, f"{type}: {response}"
        return response

    def decline(self, offers, **filters):
        more = {"filters": filters} if filters else {}
        return self.call("DECLINE", decline=dict(offer_ids=[o["id"] for o in offers], **more))

    def accept(self, offers, operations, expect=202, **more):
        operations = secured.with_principal(operations)
        return self.call("ACCEPT", expect=expect, accept=dict(offer_ids=[o["id"] for o in offers], operations=operations, **more))

    def launch(self, offers, tasks, **more):
        return self.accept(offers, [{"type": "LAUNCH", "launch": {"task_infos": tasks}}], **more)

    def acknowledge(self, status):
        return self.call("ACKNOWLEDGE", acknowledge=dict(agent_id=status["agent_id"], task_id=status["task_id"], uuid=status["uuid"]))

    def acknowledged(self, task_id, since=0, seconds=30.0):
        """The task's statuses from position `since` on, repeated ones too, each acknowledged if it has a uuid."""
        deadline, position = time.monotonic() + patient(seconds), since
        while True:
            event = self.wait("UPDATE", lambda e: e["update"]["status"]["task_id"]["value"] == task_id, position, deadline - time.monotonic())
            position = next(n for n in range(position, len(self.events)) if self.events[n] is event) + 1
            status = event["update"]["status"]
            if "uuid" in status:
                self.acknowledge(status)
            yield status

    def update_to(self, task_id, state, since=0, seconds=30.0):
        """The first of `acknowledged` with a uuid and that state (or one of those)."""
        states = [state] if isinstance(state, str) else state
        return next(s for s in self.acknowledged(task_id, since, seconds) if "uuid" in s and s["state"] in states)

    def kill(self, task_id, agent_id=None, **more):
        agent = {"agent_id": {"value": agent_id}} if agent_id else {}
        return self.call("KILL", kill=dict(task_id={"value": task_id}, **agent, **more))


def uuid_text(raw):
    return base64.b64encode(raw).decode()


def capabilities(*names):
    return [{"type": n} for n in names]
