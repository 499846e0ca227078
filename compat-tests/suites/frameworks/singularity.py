"""HubSpot's Singularity 1.5.0, unmodified, through its REST API. It speaks the v1 API and reads the endpoints of master and agent."""
import contextlib
import getpass
import json
import os
import re
import signal
import subprocess
import sys

import pytest

from formats.machine import own_network, why_not
from harness import http, jvm_packages
from harness.cli import Mesos
from harness.cluster import REPOSITORY
from harness.election import server  # noqa: F401
from harness.frameworks import framework
from harness.long import long
from harness.own_cluster import OwnCluster
from suites.frameworks.support import jvm
from suites.frameworks.support.batch_team import BatchTeam

pytestmark = [long, pytest.mark.skipif(bool(why_not()), reason=str(why_not()))]
#: Singularity asks agents for their state here whatever its `agentHttpPort` says, so the cluster has a network of its own.
AGENT_PORT = 5051
NAME = "Singularity"


class Singularity(jvm.Process):
    def __init__(self, world, jar, java_home):
        super().__init__("singularity")
        self.world, self.jar, self.java_home = world, jar, java_home

    def settings(self):
        settings = {
            "server": {"type": "simple", "applicationContextPath": "/", "requestLog": {"appenders": []},
                       "connector": {"type": "http", "bindHost": "127.0.0.1", "port": self.port}},
            "mesos": {"master": self.world.master.address, "frameworkName": NAME, "frameworkId": NAME, "frameworkFailoverTimeout": 3600,
                      "frameworkUser": getpass.getuser(), "omitForMissingUsageData": False},
            "zookeeper": {"quorum": self.world.zookeeper.address, "zkNamespace": "singularity", "sessionTimeoutMillis": 15000},
            "hostname": "localhost", "checkDeploysEverySeconds": 1, "checkSchedulerEverySeconds": 1, "cleanupEverySeconds": 1,
            "considerTaskHealthyAfterRunningForSeconds": 1, "cacheForWebForMillis": 0,
        }
        return json.dumps(settings)

    def start(self):
        (self.directory / "settings.yaml").write_text(self.settings())
        self.run(self.java_home / "bin/java", "-Xmx512m", *jvm.QUICK_START, "-jar", self.jar, "server", "settings.yaml")
        self.wait(lambda: http.get(self.address, "/api/requests").status == 200, "answers")
        self.wait_subscribed()
        return self

    def wait_subscribed(self):
        self.wait(lambda: framework(self.world.master.address, NAME)["active"], "is subscribed")

    def api(self, method, path, **body):
        response = http.request(self.address, method, f"/api{path}", {"Content-Type": "application/json"}, json.dumps(body) if body else None, 60)
        assert response.status == 200, f"{method} {path}: {response}"
        return response.json()

    def deploy(self, request, name, command, cpus=0.1, **more):
        resources = {"cpus": cpus, "memoryMb": 64, "numPorts": 1}
        self.api("POST", "/deploys", deploy=dict(requestId=request, id=name, command=command, resources=resources, **more))
        self.wait(lambda: self.api("GET", f"/requests/request/{request}")["activeDeploy"]["id"] == name, f"deploy {name} is active")

    def running(self, count, without=frozenset()):
        """The ids of its tasks, once it agrees with the master on so many."""
        def agreed():
            found = jvm.ids(jvm.tasks(self.world.master, NAME))
            active = {task["taskId"]["id"] for task in self.api("GET", "/tasks/active")}
            return found == active and len(found) == count and not found & without and found
        return self.wait(agreed, f"{count} tasks run")

    def read(self, task, file):
        """From the sandbox, through Singularity."""
        path = f"/api/sandbox/{task}/read?path={file}&offset=0&length=10000"
        return self.wait(lambda: (response := http.get(self.address, path)).status == 200 and response.json()["data"], f"{file} of {task}")


@pytest.fixture
def singularity(target, daemons, server):  # noqa: F811
    jar, java_home = jvm_packages.maven_jar("com.hubspot:SingularityService:1.5.0", "shaded"), jvm_packages.java_11()
    with own_network():
        yield daemons(Singularity(jvm.ElectedCluster(target, daemons, server, AGENT_PORT), jar, java_home)).start()


def test_a_job_runs_on_demand_and_a_service_is_deployed_scaled_replaced_and_removed(singularity):
    master = singularity.world.master
    singularity.api("POST", "/requests", id="job", requestType="ON_DEMAND")
    singularity.deploy("job", "one", "echo $((6 * 7)) >answer")
    singularity.api("POST", "/requests/request/job/run", runId="first")
    (job,) = singularity.wait(lambda: jvm.tasks(master, NAME, "TASK_FINISHED"), "the job is done")
    assert singularity.read(job["id"], "answer") == "42\n"

    def serve(version):
        command = f"echo {version} >version; echo $PORT0 >port; exec {sys.executable} -m http.server --bind 127.0.0.1 $PORT0"
        singularity.deploy("web", version, command, healthcheck={"uri": "/version"})

    def served(tasks):
        return [http.get(f"127.0.0.1:{singularity.read(task, 'port').strip()}", "/version").text for task in tasks]
    singularity.api("POST", "/requests", id="web", requestType="SERVICE", instances=1)
    serve("one")
    assert served(singularity.running(1)) == ["one\n"]
    singularity.api("PUT", "/requests/request/web/scale", instances=2)
    old = singularity.running(2)
    serve("two")
    new = singularity.running(2, without=old)
    assert served(new) == ["two\n"] * 2
    singularity.api("DELETE", "/requests/request/web")
    singularity.wait(lambda: jvm.ids(jvm.tasks(master, NAME, "TASK_KILLED")) == old | new, "all are killed")


def test_workers_outlive_the_master_and_singularity_and_a_killed_one_is_replaced(singularity):
    world = singularity.world
    singularity.api("POST", "/requests", id="worker", requestType="WORKER", instances=2)
    singularity.deploy("worker", "one", "echo $$ >pid; exec sleep 3600")
    killed, spared = singularity.running(2)
    world.replace_master(world.master.port)
    singularity.wait_subscribed()
    assert singularity.running(2) == {killed, spared}
    os.kill(int(singularity.read(killed, "pid")), signal.SIGKILL)
    workers = singularity.running(2, without={killed})
    assert spared in workers
    singularity.kill()
    singularity.start()
    singularity.api("PUT", "/requests/request/worker/scale", instances=3)
    assert singularity.running(3) > workers


@pytest.mark.needs("mesos")
def test_a_drain_keeps_the_last_workers_until_they_are_moved(
    singularity, target, daemons, tmp_path
):
    master = singularity.world.master
    mesos = Mesos(tmp_path, master.address)
    (first,) = mesos.json("agent list")
    singularity.api("POST", "/requests", id="worker", requestType="WORKER", instances=2)
    singularity.deploy("worker", "one", "exec sleep 3600")
    old = singularity.running(2)
    OwnCluster(daemons, target, master=master, hostname="127.0.0.1")

    error = mesos(f"agent drain {first['id']} --yes --wait-healthy=5s --min-healthy=0s", status=6)
    assert "last running replica" in error and "has no Mesos health check" in error
    assert singularity.running(2) == old

    for task in old:
        singularity.api("DELETE", f"/tasks/task/{task}", override=True)
        moved = singularity.running(2, without={task})
    mesos(f"agent drain {first['id']} --yes --wait-healthy")
    assert singularity.running(2) == moved


@pytest.mark.needs("mesos")
def test_singularity_aborts_when_a_drain_kills_its_task(singularity, tmp_path):
    singularity.api("POST", "/requests", id="worker", requestType="WORKER", instances=1)
    singularity.deploy("worker", "one", "exec sleep 3600")
    singularity.running(1)

    mesos = Mesos(tmp_path, singularity.world.master.address)
    mesos("agent drain --yes", mesos.json("agent list")[0]["id"])
    singularity.process.wait(jvm.PATIENCE)
    assert 'from String "REASON_AGENT_DRAINING"' in (singularity.directory / "stdout").read_text()


@pytest.mark.ours_only("Apache Mesos has no --offer_policy")
@pytest.mark.parametrize("policy", ["standard", "adaptive"])
def test_jobs_of_2_and_4_cpus_start_beside_a_batch_team(target, daemons, server, policy):  # noqa: F811
    jar, java_home = jvm_packages.maven_jar("com.hubspot:SingularityService:1.5.0", "shaded"), jvm_packages.java_11()
    with own_network():
        world = jvm.ElectedCluster(target, daemons, server, AGENT_PORT, offer_policy=policy)
        singularity = daemons(Singularity(world, jar, java_home)).start()
        jobs = {"medium": 2, "large": 4}
        for name, cpus in jobs.items():
            singularity.api("POST", "/requests", id=name, requestType="ON_DEMAND")
            singularity.deploy(name, "one", "true", cpus)
        with contextlib.closing(BatchTeam(world.master.address)) as batch:
            # On 8 CPUs this takes over a minute, so Singularity's subscription no longer counts as demand.
            batch.work_until(lambda: batch.finished >= 50, jvm.PATIENCE, "the batch team gets work done")
            for name in jobs:
                singularity.api("POST", f"/requests/request/{name}/run", runId=name)
            batch.work_until(lambda: len(jvm.tasks(world.master, NAME, "TASK_FINISHED")) == len(jobs), jvm.PATIENCE, "the jobs are done")
        assert sorted(task["resources"]["cpus"] for task in jvm.tasks(world.master, NAME, "TASK_FINISHED")) == [2, 4]


class DocumentedSingularity(Singularity):
    PAGE = REPOSITORY / "docs/frameworks/existing.md"

    def block(self, language):
        text = re.search(rf"^```{language}\n(.*?)^```", self.PAGE.read_text(), re.M | re.S)[1]
        here = {"7099": str(self.port), "master1:5050": self.world.master.address, "zk1:2181": self.world.zookeeper.address}
        return re.sub("|".join(here), lambda found: here[found[0]], text)

    def settings(self):
        return self.block("yaml")


def test_the_service_of_the_manual_is_deployed_and_kept_running(target, daemons, server):  # noqa: F811
    jar, java_home = jvm_packages.maven_jar("com.hubspot:SingularityService:1.5.0", "shaded"), jvm_packages.java_11()
    with own_network():
        singularity = daemons(DocumentedSingularity(jvm.ElectedCluster(target, daemons, server, AGENT_PORT), jar, java_home)).start()
        subprocess.run(["bash", "-ec", singularity.block("sh singularity")], check=True)
        singularity.wait(lambda: singularity.api("GET", "/requests/request/web")["activeDeploy"]["id"] == "v1", "the deploy is healthy")
        killed, spared = singularity.running(2)
        singularity.api("DELETE", f"/tasks/task/{killed}", override=True)
        assert spared in singularity.running(2, without={killed})
