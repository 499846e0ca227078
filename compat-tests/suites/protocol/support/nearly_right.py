"""Calls that are nearly right: valid ones in which a field is missing, too much or wrong, drawn from the schema by a seeded
generator. They are JSON, as dictionaries."""
from google.protobuf.descriptor import FieldDescriptor as Field

# What fields of these names may hold; others hold what fits their type.
TEXTS = {"role": ["dev", "ops", "ops/team", "*", "/bad", "", "idle", "a b", ".."], "hostname": ["a1", "away", ""], "ip": ["127.0.0.1", "bad", "::1"],
         "container_path": ["data", "/abs", "", "../x"], "principal": ["p", ""], "path": ["/x", "", "/master/log", "/"], "scheme": ["http", "ftp"],
         "user": ["root", ""], "value": ["", "dev", "v1", "nope"]}
NUMBERS = {"seconds": [0, 1, -1], "nanos": [0, 500000000, -1], "nanoseconds": [0, 1, 1000000000, -1]}
NAMES = ["cpus", "mem", "disk", "gpus", "ports", "foo"]
FLOATS = [0, 1, 2, 0.5, -1, 1000, 1e12, "1", "Infinity", True]
INTEGERS = [0, 1, 5, -1, "3", 2**40]
STRAY = [None, 5, "s", [], {}, [1], True, -1.5, [{}]]
# Apache Mesos aborts on resources of this type.
ABORTS = {"TEXT"}
DURATION = "google.protobuf.Duration"


class NearlyRight:
    """Varies messages of one type."""

    def __init__(self, random, message_class):
        self.random, self.descriptor = random, message_class.DESCRIPTOR

    def vary(self, call):
        """Changes one place of the call."""
        choose, kind = self.random.choice, self.random.random()
        value, descriptor = choose(list(submessages(call, self.descriptor)))
        if kind < 0.3 and value:
            del value[choose(list(value))]
        elif kind < 0.65 and value:
            name = choose(list(value))
            if name in descriptor.fields_by_name:
                value[name] = self.field(descriptor.fields_by_name[name])
        elif kind < 0.9 and descriptor.fields:
            field = choose(descriptor.fields)
            value[field.name] = self.field(field, 1)
        elif kind < 0.95:
            value[choose(list(value) or ["unheard_of"])] = choose(STRAY)
        else:
            for name in [n for n, v in value.items() if isinstance(v, list)][:1]:
                value[name] = value[name] * 2
        return call

    def field(self, field, depth=0):
        if is_map(field):
            inner = field.message_type.fields_by_name["value"]
            return {self.random.choice(NAMES): self.field(inner, depth) for _ in range(self.random.randint(0, 2))}
        if field.is_repeated:
            return [self.one(field, depth) for _ in range(self.random.randint(0, 2))]
        return self.one(field, depth)

    def one(self, field, depth):
        choose = self.random.choice
        if field.type == Field.TYPE_MESSAGE:
            return self.message(field.message_type, depth + 1)
        if field.type == Field.TYPE_ENUM:
            return choose([v.name for v in field.enum_type.values if v.name not in ABORTS] + ["NOPE", 1, 99])
        if field.type == Field.TYPE_BOOL:
            return choose([True, False, "true", 1])
        if field.type in (Field.TYPE_STRING, Field.TYPE_BYTES):
            return choose(TEXTS.get(field.name, ["", "x", 5, *NAMES]))
        return choose(NUMBERS.get(field.name, FLOATS if field.type in (Field.TYPE_DOUBLE, Field.TYPE_FLOAT) else INTEGERS))

    def message(self, descriptor, depth=0):
        """A message with most of its required fields and some of the others."""
        if descriptor.full_name == DURATION:
            return self.random.choice(["1s", "x", 5, "2.5s", ""])
        often = {True: 0.95, False: 0.25 if depth < 3 else 0.08}
        return {f.name: self.field(f, depth) for f in descriptor.fields if self.random.random() < often[f.is_required]}


def is_of_nothing(call):
    """Whether an amount of 0 is in it. Apache Mesos aborts on operations with one."""
    if isinstance(call, dict):
        scalar = call.get("scalar")
        amount = scalar.get("value", 1) if isinstance(scalar, dict) else 1
        return amount in (0, "0") or any(is_of_nothing(v) for v in call.values())
    return isinstance(call, list) and any(is_of_nothing(v) for v in call)


def is_map(field):
    return field.type == Field.TYPE_MESSAGE and field.message_type.GetOptions().map_entry


def submessages(value, descriptor):
    """Every message in a call, the call first, with its descriptor."""
    if not isinstance(value, dict) or descriptor.full_name == DURATION:
        return
    yield value, descriptor
    for name, inner in list(value.items()):
        field = descriptor.fields_by_name.get(name)
        if field is None or field.type != Field.TYPE_MESSAGE:
            continue
        kind = field.message_type
        if is_map(field):
            kind, inner = kind.fields_by_name["value"].message_type, list(inner.values()) if isinstance(inner, dict) else []
        for one in inner if isinstance(inner, list) else [inner]:
            if kind:
                yield from submessages(one, kind)
