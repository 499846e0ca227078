"""The services of one `mesos run --file` start together, and not one in each allocation interval."""

import contextlib
import tempfile

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import start_master
from harness.sim_agent import SimAgent
from harness.waiting import eventually
from suites.tools.support.service_files import USER, toml_of

pytestmark = pytest.mark.needs("mesos")

SMALL = {"user": USER, "cpus": 0.1, "mem": 32, "command": ["serve"]}


def offers_sent(master, name):
    metrics = http.get_json(master.address, "/metrics/snapshot")
    own = (key for key in metrics if key.startswith(f"master/frameworks/{name}/"))
    return sum(metrics[key] for key in own if key.endswith("/offers/sent"))


def test_services_need_no_further_round_and_one_that_fits_nowhere_gets_one_offer(daemons, target, tmp_path):
    master = daemons(start_master(target, allocation_interval="1hrs"))
    services = {f"app{number}": SMALL for number in range(12)} | {"huge": SMALL | {"cpus": 99}}
    (tmp_path / "services.toml").write_text(toml_of(services))

    def has_revived():
        metrics = http.get_json(master.address, "/metrics/snapshot")
        return metrics["master/messages_revive_offers"] >= len(services)

    words = f"run --file {tmp_path}/services.toml"
    with contextlib.ExitStack() as stack:
        # The path of a socket must be short.
        control = stack.enter_context(tempfile.TemporaryDirectory())
        mesos = Mesos(tmp_path, master.address)
        stack.enter_context(mesos.running(f"{words} --control {control}/socket"))
        eventually(has_revived, 60, "all services ask for offers")

        # The registration starts the only round that the services do not start themselves.
        agent = SimAgent(master.address, task_reply="TASK_RUNNING")
        stack.enter_context(contextlib.closing(agent)).register()
        eventually(lambda: len(agent.tasks) == 12, 60, "all replicas are launched")
        assert offers_sent(master, "huge") <= 1
