"""The services of one `mesos run --file` start together, and not one in each allocation interval."""

import contextlib
import tempfile

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import start_master
from harness.sim_agent import SimAgent
from harness.waiting import eventually, never
from suites.tools.support.service_files import USER, toml_of

pytestmark = pytest.mark.needs("mesos")

SMALL = {"user": USER, "cpus": 0.1, "mem": 32, "command": ["serve"]}


def offers_sent(master, name):
    metrics = http.get_json(master.address, "/metrics/snapshot")
    own = (key for key in metrics if key.startswith(f"master/frameworks/{name}/"))
    return sum(metrics[key] for key in own if key.endswith("/offers/sent"))


@pytest.fixture
def start(daemons, target, tmp_path):
    """start(services) returns the master, and a function that adds an agent.

    Only a registration or a service starts a round of offers.
    """
    master = daemons(start_master(target, allocation_interval="1hrs"))

    def revivals():
        return http.get_json(master.address, "/metrics/snapshot")["master/messages_revive_offers"]

    def add_agent(hostname):
        agent = SimAgent(master.address, hostname=hostname, task_reply="TASK_RUNNING")
        return stack.enter_context(contextlib.closing(agent)).register()

    def run(services):
        (tmp_path / "services.toml").write_text(toml_of(services))
        # The path of a socket must be short.
        control = stack.enter_context(tempfile.TemporaryDirectory())
        words = f"run --file {tmp_path}/services.toml --control {control}/socket"
        stack.enter_context(Mesos(tmp_path, master.address).running(words))
        eventually(lambda: revivals() >= len(services), 60, "all services ask for offers")
        return master, add_agent

    with contextlib.ExitStack() as stack:
        yield run


def test_services_need_no_further_round_and_one_that_fits_nowhere_gets_one_offer(start):
    services = {f"app{number}": SMALL for number in range(12)}
    master, add_agent = start(services | {"huge": SMALL | {"cpus": 99}})

    agent = add_agent("only")
    eventually(lambda: len(agent.tasks) == 12, 60, "all replicas are launched")
    assert offers_sent(master, "huge") <= 1


def test_replicas_are_left_for_an_agent_that_boots_a_little_later(start):
    _, add_agent = start({f"app{number}": SMALL | {"replicas": 2} for number in range(12)})

    first = add_agent("first")
    eventually(lambda: first.tasks, 60, "a replica on the first agent")
    never(lambda: len(first.tasks) > 18, 4, "most replicas on the first agent")

    second = add_agent("second")
    eventually(lambda: second.tasks, 60, "a replica on the second agent")
    never(lambda: len(first.tasks) > 18, 2, "second replicas that overlook the new agent")
