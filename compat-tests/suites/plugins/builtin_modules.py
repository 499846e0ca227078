"""The built-in replacements for Criteo's command modules, the dockercfg remover of DC/OS, and dvdi."""
import base64
import json
import os
import pathlib
import shutil
import subprocess

import pytest

from harness.cgroups import matching, why_not
from harness.cluster import BIN_DIR, REPOSITORY, OurMaster
from harness.long import long
from harness.module_agent import container_of, labels, library, with_variables
from harness.plugins import is_running, modules
from harness.preflight import preflight
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("the release build of Apache Mesos here comes without these modules")
HOOK, ISOLATOR = "com_criteo_mesos_CommandHook", "com_criteo_mesos_CommandIsolator"
REMOVER, DVDI = "com_mesosphere_dcos_RemoverHook", "com_emccode_mesos_DockerVolumeDriverIsolator"


class Scripts:
    """Scripts that record their input, which must also be their standard input. They need no `#!` line."""

    def __init__(self, directory):
        self.directory = directory

    def __call__(self, name, body="", output=None):
        path = self.directory / name
        body += f"\necho '{json.dumps(output)}' >\"$2\"" if output else ""
        path.write_text(f'cmp -s - "$1" && echo "$(base64 -w0 "$1")" >>"$0.calls"\n{body}\n')
        path.chmod(0o755)
        return path

    def inputs(self, name, count=1):
        def read():
            lines = path.read_text().split("\n")[:-1] if path.exists() else []
            return lines if len(lines) >= count else None
        path = self.directory / f"{name}.calls"
        return [json.loads(base64.b64decode(line)) for line in eventually(read, 60, f"{count} calls of {name}")]


@pytest.fixture
def script(tmp_path):
    return Scripts(tmp_path)


def variable(name, value):
    return {"variables": [{"name": name, "value": value}]}


def test_scripts_and_the_remover_take_part_in_a_launch(node_with, script, tmp_path):
    limitation = json.dumps({"message": "too hot", "reason": "REASON_CONTAINER_LIMITATION"})
    node = node_with([
        library(HOOK, hook_slave_run_task_label_decorator_command=script("labels", output={"labels": [{"key": "a", "value": "b"}]}),
                hook_slave_remove_executor_hook_command=script("remove"), module_name="hook", debug="false"),
        library(HOOK + "11", hook_slave_executor_environment_decorator=script("environment", output=variable("HOOKED", "yes"))),
        library(REMOVER),
        library(ISOLATOR, isolator_prepare_command=script("prepare", output={"environment": variable("PREPARED", "yes")}),
                isolator_watch_command=script("watch", f'[ ! -e {tmp_path}/hot ] || cp {tmp_path}/hot "$2"'),
                isolator_watch_frequence=1, isolator_usage_command=script("usage", output={"timestamp": 1, "net_tx_bytes": 7})),
        library(ISOLATOR + "2", isolator_isolate=script("isolate"), isolator_cleanup=script("cleanup")),
    ], hooks=f"{HOOK},{HOOK}11,{REMOVER}", isolation=f"posix/cpu,{ISOLATOR},{ISOLATOR}2")
    (tmp_path / ".dockercfg").write_text("{}")
    uris = [{"value": str(tmp_path / name)} for name in (".dockercfg", "remove")]
    command = "echo $HOOKED $PREPARED $(ls -A | grep -e dockercfg -e remove) >new; mv new seen; exec sleep 1000"
    running = node.run("t", {"value": command, "uris": uris})
    seen = node.sandbox("t") / "seen"
    eventually(seen.exists, 60, "the task has run")
    assert seen.read_text() == "yes yes remove\n"
    assert labels(node.agent.state()["frameworks"][0]["executors"][0]["tasks"][0]) == {"a": "b"}
    assert node.container("t")["statistics"]["net_tx_bytes"] == 7

    (tmp_path / "hot.new").write_text(limitation)
    (tmp_path / "hot.new").rename(tmp_path / "hot")
    assert node.reaches("t", "TASK_FAILED")["message"] == "too hot"
    known = ["container_config", "container_id"]
    expected = dict(
        labels=["executor_info", "framework_info", "slave_info", "task_info"], environment=["executor_info"],
        remove=["executor_info", "framework_info"], prepare=known, isolate=known + ["pid"], watch=known, usage=known, cleanup=known)
    assert {name: list(script.inputs(name)[0]) for name in expected} == expected
    [isolated] = script.inputs("isolate")
    assert (isolated["container_id"], isolated["pid"]) == (container_of(running), running["container_status"]["executor_pid"])


@long
@pytest.mark.parametrize("body, error", [
    ('echo no quota >"$3"; exit 3', "exited with return code 3. Cause: no quota"),
    ("kill -9 $$", "exited via signal 9."),
    ('echo [ >"$2"', "wrote invalid output"),
    ("trap '' TERM; sleep 1000 & echo $! >>$0.children; wait", "took too long to execute."),
], ids=["fails", "crashes", "nonsense", "hangs"])
def test_a_failed_script_fails_a_launch_in_the_isolator_but_not_in_the_hook(node_with, script, body, error):
    path, timeout = script("bad", body), 1 if "sleep" in body else 60
    node = node_with([library(HOOK, hook_slave_run_task_label_decorator_command=path, hook_slave_run_task_label_decorator_timeout=timeout),
                      library(ISOLATOR, isolator_prepare_command=path, isolator_prepare_timeout=timeout, isolator_cleanup_command=script("cleanup"))],
                     hooks=HOOK, isolation=ISOLATOR)
    assert f'Command "{path}" {error}' in node.run("t", state="TASK_FAILED")["message"]
    node.logs(f"Agent label decorator hook failed for module '{HOOK}': Command \"{path}\" {error}")
    assert len(script.inputs("cleanup")) == 1
    children = [int(pid) for file in path.parent.glob("bad.children") for pid in file.read_text().split()]
    eventually(lambda: not any(map(is_running, children)), 60, "what the script started has ended")


@long
def test_the_command_isolator_goes_on_with_nested_containers_after_a_restart(node_with, script):
    node = node_with([library(ISOLATOR, isolator_prepare_command=script("prepare"), isolator_cleanup_command=script("cleanup"))], isolation=ISOLATOR)
    node.launch_group("t")
    nested = container_of(node.reaches("t", "TASK_RUNNING"))
    node.restart_agent()
    node.kill("t")
    assert [call["container_id"] for call in script.inputs("prepare")] == [nested["parent"], nested]
    assert script.inputs("cleanup", 2) == script.inputs("prepare")[::-1]


@pytest.fixture
def dvdi_node(node_with, tmp_path):
    """Volumes are directories of `tmp_path`, where the stand-in for dvdcli records its calls."""
    root, nodes = f"compat-dvdi-{os.getpid()}", []

    def start(isolation):
        environment = dict(COMPAT_VOLUMES=str(tmp_path), PATH=f"{REPOSITORY}/compat-tests/volume-driver:{os.environ['PATH']}")
        nodes.append(node_with([library(DVDI, isolator_command="/emc/dvdi_isolator")], environment, isolation=isolation, launcher="linux",
                               cgroups_root=root, docker_volume_checkpoint_dir=tmp_path / "used"))
        return nodes[-1]
    (tmp_path / "calls").touch()
    yield start
    for node in nodes:
        node.end()
        subprocess.run(["umount", "--lazy", node.agent.work_dir], stderr=subprocess.DEVNULL, check=False)
    for cgroup in matching(f"{root}/"):
        eventually(lambda cgroup=cgroup: cgroup.rmdir() or True, 60, f"{cgroup} can be removed")


def driver_calls(tmp_path):
    return (tmp_path / "calls").read_text().splitlines()


@long
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_dvdi_mounts_the_volumes_that_variables_ask_for(dvdi_node, tmp_path, request):
    node = dvdi_node(DVDI)
    inside = pathlib.Path(f"/tmp/compat-dvdi-{os.getpid()}/data")
    request.addfinalizer(lambda: shutil.rmtree(inside.parent, ignore_errors=True))
    node.run("t", with_variables(f"echo kept >{inside}/file", DVDI_VOLUME_NAME="one", DVDI_VOLUME_OPTS="size=5,iops=150", DVDI_VOLUME_NAME1="two",
                                 DVDI_VOLUME_DRIVER1="flocker", DVDI_VOLUME_CONTAINERPATH1=inside, DVDI_VOLUME_EXPLICITCREATE1="True"),
             "TASK_FINISHED")
    assert (tmp_path / "two/file").read_text() == "kept\n" and not (inside / "file").exists()
    eventually(lambda: len(driver_calls(tmp_path)) == 4, 60, "both are unmounted")
    assert driver_calls(tmp_path) == [
        "mount --volumedriver=rexray --volumename=one --volumeopts=size=5 --volumeopts=iops=150",
        "mount --volumedriver=flocker --volumename=two --explicitCreate=true",
        "unmount --volumedriver=rexray --volumename=one", "unmount --volumedriver=flocker --volumename=two"]

    for number, (variables, error) in enumerate([
        (dict(DVDI_VOLUME_NAME="broken"), "no such volume"),
        (dict(DVDI_VOLUME_NAME="../up"), "Invalid volume or driver name"),
        (dict(DVDI_VOLUME_NAME10="a"), "only one digit"),
        (dict(DVDI_VOLUME_NAME="a", DVDI_VOLUME_DVDCLI="/bin/true"), "may only name the dvdcli"),
        (dict(DVDI_VOLUME_NAME="a", DVDI_VOLUME_CONTAINERPATH="data"), "must be absolute"),
        (dict(DVDI_VOLUME_NAME="a", DVDI_VOLUME_CONTAINERPATH="/no/such/path"), "/no/such/path"),
    ]):
        assert error in node.run(f"bad{number}", with_variables("true", **variables), "TASK_FAILED")["message"]


@long
@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_a_volume_stays_mounted_while_dvdi_or_docker_volume_uses_it(dvdi_node, tmp_path):
    node = dvdi_node(f"filesystem/linux,docker/volume,{DVDI}")
    program = REPOSITORY / "compat-tests/volume-driver/dvdcli"
    by_variable = node.run("dvdi", with_variables("exec sleep 1000", DVDI_VOLUME_NAME="one", DVDI_VOLUME_DVDCLI=program))
    # An agent with the C++ module leaves no such record.
    shutil.rmtree(tmp_path / "used" / container_of(by_variable)["value"])
    node.restart_agent()

    exclusive = with_variables("true", DVDI_VOLUME_NAME="one", DVDI_VOLUME_CONTAINERPATH=tmp_path)
    assert "in use by another container" in node.run("exclusive", exclusive, "TASK_FAILED")["message"]
    volume = {"container_path": "data", "mode": "RW", "source": {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "rexray", "name": "one"}}}
    node.run("docker", "true", "TASK_FINISHED", container={"type": "MESOS", "volumes": [volume]})
    eventually(lambda: [path.name for path in (tmp_path / "used").iterdir()] == [container_of(by_variable)["value"]], 60, "one user is left")
    assert [call.split()[0] for call in driver_calls(tmp_path)] == ["mount", "mount"]
    node.kill("dvdi")
    eventually(lambda: driver_calls(tmp_path)[2:] == ["unmount --volumedriver=rexray --volumename=one"], 60, "the last user unmounts it")


@pytest.mark.skipif(bool(why_not()), reason=str(why_not()))
def test_dvdi_mounts_a_shared_volume_as_often_as_it_unmounts_it(dvdi_node, tmp_path):
    node = dvdi_node(DVDI)
    for name in "first", "second":
        node.run(name, with_variables("exec sleep 1000", DVDI_VOLUME_NAME="one"))
    node.kill("first")
    node.kill("second")
    eventually(lambda: len(driver_calls(tmp_path)) >= 2 and not any((tmp_path / "used").iterdir()), 60, "the volume is unmounted")
    node.run("third", with_variables("exec sleep 1000", DVDI_VOLUME_NAME="one"))
    assert [call.split()[0] for call in driver_calls(tmp_path)] == ["mount", "unmount", "mount"]


@pytest.mark.parametrize("isolation, launcher", [
    (DVDI, "posix"),
    pytest.param("filesystem/linux,docker/volume", "linux", marks=pytest.mark.skipif(bool(why_not()), reason=str(why_not()))),
])
def test_preflight_reports_a_missing_dvdcli(tmp_path, isolation, launcher):
    flags = ["--master=127.0.0.1:1", "--ip=127.0.0.1", f"--work_dir={tmp_path}", f"--launcher_dir={BIN_DIR}", f"--launcher={launcher}",
             f"--isolation={isolation}", f"--modules={modules(library(DVDI))}"]
    [problem] = preflight("agent", *flags, status=1, PATH=str(tmp_path))["PROBLEM"]
    assert "cannot get dvdcli command" in problem


def test_a_master_warns_of_built_in_hooks_and_refuses_other_built_in_modules(daemons):
    loaded = modules(*map(library, (HOOK + "2", REMOVER, ISOLATOR)))
    master = daemons(OurMaster(dict(modules=loaded, hooks=f"{HOOK}2,{REMOVER}"))).start()
    master.until(lambda: master.log().count("has no effect on a master") == 2, 60, "warns of both hooks")
    [problem] = preflight("master", "--ip=127.0.0.1", "--registry=in_memory", f"--modules={loaded}", f"--hooks={ISOLATOR}", status=1)["PROBLEM"]
    assert f"No hook module named '{ISOLATOR}' available" in problem
