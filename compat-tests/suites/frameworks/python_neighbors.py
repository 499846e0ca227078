"""The Python package beside other people's libraries and tools: gevent, eventlet, pickle, generated schemas, pip and LD_PRELOAD."""

import shutil
import subprocess
import sys

import pytest

from harness import bindings
from harness.cluster import BIN_DIR, CACHE, ORACLE, REPOSITORY, oracle_environment
from harness.frameworks import output_of
from harness.long import long

pytestmark = [pytest.mark.slow, *bindings.installed]
ours = pytest.mark.ours_only("the package is ours")
PURE = {"PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"}
PATCHES = {"gevent": "from gevent import monkey; monkey.patch_all()", "eventlet": "import eventlet; eventlet.monkey_patch()"}
COROUTINES = """
import threading, time
from mesos.interface import Scheduler, mesos_pb2
from mesos.native import MesosSchedulerDriver
class Noting(Scheduler):
    id = None
    def registered(self, driver, id, master):
        self.id = id
def stop_when_registered():
    while not scheduler.id:
        time.sleep(0.01)
    driver.stop()
scheduler = Noting()
driver = MesosSchedulerDriver(scheduler, mesos_pb2.FrameworkInfo(user="", name="coroutines"), sys.argv[1])
threading.Thread(target=stop_when_registered).start()
print(mesos_pb2.Status.Name(driver.run()))
"""
DEFAULT_POOL = """
import pickle
from google.protobuf import descriptor_pb2, descriptor_pool
from mesos.interface import mesos_pb2 as pb
nested = pb.Offer.Operation(type=pb.Offer.Operation.LAUNCH)
assert pickle.loads(pickle.dumps(nested, 2)) == nested
for package, imported in ("job", pb.DESCRIPTOR.name), ("old", "mesos.proto"):
    own = descriptor_pb2.FileDescriptorProto(name=package + ".proto", package=package, dependency=[imported])
    own.message_type.add(name="Job").field.add(name="task", number=1, label=1, type=11, type_name=".mesos.TaskInfo")
    descriptor_pool.Default().Add(own)
    assert descriptor_pool.Default().FindMessageTypeByName(package + ".Job").fields[0].message_type is pb.TaskInfo.DESCRIPTOR
"""


@ours
@pytest.mark.parametrize("imported_first", [False, True])
@pytest.mark.parametrize("library", PATCHES)
def test_callbacks_and_coroutines_both_run_while_the_driver_is_joined(master, library, imported_first):
    if not (CACHE / "coroutines-venv/complete").exists():
        pytest.skip("coroutines-venv is not installed: compat-tests/clients.py says why")
    code = "\n".join(["import sys", "import mesos.native" * imported_first, PATCHES[library], COROUTINES])
    python = CACHE / "coroutines-venv/bin/python"
    assert output_of("timeout", "120", python, "-c", code, master.address, environment=bindings.VARIABLES) == "DRIVER_STOPPED\n"


@pytest.mark.upstream_only("Apache's own module")
def test_apaches_messages_are_in_the_default_pool():
    output_of(ORACLE / "bin/python", "-c", DEFAULT_POOL, environment=oracle_environment())


@ours
@pytest.mark.parametrize("variables", [{}, PURE], ids=["native", "pure"])
@pytest.mark.parametrize("python", ["python2", "python3"])
def test_messages_can_be_pickled_and_imported_by_other_schemas(python, variables):
    top_level = "assert pickle.loads(pickle.dumps(pb.TaskID(value='t'), 2)).value == 't'"
    output_of(bindings.python(python), "-c", DEFAULT_POOL + top_level, environment=bindings.VARIABLES | variables)


@ours
@pytest.mark.parametrize("variables", [{}, PURE], ids=["native", "pure"])
@pytest.mark.parametrize("root, order", [("include", "own, pb"), ("include", "pb, own"), ("include/mesos", "own, pb")])
def test_a_program_keeps_its_own_copy_of_the_schema(tmp_path, root, order, variables):
    schema = REPOSITORY / "include/mesos/mesos.proto"
    output_of(sys.executable, "-m", "grpc_tools.protoc", f"-I{REPOSITORY / root}", f"--python_out={tmp_path}", schema)
    next(tmp_path.rglob("mesos_pb2.py")).rename(tmp_path / "own.py")
    imports = {"own": "import own", "pb": "from mesos.interface import mesos_pb2 as pb"}
    check = "print(pb.TaskID.FromString(own.TaskID(value='t').SerializeToString()).value)"
    code = "\n".join([f"import sys; sys.path.append({str(tmp_path)!r})", *(imports[name] for name in order.split(", ")), check])
    assert output_of(sys.executable, "-c", code, environment=bindings.VARIABLES | variables) == "t\n"


@ours
def test_a_preloaded_library_is_found():
    code = "import mesos.native; print(mesos.native.MesosExecutorDriver(None).join())"
    variables = [f"LD_PRELOAD={BIN_DIR}/libmesos.so", f"PYTHONPATH={bindings.PACKAGE}"]
    assert output_of("env", "-i", *variables, sys.executable, "-B", "-c", code) == "1\n"


@ours
@pytest.mark.parametrize("requirement", [None, pytest.param("relay.mesos", marks=long)])
def test_pip_leaves_our_modules_in_place_and_uninstalls_all_names(tmp_path, requirement):
    pip, python = tmp_path / "venv/bin/pip", tmp_path / "venv/bin/python"
    names = [f"mesos.{name}>=1.11" for name in ("native", "interface", "scheduler", "executor")]

    def succeeds(*words):
        return subprocess.run(words, stdin=subprocess.DEVNULL).returncode == 0

    output_of(sys.executable, "-m", "venv", tmp_path / "venv")
    assert succeeds(pip, "install", shutil.copytree(bindings.PACKAGE, tmp_path / "source"))
    assert succeeds(pip, "install", "--no-index", *names)
    if requirement:
        assert succeeds(pip, "install", requirement)
        assert succeeds(pip, "install", "--upgrade", "protobuf")  # mesos.cli has downgraded it.
    code = "import mesos.native, mesos.interface.mesos_pb2 as pb; print(pb.__doc__.split()[0], mesos.native.MesosExecutorDriver(None).join())"
    assert output_of(python, "-c", code, environment=bindings.LIBRARY) == "The 1\n"
    assert succeeds(pip, "uninstall", "-y", "mesos.native")
    assert not succeeds(pip, "show", "mesos.interface")
