"""The Python package: its installation by pip, and its names and messages compared with Apache's."""

import json
import shutil
import sys

import pytest
from google.protobuf import descriptor_pb2
from harness import bindings, messages
from harness.cluster import ORACLE, oracle_environment
from harness.frameworks import output_of
from harness.long import long

pytestmark = [*bindings.installed, pytest.mark.ours_only("the package is ours")]
both_pythons = pytest.mark.parametrize("python", ["python2", "python3"])
DESCRIBE = """
import json, mesos.interface as api
from mesos.interface import mesos_pb2 as pb
facts = {name: value if isinstance(value, int) else None for name, value in vars(pb).items() if name.lstrip("_")[0].isupper()}
def walk(kind):
    for field in kind.DESCRIPTOR.fields:
        if field.has_default_value:
            facts[field.full_name] = getattr(kind(), field.name)
    for name in kind.DESCRIPTOR.enum_values_by_name.keys():
        facts[kind.DESCRIPTOR.full_name + "." + name] = getattr(kind, name)
    for nested in kind.DESCRIPTOR.nested_types:
        walk(getattr(kind, nested.name))
for name in pb.DESCRIPTOR.message_types_by_name.keys():
    walk(getattr(pb, name))
for name in "Executor", "ExecutorDriver", "Scheduler", "SchedulerDriver":
    for method in [m for m in dir(getattr(api, name)) if m[0] != "_"]:
        function = getattr(getattr(api, name), method)
        facts[name + "." + method] = function.__code__.co_varnames, function.__defaults__
assert isinstance(pb.Resource().scalar, pb.Value.Scalar)
print(json.dumps(facts))
"""


def test_the_descriptor_is_that_of_the_schema():
    (shipped,) = descriptor_pb2.FileDescriptorSet.FromString((bindings.PACKAGE / "mesos/interface/mesos.desc").read_bytes()).file
    pool = type(messages.pool())()
    pool.Add(shipped)
    assert pool.FindFileByName(shipped.name).serialized_pb == messages.pool().FindFileByName("mesos/mesos.proto").serialized_pb


@both_pythons
@pytest.mark.parametrize("variables", [{}, pytest.param({"PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"}, marks=long)], ids=["native", "pure"])
def test_names_signatures_and_defaults_equal_apaches(python, variables):
    theirs = output_of(ORACLE / "bin/python", "-c", DESCRIBE, environment=oracle_environment())
    ours = output_of(bindings.python(python), "-c", DESCRIBE, environment=bindings.VARIABLES | variables)
    assert json.loads(ours) == json.loads(theirs)


@pytest.fixture(scope="module", params=["wheel", pytest.param("git", marks=long)])
def requirement(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("source")
    source = shutil.copytree(bindings.PACKAGE, directory / "src/libmesos/python")
    if request.param == "wheel":
        output_of(sys.executable, "-m", "pip", "wheel", "--no-deps", "--use-pep517", "-w", directory, source)
        return next(directory.glob("*.whl"))
    for command in (["init"], ["add", "."], ["commit", "-m", "Source"]):
        output_of("git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@localhost", *command)
    return f"git+file://{directory}#subdirectory=src/libmesos/python"


@both_pythons
def test_pip_installs_it(python, requirement, tmp_path):
    output_of(bindings.python(python), "-m", "pip", "install", "--no-deps", "--target", tmp_path, requirement)
    code = "import mesos.native; print(mesos.native.MesosExecutorDriver(None).join())"
    assert output_of(bindings.python(python), "-c", code, environment=bindings.LIBRARY | {"PYTHONPATH": str(tmp_path)}) == "1\n"
    assert (tmp_path / "mesos/scheduler/__init__.pyi").exists()
    for name in ("LICENSE", "NOTICE"):
        assert [copy.read_text() for copy in tmp_path.rglob(name)] == [(bindings.PACKAGE.parents[2] / name).read_text()]
