"""A subscriber of the master's event stream for operators."""
import json
import time

from . import http
from .waiting import Timeout, patient


class Operator:
    """A subscriber of the event stream; `events` holds what was read so far."""

    def __init__(self, master, headers=()):
        self.connection = http.Connection(master.address)
        types = [("Content-Type", "application/json"), ("Accept", "application/json")]
        self.connection.send("POST", "/api/v1", [*types, *headers], b'{"type":"SUBSCRIBE"}')
        assert self.connection.head().status == 200
        self.stream, self.events = http.RecordStream(self.connection), []
        assert self.wait("SUBSCRIBED")

    def wait(self, type, matches=lambda event: True, seconds=10):
        """The next event of that type, among those read before or to come."""
        deadline, position = time.monotonic() + patient(seconds), 0
        while True:
            for event in self.events[position:]:
                position += 1
                if event["type"] == type and matches(event):
                    self.events.remove(event)
                    return event
            if time.monotonic() > deadline:
                raise Timeout(f"no {type}; got {json.dumps(self.events)[-1500:]}")
            self.connection.socket.settimeout(max(0.1, deadline - time.monotonic()))
            self.events.append(json.loads(self.stream.next()))

    def until(self, type):
        """Reads on until an event of that type, which stays in `events`."""
        self.events.append(self.wait(type))
