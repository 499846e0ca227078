"""`mesos run` with one task: its output, exit status, signals, waits, TLS and credentials."""

import gzip
import json
import signal
import subprocess
import tarfile
import threading
from pathlib import Path

import pytest

from harness import http, plain_image
from harness.cli import Mesos
from harness.cluster import Cluster, OurAgent
from harness.linux_agent import linux_agent
from harness.long import long
from harness.ports import free_port
from harness.scripted_registry import Registry, layer, refusal
from harness.tls import certificates, start  # noqa: F401
from harness.waiting import eventually

pytestmark = [pytest.mark.basic, pytest.mark.needs("mesos", *Cluster.HELPERS)]


@pytest.fixture
def mesos(cluster, tmp_path):
    return Mesos(tmp_path, cluster.master.address)


def run(mesos, *words):
    done = subprocess.run(["mesos", "run", *words], env=mesos.environment, capture_output=True, timeout=120)
    # A busy machine adds progress lines.
    errors = [line for line in done.stderr.decode().splitlines(keepends=True) if not line.startswith("Waiting for")]
    return done.returncode, done.stdout, "".join(errors)


def test_both_streams_and_the_exit_status_are_exactly_the_commands(mesos):
    script = r'printf "%s|" "$A" "$0"; printf "oh\nno" >&2; sleep 1; seq 30000; printf "\377\0"; exit 7'
    output = b"x=y z|$A 'b'|" + b"".join(b"%d\n" % number for number in range(1, 30001)) + b"\xff\0"
    assert run(mesos, "--env", "A=x=y z", "--", "sh", "-c", script, "$A 'b'") == (7, output, "oh\nno")
    eventually(lambda: "run:sh" not in mesos("framework list"), interval=0.2)


def test_the_task_gets_its_resources_role_and_port(mesos):
    assert mesos("run --name sized --cpus 0.5 --mem 0.25GB --role dev --port 31555 -- printenv PORT") == "31555\n"
    (task,) = [task for task in mesos.json("task list --all") if task["name"] == "sized"]
    assert task["role"] == "dev"
    assert {"key": "mesos.job", "value": "true"} in task["labels"]
    assert task["resources"].items() >= {"cpus": 0.5, "mem": 256, "ports": "[31555-31555]"}.items()

    assert [one["id"] for one in mesos.json("service show sized")["ended_tasks"]] == [task["id"]]
    assert "sized" in mesos("service list --all")


def test_ctrl_c_kills_the_task_and_prints_its_last_output(mesos, tmp_path):
    script = f"trap 'echo goodbye; exit' TERM; echo $$ >{tmp_path}/pid; echo ready; sleep 600 & wait"
    with mesos.running("run -- sh -c", script) as (process, wait):
        wait("ready")
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 130
        assert "sleep 600" not in wait("goodbye")
    assert not Path("/proc", (tmp_path / "pid").read_text().strip()).exists()


def test_a_health_command_sees_unpublished_variables_and_a_teardown_is_not_the_commands_failure(mesos, cluster):
    check = 'test "${#SECRET}" = 9 -a -n "$PORT"'
    with mesos.running("run --name checked --port -e SECRET=swordfish --health-cmd", check, "--", "sleep", "600") as (process, wait):
        wait("is healthy")
        assert "swordfish" not in http.get(cluster.master.address, "/state").text
        mesos("framework teardown run:checked --yes")
        assert process.wait(60) == 125


def test_a_uri_is_executable_or_unpacked(mesos, tmp_path):
    (tmp_path / "input").write_text("packed\n")
    with tarfile.open(tmp_path / "data.tar", "w") as archive:
        archive.add(tmp_path / "input", "input")

    with Registry() as server:
        server.script = lambda _: (200, [], b"#!/bin/sh\ncat input\n")
        uris = f"--uri http://{server.address}/my.sh?key=a/b --uri {tmp_path}/data.tar"
        assert mesos(f"run {uris} -- ./my.sh") == "packed\n"


def test_a_download_that_cannot_run_is_explained(mesos, tmp_path):
    script = b"#!/bin/sh\necho ran\n"
    (tmp_path / "tool.gz").write_bytes(gzip.compress(script))
    (tmp_path / "job.sh").write_bytes(script.replace(b"\n", b"\r\n"))

    for file, program, cause in [("tool.gz", "tool", "chmod +x"), ("job.sh", "job.sh", "line ends")]:
        _, _, errors = run(mesos, "--uri", f"{tmp_path}/{file}", "--", f"./{program}")
        assert cause in errors and "$MESOS_SANDBOX" not in errors


def test_what_does_not_reach_the_task_is_named(mesos):
    words = ["mesos", "run", "--port", "80", "--port", "--", "./my.sh"]
    done = subprocess.run(words, input="1\n", env=mesos.environment, capture_output=True, text=True,
                          timeout=120)
    assert done.returncode != 0
    for text in ("task exec -i", "only the last --port", "Local files are not uploaded: use --uri"):
        assert done.stderr.count(text) == 1, done.stderr


@long
def test_a_task_gets_its_grace_period(mesos):
    script = "trap 'sleep 8; echo saved; exit' TERM; echo ready; sleep 600 & wait"
    with mesos.running("run --grace-period 1m -- sh -c", script) as (process, wait):
        wait("ready")
        process.terminate()
        wait("saved\n")


@long
def test_on_selects_agents_by_host_and_attribute(target, start_cluster, tmp_path):
    site = start_cluster(target, hostname="localhost", attributes="rack:a;level:2")
    mesos = Mesos(tmp_path, site.master.address)
    assert mesos("run --on localhost --on rack:b --on rack:a --on level:2 -- echo yes") == "yes\n"

    for options, text in [("--on rack:b", "compare --on"), ("--port 80", "listen on $PORT")]:
        with mesos.running(f"run {options} -- true") as (_, wait):
            wait(text)


def test_a_gap_in_the_output_is_a_failure(mesos, tmp_path):
    script = f"echo first; until test -e {tmp_path}/go; do sleep 0.1; done; echo second >stdout"
    with mesos.running("run -- sh -c", script) as (process, wait):
        wait("first")
        (tmp_path / "go").touch()
        assert process.wait(60) == 125
        wait("output is incomplete")


def test_a_closed_pipe_kills_the_task(mesos):
    line = "mesos run -- sh -c 'while echo $$; do sleep 0.2; done' | head -n 1"
    done = subprocess.run(["bash", "-o", "pipefail", "-c", line], env=mesos.environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 141
    assert not Path("/proc", done.stdout.strip()).exists()


def test_a_wait_for_an_offer_names_what_is_needed_and_offered(mesos):
    with mesos.running("run --cpus 64 -- true") as (process, wait):
        wait("Waiting for an offer of cpus:64;mem:128")
        process.terminate()
        assert process.wait(60) == 143
    eventually(lambda: "run:true" not in mesos("framework list"), interval=0.2)


def test_an_image_on_an_agent_without_support_names_the_flags(mesos):
    error = mesos("run --image busybox", status=125)
    assert "Failed to launch container: Unsupported container image type: DOCKER; " in error
    assert error.count("--image_providers=docker") == 1 and "docker/runtime" in error


@pytest.mark.extra
@pytest.mark.ours_only("Apache agents do not report pulls")
@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_a_slow_pull_is_reported_and_the_images_own_command_runs(tmp_path):
    flags = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker", "docker_store_dir": tmp_path / "store"}
    released = threading.Event()

    def hold(request):
        released.wait(60)

    with Registry() as registry, linux_agent(docker_registry=f"http://{registry.address}", **flags) as node:
        node.batch.scheduler.close()
        registry.publish("slow", registry.docker_manifest(Entrypoint=["sh"], Cmd=["-c", "echo default"]))
        registry.script = hold
        mesos = Mesos(tmp_path, node.agent.master)
        with mesos.running("run --image slow") as (process, wait):
            wait("provisioning the image")
            released.set()
            wait("default\n")
            assert process.wait(60) == 0
        assert run(mesos, "--image", "slow", "--", "-c", "echo own") == (0, b"own\n", "")
        with mesos.running("run --image slow --verbose -e A=b --health-cmd", 'test "$A" = b', "--", "-c", "sleep 600") as (process, wait):
            wait("is healthy")
            process.terminate()
            assert process.wait(60) == 143


@pytest.mark.extra
@pytest.mark.ours_only("Apache agents set no HOME")
@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_latest_is_pulled_again_and_the_images_settings_are_used_or_named(tmp_path):
    flags = {"isolation": "filesystem/linux,docker/runtime", "image_providers": "docker",
             "docker_store_dir": tmp_path / "store"}
    account = layer({"etc/passwd": b"root:x:0:0::/admin:/bin/sh\n", "admin/.profile": b""})

    with Registry() as registry, linux_agent(**flags) as node:
        node.batch.scheduler.close()
        mesos = Mesos(tmp_path, node.agent.master)
        entrypoint = ["sh", "-c", "echo $0 $HOME"]
        image = registry.publish("tool", registry.docker_manifest(Entrypoint=entrypoint))
        words = ["--image", image, "--args", "--", "build"]
        assert run(mesos, *words)[:2] == (0, b"build /mnt/mesos/sandbox\n")

        manifest = registry.docker_manifest(account, Entrypoint=entrypoint, User="app")
        registry.publish("tool", manifest)
        _, output, errors = run(mesos, *words)
        assert output == b"build /admin\n" and 'USER "app"' in errors
        assert "add --args" in run(mesos, "--image", image, "--", "build")[2]

        registry.script = lambda _: refusal(401, "authentication required")
        _, output, errors = run(mesos, "--env", "HOME=/own", *words)
        assert output == b"build /own\n" and "stored image, which may be old" in errors
        assert "--docker_config" in mesos(f"run --image {image}:2", status=125)


@pytest.mark.ours_only("no daemon is involved")
@pytest.mark.parametrize("words, named", [
    ("", "COMMAND"), ("--replicas 3 -- true", "--name"), ("--name a/b -- true", "--name"), ("--name a --replicas 1001 -- true", "--replicas"),
    ("--mem 1x -- true", "2GB"), ("--cpus nan -- true", "--cpus"), ("--env UNSET_HERE -- true", "NAME=VALUE"), ("--port 80:80 -- true", "$PORT"),
    ("--health-tcp -- true", "--port"), ("--health-retries 1 -- true", "--health-cmd"), ("-o json -- true", "--output"),
    ("--imgae x -- true", "--image"), ("--output json -- true", "does not support --output"), ("--force -- true", "--replicas"),
    ("nginx --image nginx", "[--image IMAGE] -- COMMAND"), ("busybox -- ls", "-- COMMAND"), ("--port -e PORT=80 -- true", "--port NUMBER"),
    ("--uri ./my.sh -- true", "not uploaded"), ("--uri /a/x --uri /b/x -- true", "same file name"),
    ("--on rack=a -- true", "rack:r1"), ("--gpus 0.5 -- true", "--gpus"),
    ("--args -- true", "--image"), ("--pull -- true", "--image"),
    ("--update -- true", "--replicas"), ("--grace-period 1y -- true", "7 days"),
])
def test_bad_options_are_refused_by_name(tmp_path, words, named):
    assert named in Mesos(tmp_path, f"127.0.0.1:{free_port()}")(f"run {words}", status=1)


def test_the_credential_is_the_frameworks(target, start_cluster, tmp_path):
    (tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": name, "secret": "open"} for name in ("ann", "bob")]}))
    flags = {"credentials": tmp_path / "credentials", "authenticate_http_frameworks": "true", "http_framework_authenticators": "basic"}
    mesos = Mesos(tmp_path, start_cluster(target, flags).master.address)
    mesos.environment["MESOS_CLI_SECRET"] = "open"
    assert "--principal" in mesos("run -- true", status=4)
    assert mesos("run --principal ann -- echo hello") == "hello\n"
    with mesos.running("run --principal ann --name web --replicas 1 -- sleep 600") as (_, wait):
        wait("1/1 running")
    assert "--principal 'ann'" in mesos("run --principal bob --name web --replicas 1 -- sleep 600", status=1)


@pytest.mark.ours_only("the agent from PyPI does not authenticate /files")
def test_a_missing_permission_is_named(start_cluster, tmp_path):
    denied = {"register_frameworks": "roles", "run_tasks": "users", "view_frameworks": "users",
              "access_sandboxes": "users"}
    # Each principal is named after what it lacks.
    acls = {name: [{"principals": {"values": [name]}, objects: {"type": "NONE"}}]
            for name, objects in denied.items()}
    accounts = [{"principal": name, "secret": "open"} for name in [*denied, "http_credentials"]]
    (tmp_path / "masters").write_text(json.dumps({"credentials": accounts}))
    (tmp_path / "agents").write_text(json.dumps({"credentials": accounts[:-1]}))

    both = {"acls": json.dumps(acls), "authenticate_http_readonly": "true"}
    of_master = both | {"credentials": tmp_path / "masters"}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http, "CREDENTIALS", "run_tasks:open")
        site = start_cluster("ours", of_master, http_credentials=tmp_path / "agents", **both)
    mesos = Mesos(tmp_path, site.master.address)
    mesos.environment["MESOS_CLI_SECRET"] = "open"

    for name, options, status, text in [
        ("register_frameworks", "", 4, "the ACL register_frameworks"),
        ("run_tasks", "", 125, "the ACL run_tasks"),
        ("access_sandboxes", "", 125, "must grant access_sandboxes"),
        ("http_credentials", "", 125, "the agent's --http_credentials"),
        ("view_frameworks", "--name web --replicas 1", 1, "the ACL view_frameworks"),
    ]:
        assert text in mesos(f"run --principal {name} {options} -- true", status=status)


def test_the_tls_options_apply_to_the_subscription(start, certificates, daemons, tmp_path):  # noqa: F811
    settings = {"require_client_cert": "1", "ca_file": certificates / "ca", "verify_ipadd": "1"}
    master = start(**settings)
    variables = start.variables(**settings)
    daemons(OurAgent(master.address, {"executor_environment_variables": json.dumps(variables)}, environment=variables)).start()
    mesos = Mesos(tmp_path, master.address)
    identity = f"--cert {certificates}/certificate --key {certificates}/key"
    assert "TLS" in mesos(f"run {identity} --ca {certificates}/other --timeout 2s -- true", status=3)
    assert http.get_json(master.address, "/tasks")["tasks"] == []
    for trust in (f"--ca {certificates}/ca", "--insecure"):
        assert mesos(f"run {identity} {trust} -- echo hello") == "hello\n"
