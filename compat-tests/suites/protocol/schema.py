"""The schema under include/ against the descriptors that anyone can install: those in the library of PyPI's mesos.scheduler 1.11.0."""
import pathlib
import re

import pytest
from google.protobuf import descriptor_pb2

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
ORACLE = REPOSITORY / ".cache" / "oracle"
#: That library is linked without the code that uses these.
NOT_LINKED = {"mesos/oci/spec.proto", "resource_provider/storage/disk_profile.proto"}


def end_of_descriptor(data, at):
    """All fields of a file's descriptor have a one-byte tag and a length. A zero byte or other data follows the last."""
    last = 0
    while data[at] & 7 == 2 and max(last, 1) <= data[at] >> 3 <= 12:
        last, length, shift = data[at] >> 3, 0, 0
        while shift == 0 or data[at] & 0x80:
            at += 1
            length, shift = length | (data[at] & 0x7F) << shift, shift + 7
        at += 1 + length
    return at


@pytest.fixture(scope="module")
def theirs():
    """The descriptors that protoc embedded in the library, by file name."""
    library = next(ORACLE.glob("lib/python2.7/site-packages/mesos.scheduler*/mesos/scheduler/_scheduler.so"), None)
    if not library:
        pytest.skip("the oracle is not installed, and with it mesos.scheduler")
    data = library.read_bytes()
    starts = [found.start() for found in re.finditer(rb"\n(.)([\w/]+\.proto)\x12", data, re.S) if found[1][0] == len(found[2])]
    files = [descriptor_pb2.FileDescriptorProto.FromString(data[start:end_of_descriptor(data, start)]) for start in starts]
    # The crate `csi` has version 1 of CSI, which is not part of the schema.
    return {f.name: f for f in files if not f.name.startswith(("google/", "csi/v1/"))}


def their_name(path):
    return path.removeprefix("mesos/internal/")


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    """Our files, compiled from include/, by upstream's names."""
    from grpc_tools import protoc

    out = tmp_path_factory.mktemp("schema") / "set"
    include = REPOSITORY / "include"
    files = sorted(str(p.relative_to(include)) for p in include.rglob("*.proto"))
    assert protoc.main(["protoc", f"-I{include}", f"-I{pathlib.Path(protoc.__file__).parent / '_proto'}",
                        f"--descriptor_set_out={out}", *files]) == 0
    return {their_name(f.name): f for f in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file}


def fields(message):
    """What makes a field: number, label, type, default, oneof, packed, deprecated."""
    return {f.name: (f.number, f.label, f.type, f.type_name, f.default_value if f.HasField("default_value") else None,
                     message.oneof_decl[f.oneof_index].name if f.HasField("oneof_index") else None,
                     f.options.packed, f.options.deprecated) for f in message.field}


def compare_messages(scope, ours, theirs, differences):
    mine, other = {m.name: m for m in ours}, {m.name: m for m in theirs}
    if set(mine) != set(other):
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


def heading(file):
    return (file.package, file.syntax or "proto2", [their_name(path) for path in file.dependency], [service.name for service in file.service],
            file.options.java_package, file.options.java_outer_classname)


def test_every_descriptor_of_the_genuine_library_is_ours(ours, theirs):
    assert set(theirs) == set(ours) - NOT_LINKED
    assert {name: heading(ours[name]) for name in theirs} == {name: heading(file) for name, file in theirs.items()}
    differences = []
    for name, file in theirs.items():
        compare_messages(file.package, ours[name].message_type, file.message_type, differences)
        compare_enums(file.package, ours[name].enum_type, file.enum_type, differences)
    assert differences == []
