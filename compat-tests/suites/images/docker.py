"""Tasks and executors in containers of docker. Target upstream: a genuine agent, whose tasks have our docker executor."""
import base64
import json
import os
import pathlib
import re
import shutil
import signal
import socket

import pytest

from harness import docker_tasks, dockerd, http, messages
from harness.cluster import REPOSITORY, Cluster
from harness.docker_tasks import HOST_FILES, container, daemon, text_of  # noqa: F401
from harness.dockerd import IMAGE, docker
from harness.golden import steady
from harness.takeover import ORDERS, node  # noqa: F401
from harness.tasks import command_task, custom_task
from harness.updates import essence, follow, sandbox_has
from harness.v1_scheduler import V1Scheduler, capabilities
from harness.v1_tasks import group
from harness.waiting import eventually, takes

ANY_MASTER = True
NAME_SERVERS = {"docker": [{"network_mode": "BRIDGE", "dns": {"nameservers": ["192.0.2.1"], "search": ["example.com"], "options": ["timeout:3"]}}]}
AGENT_FLAGS = dict(containerizers="docker,mesos", docker=dockerd.COMMAND, docker_socket=dockerd.SOCKET, docker_remove_delay="1secs",
                   executor_shutdown_grace_period="3secs",
                   default_container_dns=json.dumps(NAME_SERVERS))
MULTI = capabilities("MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE")
RAN = ["TASK_STARTING", "TASK_RUNNING"]
#: For containers that end on SIGTERM, so that a stall does not get them killed.
LONG_GRACE = {"grace_period": {"nanoseconds": 60_000_000_000}}
pytestmark = [pytest.mark.skipif(bool(dockerd.why_not()), reason=str(dockerd.why_not())), pytest.mark.needs("mesos-docker-executor")]


def start(v1, **more):
    return v1(**dict(dict(name="docker", roles=["compat"], capabilities=MULTI), **more)).subscribe()


def launch(scheduler, command, ports=None, **more):
    offers = scheduler.offers()
    task = command_task("t", offers[0], command, **dict(dict(container=container()), **more))
    if ports:
        task["resources"] += messages.resources(ports=[ports], role="compat")
    scheduler.launch(offers, [task], filters={"refuse_seconds": 0.0})


def run(scheduler, command, *states, **more):
    launch(scheduler, command, **more)
    return follow(scheduler, "t", *states, seconds=30)


def run_and_leave(scheduler, command, *states, **more):
    """A framework that stayed would hold the offers that the next one waits for."""
    status = run(scheduler, command, *states, **more)
    scheduler.call("TEARDOWN")
    return status


def inspected(scheduler):
    """What the status says that docker says about the task's container."""
    status = next(e["update"]["status"] for e in scheduler.of_type("UPDATE") if e["update"]["status"]["state"] == "TASK_RUNNING")
    [found] = json.loads(base64.b64decode(status["data"]))
    return found, status


def containers(cluster):
    return http.get_json(cluster.agent_address, "/slave(1)/containers")


def container_of(cluster, scheduler, executor="t"):
    wanted = (scheduler.framework_id, executor)
    return eventually(lambda: [c for c in containers(cluster) if (c["framework_id"], c["executor_id"]) == wanted], 10, f"a container of {executor}")[0]


# upstream: DockerContainerizerTest.ROOT_DOCKER_Logs
def test_a_task_runs_in_its_image_and_its_sandbox_is_there(cluster, v1):
    scheduler = start(v1)
    command = {"value": "ls /; cat $MESOS_SANDBOX/LICENSE; env > $MESOS_SANDBOX/environment; pwd >&2", "uris": [{"value": str(REPOSITORY / "LICENSE")}],
               "environment": {"variables": [{"name": "OWN", "value": "it's $HOME"}]}}
    assert run(scheduler, command, *RAN, "TASK_FINISHED")["message"] == "Container exited with status 0"
    name = inspected(scheduler)[0]["Name"].strip("/")
    assert re.fullmatch("mesos-[-0-9a-f]{36}", name)
    output = cluster.read(scheduler.framework_id, "t")
    assert "bin\ndev\netc\n" in output and (REPOSITORY / "LICENSE").read_text() in output
    environment = dict(l.split("=", 1) for l in cluster.read(scheduler.framework_id, "t", "environment").splitlines() if "=" in l)
    assert environment["OWN"] == "it's $HOME"
    assert [environment[f"MESOS_{n}"] for n in ("SANDBOX", "CONTAINER_NAME", "ALLOCATION_ROLE")] == ["/mnt/mesos/sandbox", name, "compat"]
    assert "/\n" in cluster.read(scheduler.framework_id, "t", "stderr")
    eventually(lambda: name not in dockerd.names(), 15, "the container is removed some time after its end")


OUTCOMES = {
    "exit 3": ("exit 3", "TASK_FAILED", "Container exited with status 3"),
    "argv": ({"shell": False, "value": "sh", "arguments": ["-c", "exit 5"]}, "TASK_FAILED", "Container exited with status 5"),
    "killed by somebody": ("sleep 1000 & kill -9 $!; wait $!", "TASK_FAILED", "Container exited with status 137"),
}


@pytest.mark.parametrize("name", OUTCOMES)
def test_a_container_ends_in_upstreams_state_and_message(cluster, v1, name):
    command, state, message = OUTCOMES[name]
    status = run(start(v1), command, *RAN, state)
    assert essence(status) == {"state": state, "source": "SOURCE_EXECUTOR", "reason": None, "message": message, "healthy": None}


@pytest.mark.parametrize(("user", "is_link"), [("1234", False), ("app", False), ("app", True)])
@pytest.mark.ours_only("in 1.11.0 the sandbox is the framework user's alone")
def test_an_image_with_a_user_can_use_its_sandbox(cluster, v1, tmp_path, user, is_link):
    (tmp_path / "passwd").write_text("root:x:0:0::/:/bin/sh\napp:x:1234:1234::/:/bin/sh\n")
    made = docker("create", IMAGE, "true")
    if is_link:
        docker("cp", str(tmp_path / "passwd"), f"{made}:/bin/users")
        (tmp_path / "passwd").unlink()
        (tmp_path / "passwd").symlink_to("/bin/users")
    docker("cp", str(tmp_path / "passwd"), f"{made}:/etc/")
    docker("commit", "-c", f"USER {user}", made, f"compat/with-user-{user}")
    docker("rm", made)
    scheduler = start(v1)
    run(scheduler, "id -u > $MESOS_SANDBOX/who", *RAN, "TASK_FINISHED", container=container(image=f"compat/with-user-{user}"))
    assert cluster.read(scheduler.framework_id, "t", "who") == "1234\n"


def test_a_container_that_runs_out_of_memory_says_so(cluster, v1, our_executors):
    hungry = container(parameters=[{"key": "memory-swap", "value": "40m"}])
    status = run(start(v1), "x=x; while :; do x=$x$x; done", *RAN, "TASK_FAILED", container=hungry)
    assert status["message"].startswith("Container exited with status 137: it ran out of memory, its limit is ")
    assert status["reason"] == "REASON_CONTAINER_LIMITATION_MEMORY"


def test_a_container_that_docker_refuses_says_why(cluster, v1, our_executors):
    with socket.socket() as busy:
        busy.bind(("0.0.0.0", 0))
        busy.listen()
        port = busy.getsockname()[1]
        # Past Mesos, which would give a port that is free.
        taken = container(network="BRIDGE", parameters=[{"key": "publish", "value": f"{port}:80"}])
        status = run_and_leave(start(v1), "true", "TASK_STARTING", "TASK_FAILED", container=taken)
    assert re.match("Container exited with status 125: .*(in use|allocated)", status["message"]), status
    status = run(start(v1), "true", "TASK_STARTING", "TASK_FAILED", container=container(parameters=[{"key": "no-such-option", "value": "x"}]))
    assert re.match("Container exited with status 125: unknown flag: --no-such-option", status["message"]), status


# upstream: DockerContainerizerTest.ROOT_DOCKER_FetchFailure
def test_an_image_or_a_file_that_cannot_be_had_fails_the_task_with_upstreams_words(cluster, v1, golden):
    for what, more in {"image": dict(container=container(image="127.0.0.1:1/no/such:image")),
                       "file": dict(command={"value": "true", "uris": [{"value": "/no/such/file"}]})}.items():
        command = more.pop("command", "true")
        status = run_and_leave(start(v1), command, "TASK_FAILED", **more)
        message = re.sub(r"(stderr=').*", r"\1...", steady(status["message"], socket=str(dockerd.SOCKET), docker=str(dockerd.COMMAND)), flags=re.S)
        golden.check(f"no {what}", dict(essence(status), message=message))


# upstream: DockerContainerizerTest.ROOT_DOCKER_LaunchWithPersistentVolumes
def test_a_persistent_volume_is_in_the_sandbox_even_if_docker_could_not_name_its_path(cluster, v1):
    """A colon would end the path in docker's words."""
    scheduler, name = start(v1), "with:colon"
    offers = scheduler.offers()
    reserved = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "allocation_info": {"role": "compat"},
                "reservations": [{"type": "DYNAMIC", "role": "compat"}]}
    volume = dict(reserved, disk={"persistence": {"id": "p1"}, "volume": {"container_path": "data", "mode": "RW"}})
    task = command_task(name, offers[0], "echo kept > $MESOS_SANDBOX/data/file && echo written", container=container())
    task["resources"].append(volume)
    scheduler.accept(offers, [{"type": "RESERVE", "reserve": {"resources": [reserved]}}, {"type": "CREATE", "create": {"volumes": [volume]}},
                              {"type": "LAUNCH", "launch": {"task_infos": [task]}}], filters={"refuse_seconds": 0.0})
    scheduler.update_to(name, "TASK_FINISHED")
    assert (cluster.agent_work_dir / "volumes/roles/compat/p1/file").read_text() == "kept\n"
    sandbox = os.path.realpath(cluster.sandbox(scheduler.framework_id, name))
    assert "written\n" in pathlib.Path(sandbox, "stdout").read_text()
    eventually(lambda: f"{sandbox}/data " not in pathlib.Path("/proc/self/mountinfo").read_text(), 10, "the volume is unmounted")
    freed = scheduler.wait("OFFERS", lambda event: any("disk" in r for r in event["offers"]["offers"][0]["resources"]))["offers"]["offers"]
    scheduler.accept(freed, [{"type": "DESTROY", "destroy": {"volumes": [volume]}}, {"type": "UNRESERVE", "unreserve": {"resources": [reserved]}}])


def test_only_apache_mesos_gives_the_persistent_volume_of_a_root_task_to_root(cluster, v1, target):
    directory = cluster.agent_work_dir / "volumes/roles/compat/owned"
    directory.mkdir(parents=True)
    os.chown(directory, 999, 999)
    scheduler = start(v1)
    offers = scheduler.offers()
    reserved = messages.scalar("disk", 64, allocation_info={"role": "compat"}, reservations=[{"type": "DYNAMIC", "role": "compat"}])
    volume = dict(reserved, disk={"persistence": {"id": "owned"}, "volume": {"container_path": "data", "mode": "RW"}})
    task = command_task("t", offers[0], "true", container=container())
    task["resources"].append(volume)
    scheduler.accept(offers, [{"type": "RESERVE", "reserve": {"resources": [reserved]}}, {"type": "CREATE", "create": {"volumes": [volume]}},
                              {"type": "LAUNCH", "launch": {"task_infos": [task]}}], filters={"refuse_seconds": 0.0})
    scheduler.update_to("t", "TASK_FINISHED")
    assert directory.stat().st_uid == (0 if target == "upstream" else 999)
    freed = scheduler.wait("OFFERS", lambda event: any("disk" in r for r in event["offers"]["offers"][0]["resources"]))["offers"]["offers"]
    scheduler.accept(freed, [{"type": "DESTROY", "destroy": {"volumes": [volume]}}, {"type": "UNRESERVE", "unreserve": {"resources": [reserved]}}])


# upstream: DockerContainerizerTest.ROOT_DOCKER_DestroyWhilePulling
def test_an_image_is_given_up_when_its_framework_goes(cluster, v1):
    scheduler = start(v1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        image = f"127.0.0.1:{silent.getsockname()[1]}/slow"
        launch(scheduler, "true", container=container(image=image))
        pulls = lambda: [p for p in pathlib.Path("/proc").glob("[0-9]*/cmdline") if f"pull\0{image}".encode() in text_of(p)]  # noqa: E731
        eventually(pulls, 10, "the image is pulled")
        if cluster.kind == "ours":
            tasks = http.get_json(cluster.agent_address, "/task-launch")["tasks"]
            assert [task["phase"] for task in tasks if task["framework_id"] == scheduler.framework_id] == ["provisioning"]
        scheduler.call("TEARDOWN")
        eventually(lambda: not pulls(), 20, "nobody wants the image any more")


# upstream: DockerContainerizerTest.ROOT_DOCKER_Kill
@pytest.mark.parametrize("trap, code", [("exit 0", 0), ("", 137)])
def test_a_killed_container_gets_its_time_to_end(cluster, v1, trap, code):
    scheduler = start(v1)
    launch(scheduler, f"trap '{trap}' TERM; touch $MESOS_SANDBOX/ready; while true; do sleep 0.1; done",
           kill_policy=LONG_GRACE if trap else {"grace_period": {"nanoseconds": 5000000000}})
    follow(scheduler, "t", *RAN)
    eventually(lambda: sandbox_has(cluster, scheduler, "t", "ready"), what="the trap is set")
    with takes(at_least=0 if trap else 4.8):  # Without a policy, the grace period is at most 3 s.
        scheduler.kill("t", cluster.agent_id)
        status = follow(scheduler, "t", *RAN, "TASK_KILLING", "TASK_KILLED")
    assert status["message"] == f"Container exited with status {code}"
    eventually(lambda: scheduler.framework_id not in [c["framework_id"] for c in containers(cluster)], 10, "the agent forgets the container")


# upstream: DockerContainerizerTest.ROOT_DOCKER_NC_PortMapping
def test_a_container_in_a_bridge_publishes_its_ports_and_is_checked_from_within(cluster, v1):
    scheduler = start(v1)
    port = next(p for p in range(31000, 32000) if not http_answers(p))
    check = {"interval_seconds": 0.1, "delay_seconds": 0, "type": "HTTP", "http": {"port": 80, "path": "/page"}}
    launch(scheduler, "mkdir /www; echo hello > /www/page; exec httpd -f -p 80 -h /www", ports=(port, port), health_check=check,
           container=container(network="BRIDGE", port_mappings=[{"host_port": port, "container_port": 80, "protocol": "tcp"}]))
    healthy = update_with(scheduler, lambda status: "healthy" in status)
    assert (healthy["healthy"], healthy["reason"]) == (True, "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED")
    assert http.get_plain(f"127.0.0.1:{port}", "/page").text == "hello\n"
    found, status = inspected(scheduler)
    address = found["NetworkSettings"]["Networks"]["bridge"]["IPAddress"]
    for status in (status, healthy):
        assert status["container_status"]["network_infos"] == [{"ip_addresses": [{"protocol": "IPv4", "ip_address": address}]}]
    scheduler.kill("t", cluster.agent_id)


def update_with(scheduler, wanted):
    """Acknowledges updates until one is as wanted."""
    position = 0
    while True:
        event = scheduler.wait("UPDATE", since=position, seconds=30)
        position = scheduler.events.index(event, position) + 1
        scheduler.acknowledge(event["update"]["status"])
        if wanted(event["update"]["status"]):
            return event["update"]["status"]


def http_answers(port):
    try:
        return http.get_plain(f"127.0.0.1:{port}", "/")
    except OSError:
        return None


# upstream: DockerContainerizerHealthCheckTest.ROOT_DOCKER_DockerHealthStatusChange
def test_a_container_whose_command_check_fails_is_killed(cluster, v1):
    scheduler = start(v1)
    check = {"interval_seconds": 0.1, "delay_seconds": 0, "grace_period_seconds": 0, "consecutive_failures": 2, "type": "COMMAND",
             "command": {"value": "test -e /proc/1/cmdline && grep -q sleep /proc/1/cmdline && exit 7"}}
    launch(scheduler, "exec sleep 1000", health_check=check, kill_policy={"grace_period": {"nanoseconds": 0}})
    status = scheduler.update_to("t", "TASK_KILLED")
    assert (status["healthy"], status["message"]) == (False, "Container exited with status 137")


def test_the_shell_of_a_health_check_comes_from_the_path_of_the_image(cluster, v1):
    docker("run", "--name=moving", IMAGE, "sh", "-c", "mkdir -p /usr/bin && ln -s /bin/busybox /usr/bin/sh && rm /bin/sh")
    docker("commit", "moving", "compat/moved-shell")
    docker("rm", "moving")
    scheduler = start(v1)
    check = {"delay_seconds": 0, "grace_period_seconds": 0, "type": "COMMAND", "command": {"value": "exit 0"}}
    launch(scheduler, {"shell": False, "value": "sleep", "arguments": ["1000"]}, container=container(image="compat/moved-shell"),
           health_check=check, kill_policy={"grace_period": {"nanoseconds": 0}})
    assert update_with(scheduler, lambda status: "healthy" in status)["healthy"]


def test_a_detached_container_is_followed_to_its_end(cluster, v1, our_executors):
    scheduler = start(v1)
    launch(scheduler, "until [ -e $MESOS_SANDBOX/go ]; do sleep 0.1; done; exit 2", container=container(parameters=[{"key": "detach", "value": "true"}]))
    follow(scheduler, "t", *RAN, seconds=30)
    eventually(lambda: "Reconnected" in cluster.read(scheduler.framework_id, "t", "stderr"), 30, "the executor follows the container")
    (cluster.sandbox(scheduler.framework_id, "t") / "go").touch()
    assert scheduler.update_to("t", ["TASK_FINISHED", "TASK_FAILED"])["message"] == "Container exited with status 2"


def test_a_command_checks_a_container_from_within(cluster, v1, our_executors):
    scheduler = start(v1)
    check = {"interval_seconds": 0.1, "delay_seconds": 0, "type": "COMMAND", "command": {"command": {"value": "exit $(cat /made || echo 1)"}}}
    launch(scheduler, "sleep 0.5; echo 7 > /made; exec sleep 1000", check=check)
    update_with(scheduler, lambda status: status["check_status"]["command"] == {"exit_code": 7})
    scheduler.kill("t", cluster.agent_id)


def test_what_a_container_uses_is_reported_as_upstream_does(cluster, v1, golden):
    scheduler = start(v1)
    launch(scheduler, "while true; do :; done", cpus=0.5, mem=64)
    follow(scheduler, "t", *RAN)

    def statistics():
        found = container_of(cluster, scheduler)
        return found if found.get("statistics", {}).get("cpus_user_time_secs") else None
    found = eventually(statistics, 10, "processor time is used")
    golden.check("statistics", {k: v if "limit" in k else "some" for k, v in found["statistics"].items()})
    golden.check("status", {k: v for k, v in found["status"].items() if k != "container_id"})
    golden.check("metrics", sorted(m for m in http.get_json(cluster.agent_address, "/metrics/snapshot") if m.startswith("containerizer/docker")))
    name = inspected(scheduler)[0]["Name"]
    assert name == f"/mesos-{found['container_id']}" and found["status"]["container_id"] == {"value": found["container_id"]}
    host = inspected(scheduler)[0]["HostConfig"]
    assert (host["CpuShares"], host["Memory"]) == (512, 64 * 1024 * 1024)
    scheduler.kill("t", cluster.agent_id)


HOST_PATH = {"host_path": "/etc", "container_path": "/host", "mode": "RO"}
BRIDGE = dict(network="BRIDGE", port_mappings=[{"host_port": 31999, "container_port": 80, "protocol": "UDP"}])
COMMAND_LINES = {
    "plain": dict(),
    "privileged, with parameters": dict(container=dict(privileged=True, parameters=[{"key": "label", "value": "a b"}, {"key": "ulimit", "value": "nofile=64"}])),
    "a bridge": dict(container=dict(BRIDGE, more={"hostname": "there"})),
    "a bridge with its own name servers": dict(container=dict(network="BRIDGE", parameters=[{"key": "dns", "value": "192.0.2.2"}])),
    "no network": dict(container=dict(network="NONE")),
    "a network of the operator": dict(container=dict(network="USER", more={"network_infos": [{"name": "none"}]})),
    "volumes": dict(container=dict(volumes=[HOST_PATH, {"host_path": "made", "container_path": "/made", "mode": "RW"},
                                            dict(HOST_PATH, container_path="inside")])),
    "a shell": dict(command={"value": "exec sleep 0", "user": "root"}),
    "the image's command": dict(command={"shell": False}),
    "small": dict(resources=(0.001, 1)),
}
WRONG = {
    "a name in the network of the host": dict(more={"hostname": "there"}),
    "ports in the network of the host": dict(BRIDGE, network="HOST", port_mappings=[{"host_port": 31998, "container_port": 80}]),
    "a port that is not offered": dict(BRIDGE, port_mappings=[{"host_port": 80, "container_port": 80}]),
    "two networks": dict(network="USER", more={"network_infos": [{"name": "a"}, {"name": "b"}]}),
    "two relative paths": dict(volumes=[{"host_path": "a", "container_path": "b", "mode": "RW"}]),
}


def executor_in(scheduler, name, offer, command=None, resources=(0.1, 32), **more):
    """A task with an executor that only sleeps, in a container; it has the ports from 31000 on that it wants."""
    info = container(**more.get("container", {}))
    ports = [p["host_port"] for p in info["docker"].get("port_mappings", []) if p["host_port"] >= 31000]
    return custom_task(name, offer, scheduler.framework_id, "v1_executor.py", executor_id=name, container=info,
                       command=command or {"shell": False, "value": "sleep", "arguments": ["0"]},
                       resources=messages.resources(*resources, ports=[(p, p) for p in ports], role="compat"))


@pytest.mark.ours_only("Apache Mesos gives them to the executor, too")
def test_variables_of_a_task_and_of_its_check_do_not_reach_the_programs_that_run_as_root(cluster, v1):
    if cluster.kind not in ("ours", "mixed"):
        pytest.skip("the programs of Apache Mesos have no guards")
    # With this, docker's program could ask its daemon nothing.
    own = {"environment": {"variables": [{"name": "DOCKER_API_VERSION", "value": "0.1"}]}}
    check = {"type": "COMMAND", "command": {"value": "test $DOCKER_API_VERSION = 0.1"} | own, "delay_seconds": 0, "interval_seconds": 0.2}
    scheduler = start(v1)
    launch(scheduler, {"value": "sleep 1000"} | own, health_check=check)
    assert next(s for s in scheduler.acknowledged("t") if "healthy" in s or s["state"] not in RAN).get("healthy")


def launch_all(scheduler, cases):
    """One task for each, with executors of their own, from one offer; gives how they failed."""
    offers = scheduler.offers()
    tasks = {name: executor_in(scheduler, re.sub("[^a-z]", "-", name), offers[0], **more) for name, more in cases.items()}
    scheduler.launch(offers, list(tasks.values()))
    return {name: scheduler.update_to(task["task_id"]["value"], "TASK_FAILED") for name, task in tasks.items()}


def test_docker_is_called_for_executors_as_upstream_calls_it(cluster, v1, golden):
    scheduler = start(v1)
    for name, status in launch_all(scheduler, COMMAND_LINES).items():
        [line] = [c for c in dockerd.calls("run") if {f"MESOS_FRAMEWORK_ID={scheduler.framework_id}", f"MESOS_EXECUTOR_ID={status['executor_id']['value']}"} < set(c)]
        golden.check(f"docker run: {name}", shown(line))


def test_a_container_that_makes_no_sense_is_refused_in_upstreams_words(cluster, v1, golden):
    for name, status in launch_all(start(v1), {name: dict(container=more) for name, more in WRONG.items()}).items():
        golden.check(f"refused: {name}", essence(status))


def shown(line):
    """Without values that differ from run to run, without the environment that agents pass on, and without the path of an installed libmesos."""
    words, position = [], 0
    ours = ("--env-file=/dev/stdin", "--label=org.apache.mesos.agent.")  # see docs/differences.md
    line = [word for word in line if not word.startswith(ours)]
    while position < len(line):
        if line[position] == "-e":
            name = line[position + 1].partition("=")[0]
            words += [f"-e {name}"] if name.startswith("MESOS_") and not name.startswith("MESOS_NATIVE_") else []
            position += 2
            continue
        words.append(re.sub("[^ ]*/runs/<uuid>", "<sandbox>", steady(line[position], socket=str(dockerd.SOCKET))))
        position += 1
    return words


# upstream: DockerContainerizerTest.ROOT_DOCKER_Launch_Executor
def test_an_executor_of_the_framework_runs_in_a_container(cluster, v1, golden):
    scheduler = start(v1)
    offers = scheduler.offers()
    image = docker("inspect", "--format", "{{.Id}}", IMAGE)
    task = custom_task("one", offers[0], scheduler.framework_id, "v1_executor.py", container=container(volumes=HOST_FILES))
    task["executor"]["command"]["value"] = "cd $MESOS_SANDBOX; " + task["executor"]["command"]["value"]
    scheduler.launch(offers, [task])
    scheduler.update_to("one", "TASK_RUNNING")
    found = container_of(cluster, scheduler, "custom")
    [inside] = json.loads(docker("inspect", f"mesos-{found['container_id']}"))
    assert inside["Image"] == image
    golden.check("statistics of an executor", sorted(k for k in found["statistics"] if "limit" in k))
    scheduler.call("SHUTDOWN", shutdown={"executor_id": {"value": "custom"}, "agent_id": {"value": cluster.agent_id}})
    eventually(lambda: not docker("ps", "-q", "--filter", f"name=mesos-{found['container_id']}"), 20, "the container ends")


# upstream: DockerContainerizerTest.ROOT_DOCKER_Recover
# upstream: DockerContainerizerTest.ROOT_DOCKER_RecoverOrphanedPersistentVolumes
def test_containers_outlive_their_agent_and_those_that_nobody_knows_end(cluster, v1):
    if cluster.in_process:
        pytest.skip("the agent is a part of its master's process")
    scheduler = start(v1, checkpoint=True, failover_timeout=1000.0)
    launch(scheduler, "trap 'exit 0' TERM; while true; do sleep 0.1; done", kill_policy=LONG_GRACE)
    follow(scheduler, "t", *RAN)
    found = container_of(cluster, scheduler)
    cluster.agent.kill()
    stranger = "mesos-01234567-0123-4567-89ab-0123456789ab"
    docker("run", "-d", "--name", stranger, IMAGE, "sleep", "1000")
    docker("run", "-d", "--name", "mesos-dns", IMAGE, "sleep", "1000")
    if cluster.kind == "ours":  # others leave it
        docker("run", "-d", "--name", f"{stranger}.executor", IMAGE, "sleep", "1000")
    cluster.agent.start()
    eventually(lambda: not {stranger, f"{stranger}.executor"} & set(dockerd.names()), 30, "the orphans are removed")
    assert "mesos-dns" in docker("ps", "--format", "{{.Names}}").split()
    docker("rm", "-f", "mesos-dns")
    assert container_of(cluster, scheduler)["container_id"] == found["container_id"]
    eventually(lambda: container_of(cluster, scheduler).get("statistics", {}).get("mem_rss_bytes"), 10, "the container is measured again")
    scheduler.kill("t", cluster.agent_id)
    assert follow(scheduler, "t", *RAN, "TASK_KILLING", "TASK_KILLED")["message"] == "Container exited with status 0"


@pytest.mark.ours_only("both builds take part")
@pytest.mark.parametrize("first, second", ORDERS)
def test_agents_of_both_builds_take_over_the_containers_of_each_other(node, first, second):
    """Each build starts a Docker task and a pod, which the other build recovers and kills."""
    # Executors take their retry interval from the timeout of the agent that starts them.
    place = node(first, launcher="posix", isolation="posix/cpu,posix/mem", executor_reregistration_timeout="200ms", **AGENT_FLAGS)
    scheduler, command = place.scheduler, "trap 'exit 0' TERM; while true; do sleep 0.1; done"

    def start_tasks(build):
        offer = place.offer()
        task = command_task(f"{build}-docker", offer, command, container=container(), kill_policy=LONG_GRACE)
        pod = group(scheduler, offer, task_group={"tasks": [command_task(f"{build}-pod", offer, command, kill_policy=LONG_GRACE)]})
        pod["executor"]["executor_id"] = {"value": f"{build}-pod"}
        scheduler.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": [task]}}, {"type": "LAUNCH_GROUP", "launch_group": pod}],
                         filters={"refuse_seconds": 0.0})
        for kind in ("docker", "pod"):
            place.wait_acknowledged(scheduler.update_to(f"{build}-{kind}", "TASK_RUNNING"))

    def running():
        found = {one["container_id"] for one in http.get_json(place.agent_address, "/containers") if one["statistics"]["mem_rss_bytes"]}
        return found, {name for name in dockerd.names("--filter", "status=running") if name.removeprefix("mesos-") in found}

    def swap(build, seconds, pairs):
        before = running()
        assert tuple(map(len, before)) == (2 * pairs, pairs)
        place.replace(build, executor_reregistration_timeout=f"{seconds}secs")
        assert running() == before

    def kill_tasks(build):
        for kind, subject in (("docker", "Container"), ("pod", "Command")):
            scheduler.kill(f"{build}-{kind}", place.id)
            assert scheduler.update_to(f"{build}-{kind}", "TASK_KILLED")["message"] == f"{subject} exited with status 0"
        eventually(lambda: not [one for framework in place.agent.state()["frameworks"] for one in framework["executors"] if one["id"].startswith(build)],
                   60, "their executors have ended")

    start_tasks(first)
    swap(second, seconds=2, pairs=1)
    start_tasks(second)
    swap(first, seconds=4, pairs=2)
    kill_tasks(second)
    swap(second, seconds=2, pairs=1)
    kill_tasks(first)


def test_a_task_outlives_its_docker_client(cluster, v1, our_executors):
    scheduler = start(v1)
    launch(scheduler, "until [ -e /tmp/go ]; do sleep 0.1; done; echo last words; exit 3")
    follow(scheduler, "t", *RAN)
    name = inspected(scheduler)[0]["Name"].strip("/")
    os.kill(process_with("--name", name), signal.SIGKILL)
    eventually(lambda: "Reconnected to the Docker daemon" in cluster.read(scheduler.framework_id, "t", "stderr"), 60, "the executor reconnects")
    docker("exec", "-d", name, "touch", "/tmp/go", check=False)
    assert follow(scheduler, "t", *RAN, "TASK_FAILED", seconds=60)["message"] == "Container exited with status 3"
    assert cluster.read(scheduler.framework_id, "t").count("last words") == 1


def process_with(*words):
    """The process with these words among its arguments."""
    mark = "".join(f"{word}\0" for word in words).encode()
    return next(int(p.parent.name) for p in pathlib.Path("/proc").glob("[0-9]*/cmdline") if mark in text_of(p))


def test_a_container_does_not_outlive_its_executor(cluster, v1):
    scheduler = start(v1)
    launch(scheduler, "sleep 1000")
    follow(scheduler, "t", *RAN)
    name = f"mesos-{container_of(cluster, scheduler)['container_id']}"
    os.kill(process_with(f"--container={name}"), signal.SIGKILL)
    assert follow(scheduler, "t", *RAN, "TASK_FAILED")["message"] == "Container terminated"
    if not cluster.in_process:  # upstream leaves it until it is removed
        eventually(lambda: not docker("ps", "-q", "--filter", f"name={name}"), 20, "the container ends")


@pytest.fixture
def agent_in_container(cluster, daemons):
    """Another cluster of that kind, whose agent takes itself for one in a container: its executors get some, too."""
    program = shutil.which("docker")
    docker_tasks.make_mesos_image("compat/mesos:1")
    made = Cluster(cluster.kind, **dict(AGENT_FLAGS, docker=program, docker_mesos_image="compat/mesos:1", docker_kill_orphans="false"))
    for daemon in reversed(made.daemons()):
        daemons(daemon)
    return made.start()


# upstream: DockerContainerizerTest.ROOT_DOCKER_SlaveRecoveryTaskContainer
def test_executors_of_an_agent_in_a_container_have_containers_of_their_own(our_executors, agent_in_container):
    scheduler = V1Scheduler(agent_in_container.master.address, name="docker", roles=["compat"], capabilities=MULTI, checkpoint=True,
                            failover_timeout=1000.0).subscribe()
    launch(scheduler, "trap 'exit 0' TERM; while true; do sleep 0.1; done", kill_policy=LONG_GRACE)
    follow(scheduler, "t", *RAN, seconds=30)
    name = inspected(scheduler)[0]["Name"].strip("/")
    [executor] = json.loads(docker("inspect", f"{name}.executor"))
    assert executor["State"]["Running"] and executor["HostConfig"]["PidMode"] == "host"
    if agent_in_container.agent:
        agent_in_container.agent.kill()
        agent_in_container.agent.start()
    scheduler.kill("t", agent_in_container.agent_id)
    assert scheduler.update_to("t", "TASK_KILLED")["message"] == "Container exited with status 0"
    if agent_in_container.kind == "ours":  # others do not try again when docker refuses
        eventually(lambda: not {name, f"{name}.executor"} & set(dockerd.names()), 20, "both containers are removed")
    scheduler.call("TEARDOWN")
    scheduler.close()
