"""The messages and enums of mesos/mesos.proto.

Code from protoc works with a narrow range of protobuf releases, so the classes are built at import from the output of
`protoc -Iinclude -o mesos.desc mesos/mesos.proto`.
"""

import pkgutil as _pkgutil

from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf import descriptor_pool as _descriptor_pool
from google.protobuf import message as _message
from google.protobuf import symbol_database as _symbol_database
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper


def _message_classes(descriptors):
    metaclass = type(_descriptor_pb2.FileDescriptorSet)
    classes = {}
    for descriptor in descriptors:
        name = str(descriptor.name)
        members = dict(_message_classes(descriptor.nested_types), DESCRIPTOR=descriptor, __module__=__name__)
        members["__qualname__"] = str(descriptor.full_name.partition(".")[2])
        classes[name] = metaclass(name, (_message.Message,), members)
        if _is_default:
            _symbol_database.Default().RegisterMessage(classes[name])  # Unpickling looks nested classes up there.
    return classes


def _without_json_names(messages):
    """Generated code omits them, and a pool accepts a file twice only if both copies are equal."""
    for message in messages:
        for field in message.field:
            field.ClearField("json_name")
        _without_json_names(message.nested_type)


def _lacks(find, name):
    try:
        find(name)
    except KeyError:
        return True
    return False


# The program may have loaded its own copy of the schema, of another release or with another file name.
_is_default = _lacks(_descriptor_pool.Default().FindMessageTypeByName, "mesos.FrameworkID")
_pool = _descriptor_pool.Default() if _is_default else _descriptor_pool.DescriptorPool()
_file = _descriptor_pb2.FileDescriptorSet.FromString(_pkgutil.get_data("mesos.interface", "mesos.desc")).file[0]
_without_json_names(_file.message_type)
_pool.AddSerializedFile(_file.SerializeToString())
DESCRIPTOR = _pool.FindFileByName("mesos/mesos.proto")
if _lacks(_pool.FindFileByName, "mesos.proto"):
    # Schemas that were written for Apache's module import the file under this name.
    _alias = _descriptor_pb2.FileDescriptorProto(name="mesos.proto", dependency=[DESCRIPTOR.name], public_dependency=[0])
    _pool.AddSerializedFile(_alias.SerializeToString())

globals().update(_message_classes(DESCRIPTOR.message_types_by_name.values()))
for _enum in DESCRIPTOR.enum_types_by_name.values():
    globals()[str(_enum.name)] = _enum_type_wrapper.EnumTypeWrapper(_enum)
    globals().update((str(value.name), value.number) for value in _enum.values)

# Frameworks read protoc's private names for descriptors, such as _TASKSTATE and _TASKSTATUS_REASON.
_pending = list(DESCRIPTOR.message_types_by_name.values()) + list(DESCRIPTOR.enum_types_by_name.values())
for _type in _pending:
    globals()[str(_type.full_name[len("mesos"):].replace(".", "_").upper())] = _type
    _pending += list(getattr(_type, "nested_types", [])) + list(getattr(_type, "enum_types", []))
