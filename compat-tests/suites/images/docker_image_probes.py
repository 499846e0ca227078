"""Launches of a Docker image with a `VOLUME` share the agent's probe of that image's links."""

import contextlib
import re

import pytest

from harness import dockerd
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.long import long
from harness.persistent_volumes import agent_with_volumes, directory_of, unmounted, volume
from harness.waiting import eventually

pytestmark = [
    pytest.mark.ours_only("1.11.0 never looks into an image"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]
#: Logs each probe. A probe waits while `held` exists, and fails if it can consume a file in `fails`.
#: Removals fail while `down` exists.
WRAPPER = """#!/bin/sh
if [ "$3" = create ] && [ "${{4%%=*}}" != --mount ]; then
    echo "$@" >>{directory}/probes
    while [ -e {directory}/held ]; do sleep 0.1; done
    for file in {directory}/fails/*; do ! rm $file 2>/dev/null || exit 1; done
fi
[ "$3" != rm ] || [ ! -e {directory}/down ] || exit 1
exec docker "$@"
"""
#: The image declares `/var/lib/db`, and `/data` is a link to it.
LINK, PLAIN = "/data", "/plain"
ATTEMPTS = 3
DOUBT = "cannot read the image's symbolic links"


def make_image(links=(("data", "var/lib/db"),)):
    dockerd.make_image("probed", changes=['VOLUME ["/var/lib/db"]'], links=links)


class Site:
    def __init__(self, node, directory):
        self.node, self.held, self.fails = node, directory / "held", directory / "fails"
        self.log = directory / "probes"

    def probes(self):
        return len(self.log.read_text().splitlines()) if self.log.exists() else 0

    def fail_probes(self, count):
        self.fails.mkdir(exist_ok=True)
        for number in range(count):
            (self.fails / str(number)).touch()

    def rows(self, name):
        return directory_of(self.node, name) / "rows"

    def launch(self, name, path, command=None):
        command = command or f"cd $MESOS_SANDBOX; mkdir -p {path}; echo row >>{path}/rows"
        return self.node.launch(command, container(image="probed"), (volume(name, path),))

    def sandbox(self, task):
        runs = f"slaves/*/frameworks/*/executors/{task}/runs/latest"
        return next(self.node.agent.work_dir.glob(runs), None)

    def launch_while_held(self, names):
        """Returns when the first task's probe runs, and all have their volumes in the sandbox."""
        self.held.touch()
        tasks = [self.launch(names[0], "data")]
        eventually(self.probes, 60, "the probe starts")
        tasks += [self.launch(name, "data") for name in names[1:]]

        def is_mounted(task):
            return self.sandbox(task) and (self.sandbox(task) / "data").exists()

        eventually(lambda: all(map(is_mounted, tasks)), 120, "the volumes are mounted")
        return tasks


@pytest.fixture
def start(tmp_path):
    wrapper = tmp_path / "docker"
    wrapper.write_text(WRAPPER.format(directory=tmp_path))
    wrapper.chmod(0o755)
    make_image()

    flags = {"containerizers": "docker", "docker_socket": dockerd.SOCKET, "docker": wrapper}
    flags["executor_registration_timeout"] = "5mins"
    with contextlib.ExitStack() as stack:

        def started(names, **more):
            return Site(stack.enter_context(agent_with_volumes(names, **flags, **more)), tmp_path)

        yield started
        (tmp_path / "held").unlink(missing_ok=True)


@pytest.mark.parametrize("count", [4, pytest.param(30, marks=long)])
def test_tasks_with_volumes_at_one_path_cause_one_probe(start, count):
    names = [f"v{number}" for number in range(count)]
    site = start(names)

    # All but the last task arrive during the probe.
    tasks = site.launch_while_held(names[:-1])
    site.held.unlink()
    site.node.batch.finish(tasks)
    site.node.reaches(site.launch(names[-1], "data"), "TASK_FINISHED")

    assert [site.rows(name).read_text() for name in names] == ["row\n"] * count
    assert site.probes() == 1


def test_of_two_tasks_with_one_image_the_one_whose_path_is_a_link_keeps_its_data(start):
    site = start("ab")
    site.rows("b").write_text("old\n")

    site.node.reaches(site.launch("a", PLAIN), "TASK_FINISHED")
    assert site.rows("a").read_text() == "row\n"

    # The first launch probes the link, and then the files behind it. The second needs no probe.
    for _ in range(2):
        site.node.reaches(site.launch("b", LINK), "TASK_FINISHED")
    assert site.rows("b").read_text() == "old\nrow\nrow\n"
    assert site.probes() == 3


def test_a_new_image_with_the_same_name_is_probed_again(start):
    make_image(links=())
    site = start("a")
    site.node.reaches(site.launch("a", LINK), "TASK_FINISHED")
    site.node.until_idle()

    make_image()
    site.node.reaches(site.launch("a", LINK), "TASK_FINISHED")
    assert site.rows("a").read_text() == "row\nrow\n"


def test_a_failed_probe_is_retried_and_not_remembered(start):
    site = start("a")
    site.fail_probes(2 * ATTEMPTS - 1)
    assert DOUBT in site.node.reaches(site.launch("a", LINK), "TASK_FAILED")["message"]

    site.node.reaches(site.launch("a", LINK), "TASK_FINISHED")
    assert site.rows("a").read_text() == "row\n"
    assert site.probes() == 2 * ATTEMPTS + 1  # and one for the VOLUME's files


def test_a_probes_container_is_removed_when_docker_works_again(start, tmp_path):
    site = start("a")
    (tmp_path / "down").touch()
    site.node.reaches(site.launch("a", PLAIN), "TASK_FINISHED")
    site.node.logs("Failed to remove container")
    name = re.search(r"mesos-[-0-9a-f]{36}", site.log.read_text())[0]
    assert name in dockerd.names()

    (tmp_path / "down").unlink()
    eventually(lambda: name not in dockerd.names(), 150, "the container is removed", interval=0.3)


def test_a_launch_that_waited_for_a_failed_probe_makes_its_own(start):
    site = start("ab")
    site.fail_probes(ATTEMPTS)
    prober, waiter = site.launch_while_held("ab")
    site.held.unlink()

    assert DOUBT in site.node.reaches(prober, "TASK_FAILED")["message"]
    site.node.reaches(waiter, "TASK_FINISHED")


def test_a_kill_ends_only_the_wait_of_its_own_launch(start):
    site = start("abc")
    prober, waiter, survivor = site.launch_while_held("abc")
    site.node.kill(prober)
    site.node.kill(waiter)
    assert not site.node.batch.states(survivor)

    site.held.unlink()
    site.node.reaches(survivor, "TASK_FINISHED")
    assert site.rows("c").read_text() == "row\n"
    assert site.probes() == 1


def test_a_known_path_does_not_wait_for_the_probe_of_a_new_one(start):
    site = start("ab")
    site.node.reaches(site.launch("a", PLAIN), "TASK_FINISHED")
    site.node.until_idle()

    site.held.touch()
    site.launch("b", LINK)
    eventually(lambda: site.probes() == 2, 60, "the new path is probed")
    site.node.reaches(site.launch("a", PLAIN), "TASK_FINISHED")


def test_a_restarted_agent_probes_an_image_once_for_all_its_containers(start):
    # The VOLUME is above these volumes, so only an agent without the guard starts their tasks.
    make_image(links=[("data", "var/lib/db/main")])
    site = start("abc", disabled_guards="lasting_volumes")
    master = site.node.agent.master
    tasks = [site.launch(name, LINK, "sleep 1000") for name in "abc"]
    for task in tasks:
        site.node.reaches(task, "TASK_RUNNING")
    eventually(lambda: len(unmounted(master)) == 3, 60, "doctor warns")

    site.node.restart()

    def recovered():
        return [line for line in unmounted(master) if "docker cp" in line]

    eventually(lambda: len(recovered()) == 3, 60, "doctor still warns")
    assert site.probes() == 2
    for task in tasks:
        site.node.kill(task)
