"""docs/operate/tls-and-acls.md: what a reload of credentials does to clients that are connected."""

import json
import signal

import pytest

from harness import http
from harness.cluster import OurMaster
from harness.operator import Operator
from harness.pid_scheduler import PidScheduler
from harness.v1_tasks import NO_FILTER, dev, shown, task
from harness.waiting import eventually, never

pytestmark = pytest.mark.ours_only("Apache Mesos does not reload credentials")


@pytest.fixture
def sign_in(monkeypatch):
    return lambda credential: monkeypatch.setattr(http, "CREDENTIALS", credential)


def save(path, *of_web):
    path.write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "ops"}, *({"principal": "web"} | entry for entry in of_web)]}))
    return path


@pytest.fixture
def master(daemons, tmp_path, sign_in):
    flags = {"authenticate_http_frameworks": "true", "authenticate_http_readwrite": "true", "http_framework_authenticators": "basic"}
    flags["authenticate_frameworks"] = "true"
    sign_in("web:old")
    return daemons(OurMaster(flags | {"credentials": save(tmp_path / "credentials", {"secret": "old"}), "allocation_interval": "50ms"})).start()


def reload(master, *of_web):
    save(master.flags["credentials"], *of_web)
    before = master.log().count("Finished reloading")
    master.signal(signal.SIGHUP)
    master.until(lambda: master.log().count("Finished reloading") > before, 20, "has reloaded")


def test_a_revoked_scheduler_loses_its_offers_and_keeps_its_task(master, agents, schedulers, sign_in):
    agents(task_reply="TASK_RUNNING")
    web = dev(schedulers, failover_timeout=0).subscribe()
    offer, since = web.offers()[0], web.mark()
    web.launch([offer], [task("shop", offer)], filters=NO_FILTER)
    web.update_to("shop", "TASK_RUNNING")
    held = web.offers(since)[0]
    sign_in("ops:ops")
    other = dev(schedulers).subscribe()
    reload(master)
    assert web.wait("RESCIND")["rescind"]["offer_id"] == held["id"]
    since = web.mark()
    other.decline(other.offers(), refuse_seconds=3600)
    web.call("REVIVE", expect=400)
    never(lambda: web.of_type("OFFERS", since), 0.3, "an offer")
    assert [one["state"] for one in shown(master, web)["tasks"]] == ["TASK_RUNNING"]
    reload(master, {"secret": "old"})
    assert web.offers(since)


def test_a_rotation_interrupts_only_who_still_uses_the_old_password(master, agents, schedulers, sign_in):
    prompt, late, old_reader = dev(schedulers).subscribe(), dev(schedulers).subscribe(), Operator(master)
    reload(master, {"secret": "new", "previous_secret": "old"})
    late.call("REVIVE")
    peer = agents(register=False)
    assert ["Completed" in peer.authenticate("web", secret) for secret in ("old", "new", "other")] == [True, True, False]
    sign_in("web:new")
    prompt.call("REVIVE")
    reader = Operator(master)
    assert "Stopping offers" not in master.log() and "previous_secret" not in master.log()

    reload(master, {"secret": "new"})
    with old_reader.connection, reader.connection:
        eventually(lambda: old_reader.stream.next() is None)
        stopped = reader.wait("FRAMEWORK_UPDATED")["framework_updated"]["framework"]
    assert (stopped["framework_info"]["id"]["value"], stopped["active"], stopped["connected"]) == (late.framework_id, False, True)
    late.call("RECONCILE", reconcile={})
    eventually(lambda: shown(master, late)["active"])
    assert shown(master, prompt)["active"]


def test_a_driver_gets_no_offers_while_its_principal_is_removed(master, agents):
    agents()
    peer = agents(register=False)
    driver = PidScheduler(master.address, peer=peer.peer, principal="web")
    peer.pid = driver.upid
    assert "Completed" in peer.authenticate("web", "old")
    driver.subscribe().offers()
    reload(master)
    driver.wait("RescindResourceOfferMessage")
    assert "is not authenticated" in driver.subscribe(wait=False).error()
    assert not shown(master, driver)["active"]
    since = driver.peer.mark()
    reload(master, {"secret": "old"})
    assert driver.offers(since)

    driver.send("DeactivateFrameworkMessage", framework_id=driver.framework["id"])
    driver.wait("RescindResourceOfferMessage", since=since)
    reload(master)
    reload(master, {"secret": "old"})
    never(lambda: shown(master, driver)["active"], 0.3, "an aborted driver that is active")


def test_no_second_password_is_accepted_by_accident(master, sign_in):
    reload(master, {"secret": "old", "previous_secret": "older"}, {"secret": "new", "previous_secret": ""})
    reload(master, {"secret": "old", "previous_secret": ["older"]})
    assert "'previous_secret' must be a string" in master.log()
    for secret, status in {"old": 401, "older": 401, "": 401, "new": 200}.items():
        sign_in(f"web:{secret}")
        assert http.get(master.address, "/weights").status == status
