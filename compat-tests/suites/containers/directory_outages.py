"""Checks keep their task's user and groups, and need no lookup, while a directory service is down."""

import contextlib
import pathlib
import shutil
import tempfile

import pytest

from harness import http, plain_image
from harness.cli import Mesos
from harness.guarded import logrotate, mapped
from harness.linux_agent import linux_agent
from harness.tasks import command_task
from harness.waiting import eventually
from suites.containers.support import user_directory
from suites.containers.support.user_directory import GID, GROUP, UID
from suites.containers.support.volume_tasks import SLEEP, launch_group, launch_together, member

REASON = plain_image.why_not()
pytestmark = [
    pytest.mark.ours_only("1.11.0 looks the user up for each check in a pod"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]


@pytest.fixture
def signs():
    with tempfile.TemporaryDirectory() as name:
        pathlib.Path(name).chmod(0o777)
        yield pathlib.Path(name)


@contextlib.contextmanager
def outage(signs, kind):
    (signs / kind).touch()
    try:
        yield
    finally:
        (signs / kind).unlink()


def health_check(**kind):
    timing = {"delay_seconds": 0, "interval_seconds": 0.3, "timeout_seconds": 3600}
    return kind | timing | {"consecutive_failures": 1, "grace_period_seconds": 3600}


def recording_check(signs, name):
    """Appends its numbers to the file `name`, and fails once there is a file `sick`."""
    numbers = "echo $(grep -E '^(Uid|Gid|Groups):' /proc/self/status)"
    command = f"{numbers} >>{signs}/{name}; test ! -e {signs}/sick"
    return health_check(type="COMMAND", command={"value": command})


def await_checks(site, file):
    def lines():
        site.batch.pump()
        return file.read_text().splitlines() if file.exists() else []

    wanted = len(lines()) + 3
    eventually(lambda: len(lines()) >= wanted, 90, f"three more checks of {file.name}")
    return set(lines())


@pytest.mark.parametrize("kind", ["fails", "hangs"])
def test_command_checks_go_on_as_their_tasks_user(tmp_path, signs, kind):
    flags = plain_image.flags(tmp_path) | {"executor_reregistration_timeout": "15secs"}
    if kind == "fails" and shutil.which("logrotate"):
        flags |= logrotate()
    image = plain_image.IN_IMAGE | {"volumes": [mapped(signs, str(signs))]}

    def in_image(offer):
        command = {"value": SLEEP, "user": "ann"}
        check = recording_check(signs, "image")
        return command_task("image", offer, command, container=image, health_check=check)

    with linux_agent(prefix=user_directory.install(signs), **flags) as site:
        launch_together(site, in_image)
        in_pod = member("pod", SLEEP, user="ann", health_check=recording_check(signs, "pod"))
        launch_group(site, "group", in_pod)
        for name in ("image", "pod"):
            await_checks(site, signs / name)

        with outage(signs, kind):
            # The new agent has never looked the user up.
            site.restart()
            expected = f"Uid: {f'{UID} ' * 4}Gid: {f'{GID} ' * 4}Groups: {GID} {GROUP}"
            for name in ("image", "pod"):
                assert await_checks(site, signs / name) == {expected}
                assert all(one.get("healthy", True) for one in site.batch.statuses[name])

            (signs / "sick").touch()
            site.batch.wait(["image", "pod"], ["TASK_KILLED"])


def test_an_http_check_that_needs_curl_goes_on_while_lookups_hang(signs):
    # BusyBox redirects a directory without its slash, and the executor leaves redirects to curl.
    (signs / "www/page").mkdir(parents=True)
    (signs / "www/page/index.html").touch()

    def web(offer):
        (ports,) = (one for one in offer["resources"] if one["name"] == "ports")
        port = int(ports["ranges"]["range"][0]["begin"])
        command = f"exec /bin/busybox httpd -fvv -p 127.0.0.1:{port} -h {signs}/www 2>{signs}/web"
        check = health_check(type="HTTP", http={"port": port, "path": "/page"})
        return command_task("web", offer, {"value": command, "user": "ann"}, health_check=check)

    with linux_agent(prefix=user_directory.install(signs)) as site:
        launch_together(site, web)
        await_checks(site, signs / "web")
        with outage(signs, "hangs"):
            for _ in range(4):
                await_checks(site, signs / "web")
        assert site.batch.statuses["web"][-1]["healthy"]


def phase_of(mesos, name):
    return (mesos.json("task show", name).get("launch_phase") or {}).get("phase")


def await_phase(mesos, name, phase):
    eventually(lambda: phase_of(mesos, name) == phase, 30, f"{name} is in the phase {phase}")


def test_a_local_users_launches_say_that_they_wait_for_its_groups(tmp_path, signs):
    """`nobody` is in /etc/passwd, but its groups come from the directory service too."""
    with linux_agent(prefix=user_directory.install(signs)) as site:
        mesos = Mesos(tmp_path, site.agent.master)
        with outage(signs, "hangs"):
            alone = site.launch("true", user="nobody")
            for name in ("pod", "killed"):
                launch_group(site, f"group-{name}", member(name, "true", user="nobody"))
                site.reaches(name, "TASK_STARTING")
            assert site.run("id -un") == "root\n"
            for name in (alone, "pod", "killed"):
                await_phase(mesos, name, "user_lookup")

            # A Docker task needs no groups. This agent has no Docker, so the launch then fails.
            in_docker = {"type": "DOCKER", "docker": {"image": "none"}}
            site.reaches(site.launch("true", in_docker, user="nobody"), "TASK_FAILED")

            site.kill("killed")
            assert site.batch.states("pod") == ["TASK_STARTING"]

            # The killed task's container does not wait for the lookup either.
            def pending():
                return http.get_json(site.agent.address, "/containerizer/debug")["pending"]

            eventually(lambda: len(pending()) == 1, 30, "only one container waits")

        site.batch.finish([alone, "pod"])


def test_one_answer_about_the_groups_starts_all_waiting_launches(tmp_path, signs):
    """There are more launches than concurrent lookups, and a fetcher switches users too."""
    (signs / "file").touch()
    uris = [{"value": str(signs / "file")}]
    with linux_agent(prefix=user_directory.install(signs)) as site, outage(signs, "once"):
        mesos = Mesos(tmp_path, site.agent.master)
        with outage(signs, "hangs"):
            tasks = [f"burst{number}" for number in range(18)]
            command = {"value": "id -G >out", "user": "ann", "uris": uris}
            site.batch.launch(tasks, command)
            await_phase(mesos, tasks[-1], "user_lookup")

        site.batch.finish(tasks)
        assert {site.output(name) for name in tasks} == {f"{GID} {GROUP}\n"}
