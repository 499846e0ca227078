"""Tasks that really run. Target upstream: a genuine 1.11.0 master and agent with our launcher directory (executor, containerizer,
fetcher). Target ours: our master and agent ("ours"), and our agent registered with a genuine 1.11.0 master ("mixed")."""
import contextlib
import json
import os
import pathlib
import shutil
import tarfile
import tempfile
import threading
import uuid
import zipfile
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness import http, identity, secured, shapes
from harness.golden import steady
from harness.tasks import command_task, custom_task
from harness.updates import acknowledge_all, essence, follow, run, sandbox_has, start
from harness.v1_scheduler import capabilities
from harness.v1_tasks import NO_FILTER
from harness.waiting import eventually, takes

pytestmark = [pytest.mark.basic, pytest.mark.guest]


OUTCOMES = {
    "true": ("true", "TASK_FINISHED", "Command exited with status 0"),
    "false": ("false", "TASK_FAILED", "Command exited with status 1"),
    "exit 3": ("exit 3", "TASK_FAILED", "Command exited with status 3"),
    "not found": ("no-such-program-anywhere", "TASK_FAILED", "Command exited with status 127"),
    "killed by itself": ("kill -9 $$", "TASK_FAILED", "Command terminated with signal Killed"),
    "aborted": ("kill -6 $$", "TASK_FAILED", "Command terminated with signal Aborted"),
    "argv": ({"shell": False, "value": "/bin/sh", "arguments": ["sh", "-c", "exit 5"]}, "TASK_FAILED", "Command exited with status 5"),
    "a missing program": ({"shell": False, "value": "/no/such"}, "TASK_FAILED", "Command exited with status 1"),
    "no shell in its PATH": ({"value": "true", "environment": {"variables": [{"name": "PATH", "value": "/no/such"}]}},
                             "TASK_FAILED", "Command exited with status 1"),
    "a broken pipe": ("kill -PIPE $$", "TASK_FAILED", "Command terminated with signal Broken pipe"),
    "no blocked signal": ({"shell": False, "value": "grep", "arguments": ["grep", "^SigBlk:.0*$", "/proc/self/status"]},
                          "TASK_FINISHED", "Command exited with status 0"),
    "background children": ("sleep 1000 & exit 0", "TASK_FINISHED", "Command exited with status 0"),
}


@pytest.mark.parametrize("name", OUTCOMES)
def test_a_command_ends_in_upstreams_state_and_message(cluster, v1, name):
    command, state, message = OUTCOMES[name]
    status = run(start(v1), command, "TASK_STARTING", "TASK_RUNNING", state)
    assert essence(status) == {"state": state, "source": "SOURCE_EXECUTOR", "reason": None, "message": message, "healthy": None}


@pytest.mark.not_guest("its agents may have the docker containerizer")
def test_a_container_that_the_agent_cannot_run_has_upstreams_status(cluster, v1):
    status = run(start(v1), "true", "TASK_FAILED", container={"type": "DOCKER", "docker": {"image": "busybox"}})
    status["message"], _, remedy = status["message"].partition("; ")
    assert ("--containerizers" in remedy) == (cluster.agent is not None and cluster.agent.kind == "ours")
    assert essence(status) == {"state": "TASK_FAILED", "source": "SOURCE_AGENT", "reason": "REASON_EXECUTOR_TERMINATED",
                               "message": "Abnormal executor termination: unknown container", "healthy": None}


def test_the_updates_of_a_task_carry_what_upstreams_carry(cluster, v1, golden):
    scheduler = start(v1)
    run(scheduler, "sleep 0.2", "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
    updates = [e["update"]["status"] for e in scheduler.of_type("UPDATE")]
    for status in updates:
        golden.check(f"status {status['state']}", shapes.shape(shapes.parse(json.dumps(status))))
        assert status["executor_id"] == {"value": "t"} and status["source"] == "SOURCE_EXECUTOR"
    pid = http.get_json(cluster.agent_address, "/slave(1)/state")["pid"]
    address = {"protocol": "IPv4", "ip_address": pid.partition("@")[2].partition(":")[0]}
    assert updates[0]["container_status"]["network_infos"] == [{"ip_addresses": [address]}]


def test_stdout_and_stderr_are_in_the_sandbox_and_its_directory_is_the_working_one(cluster, here, v1):
    scheduler = start(v1)
    run(scheduler, "pwd; echo to-out; echo to-err >&2; echo made > made", "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
    sandbox, stdout = os.path.realpath(cluster.sandbox(scheduler.framework_id, "t")), cluster.read(scheduler.framework_id, "t")
    assert "to-out\n" in stdout and f"{sandbox}\n" in stdout
    assert "to-err\n" in cluster.read(scheduler.framework_id, "t", "stderr")
    assert cluster.read(scheduler.framework_id, "t", "made") == "made\n"


def test_the_environment_of_a_command_is_upstreams(cluster, here, v1, golden):
    scheduler = start(v1)
    run(scheduler, {"value": "env > environment", "environment": {"variables": [{"name": "OWN", "value": "it's $HOME"}]}},
        "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
    variables = dict(l.split("=", 1) for l in cluster.read(scheduler.framework_id, "t", "environment").splitlines() if "=" in l)
    by_flags = {"MESOS_EXECUTOR_AUTHENTICATION_TOKEN", "MESOS_DOMAIN_SOCKET"} if cluster.kind == "guest" else set()
    by_flags |= {"MESOS_NATIVE_JAVA_LIBRARY", "MESOS_NATIVE_LIBRARY"}  # set where the agent has a library
    by_flags |= secured.executor_variables()
    golden.check("environment of a command", sorted(k for k in variables if k.startswith(("MESOS_", "LIBPROCESS_")) and k not in by_flags))
    assert variables["OWN"] == "it's $HOME"
    assert os.path.realpath(variables["MESOS_SANDBOX"]) == os.path.realpath(cluster.sandbox(scheduler.framework_id, "t"))


def test_a_killed_command_is_terminated_and_reported(cluster, v1):
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING")
    scheduler.kill("t", cluster.agent_id)
    status = follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_KILLED")
    assert essence(status) == {"state": "TASK_KILLED", "source": "SOURCE_EXECUTOR", "reason": None, "healthy": None,
                               "message": "Command terminated with signal Terminated"}


def test_a_framework_without_the_capability_gets_no_task_killing(cluster, v1):
    scheduler = start(v1, capabilities=capabilities("MULTI_ROLE", "RESERVATION_REFINEMENT"))
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING")
    scheduler.kill("t", cluster.agent_id)
    follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLED")


IN_THE_CALL = pytest.param("in the call", marks=pytest.mark.ours_only(
    "Apache's command executor ignores the kill_policy of a KILL"))


@pytest.mark.parametrize("where", ["in the task", IN_THE_CALL])
def test_a_command_that_ignores_the_signal_is_killed_after_its_grace(cluster, v1, request, where):
    if where == "in the call":
        request.getfixturevalue("our_executors")

    scheduler = start(v1)
    policy = {"kill_policy": {"grace_period": {"nanoseconds": 5000000000}}}
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "trap '' TERM; touch ready; while true; do sleep 0.1; done",
                                           **(policy if where == "in the task" else {}))])
    follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING")
    eventually(lambda: sandbox_has(cluster, scheduler, "t", "ready"), what="the trap is set")
    with takes(at_least=4.8):  # Without a policy, the grace period is 3 s.
        scheduler.kill("t", cluster.agent_id, **(policy if where == "in the call" else {}))
        status = follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_KILLED", seconds=14)
    assert status["message"] == "Command terminated with signal Killed"


def test_a_command_that_outlives_its_time_is_ended_with_its_reason(cluster, v1):
    # upstream: CommandExecutorTest.MaxCompletionTime
    status = run(start(v1), "sleep 1000", "TASK_STARTING", "TASK_RUNNING", "TASK_FAILED",
                 max_completion_time={"nanoseconds": 500000000})
    assert status["reason"] == "REASON_MAX_COMPLETION_TIME_REACHED"
    # There is no grace period: on a busy machine SIGKILL overtakes SIGTERM.
    assert status["message"] in ("Command terminated with signal Terminated", "Command terminated with signal Killed")


def test_a_task_killed_right_after_its_launch_ends_killed(cluster, v1):
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000")])
    scheduler.kill("t", cluster.agent_id)
    scheduler.update_to("t", "TASK_KILLED")


def is_running(argument):
    """By the command line: a task in a PID namespace does not know its PID on the host."""
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if argument.encode() in path.read_bytes().split(b"\0"):
                return True
    return False


def test_teardown_ends_the_processes_of_the_tasks(cluster, here, v1):
    seconds = f"1000.{uuid.uuid4().int}"
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], f"exec sleep {seconds}")])
    follow(scheduler, "t", "TASK_STARTING", "TASK_RUNNING")
    eventually(lambda: is_running(seconds), what="the process runs")
    scheduler.call("TEARDOWN")
    eventually(lambda: not is_running(seconds), 10, "the process is gone")


def test_fifty_tasks_at_once_all_finish(cluster, v1):
    scheduler = start(v1)
    offers = scheduler.offers()
    names = [f"t{n}" for n in range(50)]
    scheduler.launch(offers, [command_task(n, offers[0], f"echo {n} > said", cpus=0.02, mem=16) for n in names])
    for name in names:
        follow(scheduler, name, "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED", seconds=60)
    assert {f"{n}\n" == cluster.read(scheduler.framework_id, n, "said") for n in names} == {True}


# --- checks of the command executor

def healths(scheduler):
    return [(e["update"]["status"]["state"], e["update"]["status"].get("healthy"), e["update"]["status"].get("reason")) for e in scheduler.of_type("UPDATE")]


HEALTH = {"delay_seconds": 0.0, "interval_seconds": 0.2, "timeout_seconds": 20.0, "consecutive_failures": 2, "grace_period_seconds": 0.0}


@pytest.mark.parametrize("kind", ["command", "http", "tcp"])
def test_a_healthy_task_is_reported_healthy(cluster, here, v1, golden, artifacts, kind):
    # upstream: HealthCheckTest.HealthyTaskViaHTTP, HealthCheckTest.HealthyTaskViaTCP
    port = int(artifacts["http"].rpartition(":")[2])
    check = {"command": {"type": "COMMAND", "command": {"value": "exit 0"}}, "http": {"type": "HTTP", "http": {"port": port, "path": "/plain.txt"}},
             "tcp": {"type": "TCP", "tcp": {"port": port}}}[kind]
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000", health_check=dict(HEALTH, **check))])
    healthy = acknowledge_all(scheduler, lambda statuses: next((s for s in statuses if "healthy" in s), None))
    golden.check(f"healthy by {kind}", dict(essence(healthy), keys=sorted(healthy)))


def test_an_unhealthy_task_is_killed_after_its_failures(cluster, v1, golden):
    # upstream: HealthCheckTest.ConsecutiveFailures
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000", health_check=dict(HEALTH, type="COMMAND", command={"value": "exit 1"}))])
    statuses = acknowledge_all(scheduler, lambda seen: seen if seen and seen[-1]["state"] == "TASK_KILLED" else None)
    golden.check("unhealthy", [essence(s) for s in statuses])


def test_a_check_tells_its_result(cluster, v1, golden):
    scheduler = start(v1)
    offers = scheduler.offers()
    check = {"type": "COMMAND", "delay_seconds": 0.0, "interval_seconds": 0.2, "command": {"command": {"value": "exit 3"}}}
    scheduler.launch(offers, [command_task("t", offers[0], "sleep 1000", check=check)])
    status = acknowledge_all(scheduler, lambda seen: next((s for s in seen if s.get("check_status", {}).get("command", {}).get("exit_code") is not None), None))
    golden.check("check", dict(essence(status), check=status["check_status"], keys=sorted(status)))


# --- fetching

@pytest.fixture(scope="module")
def artifacts():
    """A directory with files to fetch, and an HTTP server of it."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="compat-artifacts-"))
    directory.chmod(0o755)  # files are fetched as the task's user
    (directory / "plain.txt").write_text("plain\n")
    (directory / "script.sh").write_text("#!/bin/sh\necho ran\n")
    os.chmod(directory / "script.sh", 0o644)
    (directory / "inner").mkdir()
    (directory / "inner/file").write_text("packed\n")
    with tarfile.open(directory / "archive.tar.gz", "w:gz") as archive:
        archive.add(directory / "inner", "inner")
    with zipfile.ZipFile(directory / "archive.zip", "w") as archive:
        archive.write(directory / "inner/file", "inner/file")

    downloads = []

    class Quiet(SimpleHTTPRequestHandler):
        def __init__(self, *args):
            super().__init__(*args, directory=str(directory))

        def do_GET(self):
            downloads.append(self.path)
            super().do_GET()

        def log_message(self, *args):
            pass
    server = ThreadingHTTPServer(("127.0.0.1", 0), Quiet)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield {"file": str(directory), "uri": f"file://{directory}", "http": f"http://127.0.0.1:{server.server_port}", "downloads": downloads}
    server.shutdown()
    shutil.rmtree(directory)


FETCHES = {
    "an absolute path": (lambda a: [{"value": f"{a['file']}/plain.txt"}], "cat plain.txt", "plain\n"),
    "a file uri": (lambda a: [{"value": f"{a['uri']}/plain.txt"}], "cat plain.txt", "plain\n"),
    "an http uri": (lambda a: [{"value": f"{a['http']}/plain.txt"}], "cat plain.txt", "plain\n"),
    "an http uri with a query": (lambda a: [{"value": f"{a['http']}/plain.txt?x=1", "output_file": "named"}], "cat named", "plain\n"),
    "another name": (lambda a: [{"value": f"{a['uri']}/plain.txt", "output_file": "sub/named"}], "cat sub/named", "plain\n"),
    "an executable": (lambda a: [{"value": f"{a['http']}/script.sh", "executable": True}], "./script.sh", "ran\n"),
    "an archive": (lambda a: [{"value": f"{a['http']}/archive.tar.gz"}], "cat inner/file && test -f archive.tar.gz", "packed\n"),
    "a local archive": (lambda a: [{"value": f"{a['file']}/archive.tar.gz"}], "cat inner/file", "packed\n"),
    "a zip": (lambda a: [{"value": f"{a['uri']}/archive.zip"}], "cat inner/file", "packed\n"),
    "an archive left packed": (lambda a: [{"value": f"{a['http']}/archive.tar.gz", "extract": False}], "test ! -e inner && echo packed", "packed\n"),
    "two": (lambda a: [{"value": f"{a['http']}/plain.txt"}, {"value": f"{a['uri']}/script.sh", "executable": True}], "cat plain.txt; ./script.sh", "plain\nran\n"),
}


@pytest.mark.parametrize("name", FETCHES)
def test_a_uri_is_in_the_sandbox_before_the_command_runs(cluster, here, v1, artifacts, name):
    # upstream: FetcherTest.AbsoluteFilePath, FetcherTest.FileURI
    # upstream: FetcherTest.OSNetUriTest
    # upstream: FetcherTest.CustomOutputFileSubdirectory
    # upstream: FetcherTest.UNZIP_ExtractFile
    if name == "a zip" and not any(os.access(f"{d}/unzip", os.X_OK) for d in os.environ["PATH"].split(":")):
        pytest.skip("unzip is not installed, which the fetcher calls")
    uris, command, expected = FETCHES[name]
    scheduler = start(v1)
    run(scheduler, {"value": f"({command}) > result", "uris": uris(artifacts)}, "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")
    assert cluster.read(scheduler.framework_id, "t", "result") == expected


def test_a_cached_uri_is_downloaded_once(cluster, here, v1, artifacts):
    # upstream: FetcherCacheHttpTest.HttpCachedSerialized
    uri = {"value": f"{artifacts['http']}/plain.txt?{cluster.kind}", "output_file": "plain.txt", "cache": True}
    for name in ("first", "second"):
        scheduler = start(v1)
        run(scheduler, {"value": "cat plain.txt > result", "uris": [uri]}, "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED", name=name)
        assert cluster.read(scheduler.framework_id, name, "result") == "plain\n"
        scheduler.call("TEARDOWN")  # or it might get the next offer
    assert artifacts["downloads"].count(f"/plain.txt?{cluster.kind}") == 1


BAD_FETCHES = {"a missing file": "file:///no/such/file", "a missing path": "/no/such/file", "nobody listening": "http://127.0.0.1:1/x",
               "a 404": "<http>/missing", "an unknown scheme": "strange://x/y", "an empty value": ""}


@pytest.mark.parametrize("name", BAD_FETCHES)
def test_a_task_whose_uri_cannot_be_fetched_fails_as_upstream(cluster, here, v1, artifacts, golden, name):
    # upstream: FetcherTest.NonExistingFile
    scheduler = start(v1)
    value = BAD_FETCHES[name].replace("<http>", artifacts["http"])
    status = run(scheduler, {"value": "true", "uris": [{"value": value}]}, "TASK_FAILED")
    golden.check(f"fetch {name}", dict(essence(status), message=steady(status["message"])))


# --- what the endpoints say about running tasks

@pytest.fixture
def watched(cluster, own_executors, v1):
    """A running command task and one on a custom executor."""
    scheduler = start(v1)
    offers = scheduler.offers()
    labelled = command_task("watched", offers[0], "echo hello > said; sleep 1000", labels={"labels": [{"key": "k", "value": "v"}]})
    scheduler.launch(offers, [labelled, custom_task("custom-task", offers[0], scheduler.framework_id, "v1_executor.py")],
                     filters={"refuse_seconds": 3600.0})  # The recorded states have no offers.
    follow(scheduler, "watched", "TASK_STARTING", "TASK_RUNNING")
    follow(scheduler, "custom-task", "TASK_RUNNING")
    return scheduler


def own(elements, scheduler):
    return [e for e in elements if e.get("id") == scheduler.framework_id or e.get("framework_id") == scheduler.framework_id]


def test_the_agents_state_shows_executors_and_tasks_as_upstream(cluster, watched, golden):
    text = http.get(cluster.agent_address, "/slave(1)/state").text
    mine = own(json.loads(text)["frameworks"], watched)[0]
    parsed = next(f for f in dict(shapes.parse(text)[1])["frameworks"] if dict(f[1])["id"] == watched.framework_id)
    assert mine.get("principal") == watched.framework.get("principal")
    golden.check("agent framework", shapes.shape(parsed), but="principal" if "principal" in mine else None)
    executor = next(e for e in mine["executors"] if e["id"] == "watched")
    assert executor["role"] == identity.role("compat")
    executor["role"] = "compat"  # as recorded
    golden.check("command executor", {k: steady(str(executor[k])) for k in ("name", "source", "resources", "role", "queued_tasks", "completed_tasks")})
    assert executor["directory"].endswith(f"/frameworks/{watched.framework_id}/executors/watched/runs/{executor['container']}")


@pytest.mark.not_guest("compares an agent that has certain attributes")
def test_the_masters_state_shows_the_tasks_as_upstream(cluster, watched, golden):
    text = http.get(cluster.master.address, "/master/state").text
    parsed = next(f for f in dict(shapes.parse(text)[1])["frameworks"] if dict(f[1])["id"] == watched.framework_id)
    golden.check("master framework", shapes.shape(parsed),
                 but="principal" if secured.ENABLED else None)
    mine = own(json.loads(text)["frameworks"], watched)[0]
    golden.check("resources in use", {k: mine["used_resources"][k] for k in ("cpus", "mem")})
    assert {t["id"]: t["executor_id"] for t in mine["tasks"]} == {"watched": "", "custom-task": "custom"}
    slave = next(s for s in http.get_json(cluster.master.address, "/master/slaves")["slaves"] if s["id"] == cluster.agent_id)
    golden.check("master slave", shapes.shape(shapes.parse(json.dumps(slave)), ("reserved_resources_full",)))


@pytest.mark.not_guest("compares the usage that the posix isolators report")
def test_containers_and_statistics_show_usage(cluster, watched, golden):
    def usage(path):
        text = http.get(cluster.agent_address, f"/slave(1)/{path}").text
        return [c for c in shapes.parse(text) if dict(c[1])["framework_id"] == watched.framework_id]
    containers = eventually(lambda: (lambda c: c if len(c) == 2 and all("statistics" in dict(x[1]) for x in c) else None)(usage("containers")),
                            what="two containers with statistics")
    golden.check("containers", shapes.shape(containers))
    golden.check("statistics", shapes.shape(usage("monitor/statistics")))
    for container in json.loads(http.get(cluster.agent_address, "/slave(1)/containers").text):
        if container["framework_id"] == watched.framework_id:
            assert container["statistics"]["mem_rss_bytes"] > 0 and container["statistics"]["cpus_soft_limit"] > 0
            pathlib.Path(f"/proc/{container['status']['executor_pid']}").stat()


@pytest.mark.parametrize("call", [pytest.param("GET_CONTAINERS", marks=pytest.mark.not_guest("compares the usage that the posix isolators report")),
                                  "GET_TASKS", "GET_EXECUTORS", "GET_FRAMEWORKS"])
def test_a_v1_call_of_the_agent_shows_the_running_tasks(cluster, watched, golden, call):
    answer = shapes.parse(http.post_json(cluster.agent_address, "/slave(1)/api/v1", {"type": call}).text)
    body = dict(answer[1])[call.lower()]

    def of_framework(value):
        return watched.framework_id in json.dumps(value)
    golden.check(f"agent {call} while running", {k: shapes.shape([v for v in values if of_framework(v)]) for k, values in body[1]
                                                if [v for v in values if of_framework(v)]}, but="principal" if "principal" in watched.framework else None)


def test_the_sandbox_is_browsed_read_and_downloaded(cluster, watched, golden):
    # upstream: FilesTest.BrowseTest, FilesTest.ReadTest, FilesTest.DownloadTest
    address = cluster.agent_address
    mine = own(http.get_json(address, "/slave(1)/state")["frameworks"], watched)[0]
    directory = next(e for e in mine["executors"] if e["id"] == "watched")["directory"]
    listing = http.get_json(address, f"/files/browse?path={directory}")
    golden.check("browse", shapes.shape(shapes.parse(json.dumps(listing))))
    assert {os.path.basename(f["path"]) for f in listing} >= {"stdout", "stderr"}
    virtual = f"/frameworks/{watched.framework_id}/executors/watched/runs/latest"
    assert {os.path.basename(f["path"]) for f in http.get_json(address, f"/files/browse?path={virtual}")} >= {"stdout", "stderr"}
    eventually(lambda: "hello" in http.get(address, f"/files/read?path={directory}/said&offset=0").text, what="the file is written")
    for query, answer in {"": {"data": "", "offset": 6}, "&offset=-1": {"data": "", "offset": 6}, "&offset=0": {"data": "hello\n", "offset": 0},
                          "&offset=1&length=3": {"data": "ell", "offset": 1}, "&offset=999999": {"data": "", "offset": 999999},
                          "&offset=0&length=-1": {"data": "hello\n", "offset": 0}, "&length=2&offset=6": {"data": "", "offset": 6}}.items():
        assert http.get_json(address, f"/files/read?path={directory}/said{query}") == answer, query
    for call in ({"type": "READ_FILE", "read_file": {"path": f"{directory}/said", "offset": 1, "length": 3}},
                 {"type": "LIST_FILES", "list_files": {"path": directory}}):
        golden.check(f"v1 {call['type']}", shapes.shape(shapes.parse(http.post_json(address, "/slave(1)/api/v1", call).text)))
    response = http.get(address, f"/files/download?path={directory}/said")
    assert response.body == b"hello\n"
    golden.check("download", [response.status, {n: response.header(n) for n in ("Content-Type", "Content-Disposition", "Transfer-Encoding")}])
    for name, query in {"escape": f"browse?path={directory}/../../../../..", "directory": f"read?path={directory}&offset=0",
                        "download directory": f"download?path={directory}", "missing": f"read?path={directory}/nothing&offset=0"}.items():
        response = http.get(address, f"/files/{query}")
        golden.check(f"files {name}", [response.status, steady(response.text, directory=directory)])


# --- custom executors

@pytest.mark.parametrize("program", ["v1_executor.py", "v0_executor.py"])
def test_a_custom_executor_runs_tasks_messages_kills_and_exits(cluster, own_executors, v1, golden, program):
    # upstream: SchedulerTest.Message
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [custom_task(n, offers[0], scheduler.framework_id, program) for n in ("one", "two")]
                     + [custom_task("three", offers[0], scheduler.framework_id, program, states=["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"])],
                     filters=NO_FILTER)
    status = follow(scheduler, "one", "TASK_RUNNING")
    golden.check(f"custom status {program}", shapes.shape(shapes.parse(json.dumps(status))))
    follow(scheduler, "two", "TASK_RUNNING")
    follow(scheduler, "three", "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")

    def tell(text):
        import base64
        scheduler.call("MESSAGE", message={"agent_id": {"value": cluster.agent_id}, "executor_id": {"value": "custom"},
                                           "data": base64.b64encode(text.encode()).decode()})
    tell("hello")
    assert scheduler.wait("MESSAGE")["message"]["data"] == "ZWNobyBoZWxsbw=="  # "echo hello"
    scheduler.kill("one", cluster.agent_id)
    follow(scheduler, "one", "TASK_RUNNING", "TASK_KILLED")
    tell("exit")
    failure = scheduler.wait("FAILURE", lambda e: "executor_id" in e["failure"])["failure"]
    assert failure == {"agent_id": {"value": cluster.agent_id}, "executor_id": {"value": "custom"}, "status": 7 << 8}
    last = follow(scheduler, "two", "TASK_RUNNING", "TASK_FAILED")
    golden.check("a task of an executor that exited", dict(essence(last), message=steady(last["message"])))


@pytest.mark.parametrize("program", ["v1_executor.py", "v0_executor.py"])
def test_a_custom_executor_is_shut_down_when_the_scheduler_says(cluster, own_executors, v1, golden, program):
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [custom_task("one", offers[0], scheduler.framework_id, program)])
    follow(scheduler, "one", "TASK_RUNNING")
    scheduler.call("SHUTDOWN", shutdown={"executor_id": {"value": "custom"}, "agent_id": {"value": cluster.agent_id}})
    failure = scheduler.wait("FAILURE", lambda e: "executor_id" in e["failure"])["failure"]
    assert failure["executor_id"] == {"value": "custom"}
    last = scheduler.wait("UPDATE", lambda e: e["update"]["status"]["state"] != "TASK_RUNNING")["update"]["status"]
    golden.check(f"a task of an executor that was shut down {program}", dict(essence(last), message=steady(last["message"])))


def test_an_executor_that_never_registers_and_exits_fails_its_tasks(cluster, v1, golden):
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [custom_task("one", offers[0], scheduler.framework_id, "v1_executor.py", command={"value": "exit 3"})])
    last = follow(scheduler, "one", "TASK_FAILED")
    golden.check("executor exited early", dict(essence(last), message=steady(last["message"]), keys=sorted(last)))


@pytest.mark.not_guest("compares values that follow from the agent's flags")
def test_the_environment_of_an_executor_is_upstreams(cluster, v1, golden):
    scheduler = start(v1)
    offers = scheduler.offers()
    scheduler.launch(offers, [custom_task("one", offers[0], scheduler.framework_id, "v1_executor.py", command={"value": "env > environment; exit 1"})])
    follow(scheduler, "one", "TASK_FAILED")
    variables = dict(l.split("=", 1) for l in cluster.read(scheduler.framework_id, "custom", "environment").splitlines() if "=" in l)
    mine = {k: v for k, v in variables.items() if k.startswith(("MESOS_", "LIBPROCESS_"))}
    for name in secured.executor_variables():
        assert mine.pop(name)
    sandbox = os.path.realpath(cluster.sandbox(scheduler.framework_id, "custom"))
    golden.check("environment of an executor", {k: steady(v, sandbox=sandbox, framework=scheduler.framework_id, agent=cluster.agent_id)
                                               for k, v in mine.items() if k not in ("MESOS_NATIVE_JAVA_LIBRARY", "MESOS_NATIVE_LIBRARY")})
