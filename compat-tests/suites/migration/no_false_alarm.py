"""Neither the gate nor doctor raises an alarm during deployments, scaling, failing jobs, a full cluster and a change of leader.

COMPAT_ORDINARY_SECONDS with COMPAT_LONG=1 stretches the run, as scripts/test --soak does."""

import collections
import contextlib
import json
import os
import subprocess
import time

import pytest

from harness.identity import USER
from harness import http
from harness.chance import randomness
from harness.cluster import Cluster
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, FollowingAgent, missing
from suites.migration.support.gate import Gate, health_check
from suites.migration.support.ordinary_work import Application, Suppressed, leader_of, replicated_masters

pytestmark = [pytest.mark.ours_only("doctor is ours"), pytest.mark.needs("mesos", "mesos-migrate", "mesos-master", "mesos-agent", *Cluster.HELPERS),
              pytest.mark.skipif(bool(missing()), reason=str(missing()))]
SECONDS = float(os.environ.get("COMPAT_ORDINARY_SECONDS", 0))
FAILING_ONE_IN = 5


class Day:
    """Three masters, three agents and five frameworks. Each step returns once its change is under way."""

    def __init__(self, daemons, directory, stack):
        zk, self.masters = replicated_masters(daemons, ElectedMaster, allocation_interval="250ms")
        flags = {"resources": "cpus:1.5;mem:1024;disk:100", "launcher": "posix", "registration_backoff_factor": "50ms",
                 "executor_reregistration_timeout": "15secs"}
        self.agents = [daemons(FollowingAgent(zk, flags | {"hostname": f"node{number}"})).start(wait=False) for number in range(3)]
        self.gate = Gate(directory, ",".join(master.address for master in self.masters))
        self.chance, self.alarms, self.counts = randomness("jobs"), {}, collections.Counter()
        check = health_check("test -e ready", 4 if SECONDS else 1) | {"grace_period_seconds": 120}
        self.web = Application(self.leader, "web", 3, lambda: f"sleep {20 if SECONDS else 0.5}; touch ready; exec sleep 86400", health_check=check)
        self.jobs, self.filler = Application(self.leader, "jobs", 3, self.job), Application(self.leader, "filler", 0)
        for framework in (self.web, self.jobs, self.filler, Application(self.leader, "idle", 0), Suppressed(self.leader, "suppressed")):
            stack.callback(framework.stop)
        eventually(lambda: self.web.is_settled() and self.metric("slaves_active") == 3, 120, "the service is healthy", 0.2)

    def leader(self):
        return getattr(leader_of(self.masters), "address", None)

    def metric(self, name):
        return http.get_json(self.leader(), "/metrics/snapshot")[f"master/{name}"]

    def job(self):
        seconds = self.chance.uniform(0, 12 if SECONDS else 2)
        self.counts["jobs"] += 1
        # A short run has too few jobs to leave their outcomes to chance.
        fails = self.chance.random() < 1 / FAILING_ONE_IN if SECONDS else self.counts["jobs"] % FAILING_ONE_IN == 2
        return f"sleep {seconds / 3:.1f}; exit 1" if fails else f"sleep {seconds:.1f}"

    def deploy(self):
        self.web.version += 1
        self.web.wanted = 3
        eventually(self.web.current, 60, "the deployment has begun")

    def scale_down(self):
        self.web.wanted = 2

    def restart_agent(self):
        self.agents.append(self.agents.pop(0))
        self.agents[0].kill()
        self.agents[0].start(wait=False)
        eventually(lambda: http.get_json(self.agents[0].address, "/metrics/snapshot").get("slave/registered"), 120, "the agent is back", 0.2)

    def fill(self):
        self.filler.wanted = 100
        eventually(lambda: self.metric("cpus_percent") == 1, 120, "the cluster is full", 0.2)

    def make_room(self):
        self.filler.wanted = 0

    def change_leader(self):
        old = leader_of(self.masters)
        old.kill()
        old.start()

    def ask_gate(self, step, options):
        self.counts["gates"] += 1
        try:
            self.gate.verify(0, options)
            self.counts["canaries"] += len(self.gate.report["canary_passed"])
        except AssertionError as error:
            self.alarms.setdefault(f"gate, {step}", str(error))

    def ask_doctor(self, step):
        self.counts["reports"] += 1
        # The test machine's disk may really be full.
        command = ["mesos", "doctor", "--ignore=disk_filling", "--timeout=60s", "-o", "json"]
        done = subprocess.run(command, capture_output=True, text=True, env=self.gate.mesos.environment, check=False)
        assert done.returncode < 3, done.stdout + done.stderr
        for finding in json.loads(done.stdout)["findings"]:
            self.alarms.setdefault(f"doctor, {step}, {finding['id']}", str(finding["evidence"]))

    def watch(self, step, seconds):
        end = time.monotonic() + seconds
        self.gate.snapshot()
        getattr(self, step)()
        self.ask_gate(step, f"--wait=2m --canary --canary-user={USER}")
        while True:
            is_last = time.monotonic() >= end and self.web.is_settled()
            self.ask_doctor(step)
            self.ask_gate(step, "--wait=1m")
            if is_last:
                return
            assert time.monotonic() < end + 120, "the service does not settle"
            time.sleep(5 if SECONDS else 0.5)


def test_ordinary_work_raises_no_alarm(daemons, tmp_path):
    # With their weights. The cluster stays full for longer than doctor waits before it reports starvation.
    steps = [("deploy", 2), ("scale_down", 1), ("restart_agent", 1), ("change_leader", 2), ("fill", 6), ("make_room", 1)]
    if SECONDS:
        steps += [("deploy", 1), ("restart_agent", 1), ("fill", 1), ("change_leader", 1), ("restart_agent", 1), ("make_room", 1), ("deploy", 1)]
    with contextlib.ExitStack() as stack:
        day = Day(daemons, tmp_path, stack)
        for step, weight in steps:
            day.watch(step, SECONDS * weight / sum(weight for _, weight in steps))
            ends = collections.Counter(state for states in day.jobs.states().values() for state in states[-1:])
            (tmp_path / "progress.json").write_text(json.dumps({"step": step, "counts": day.counts, "jobs": ends, "alarms": day.alarms}))
    assert not day.alarms, "\n".join(f"{name}: {text}" for name, text in day.alarms.items())
    assert ends["TASK_FINISHED"] and ends["TASK_FAILED"], ends
