"""The modules that Apache Mesos ships for its agent, which ours has built in: a container logger, oversubscription."""
import json
import re
import shutil

import pytest

from harness.module_agent import Node
from harness.plugin_command import blocks, section
from harness.tasks import command_task
from harness.v1_scheduler import capabilities
from harness.v1_tasks import dev
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("the release build of Apache Mesos here comes without its modules")
MODULES = {
    "org_apache_mesos_LogrotateContainerLogger": {"max_stdout_size": "64KB", "logrotate_stdout_options": "rotate 2"},
    "org_apache_mesos_FixedResourceEstimator": {"resources": "cpus:3"},
    # Every machine is too busy for this.
    "org_apache_mesos_LoadQoSController": {"load_threshold_5min": "-1"},
}
LOGGER, ESTIMATOR, CONTROLLER = MODULES
AGENT_FLAGS = dict(container_logger=LOGGER, resource_estimator=ESTIMATOR, qos_controller=CONTROLLER, modules=json.dumps({"libraries": [
    {"file": "/usr/lib/mesos/modules/lib.so", "modules": [{"name": name, "parameters": [{"key": k, "value": v} for k, v in parameters.items()]}]}
    for name, parameters in MODULES.items()]}))


@pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate")
@pytest.mark.parametrize("environment, most", [({}, 64 << 10), ({"CONTAINER_LOGGER_MAX_STDOUT_SIZE": "16KB"}, 16 << 10)], ids=["module", "task"])
def test_the_output_of_a_task_is_rotated_before_it_is_too_large(cluster, v1, environment, most):
    # upstream: ContainerLoggerTest.LOGROTATE_RotateInSandbox, ContainerLoggerTest.LOGROTATE_CustomRotateOptions
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    command = {"value": "i=0; while [ $i -lt 6000 ]; do i=$((i+1)); echo line $i of many; done; echo last; exec sleep 1000",
               "environment": {"variables": [{"name": k, "value": v} for k, v in environment.items()]}}
    scheduler.launch(offers, [command_task("writes", offers[0], command)])
    container = scheduler.update_to("writes", "TASK_RUNNING")["container_status"]["container_id"]["value"]
    sandbox = next(cluster.agent_work_dir.glob(f"slaves/*/frameworks/*/executors/*/runs/{container}"))
    eventually(lambda: (sandbox / "stdout").exists() and (sandbox / "stdout").read_text().endswith("last\n"), 20, "the last line")
    logs = [sandbox / name for name in ("stdout.2", "stdout.1", "stdout") if (sandbox / name).exists()]
    assert len(logs) > 1 and all(0 < log.stat().st_size <= most for log in logs), [log.stat() for log in logs]
    text = "".join(log.read_text() for log in logs).splitlines()
    numbers = [int(line.split()[1]) for line in text[1:-1] if line.startswith("line ")]
    assert numbers == list(range(numbers[0], 6001)), "nothing is lost between the files"
    assert not (sandbox / "stdout.3").exists()


@pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate")
def test_the_logger_of_the_manual_rotates_output(daemons, tmp_path):
    page = "plugins/built-in.md"
    (tmp_path / "modules.json").write_text(blocks(page, "json")[0])
    flags = re.search("Start the agent with `(.*?)`", section(page))[1]
    flags = dict(re.findall(r"--(\w+)=(\S+)", flags.replace("/etc/mesos", str(tmp_path))))
    node = Node(daemons, **flags)

    # The task ends once its first 20 MB are in another file.
    node.launch("writes", "head -c 25000000 /dev/zero; until [ -e stdout.1 ]; do sleep 0.1; done")
    node.scheduler.update_to("writes", "TASK_FINISHED")


def test_tasks_on_oversubscribed_resources_go_when_the_machine_is_too_busy(cluster, v1):
    # upstream: OversubscriptionTest.FixedResourceEstimator, OversubscriptionTest.QoSCorrectionKillPartitionAware
    scheduler = v1(name="revocable", roles=["spare"], capabilities=capabilities("MULTI_ROLE", "REVOCABLE_RESOURCES", "PARTITION_AWARE")).subscribe()
    offers = scheduler.offers()
    spare = next(r for r in offers[0]["resources"] if "revocable" in r)
    assert (spare["name"], spare["scalar"]) == ("cpus", {"value": 3.0})
    task = command_task("preempted", offers[0], "exec sleep 1000")
    task["resources"] = [r for r in task["resources"] if r["name"] != "cpus"] + [dict(spare, scalar={"value": 2.0})]
    scheduler.launch(offers, [task])
    ended = scheduler.update_to("preempted", "TASK_GONE")
    assert (ended["reason"], ended["message"]) == ("REASON_CONTAINER_PREEMPTED", "Container preempted by QoS correction")
