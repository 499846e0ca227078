"""A simulated resource provider: the agent's API for them over plain HTTP and JSON."""
import base64
import json
import time
import uuid

from . import http
from .v1_scheduler import EventStream
from .v1_tasks import NO_FILTER

PATH = "/slave(1)/api/v1/resource_provider"
TYPE = "org.apache.mesos.rp.test"


def uuid_of(raw=None):
    """A UUID message in JSON."""
    return {"value": base64.b64encode(raw or uuid.uuid4().bytes).decode()}


class ResourceProvider(EventStream):
    """`id` is what the agent gave it."""

    def __init__(self, agent, name="disks", id=None):
        super().__init__(agent, PATH)
        self.info, self.id = {"type": TYPE, "name": name}, id

    def subscribe(self, wait=True):
        info = dict(self.info, id={"value": self.id}) if self.id else self.info
        since = self.mark()
        self.open({"type": "SUBSCRIBE", "subscribe": {"resource_provider_info": info}})
        if wait:
            self.id = self.wait("SUBSCRIBED", since=since)["subscribed"]["provider_id"]["value"]
        return self

    def disk(self, size, type="RAW", **source):
        """A disk of this provider."""
        return dict(name="disk", type="SCALAR", scalar={"value": float(size)}, provider_id={"value": self.id},
                    disk={"source": dict(type=type, **source)})

    def call(self, type, expect=202, headers=None, **fields):
        """Sends a call; `expect` is the status that must come back (None: any)."""
        headers = {"Mesos-Stream-Id": self.stream_id} if headers is None else headers
        call = dict({"type": type, "resource_provider_id": {"value": self.id}}, **({type.lower(): fields} if fields else {}))
        response = http.post_json(self.address, self.path, call, headers)
        assert expect is None or response.status == expect, f"{type}: {response}"
        return response

    def report(self, *resources, operations=(), version=None):
        """UPDATE_STATE."""
        return self.call("UPDATE_STATE", resources=list(resources), operations=list(operations), resource_version_uuid=version or uuid_of())

    def finish(self, applied, state="OPERATION_FINISHED", converted=(), **more):
        """Says how an applied operation ended; returns the status."""
        status = dict({"state": state, "resource_provider_id": {"value": self.id}, "uuid": uuid_of(), "converted_resources": list(converted)}, **more)
        framework = {"framework_id": applied["framework_id"]} if "framework_id" in applied else {}
        self.call("UPDATE_OPERATION_STATUS", status=status, latest_status=status, operation_uuid=applied["operation_uuid"], **framework)
        return status

    def applied(self, since=0):
        """The next operation to apply."""
        return self.wait("APPLY_OPERATION", since=since)["apply_operation"]

    def publish(self, since=0, status="OK"):
        """Answers the next PUBLISH_RESOURCES; returns the resources."""
        asked = self.wait("PUBLISH_RESOURCES", since=since)["publish_resources"]
        self.call("UPDATE_PUBLISH_RESOURCES_STATUS", uuid=asked["uuid"], status=status)
        return asked["resources"]


def ask(cluster, kind, expect=200, **fields):
    """A call of the agent's operator API."""
    response = http.post_json(cluster.agent_address, "/slave(1)/api/v1", dict({"type": kind}, **({kind.lower(): fields} if fields else {})))
    assert expect is None or response.status == expect, f"{kind}: {response}"
    return response


def subscribed(cluster):
    """What the agent says of its providers."""
    return ask(cluster, "GET_RESOURCE_PROVIDERS").json()["get_resource_providers"].get("resource_providers", [])


def disks(resources):
    return sorted((r for r in resources if "provider_id" in r), key=lambda r: json.dumps(r, sort_keys=True))


def offered(scheduler, since=0, matches=lambda disks: True):
    """The next offer with such disks of a provider. Others go back."""
    deadline = time.monotonic() + 30
    while True:
        event = scheduler.wait("OFFERS", since=since, seconds=deadline - time.monotonic())
        since = scheduler.events.index(event, since) + 1
        for offer in event["offers"]["offers"]:
            if disks(offer["resources"]) and matches(disks(offer["resources"])):
                return offer
            scheduler.decline([offer], **NO_FILTER)


def create_disk(source, **more):
    return {"type": "CREATE_DISK", "id": {"value": "c"}, "create_disk": dict(dict(source=source, target_type="MOUNT", target_profile="fast"), **more)}
