"""A misspelled or filtered maintenance schedule does not erase the stored one."""

import json

import pytest

from harness import http
from harness.cli import Mesos

PATH = "/master/maintenance/schedule"
WINDOW = {
    "machine_ids": [{"hostname": "node1", "ip": "10.0.0.1"}],
    "unavailability": {"start": {"nanoseconds": 4 * 10**18}},
}
SCHEDULE = {"windows": [WINDOW]}


def by_endpoint(master, schedule):
    return http.post_json(master.address, PATH, schedule)


def by_call(master, schedule):
    kind = "UPDATE_MAINTENANCE_SCHEDULE"
    call = {"type": kind, kind.lower(): {"schedule": schedule}}
    return http.post_json(master.address, "/api/v1", call)


def test_an_empty_schedule_clears_it_and_a_key_beside_the_windows_is_ignored(own_master):
    master = own_master()
    for post in by_endpoint, by_call:
        for empty in {}, {"windows": [], "comment": "done"}:
            assert post(master, SCHEDULE | {"comment": "kernel"}).status == 200
            assert http.get_json(master.address, PATH) == SCHEDULE
            assert post(master, empty).status == 200
            assert http.get_json(master.address, PATH) == {}


@pytest.mark.ours_only("1.11.0 erases the schedule")
def test_a_schedule_with_only_unknown_keys_is_refused(own_master):
    master = own_master()
    assert by_endpoint(master, SCHEDULE).status == 200

    for post in by_endpoint, by_call:
        for mistake in {"window": [WINDOW]}, {"schedule": SCHEDULE}, WINDOW:
            response = post(master, mistake)
            assert response.status == 400
            assert f"unknown key '{min(mistake)}'" in response.text
    assert http.get_json(master.address, PATH) == SCHEDULE


@pytest.mark.ours_only("1.11.0 does not say that it hides windows")
def test_the_command_does_not_write_a_filtered_schedule_back(own_master, tmp_path):
    nobody = [{"principals": {"type": "ANY"}, "machines": {"type": "NONE"}}]
    acls = {"get_maintenance_schedules": nobody, "get_maintenance_statuses": nobody}
    mesos = Mesos(tmp_path, own_master(acls=json.dumps(acls)).address)
    mesos("maintenance schedule a=10.0.0.1 --yes")

    for verb in "schedule", "cancel":
        refusal = mesos(f"maintenance {verb} b=10.0.0.2 --yes", status=4)
        assert "get_maintenance_schedules" in refusal
    # Only a scheduled machine can go down.
    mesos("maintenance down a=10.0.0.1 --yes")
