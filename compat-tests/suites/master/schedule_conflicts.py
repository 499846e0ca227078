"""Simultaneous changes of the maintenance schedule lose no window."""

import contextlib
import json
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import OurMaster
from harness.long import long
from harness.zookeeper import Proxy

PATH = "/master/maintenance/schedule"
VERSION, IF_VERSION = "Mesos-Schedule-Version", "Mesos-If-Schedule-Version"
ours_only = pytest.mark.ours_only("1.11.0 has no precondition")


def schedule(*names):
    when = {"start": {"nanoseconds": 4 * 10**18}}
    windows = [{"machine_ids": [{"hostname": name}], "unavailability": when} for name in names]
    return {"windows": windows}


def by_endpoint(master, content, version=None):
    headers = {} if version is None else {IF_VERSION: version}
    return http.post_json(master.address, PATH, content, headers).status


def by_call(master, content, version=None):
    kind = "UPDATE_MAINTENANCE_SCHEDULE"
    call = {"type": kind, kind.lower(): {"schedule": content}}
    headers = {} if version is None else {IF_VERSION: version}
    return http.post_json(master.address, "/api/v1", call, headers).status


def version_of(master):
    call, want = {"type": "GET_MAINTENANCE_SCHEDULE"}, {"Mesos-Want-Schedule-Version": "true"}
    version = http.post_json(master.address, "/api/v1", call, want).header(VERSION)
    assert version == http.get(master.address, PATH, want).header(VERSION)
    return version


def stored(master):
    windows = http.get_json(master.address, PATH).get("windows", [])
    return sorted(machine["hostname"] for window in windows for machine in window["machine_ids"])


@ours_only
@pytest.mark.parametrize("post", [by_endpoint, by_call])
def test_an_update_with_an_outdated_version_changes_nothing(own_master, post):
    master = own_master()
    outdated = version_of(master)
    assert post(master, schedule("a"), outdated) == 200

    for version in outdated, "nonsense", "é":
        assert post(master, schedule("b"), version) == 412
    assert stored(master) == ["a"]

    # The outdated schedule also lacks a machine that is down by now.
    assert http.post_json(master.address, "/machine/down", [{"hostname": "a"}]).status == 200
    assert post(master, schedule("b"), outdated) == 412
    assert post(master, schedule("b")) == 400

    assert http.post_json(master.address, "/machine/up", [{"hostname": "a"}]).status == 200
    assert post(master, schedule("b"), version_of(master)) == 200
    assert post(master, schedule("c")) == 200
    assert stored(master) == ["c"]


@ours_only
def test_of_simultaneous_updates_of_one_version_one_is_stored_for_good(own_master):
    master = own_master(registry="replicated_log")
    names, version = [f"node{number}" for number in range(16)], version_of(master)
    with ThreadPoolExecutor(len(names)) as pool:
        statuses = list(pool.map(lambda name: by_call(master, schedule(name), version), names))
    assert sorted(statuses) == [200] + [412] * 15

    version = version_of(master)
    master.stop()
    master.start()
    assert stored(master) == [names[statuses.index(200)]]
    assert by_call(master, {}, version) == 200


@ours_only
def test_a_hidden_schedule_has_no_version_and_a_version_grants_no_permission(own_master):
    nobody = [{"principals": {"type": "ANY"}, "machines": {"type": "NONE"}}]
    hiding = own_master(acls=json.dumps({"get_maintenance_schedules": nobody}))
    assert by_call(hiding, schedule("a")) == 200
    assert version_of(hiding) is None

    locked = own_master(acls=json.dumps({"update_maintenance_schedules": nobody}))
    for version in version_of(locked), "outdated":
        assert by_call(locked, schedule("a"), version) == 403


@ours_only
@pytest.mark.needs("mesos")
def test_simultaneous_commands_all_take_effect(own_master, tmp_path):
    master = own_master(registry="replicated_log")
    mesos = Mesos(tmp_path, master.address)
    mesos("maintenance schedule old0=10.0.1.0 old1=10.0.1.1")

    commands = [f"maintenance schedule new{number}=10.0.0.{number}" for number in range(10)]
    commands += ["maintenance cancel old0", "maintenance cancel old1"]
    with ThreadPoolExecutor(len(commands)) as pool:
        list(pool.map(mesos, commands))
    assert stored(master) == [f"new{number}" for number in range(10)]


@contextlib.contextmanager
def interfering(master, before, change=lambda data: data):
    """A proxy's address. Another client stores a window before the first request with this text."""
    pending = [schedule("other")]

    def interfere(data):
        if before in data and pending:
            by_endpoint(master, pending.pop())
        return change(data)

    with contextlib.closing(Proxy(master.port, change=interfere)) as proxy:
        yield f"127.0.0.1:{proxy.port}"


@ours_only
@pytest.mark.needs("mesos")
def test_the_command_repeats_an_update_that_another_has_overtaken(own_master, tmp_path):
    master = own_master()
    with interfering(master, b"UPDATE_MAINTENANCE_SCHEDULE") as address:
        Mesos(tmp_path, address)("maintenance schedule own=10.0.0.1")
    assert stored(master) == ["other", "own"]


def without_version(data):
    return data.replace(VERSION.encode(), b"Unknown").replace(VERSION.lower().encode(), b"unknown")


def check_commands_without_versions(master, directory):
    with interfering(master, b"GET_MAINTENANCE_STATUS", without_version) as address:
        mesos = Mesos(directory, address)
        error = mesos("maintenance schedule a=10.0.0.1", status=1)
        assert "one at a time" in error and "ACLs" not in error

        mesos("maintenance schedule a=10.0.0.1 b=10.0.0.2")
        mesos("maintenance cancel a")
    assert stored(master) == ["b", "other"]


@pytest.mark.needs("mesos")
def test_without_versions_the_command_works_and_blames_no_acl_for_a_conflict(own_master, tmp_path):
    check_commands_without_versions(own_master(), tmp_path)


@long
@ours_only
@pytest.mark.needs("mesos")
def test_the_command_works_with_the_last_release(daemons, tmp_path, monkeypatch):
    if "COMPAT_RELEASED" not in os.environ:
        pytest.skip("COMPAT_RELEASED is not set: scripts/test --release sets it")
    program = pathlib.Path(os.environ["COMPAT_RELEASED"], "mesos-master")
    monkeypatch.setattr(OurMaster, "program", program)
    check_commands_without_versions(daemons(OurMaster()).start(), tmp_path)
