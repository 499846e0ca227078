"""The messages and enums of mesos/mesos.proto.

Code from protoc works with a narrow range of protobuf releases, so the classes are built at import from the output of
`protoc -Iinclude -o mesos.desc mesos/mesos.proto`.
"""

import pkgutil as _pkgutil

from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf import descriptor_pool as _descriptor_pool
from google.protobuf import message as _message
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper


def _message_classes(descriptors):
    metaclass = type(_descriptor_pb2.FileDescriptorSet)
    classes = {}
    for descriptor in descriptors:
        name = str(descriptor.name)
        members = dict(_message_classes(descriptor.nested_types), DESCRIPTOR=descriptor, __module__=__name__)
        members["__qualname__"] = str(descriptor.full_name.partition(".")[2])
        classes[name] = metaclass(name, (_message.Message,), members)
    return classes


# A private pool cannot conflict with a copy of the schema that the program generated itself.
_pool = _descriptor_pool.DescriptorPool()
_files = _descriptor_pb2.FileDescriptorSet.FromString(_pkgutil.get_data("mesos.interface", "mesos.desc"))
_pool.AddSerializedFile(_files.file[0].SerializeToString())
DESCRIPTOR = _pool.FindFileByName("mesos/mesos.proto")

globals().update(_message_classes(DESCRIPTOR.message_types_by_name.values()))
for _enum in DESCRIPTOR.enum_types_by_name.values():
    globals()[str(_enum.name)] = _enum_type_wrapper.EnumTypeWrapper(_enum)
    globals().update((str(value.name), value.number) for value in _enum.values)

# Frameworks read protoc's private names for descriptors, such as _TASKSTATE and _TASKSTATUS_REASON.
_pending = list(DESCRIPTOR.message_types_by_name.values()) + list(DESCRIPTOR.enum_types_by_name.values())
for _type in _pending:
    globals()[str(_type.full_name[len("mesos"):].replace(".", "_").upper())] = _type
    _pending += list(getattr(_type, "nested_types", [])) + list(getattr(_type, "enum_types", []))
