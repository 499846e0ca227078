"""The schema under include/ against the descriptors that anyone can install: PyPI's mesos.interface 1.11.0."""
import base64
import pathlib
import subprocess

import pytest
from google.protobuf import descriptor_pb2

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
ORACLE = REPOSITORY / ".cache" / "oracle"
PROGRAM = pathlib.Path(__file__).resolve().parents[1] / "programs" / "interface_descriptors.py"


@pytest.fixture(scope="module")
def theirs():
    """Their files by package."""
    python = ORACLE / "bin" / "python"
    if not python.exists():
        pytest.skip("the oracle is not installed, and with it mesos.interface")
    lines = subprocess.run([python, PROGRAM], capture_output=True, text=True, check=True).stdout.split("\n")
    files = [descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(line.split()[1])) for line in lines if line]
    return {f.package: f for f in files}


@pytest.fixture(scope="module")
def ours(tmp_path_factory, theirs):
    """Our file with the same package and the same types, compiled from include/."""
    from grpc_tools import protoc

    out = tmp_path_factory.mktemp("schema") / "set"
    include = REPOSITORY / "include"
    files = sorted(str(p.relative_to(include)) for p in include.rglob("*.proto"))
    assert protoc.main(["protoc", f"-I{include}", f"-I{pathlib.Path(protoc.__file__).parent / '_proto'}",
                        f"--descriptor_set_out={out}", *files]) == 0
    return descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file


def fields(message):
    """What makes a field: number, label, type, default, oneof, packed, deprecated."""
    return {f.name: (f.number, f.label, f.type, f.type_name, f.default_value if f.HasField("default_value") else None,
                     message.oneof_decl[f.oneof_index].name if f.HasField("oneof_index") else None,
                     f.options.packed, f.options.deprecated) for f in message.field}


def compare_messages(scope, ours, theirs, differences):
    mine, other = {m.name: m for m in ours}, {m.name: m for m in theirs}
    if list(mine) != list(other):
        differences.append(f"{scope}: messages {sorted(set(mine) ^ set(other))}")
    for name in mine.keys() & other.keys():
        here = f"{scope}.{name}"
        if fields(mine[name]) != fields(other[name]):
            differences.append(f"{here}: {sorted(set(fields(mine[name]).items()) ^ set(fields(other[name]).items()))}")
        if [f.name for f in mine[name].field] != [f.name for f in other[name].field]:
            differences.append(f"{here}: order of fields")
        if mine[name].options.map_entry != other[name].options.map_entry:
            differences.append(f"{here}: map")
        compare_messages(here, mine[name].nested_type, other[name].nested_type, differences)
        compare_enums(here, mine[name].enum_type, other[name].enum_type, differences)


def compare_enums(scope, ours, theirs, differences):
    values = lambda e: [(v.name, v.number) for v in e.value]  # noqa: E731
    mine, other = {e.name: values(e) for e in ours}, {e.name: values(e) for e in theirs}
    if mine != other:
        differences.append(f"{scope}: enums {mine} {other}")


def test_every_descriptor_of_mesos_interface_is_ours(ours, theirs):
    compared = 0
    for package, file in theirs.items():
        first = (list(file.message_type) + list(file.enum_type))[0].name
        same = [f for f in ours if f.package == package
                and first in [t.name for t in list(f.message_type) + list(f.enum_type)]]
        assert len(same) == 1, f"{package}: no file of ours has {first}"
        differences = []
        compare_messages(package, same[0].message_type, file.message_type, differences)
        compare_enums(package, same[0].enum_type, file.enum_type, differences)
        assert differences == []
        assert same[0].options.java_package == file.options.java_package
        assert same[0].options.java_outer_classname == file.options.java_outer_classname
        compared += len(file.message_type)
    assert compared > 50, "mesos.interface holds the whole of mesos.proto"
