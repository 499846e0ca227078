"""Kubernetes 1.2.7 on Mesos (Go module): its scheduler makes tasks of pods, and its executor is a kubelet with kube-proxy."""

import contextlib
import dataclasses
from collections.abc import Iterator

import pytest
from conftest import keep_log_on_failure
from harness import dockerd, http
from harness.frameworks import Json, framework
from harness.hosts import ADDRESSES, Host
from harness.long import long_with
from harness.waiting import eventually
from harness.cgroups import why_not_v1 as why_not
from suites.frameworks.support import kubernetes
from suites.frameworks.support.kubernetes import Component, create, get, kubectl
from suites.frameworks.support.remote_agent import remote_agent

REASON = why_not() or dockerd.why_not()
pytestmark = [*long_with(kubernetes.HOME), pytest.mark.skipif(bool(REASON), reason=str(REASON))]
SECONDS = 120


@dataclasses.dataclass
class Deployment:
    master: str
    host: Host
    scheduler: Component

    @property
    def framework(self) -> Json:
        return framework(self.master, "Kubernetes")

    def tasks(self, app: str, state: str = "TASK_RUNNING") -> list[Json]:
        shown = self.framework
        return [task for task in shown["tasks"] + shown["completed_tasks"] if task["name"].startswith(app) and task["state"] == state]

    def wait_running(self, app: str, count: int) -> list[Json]:
        """The tasks, once Kubernetes and Mesos both have so many."""
        eventually(lambda: len(pods(app)) == len(self.tasks(app)) == count, SECONDS, f"{count} pods of {app} run", interval=0.5)
        return self.tasks(app)


@pytest.fixture(scope="module")
def site(request: pytest.FixtureRequest, target: str) -> Iterator[Deployment]:
    with remote_agent(request, target, hostname=ADDRESSES["agent1"]) as (master, host), contextlib.ExitStack() as stack:
        kubernetes.start_docker(host)
        components = kubernetes.control_plane(master)
        for component in components:
            stack.callback(keep_log_on_failure, request, component, request.session.testsfailed)
            component.start()
        yield Deployment(master, host, components[-1])


def template(app: str, command: str, ports: tuple[int, ...] = (), **more: object) -> Json:
    container = {
        "name": app,
        "image": dockerd.IMAGE,
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", command],
        "ports": [{"containerPort": port} for port in ports],
        "resources": {"limits": {"cpu": "300m", "memory": "48Mi"}},
    }
    return {"metadata": {"labels": {"app": app}}, "spec": {"containers": [container], "terminationGracePeriodSeconds": 1, **more}}


def pods(app: str, phase: str = "Running") -> list[str]:
    found = get(f"/api/v1/pods?labelSelector=app%3D{app}")["items"] or []
    return [pod["metadata"]["name"] for pod in found if pod["status"]["phase"] == phase]


def test_a_pod_is_a_task_with_its_limits_on_a_node_with_the_attributes_of_the_agent(site: Deployment) -> None:
    pod = template("sum", "echo $((6 * 7)); sleep 1000", nodeSelector={"k8s.mesosphere.io/attribute-rack": "r1"})
    create("ReplicationController", "sum", {"replicas": 1, "template": pod})
    (task,) = site.wait_running("sum", 1)
    assert (task["resources"]["cpus"], task["resources"]["mem"]) == (0.3, 48)
    assert eventually(lambda: kubectl("logs", *pods("sum")), what="the pod has printed") == "42\n"
    assert get(f"/api/v1/nodes/{site.host.address}")["status"]["capacity"]["cpu"] == "4"


def test_replicas_answer_behind_a_service_and_end_with_their_controller(site: Deployment) -> None:
    pod = template("web", "hostname >/tmp/index.html; exec httpd -f -p 80 -h /tmp", ports=(80,))
    create("ReplicationController", "web", {"replicas": 2, "template": pod})
    create("Service", "web", {"selector": {"app": "web"}, "type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]})
    assert len({task["resources"]["ports"] for task in site.wait_running("web", 2)}) == 2

    def answers() -> set[str]:
        return {http.get(f"{site.host.address}:30080", "/").text.strip() for _ in range(4)}

    eventually(lambda: answers() == set(pods("web")), SECONDS, "both answer", interval=0.5)
    kubectl("delete", "rc", "web")
    site.wait_running("web", 0)
    eventually(lambda: "k8s_web" not in site.host.run("docker ps"), SECONDS, "their containers have ended", interval=0.5)


def test_a_job_runs_to_its_end(site: Deployment) -> None:
    create("Job", "job", {"completions": 2, "parallelism": 2, "template": template("job", "true", restartPolicy="Never")}, "batch/v1")
    eventually(lambda: get("/apis/batch/v1/namespaces/default/jobs/job")["status"]["succeeded"] == 2, SECONDS, "the job is done", interval=0.5)


def test_pods_outlive_their_scheduler_and_the_next_one_scales_them(site: Deployment) -> None:
    create("ReplicationController", "stays", {"replicas": 1, "template": template("stays", "sleep 1000")})
    (before,) = site.wait_running("stays", 1)
    site.scheduler.kill()
    eventually(lambda: not site.framework["active"], what="the master misses the scheduler")
    site.scheduler.start()
    kubectl("scale", "rc", "stays", "--replicas=2")
    assert before["id"] in [task["id"] for task in site.wait_running("stays", 2)]
