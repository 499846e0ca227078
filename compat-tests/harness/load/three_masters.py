"""Three masters with a replicated log, whose leader gets the mixed load."""

import resource
from typing import Any

from .. import http
from ..waiting import eventually
from ..zookeeper import MASTERS
from . import PATIENCE, mix
from .outcome import Outcome
from .plan import Plan

# By default, the pollers would share two snapshots a second.
ENVIRONMENT = {"LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT": "1000/1secs"}


def create(target: str, url: str, plan: Plan, **more: str) -> list[Any]:
    flags = dict(registry="replicated_log", quorum=2, **plan.master_flags, **more)
    return [MASTERS[target](url, flags, environment=ENVIRONMENT) for _ in range(3)]


def leads(master: Any) -> bool:
    master.check_alive()
    return http.post_json(master.address, "/api/v1", {"type": "GET_VERSION"}).status == 200


def run(masters: list[Any], plan: Plan) -> Outcome:
    """Starts the masters, and kills them afterwards. Their files stay."""
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        for master in masters:
            pid = master.launch().process.pid
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (descriptors, descriptors))
        leader = eventually(
            lambda: next(filter(leads, masters), None), PATIENCE, "a master leads", interval=0.2
        )
        return mix.run(leader, masters, plan)
    finally:
        for master in masters:
            master.kill()
