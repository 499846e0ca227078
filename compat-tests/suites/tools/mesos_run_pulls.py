"""`mesos run --pull` never passes an agent's stored image off as the registry's build."""

import pytest

from harness import cgroups
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.linux_agent import linux_agent
from harness.long import long
from harness.scripted_registry import Registry, refusal

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the tools are ours"),
]


@long
@pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not()))
def test_after_a_failed_pull_a_job_fails_and_a_service_is_not_ready(tmp_path):
    flags = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker"}
    with Registry() as registry, linux_agent(docker_store_dir=tmp_path / "store", **flags) as node:
        node.batch.scheduler.close()
        mesos = Mesos(tmp_path, node.agent.master)
        image = registry.publish("shop", registry.docker_manifest())
        job = f"run --pull --image {image} -- sh -c true"
        mesos(job)

        working, registry.script = registry.script, lambda _: refusal(404, "manifest unknown")
        mesos(job, status=125)

        line = f"run --name shop --replicas 1 --pull --image {image} -- sh -c"
        with mesos.running(line, "sleep 900"):
            error = mesos("service show shop --wait", status=1)
            assert "runs its agent's stored image" in error

            registry.script = working
            mesos(f"{error.rpartition('with: mesos ')[2]} --yes")
            mesos("service show shop --wait")
