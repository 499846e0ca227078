"""A table with `schedule` runs at most once in each slot, and each failure or miss is reported.

The rules for all orders of events are in the seeded test of `service-core`. A case that is not long
moves the job's record into the past, so that it waits for no clock.
"""

import contextlib
import datetime
import json
import re
import signal
import time
from pathlib import Path

import pytest

from harness import http, zookeeper
from harness.cluster import REPOSITORY, Cluster
from harness.long import long
from harness.waiting import eventually
from suites.tools.support.service_files import SECONDS, Team, toml_of

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing())),
]
PATH = "/shop"
RECORD = f"{PATH}/services/dump"
DAY = 86_400
FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


class Site(Team):
    """Each run of `dump` writes a file that is named after its task, and ends when it is told to."""

    def start(self, target="ours", **flags):
        self.zookeeper = self.daemons(zookeeper.ZooKeeper().start())
        super().start(target, allocation_interval="200ms", **flags)
        self.election = f"--election {self.zookeeper.url(PATH)}"
        self.status = self.directory / "status"
        wait = f"until test -s {self.status}; do sleep 0.1; done; exit $(cat {self.status})"
        self.command = ["sh", "-c", f"echo $$ >{self.pids}/$MESOS_EXECUTOR_ID; {wait}"]

        # No slot falls into the case.
        self.slot = int(time.time() - DAY / 2) // 60 * 60
        self.nightly = {"schedule": time.strftime("%M %H * * *", time.gmtime(self.slot))}

    def lead(self, keys):
        leader = self.runner("a", {"dump": keys}, self.election).start()
        leader.sees("Elected")
        leader.reload()
        leader.sees("Next run")
        return leader

    def after_outage(self, leader, days):
        """Restarts the leader as if it had been away for this many slots."""
        leader.stop()
        with zookeeper.closing(self.zookeeper.client()) as client:
            record = json.loads(client.get(RECORD)[0])
            first = self.slot - (days - 1) * DAY
            record["job"] |= {"handled": first - 1, "next": first}
            client.set(RECORD, json.dumps(record).encode())

        # Otherwise the label would prove that these slots were handled.
        self.master.kill()
        self.master.start()
        leader.start()

    def job(self):
        """The published state."""
        labels = [label for one in self.frameworks() for label in one["labels"]]
        states = [json.loads(one["value"]) for one in labels if one["key"] == "mesos.run-job"]
        return states[0] if states else {}

    def result(self):
        return eventually(lambda: self.job().get("last"), SECONDS, "a result")

    def findings(self):
        report = http.get_json(self.master.address, "/master/doctor")
        found = {one["id"]: one["evidence"] for one in report["findings"]}
        return {name: " ".join(lines) for name, lines in found.items() if name.startswith("jobs_")}


def shown(slot):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(slot))


@pytest.fixture
def group(daemons, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Site(daemons, tmp_path, stack)


@pytest.fixture
def site(group, target):
    group.start(target)
    return group


@pytest.fixture
def lasting(group):
    """Its agent returns to a restarted master at once."""
    group.start(registry="replicated_log", quorum=1, agent_ping_timeout="1secs")
    return group


def test_a_job_is_listed_and_paused_and_cannot_become_a_service(site):
    leader = site.lead(site.nightly)
    leader.diff("--wait")
    assert leader.actions() == {"dump": "none"}
    heading, row = site.mesos("service list").splitlines()
    assert heading.endswith("Next run") and row.split()[:3] == ["dump", "dump", "scheduled"]
    assert row.endswith(shown(site.slot + DAY))
    assert "recurring job" in site.mesos("service show dump --wait", status=1)

    leader.write({"dump": {}})
    assert "would refuse 1 service" in leader.diff(status=1)
    assert "a job cannot become a service" in leader.reload(status=1)
    words = "run --name dump --replicas 1 --force --update -- true"
    assert "a job cannot become a service" in site.mesos(words, status=1)

    leader.write({"dump": site.nightly | {"replicas": 0}, "web": {}})
    assert leader.actions()["dump"] == "scale replicas from 1 to 0"
    leader.reload()
    eventually(lambda: site.mesos.json("service show dump")["state"] == "paused", SECONDS)
    site.settle(1)
    leader.write({"dump": site.nightly, "web": site.nightly})
    assert "web: a job cannot become a service, nor a service a job" in leader.reload(status=1)


@long
@pytest.mark.ours_only("it needs doctor, and a master that keeps its registry")
def test_the_latest_missed_slot_runs_and_outlasts_its_process_and_its_failure_is_reported(lasting):
    site = lasting
    leader = site.lead(site.nightly)
    site.after_outage(leader, days=3)
    running = site.settle(1)
    missed = f"the runs from {shown(site.slot - 2 * DAY)} to {shown(site.slot - DAY)} were missed"
    leader.sees(missed)
    eventually(lambda: missed in site.findings().get("jobs_missed", ""), SECONDS)

    by_hand = f"run --from {leader.directory} --service dump"
    assert "has not ended" in site.mesos(by_hand, status=1)
    leader.stop()
    assert site.processes() == running
    site.status.write_text("3")
    eventually(lambda: not site.processes(), SECONDS)

    leader.start()
    (task,) = running
    assert site.result() | {"agent": "", "hostname": "", "time": 0} == {
        **{"slot": site.slot, "task": task, "agent": "", "hostname": "", "time": 0},
        **{"result": "failed", "detail": "exited with status 3"},
    }
    eventually(lambda: task in site.findings().get("jobs_failed", ""), SECONDS)
    assert site.mesos("service list").split()[-2:] == ["failed", shown(site.slot + DAY)]
    assert missed in site.mesos("service show dump")

    site.mesos(by_hand, status=3)
    assert len(site.launches()) == 2 and len(site.frameworks()) == 1


@long
@pytest.mark.ours_only("it needs doctor, and a master that keeps its registry")
def test_a_run_without_room_is_missed_and_one_that_hangs_times_out(lasting):
    site = lasting
    leader = site.lead(site.nightly | {"mem": "1TB", "start-timeout": "8s"})
    site.after_outage(leader, days=1)
    leader.sees(f"the run of {shown(site.slot)} was missed: it found no agent in time")
    assert not site.launches()

    leader.write({"dump": site.nightly | {"time-limit": "3s"}}).reload()
    site.after_outage(leader, days=1)
    first = site.result()
    assert first["result"] == "timed-out" and not site.processes()

    # Without a scheduler, the executor enforces the limit.
    leader.write({"dump": site.nightly | {"time-limit": "15s"}}).reload()
    site.after_outage(leader, days=1)
    (task,) = site.settle(1)
    leader.stop()
    eventually(lambda: not site.processes(), SECONDS)
    leader.start().sees(f"(task {task} on {first['hostname']}) timed out")
    assert len(site.launches()) == 2


@pytest.mark.parametrize(
    "sample",
    sorted((REPOSITORY / "compat-tests/formats").glob("*/jobs.json")),
    ids=lambda sample: sample.parent.name,
)
def test_the_record_of_each_format_keeps_its_meaning(site, sample):
    about = json.loads(sample.read_text())
    recorded = json.loads(about["records"]["dump"])
    with zookeeper.closing(site.zookeeper.client()) as client:
        client.create(RECORD, about["records"]["dump"].encode(), makepath=True)

    runner = site.runner("a", {}, site.election)
    (runner.directory / "services.toml").write_text(toml_of(about["services"]))
    job = recorded["job"]
    runner.start().sees(f"(task {job['last']['task']} on {job['last']['hostname']}) timed out")
    runner.sees(f"Following the run of {shown(job['current']['slot'])}")
    runner.sees(f"{shown(job['missed']['last'])} was missed: {job['missed']['cause']}")
    assert site.framework_ids() == [("dump", recorded["framework_id"])]


@long
def test_without_an_election_a_restart_follows_the_live_run(site):
    runner = site.runner("a", {"dump": {"schedule": "* * * * *"}}).start()
    (task,) = site.settle(1)
    runner.process.kill()
    runner.process.wait()
    runner.start().sees(f"task {task}")
    runner.sees("was still live")
    assert site.launches() == {task}

    site.status.write_text("0")
    assert (site.result()["task"], site.result()["result"]) == (task, "succeeded")


@long
@pytest.mark.ours_only("it needs a master that keeps its registry")
@pytest.mark.skipif(not FAKETIME, reason="not installed: faketime")
def test_no_minute_runs_twice_or_is_missed_silently_whatever_is_killed(lasting):
    site, logs = lasting, []
    site.status.write_text("0")
    clock = site.directory / "clock"
    clock.write_text("+0")
    faked = {
        "LD_PRELOAD": str(FAKETIME),
        "FAKETIME_TIMESTAMP_FILE": str(clock),
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }
    site.mesos.environment |= faked

    def now():
        return time.time() + int(clock.read_text())

    def jump(seconds):
        (site.directory / "next").write_text(f"{int(clock.read_text()) + int(seconds):+}")
        (site.directory / "next").replace(clock)

    def next_run():
        """Skips most of the wait for the next slot, and returns as soon as its run has started."""
        count = len(site.launches())
        eventually(lambda: site.connected() and not site.job()["current"], SECONDS, "an idle job")
        if len(site.launches()) == count:
            jump(max(site.job()["next"] - now() - 2, 0))
        eventually(lambda: len(site.launches()) > count, SECONDS, "a run", 0.01)

    def kill(runner):
        runner.process.send_signal(signal.SIGKILL)
        runner.process.wait()
        logs.append(runner.sees(""))

    keys = {"schedule": "* * * * *"}
    leader = site.lead(keys)
    standby = site.runner("b", {"dump": keys}, site.election).start()
    standby.sees("Standing by")

    # The next leader's clock is before the slot that has just run, and then passes it again.
    next_run()
    kill(leader)
    jump(-20)
    standby.sees("Taking over job dump")
    leader.start().sees("Standing by")
    slot = site.result()["slot"]
    eventually(lambda: now() > slot + 5, SECONDS)

    next_run()
    site.master.kill()
    jump(180)
    site.master.start()
    standby.sees("were missed")

    next_run()
    site.zookeeper.kill()
    standby.sees("No longer the leader")
    jump(120)
    site.zookeeper.start()

    next_run()
    next_run()
    last = eventually(lambda: not site.job()["current"] and site.job()["handled"], SECONDS)
    kill(leader)
    kill(standby)

    runs, missed = reports("".join(logs))
    print(f"{len(runs)} runs, and {len(missed)} missed slots")
    assert all(len(tasks) == 1 for tasks in runs.values()), runs
    assert site.launches() <= set().union(*runs.values())
    assert set(range(slot, last + 1, 60)) <= runs.keys() | missed and not runs.keys() & missed
    assert len(site.frameworks()) == 1


def reports(log):
    """The tasks of each slot that this log names, and the slots that it reports as missed."""

    def seconds(text):
        return int(datetime.datetime.fromisoformat(text).timestamp())

    runs, missed = {}, set()
    for slot, task in re.findall(r"(?:Following|Result:) the run of (\S+) \(task (\S+)", log):
        runs.setdefault(seconds(slot), set()).add(task)
    for first, last in re.findall(r"Warning: the runs? (?:of|from) (\S+) (?:to (\S+))?", log):
        missed.update(range(seconds(first), seconds(last or first) + 1, 60))
    return runs, missed
