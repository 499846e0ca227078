"""One scheduler in three protocols: the v1 API in JSON and in protobuf, and the messages of the v0 driver."""
import abc
import asyncio
import json
import random
import re
from typing import Any, NamedTuple

from harness import messages as wire

from . import security
from .network import RESPONSE, Link, Message, Network, read_chunks, read_http
from .workload import Json, framework, new_task


class Offer(NamedTuple):
    id: str
    agent_id: str


class Scheduler(abc.ABC):
    """Holds its offers until it is told what to do with them, and acknowledges each update."""
    AGENT_ID = "agent_id"  # the name of that field in this protocol

    def __init__(self, network: Network, number: int, secure: bool) -> None:
        self.network, self.number, self.secure = network, number, secure
        self.info = framework(number, security.FRAMEWORK if secure else None)
        self.offers: list[Offer] = []
        self.updates = 0
        self.is_torn_down = False

    @abc.abstractmethod
    async def subscribe(self) -> None: ...

    @abc.abstractmethod
    def call(self, kind: str, **fields: Any) -> None:
        """Sends or queues a call."""

    def decline_all(self) -> None:
        while self.offers:
            self.call("DECLINE", decline=dict(offer_ids=[{"value": self.offers.pop().id}], filters={"refuse_seconds": 1}))

    def launch(self, rng: random.Random) -> None:
        offer = self.offers.pop()
        task = new_task(rng, self.info["roles"][0]) | {self.AGENT_ID: {"value": offer.agent_id}}
        self.call("ACCEPT", accept=dict(offer_ids=[{"value": offer.id}], operations=[dict(type="LAUNCH", launch={"task_infos": [task]})]))

    def tear_down(self) -> None:
        self.is_torn_down = True
        self.call("TEARDOWN")

    def _on_update(self, agent_id: str, task_id: str, uuid: str | bytes | None, reason: object) -> None:
        """Only the master's own updates have a reason: those of reconciliation, and failures."""
        assert reason in (None, "REASON_RECONCILIATION"), f"task {task_id} failed with {reason}"
        self.updates += 1
        if uuid:
            self.call("ACKNOWLEDGE", acknowledge={self.AGENT_ID: {"value": agent_id}, "task_id": {"value": task_id}, "uuid": uuid})


def reason_of(status: Any) -> str | None:
    return status.Reason.Name(status.reason) if status.HasField("reason") else None


class HttpScheduler(Scheduler):
    """Has one connection for events and one for calls, where each call waits for the response to the previous one."""
    CONTENT_TYPE: str

    @abc.abstractmethod
    def _encode(self, call: Json) -> bytes: ...

    @abc.abstractmethod
    def _on_event(self, record: bytes) -> str:
        """Handles an event and returns its type."""

    async def subscribe(self) -> None:
        self.calls: asyncio.Queue[Json] = asyncio.Queue()
        self.headers = security.authorization(security.FRAMEWORK) if self.secure else ""
        events, writer = await self.network.connect()
        writer.write(self._request(dict(type="SUBSCRIBE", subscribe={"framework_info": self.info})))
        head = (await events.readuntil(b"\r\n\r\n")).decode()
        stream_id = re.search(r"(?i)Mesos-Stream-Id: \S+\r\n", head)
        assert stream_id, f"SUBSCRIBE was refused: {head}"
        self.headers += stream_id[0]
        self.network.spawn(self._read_events(events))
        self.network.spawn(self._send_calls(*await self.network.connect()))

    def call(self, kind: str, **fields: Any) -> None:
        self.calls.put_nowait(dict(type=kind, **fields))

    def _request(self, call: Json) -> bytes:
        body = self._encode(call | {"framework_id": self.info["id"]})
        request = (f"POST /api/v1/scheduler HTTP/1.1\r\nHost: m\r\nContent-Type: {self.CONTENT_TYPE}\r\nAccept: {self.CONTENT_TYPE}\r\n"
                   f"{self.headers}Content-Length: {len(body)}\r\n\r\n").encode() + body
        self.network.traffic.note(call["type"], len(request))
        return request

    async def _send_calls(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            call = await self.calls.get()
            writer.write(self._request(call))
            head, body = await read_http(reader)
            assert b" 202 " in head, f"{call['type']} was refused: {head + body!r}"
            self.network.traffic.note(RESPONSE, len(head))

    async def _read_events(self, reader: asyncio.StreamReader) -> None:
        data = bytearray()
        try:
            async for chunk in read_chunks(reader):
                data += chunk
                while (newline := data.find(b"\n")) >= 0 and len(data) >= (end := newline + 1 + int(data[:newline])):
                    self.network.traffic.note(self._on_event(bytes(data[newline + 1:end])), end)
                    del data[:end]
        except (OSError, EOFError):
            pass
        assert self.is_torn_down, f"the master closed the event stream of {self.info['name']}"


class JsonScheduler(HttpScheduler):
    CONTENT_TYPE = "application/json"

    def _encode(self, call: Json) -> bytes:
        return json.dumps(call).encode()

    def _on_event(self, record: bytes) -> str:
        event = json.loads(record)
        if event["type"] == "OFFERS":
            self.offers += [Offer(offer["id"]["value"], offer["agent_id"]["value"]) for offer in event["offers"]["offers"]]
        elif event["type"] == "UPDATE":
            status = event["update"]["status"]
            self._on_update(status["agent_id"]["value"], status["task_id"]["value"], status.get("uuid"), status.get("reason"))
        return event["type"]


class ProtobufScheduler(HttpScheduler):
    CONTENT_TYPE = "application/x-protobuf"

    def _encode(self, call: Json) -> bytes:
        return wire.encode(wire.make("mesos.v1.scheduler.Call", **call))

    def _on_event(self, record: bytes) -> str:
        event = wire.decode("mesos.v1.scheduler.Event", record)
        if event.type == event.OFFERS:
            self.offers += [Offer(offer.id.value, offer.agent_id.value) for offer in event.offers.offers]
        elif event.type == event.UPDATE:
            status = event.update.status
            self._on_update(status.agent_id.value, status.task_id.value, status.uuid, reason_of(status))
        return event.Type.Name(event.type)


class DriverScheduler(Scheduler):
    """Sends what the v0 driver sends. Like the driver, it does not wait for responses."""
    AGENT_ID = "slave_id"
    link: Link

    async def subscribe(self) -> None:
        ip = f"127.2.0.{self.number + 1}"
        self.network.receivers[ip] = self._receive
        self.pid = f"scheduler-{self.number}@{ip}:{await self.network.listen()}"
        self.link = await self.network.link(ip)
        self.call("SUBSCRIBE", subscribe={"framework_info": self.info, "force": True})

    def call(self, kind: str, **fields: Any) -> None:
        call = wire.make("mesos.scheduler.Call", type=kind, framework_id=self.info["id"], **fields)
        self.link.send(self.pid, "mesos.scheduler.Call", wire.encode(call))

    def _receive(self, message: Message) -> None:
        match message.name:
            case "ResourceOffersMessage":
                offers = wire.decode("mesos.internal.ResourceOffersMessage", message.body).offers
                self.offers += [Offer(offer.id.value, offer.slave_id.value) for offer in offers]
            case "StatusUpdateMessage":
                update = wire.decode("mesos.internal.StatusUpdateMessage", message.body).update
                self._on_update(update.slave_id.value, update.status.task_id.value, update.uuid, reason_of(update.status))
            case "FrameworkErrorMessage":
                raise AssertionError(f"the framework got an error: {message.body!r}")


SCHEDULERS: dict[str, type[Scheduler]] = {"json": JsonScheduler, "protobuf": ProtobufScheduler, "v0": DriverScheduler}
