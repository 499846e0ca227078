"""The times and machines that people type into `mesos maintenance schedule`."""

import pytest

from harness import http
from harness.cli import Mesos

pytestmark = pytest.mark.needs("mesos")


@pytest.fixture
def mesos(master, agents, tmp_path):
    agents(hostname="node7.example.com")
    yield Mesos(tmp_path, master.address)
    http.post_json(master.address, "/maintenance/schedule", {"windows": []})


def test_the_start_and_the_end_are_confirmed_in_utc(mesos):
    for start in "2031-05-01T22:00:00Z", "2031-05-01T23:00:00+01:00", "2031-05-01 16:30 -0530", "2031-05-02T00:00+02", "@1935439200":
        for option in "--plan", "--yes":
            said = mesos("maintenance schedule node7 --duration 30m --start", start, option)
            assert "from 2031-05-01T22:00:00Z until 2031-05-01T22:30:00Z" in said
    assert "2031-05-01T22:00:00Z" in mesos("maintenance status")
    for start in "now", "0", "0.5", "3600", "+2h", "1h 30m", "1.5hrs", "2months":
        assert "until further notice" in mesos("maintenance schedule node7 --plan --start", start)
    assert "already ended" in mesos("maintenance schedule node7 --plan --start 2020-01-01T00:00Z --duration 1h")


def test_an_ambiguous_time_is_refused(mesos):
    for words in "--duration 30M", "--start 1h30M", "--start 1935439200", "--start 20310501", "--start 0200":
        assert "ambiguous" in mesos(f"maintenance schedule node7 {words}", status=1)
    for start in "22:00", "2031-05-01", "2031-05-01T22:00:00", "2031-05-01T22:00+25:00", "@1935439200000":
        assert "with its zone" in mesos("maintenance schedule node7 --start", start, status=1)


def test_entries_that_match_no_agent_are_named(mesos, master):
    machines = [{"hostname": "node7"}, {"hostname": "NODE7.example.com", "ip": "127.0.0.1"}]
    window = {"machine_ids": machines, "unavailability": {"start": {"nanoseconds": 0}}}
    assert http.post_json(master.address, "/maintenance/schedule", {"windows": [window]}).status == 200
    for command in "status", "schedule node7=":
        with mesos.running(f"maintenance {command}") as (process, sees):
            assert process.wait(30) == 0
            assert sees("'node7='; one has 'node7.example.com=127.0.0.1'").count("Warning") == 1
