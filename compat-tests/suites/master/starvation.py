"""Frameworks that hold or decline offers: what operators see, and what `--offer_policy=adaptive` does."""

import re
import time

import pytest

from harness import http
from harness.messages import scalar
from harness.v1_tasks import NO_FILTER, dev, task
from harness.waiting import eventually, never

ours = pytest.mark.ours_only("Apache Mesos has neither the policy nor the report")
#: Doctor reports a wait of twice the ping timeout.
QUICK_DOCTOR = {"agent_ping_timeout": "1secs", "max_agent_ping_timeouts": 60}


def team(schedulers, master, name, role=None):
    return dev(schedulers, of=master, name=name, roles=[role or name]).subscribe()


def evidence(master, finding):
    return " ".join(line for found in http.get_json(master.address, "/doctor")["findings"] if found["id"] == finding for line in found["evidence"])


def wait_of(master, role):
    text = http.get(master.address, "/metrics/prometheus").body.decode()
    return float(re.search(rf'mesos_master_offer_wait_seconds{{role="{role}"}} (\S+)', text)[1])


def limit(master, role, cpus):
    quota = {"force": True, "quota_configs": [{"role": role, "limits": {"cpus": {"value": cpus}}}]}
    assert http.post_json(master.address, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": quota}).status == 200


def cpus_of(offer):
    return sum(resource["scalar"]["value"] for resource in offer["resources"] if resource["name"] == "cpus")


@ours
def test_doctor_names_the_holder_until_the_wait_ends(own_master, agents, schedulers):
    master = own_master(**QUICK_DOCTOR)
    agents(of=master)
    holder = team(schedulers, master, "holder")
    held = holder.offers()
    limit(master, "limited", 0)
    limited, web = team(schedulers, master, "limited"), team(schedulers, master, "web")
    text = eventually(lambda: evidence(master, "frameworks_starved"), 30)
    assert web.framework_id in text and f"({holder.framework_id}) holds 1 agent" in text and limited.framework_id not in text
    assert wait_of(master, "web") >= 2 and wait_of(master, "holder") == 0
    limited.call("SUPPRESS")
    holder.decline(held, refuse_seconds=600)
    web.offers()
    assert (wait_of(master, "web"), wait_of(master, "limited"), evidence(master, "frameworks_starved")) == (0, 0, "")


@ours
def test_doctor_names_a_decliner_in_the_same_role(own_master, agents, schedulers):
    master = own_master(allocation_interval="200ms", **QUICK_DOCTOR)
    agents(of=master)
    web = team(schedulers, master, "web", "all")
    offers, idle = web.offers(), team(schedulers, master, "idle", "all")
    web.launch(offers, [task("service", offers[0])], filters=NO_FILTER)
    marks = [0]

    def is_named():
        offers = idle.offers(marks[-1])
        marks.append(idle.mark())
        idle.decline(offers, **NO_FILTER)
        return f"({idle.framework_id}) declines its offers, and is first" in evidence(master, "frameworks_starved")

    eventually(is_named, 30)


@ours
def test_one_held_offer_is_rescinded_for_a_waiting_framework(own_master, agents, schedulers):
    master = own_master(offer_policy="adaptive")
    for _ in range(4):
        agents(of=master)
    began, holder = time.monotonic(), team(schedulers, master, "holder")
    assert len(holder.offers()) == 4
    assert len(team(schedulers, master, "web").offers(seconds=60)) == 1
    assert time.monotonic() - began > 6
    eventually(lambda: len(holder.of_type("RESCIND")) == 1)


@ours
def test_declined_resources_go_at_once_to_the_next_framework_and_do_not_circle(own_master, agents, schedulers):
    master = own_master(offer_policy="adaptive", allocation_interval="1hrs")
    agents(of=master)
    first = team(schedulers, master, "first")
    offers, second = first.offers(), team(schedulers, master, "second")
    first.decline(offers, **NO_FILTER)
    second.decline(second.offers(), **NO_FILTER)
    never(lambda: len(first.of_type("OFFERS") + second.of_type("OFFERS")) > 2, 1)


@pytest.mark.parametrize("flags, cpus", [({}, 4), pytest.param({"offer_policy": "adaptive"}, 1, marks=ours)], ids=["standard", "adaptive"])
def test_only_the_adaptive_policy_applies_a_limit_to_subroles(own_master, agents, schedulers, target, flags, cpus):
    master = own_master(**flags)
    agents(of=master, cpus=4)
    limit(master, "web", 1)
    assert cpus_of(team(schedulers, master, "api", "web/api").offers()[0]) == cpus
    if target == "ours":
        assert ("web/api" in evidence(master, "subroles_outside_quota")) == (not flags)


@ours
def test_a_rescind_gives_no_reservation_to_another_role(own_master, agents, schedulers):
    master = own_master(offer_policy="adaptive")
    agents(of=master, cpus=4, reserved=[scalar("cpus", 2, reservations=[{"type": "STATIC", "role": "holder"}])])
    holder = team(schedulers, master, "holder")
    assert cpus_of(holder.offers()[0]) == 6
    since = holder.mark()
    assert cpus_of(team(schedulers, master, "web").offers(seconds=60)[0]) == 4
    assert cpus_of(holder.offers(since)[0]) == 2
