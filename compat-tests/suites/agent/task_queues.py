"""Time in the agent's queues does not count against --executor_registration_timeout."""

import threading

import pytest

from harness import guarded
from harness.guarded import REASON
from harness.scripted_registry import Registry, container
from harness.waiting import eventually

pytestmark = pytest.mark.skipif(bool(REASON), reason=str(REASON))


def test_launches_that_are_queued_for_longer_than_the_timeout_succeed(target):
    flags = {"max_concurrent_fetches": 1, "max_concurrent_pulls": 1, "executor_registration_timeout": "15secs", "fetcher_stall_timeout": "5mins"}
    gate = threading.Event()
    with Registry() as server, Registry() as other:
        server.script = other.script = lambda request: None if "slow" not in request.path or gate.wait(120) else (500, [], b"")
        server.content["file"] = "text/plain", b"text"
        server.publish("slow")
        server.publish("quick")

        def fetching(path, cache=False, address=server.address):
            return {"value": "cat file", "uris": [{"value": f"http://{address}/{path}/file", "cache": cache}]}

        with guarded.started("linux", target=target, docker_registry=f"http://{server.address}", **flags) as site:
            # Tasks in groups have no timeout, so they hold the only slots until the gate opens.
            holders = [site.start("default", fetching("slow"), user="root")]
            if target != "upstream":
                holders.append(site.start("default", "true", container=container("slow")))
            eventually(lambda: len({request.path for request in server.requests if "slow" in request.path}) >= len(holders), 60)
            queued = [site.launch(fetching("quick", cache)) for cache in (False, True, True)]
            if target != "upstream":
                queued += [site.launch("true", container=container("quick")) for _ in range(2)]
            silent = site.launch_group(site.task("true"), type="CUSTOM", command=fetching("quick") | {"value": "sleep 1000"})
            not_queued = site.launch(fetching("slow", address=other.address))
            stalled = site.end(not_queued)
            assert stalled["state"] == "TASK_FAILED"
            if target != "upstream":
                assert "did not register within 15secs" in stalled["message"] and f"{other.address}/slow/file" in stalled["message"]
            eventually(lambda: "did not register within" in site.agent.log())
            assert any("quick" in request.path for request in server.requests) == (target == "upstream")
            gate.set()
            for name in holders + queued:
                site.finish(name)
            # The timeout resumes after the queue.
            assert site.end(silent)["reason"] == "REASON_EXECUTOR_REGISTRATION_TIMEOUT"
