"""How a daemon starts, watches and replaces plug-in programs, whatever their kind."""
import json
import os
import pathlib
import subprocess

import pytest

from harness import http, old_kernel
from harness.cluster import BIN_DIR, Daemon, OurMaster, plain_environment
from harness.long import long
from harness.plugins import Plugin, is_running, modules, write_atomically
from harness.ports import free_port
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
NAME = "org_example_plugin"
INSPECTS = '''
    def Initialize(request, context):
        import json
        directory = os.path.dirname(os.environ["MESOS_PLUGIN_SOCKET"])
        files = [os.path.realpath(f"/proc/self/fd/{fd}") for fd in os.listdir("/proc/self/fd")]
        seen = dict(environment=dict(os.environ), directory=directory, mode=os.stat(directory).st_mode & 0o7777, files=files)
        (DIRECTORY / "seen.json").write_text(json.dumps(seen))
        os.write(1, b"first \\x1b[2J\\xff\\rE0101 forged\\n")
        os.write(2, b"second\\n")
        return dict(contract_version=1)
'''


def library(file, *names):
    return {"file": str(file), "modules": [{"name": name} for name in names or [NAME]]}


def logged(daemon, text):
    daemon.until(lambda: text in daemon.log(), 60, f"logs {text!r}")


@pytest.fixture
def master_with(daemons):
    return lambda *libraries, **environment: daemons(OurMaster({"modules": modules(*libraries)}, environment=environment)).start()


def test_a_program_is_restarted_replaced_and_ends_with_its_daemon(master_with, tmp_path):
    plugin = Plugin(tmp_path, NAME, [], parameters={"color": "blue"})
    master = master_with(plugin, library(plugin.path, "org_example_second"))
    plugin.wait_ready(master)
    common = dict(contract_version=1, daemon="MASTER", work_dir=str(master.work_dir))
    requests = [dict(common, module=NAME, parameters=[{"key": "color", "value": "blue"}]), dict(common, module="org_example_second")]
    assert plugin.calls("Initialize") == requests
    assert len(plugin.pids()) == 1, "one process serves both modules"

    plugin.kill()
    plugin.wait_ready(master)
    assert plugin.calls("Initialize") == requests * 2
    plugin.replace("", master)
    assert [is_running(pid) for pid in plugin.pids()] == [False, False, True]
    assert (plugin.metric(master, "up"), plugin.metric(master, "starts")) == (1, 3)
    series = http.get(master.address, "/metrics/prometheus").text
    assert f'mesos_plugins_up{{module="{NAME}"}} 1\n' in series
    assert f'{{module="{NAME}",error="timeout"}} 0\n' in series

    master.kill()
    eventually(lambda: not is_running(plugin.pids()[-1]), 30, "the program has ended")


def test_a_program_gets_a_private_socket_and_nothing_of_the_daemon(daemons, tmp_path):
    plugin = Plugin(tmp_path, NAME, [], INSPECTS)
    too_long = tmp_path / ("x" * 120)
    too_long.mkdir()
    master = daemons(OurMaster({"modules": modules(plugin), "work_dir": too_long}, environment={"PASSWORD": "secret", "TMPDIR": str(too_long)}))
    master.enter = ["sh", "-c", 'exec "$@" 9>"$0"', tmp_path / "inherited"]
    plugin.wait_ready(master.start())
    seen = json.loads((plugin.directory / "seen.json").read_text())
    assert "PASSWORD" not in seen["environment"]
    assert str(tmp_path / "inherited") not in seen["files"]
    assert seen["mode"] == 0o700
    assert not os.path.exists(seen["directory"])
    logged(master, f"'{plugin.path}': first \\u{{1b}}[2J\ufffd\\rE0101 forged\n")
    logged(master, f"'{plugin.path}': second\n")


def test_the_children_of_a_program_that_never_listens_end_with_the_daemon(master_with, tmp_path):
    noted = tmp_path / "noted"
    write_atomically(tmp_path / "wrapper", f'#!/bin/sh\nsleep 1000 &\necho $! "$MESOS_PLUGIN_SOCKET" >{noted}\nwait\n', 0o755)
    master = master_with(library(tmp_path / "wrapper"))
    child, socket = eventually(lambda: noted.read_text().split(), 30, "the program has started")
    master.kill()
    eventually(lambda: not is_running(int(child)), 30, "the child has ended")
    assert not pathlib.Path(socket).parent.exists()


def test_a_child_in_its_own_session_can_still_write_after_the_daemon_has_ended(master_with, tmp_path):
    child = f"touch {tmp_path}/started; while [ ! -e {tmp_path}/go ]; do sleep 0.05; done; seq 100000 && seq 100000 >&2 && touch {tmp_path}/done"
    write_atomically(tmp_path / "wrapper", f"#!/bin/sh\nsetsid timeout 300 sh -c '{child}' &\nexec sleep 1000\n", 0o755)
    master = master_with(library(tmp_path / "wrapper"))
    eventually((tmp_path / "started").exists, 60, "the child has started")
    master.kill()
    (tmp_path / "go").touch()
    eventually((tmp_path / "done").exists, 60, "the child has written more than a pipe holds")


@pytest.mark.parametrize("content, mode, cause", [
    (b"\xef\xbb\xbf#!/bin/sh\n", 0o755, "byte-order mark"),
    (b"#!/bin/sh\r\n", 0o755, "Windows line endings"),
    (b"#!/bin/sh\n", 0o644, "is not executable"),
    (None, 0o755, "is a shared library"),
], ids=["bom", "crlf", "mode", "library"])
def test_a_file_that_is_no_program_is_refused_with_the_cause(tmp_path, content, mode, cause):
    maps = pathlib.Path("/proc/self/maps").read_text().split()
    file = tmp_path / "plugin"
    file.write_bytes(content or pathlib.Path(next(word for word in maps if "/libc.so" in word or "/libc-" in word)).read_bytes())
    file.chmod(mode)
    ended = subprocess.run([BIN_DIR / "mesos-master", "--registry=in_memory", f"--modules={modules(library(file))}"],
                           env=plain_environment(), capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert cause in ended.stderr


@long
@pytest.mark.parametrize("source, cause", [
    ("def Initialize(request, context): return dict(contract_version=2)", "implements version 2 of the plug-in contract"),
    ("def Initialize(request, context): return None", "the required field 'contract_version' is missing"),
    ("def Initialize(request, context): context.abort(grpc.StatusCode.INVALID_ARGUMENT, 'no color')", "rejected Initialize: no color"),
    ("os._exit(3)", "ended (exit status: 3)"),
], ids=["version", "incomplete", "rejected", "exit"])
def test_a_failed_start_is_explained_and_repeated_until_the_program_is_fixed(master_with, tmp_path, source, cause):
    plugin = Plugin(tmp_path, NAME, [], source)
    master = master_with(plugin)
    logged(master, cause)
    eventually(lambda: len(plugin.pids()) > 1, 60, "another start")
    assert plugin.metric(master, "up") == 0
    plugin.replace("", master)


@long
def test_a_missing_interpreter_is_named_as_the_cause(master_with, tmp_path):
    write_atomically(tmp_path / "plugin", "#!/nowhere/python\n", 0o755)
    logged(master_with(library(tmp_path / "plugin")), "the interpreter that it names does not exist")


@long
def test_a_program_keeps_running_if_its_replacement_cannot_be_executed(master_with, tmp_path):
    plugin = Plugin(tmp_path, NAME, [])
    master = master_with(plugin)
    plugin.wait_ready(master)
    write_atomically(plugin.path, "#!/bin/sh\r\n", 0o755)
    logged(master, f"Ignoring the change of plug-in program '{plugin.path}': it has Windows line endings")
    assert [is_running(pid) for pid in plugin.pids()] == [True]


@long
def test_two_daemons_each_run_their_own_process_of_a_program(master_with, tmp_path):
    plugin = Plugin(tmp_path, NAME, [])
    first, second = master_with(plugin), master_with(plugin)
    plugin.wait_ready(first)
    plugin.wait_ready(second)
    first.stop()
    eventually(lambda: sorted(map(is_running, plugin.pids())) == [False, True], 30, "only one program has ended")
    plugin.wait_ready(second)


@long
@pytest.mark.needs("mesos-local")
def test_mesos_local_on_an_old_kernel_runs_a_program_for_each_of_its_daemons(daemons, tmp_path):
    plugin = Plugin(tmp_path, NAME, [])
    local = daemons(Daemon("mesos-local", free_port()))
    environment = plain_environment() | {"TMPDIR": str(local.directory), "MESOS_LAUNCHER": "posix", "MESOS_MODULES": modules(plugin)}
    local.spawn([*old_kernel.PREFIX, BIN_DIR / "mesos-local", "--ip=127.0.0.1", f"--port={local.port}"], environment)
    local.until(lambda: local.log().count("is ready (pid") == 2, 60, "both programs are ready")
    assert sorted(call["daemon"] for call in plugin.calls("Initialize")) == ["AGENT", "MASTER"]
    local.stop()
    eventually(lambda: not any(map(is_running, plugin.pids())), 30, "both programs have ended")
