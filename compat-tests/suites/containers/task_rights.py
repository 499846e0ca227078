"""What runs for a task has the task's rights; what runs as root has nothing of the task's; its secrets stay its own."""

import json
import os
import shutil

import pytest

from harness import guarded, http, secured
from harness.guarded import NOBODY, REASON, image, sandbox_path, secret, with_volumes
from harness.ports import free_port
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("Apache Mesos has no guards"), pytest.mark.skipif(bool(REASON), reason=str(REASON))]

PASSWORD = "a-password-of-the-task"
VARIABLES = {"environment": {"variables": [{"name": "PLAIN", "value": "plain"}, {"name": "PASSWORD", "type": "SECRET", "secret": secret(PASSWORD)}]}}
SPELLINGS = (PASSWORD, secret(PASSWORD)["value"]["data"])
AT_ONCE = {"delay_seconds": 0, "interval_seconds": 0.2}
ONLY_NOBODY = {"run_tasks": [{"principals": {"type": "ANY"}, "users": users} for users in ({"values": ["nobody"]}, {"type": "NONE"})]}
NO_SETUID = "grep -c 'NoNewPrivs:.1' /proc/self/status; true"
both = pytest.mark.parametrize("container", [with_volumes(), image()], ids=["host", "image"])


@pytest.fixture(scope="module")
def site():
    with guarded.started("linux", {"acls": json.dumps(ONLY_NOBODY)}) as site:
        yield site


@pytest.fixture(scope="module")
def unguarded():
    master = {"acls": json.dumps(ONLY_NOBODY), "disabled_guards": "executor_user,hidden_secrets,log_escapes"}
    names = "sandbox_links,executor_environment,check_user,volume_setuid,image_setuid,sealed_launcher,hidden_secrets"
    with guarded.started("linux", master, disabled_guards=names) as site:
        yield site


def checked(site, command, container):
    """What the command prints as a health check."""
    check = {"type": "COMMAND", "command": {"value": f"cd $MESOS_SANDBOX && ({command}) > new; mv new checked"}} | AT_ONCE
    sandbox = site.running(command=VARIABLES, container=container, health_check=check | {"grace_period_seconds": 1000})
    printed = eventually((sandbox / "checked").read_text).split()
    site.scheduler.kill(sandbox.parents[1].name)
    return printed


def test_the_variables_of_a_task_with_an_image_reach_it_and_its_sessions_but_not_its_executor(site):
    sandbox = site.running("env > variables", VARIABLES, container=image())
    own = (sandbox / "variables").read_text()
    assert "PLAIN=plain" in own and f"PASSWORD={PASSWORD}" in own and "GUARDS" not in own and "UNTRUSTED" not in own
    of_executor = (site.processes(sandbox)[1] / "environ").read_text()
    assert "MESOS_EXECUTOR_ID" in of_executor and "PLAIN" not in of_executor and PASSWORD not in of_executor
    site.call("LAUNCH_NESTED_CONTAINER_SESSION", sandbox, "s", command={"value": f"(id -u; echo $PLAIN $PASSWORD; {NO_SETUID}) > session"})
    assert (sandbox / "session").read_text().split() == [str(NOBODY), "plain", PASSWORD, "1"]


@both
def test_a_check_has_the_user_the_capabilities_and_the_variables_of_its_task(site, container):
    container = container | {"linux_info": {"effective_capabilities": {"capabilities": ["KILL"]}}}
    printed = checked(site, f"id -u; grep CapEff /proc/self/status; echo $PLAIN $PASSWORD; cat /proc/1/root{site.private}/file", container)
    effective = "0000000000000000" if site.agent.on_old_kernel else "0000000000000020"
    assert printed == [str(NOBODY), "CapEff:", effective, "plain", PASSWORD]


def test_an_http_check_reaches_a_task_with_an_image(site):
    port = free_port()
    check = {"type": "HTTP", "http": {"port": port, "path": "/stdout"}, "grace_period_seconds": 1000} | AT_ONCE
    name = site.launch(f"httpd -f -p 127.0.0.1:{port}", container=image(), health_check=check)
    assert any(status.get("healthy") for status in site.scheduler.acknowledged(name))
    site.scheduler.kill(name)


@pytest.mark.parametrize("kind", ["HTTP", "TCP"])
def test_a_check_of_a_task_with_an_image_connects_as_its_user(site, kind):
    assert guarded.user_of_check(kind, lambda check: site.launch("sleep 1000", container=image(), health_check=check)) == NOBODY


def test_the_user_is_looked_up_before_the_tasks_volumes_are_mounted(site):
    (site.directory / "users.tar").write_bytes(guarded.archive({"etc/passwd": b"nobody:x:0:0::/:/bin/sh\n"}))
    command = {"value": "id -u; ls /etc", "uris": [{"value": str(site.directory / "users.tar")}]}
    assert site.output(command, container=with_volumes(sandbox_path("SELF", "etc", "/etc"))).split() == [str(NOBODY), "passwd"]


def test_setuid_programs_give_nothing_where_the_framework_chose_the_files(site):
    def of_host(path):
        return with_volumes({"mode": "RO", "host_path": str(path), "container_path": "v"})

    of_image = with_volumes({"mode": "RO", "container_path": "v"} | image()["mesos"])
    chosen = [image(), of_image, with_volumes(sandbox_path("SELF", "v", "/mnt")), of_host(site.private / "file")]
    assert [site.output(NO_SETUID, container=one) for one in [*chosen, with_volumes(), of_host("/usr/share")]] == list("111100")


def test_the_helper_in_an_image_is_a_copy_that_cannot_be_written(site):
    helper = site.processes(site.running(container=image()))[0]
    assert os.readlink(helper / "exe").startswith("/mesos-" if site.agent.on_old_kernel else "/memfd:")
    assert (helper / "comm").read_text() == "mesos-container\n"
    with pytest.raises(OSError), open(helper / "exe", "r+b", buffering=0) as copy:
        copy.write(b"\x7f")


def test_the_image_of_default_container_info_leaves_the_task_its_user():
    with guarded.started("linux", default_container_info=json.dumps(image())) as site:
        assert site.output("id -u") == str(NOBODY)


def test_a_group_runs_nothing_as_a_user_that_its_tasks_may_not_have(site):
    as_root = {"value": "true", "user": "root"}
    checking = {"health_check": {"type": "COMMAND", "command": as_root}}
    for task, executor in [
        ({}, {"type": "CUSTOM", "command": as_root}),
        ({}, {"container": with_volumes(sandbox_path("SELF", "v", "/mnt"))}),
        (checking, {}),
    ]:
        status = site.end(site.launch_group(site.task("true", **task), **executor))
        assert status.get("reason") == "REASON_TASK_GROUP_UNAUTHORIZED" and "--disabled_guards=executor_user" in status["message"]
    assert site.end(site.launch_group(site.task("true")))["state"] == "TASK_FINISHED"


def test_the_token_of_an_executor_launches_nothing_as_another_user(tmp_path):
    (tmp_path / "key").write_text("key")
    flags = {"authenticate_http_executors": "true", "authenticate_http_readwrite": "true", "http_authenticators": "jwt"}
    with guarded.started("posix", jwt_secret_key=tmp_path / "key", **flags) as site:
        sandbox = site.running()
        variables = dict(one.partition("=")[::2] for one in (site.processes(sandbox)[1] / "environ").read_text().split("\0"))
        site.headers = {"Authorization": f"Bearer {variables['MESOS_EXECUTOR_AUTHENTICATION_TOKEN']}"}
        own, other = (site.call("LAUNCH_CONTAINER", sandbox, user, command={"value": "true", "user": user}) for user in ("nobody", "root"))
        assert (own.status, other.status) == (200, 403) and "--disabled_guards=executor_user" in other.text


def test_no_secret_is_an_argument_of_the_helper(site):
    helpers, noting = site.agent.flags["launcher_dir"], site.directory / "noting"
    noting.mkdir()
    for name in "mesos-executor", *secured.HELPERS:
        shutil.copy(helpers / name, noting)
    (noting / "mesos-containerizer").write_text(f'#!/bin/sh\necho "$@"\nexec {helpers}/mesos-containerizer "$@"\n')
    (noting / "mesos-containerizer").chmod(0o755)
    with guarded.started("posix", launcher_dir=noting) as noted:
        program = {"shell": False, "value": "sh", "arguments": ["sh", "-c", "echo ${#PASSWORD}"]}
        assert noted.output(program | VARIABLES).split() == ["launch", "launch", str(len(PASSWORD))]
        # The executor starts a shell command itself.
        assert noted.output({"value": "echo ${#PASSWORD}"} | VARIABLES).split() == ["launch", str(len(PASSWORD))]


def test_no_secret_is_in_the_state_the_logs_or_the_arguments_of_the_executor(site):
    container = site.add_image("entrypoint", Entrypoint=["/bin/sh", "-c", "echo $PASSWORD $(cat kept) > seen; sleep 1000"])
    container["volumes"] = [{"mode": "RO", "container_path": "kept", "source": {"type": "SECRET", "secret": secret(PASSWORD)}}]
    check = {"type": "COMMAND", "command": {"value": "true"} | VARIABLES}
    sandbox = site.sandbox(site.launch({"shell": False} | VARIABLES, container=container, health_check=check))
    assert eventually((sandbox / "seen").read_text).split() == [PASSWORD, PASSWORD]
    custom = {"type": "CUSTOM", "command": {"value": "sleep 1000", "user": "nobody"} | VARIABLES}
    site.sandbox(site.launch_group(site.task({"value": "true"} | VARIABLES), shutdown_grace_period={"nanoseconds": 1}, **custom))
    shown = {"arguments": (site.processes(sandbox)[1] / "cmdline").read_text(), "stderr": (sandbox / "stderr").read_text()}
    for daemon in (site.master, site.agent):
        shown |= {f"{daemon.name} log": daemon.log(), f"{daemon.name} /state": http.get(daemon.address, "/state").text}
        assert '"SECRET"' in shown[f"{daemon.name} /state"]
        for kind in ("application/json", "application/x-protobuf"):
            shown[f"{daemon.name} {kind}"] = repr(http.post_json(daemon.address, "/api/v1", {"type": "GET_STATE"}, {"Accept": kind}).body)
    assert [place for place, text in shown.items() if any(spelling in text for spelling in SPELLINGS)] == []


def test_guards_that_are_switched_off_allow_what_apache_mesos_allows(unguarded):
    site = unguarded
    assert "The guard 'check_user' is switched off by --disabled_guards" in site.agent.log()
    assert checked(site, f"id -u; {NO_SETUID}", image()) == ["0", "0"]
    assert site.output(NO_SETUID, container=with_volumes(sandbox_path("SELF", "v", "/mnt"))) == "0"
    helper, executor = site.processes(site.running(command=VARIABLES, container=image()))
    assert "memfd" not in os.readlink(helper / "exe") and "PLAIN=plain" in (executor / "environ").read_text()
    check = {"type": "COMMAND", "command": {"value": "true", "user": "root"}}
    assert site.end(site.launch_group(site.task("true", health_check=check)))["state"] == "TASK_FINISHED"
    sandbox = site.running("mkdir elsewhere && ln -s elsewhere containers")
    assert site.call("LAUNCH_CONTAINER", sandbox, "a", command={"value": "echo text"}).status == 200
    assert eventually((sandbox / "elsewhere/a/stdout").read_text) == "text\n"


def test_secrets_and_line_ends_are_shown_where_their_guards_are_off(unguarded):
    unguarded.running(health_check={"type": "COMMAND", "command": {"value": "true"} | VARIABLES})
    assert all(SPELLINGS[1] in http.get(daemon.address, "/state").text for daemon in (unguarded.master, unguarded.agent))
    V1Scheduler(unguarded.master.address, name="first\nsecond").subscribe().close()
    eventually(lambda: "first\nsecond" in unguarded.master.log())
