"""Recorded facts: what the oracle answered. Both targets are compared with them; `--record` writes them anew."""
import json
import pathlib
import re

from .identity import CLUSTER, VERSION

DIRECTORY = pathlib.Path(__file__).resolve().parents[1] / "golden"


class Golden:
    """The facts of one suite, by name."""

    def __init__(self, suite, target, record):
        self.path, self.target, self.record = DIRECTORY / f"{suite}.json", target, record
        self.facts = json.loads(self.path.read_text()) if self.path.exists() else {}
        self.changed = False

    def check(self, name, value, but=None):
        """`value` must equal what the oracle gave under that name, `but` for a key that this machine cannot show."""
        value = json.loads(json.dumps(value))
        if self.record and self.target == "upstream" and not but:
            self.changed |= self.facts.get(name) != value
            self.facts[name] = value
            return
        assert name in self.facts, f"no recorded fact {name!r}: run with --target=upstream --record"
        kept = lambda facts: json.loads(json.dumps(facts), object_hook=lambda found: {k: v for k, v in found.items() if k != but})  # noqa: E731
        lines = list(differences(kept(self.facts[name]), kept(value)))
        assert not lines, f"{name}: " + re.sub(r"\n +here ", " here ", "\n".join(lines[:12]).removeprefix(": "))

    def save(self):
        if self.changed:
            DIRECTORY.mkdir(exist_ok=True)
            lines = ",\n".join(f"{json.dumps(k)}: {json.dumps(v)}" for k, v in sorted(self.facts.items()))
            self.path.write_text("{\n" + lines + "\n}\n")


def differences(upstream, seen, path=""):
    """One line for each place where the two differ."""
    if isinstance(upstream, dict) and isinstance(seen, dict):
        for key in sorted(set(upstream) | set(seen)):
            if key not in seen:
                yield f"{path}.{key}: missing, upstream {json.dumps(upstream[key])[:300]}"
            elif key not in upstream:
                yield f"{path}.{key}: too much, {json.dumps(seen[key])[:300]}"
            else:
                yield from differences(upstream[key], seen[key], f"{path}.{key}")
    elif isinstance(upstream, list) and isinstance(seen, list) and all(isinstance(v, str) for v in upstream + seen) and sorted(
            set(upstream)) == sorted(upstream) and upstream == sorted(upstream) and seen == sorted(seen):
        if upstream != seen:
            yield f"{path}: missing {sorted(set(upstream) - set(seen))}, too much {sorted(set(seen) - set(upstream))}"
    elif isinstance(upstream, list) and isinstance(seen, list) and len(upstream) == len(seen):
        for n, (u, s) in enumerate(zip(upstream, seen)):
            yield from differences(u, s, f"{path}[{n}]")
    elif upstream != seen and (upstream, seen) != ("1.11.0", VERSION):
        yield f"{path}: upstream {json.dumps(upstream)}"
        yield f"{' ' * len(path)}      here {json.dumps(seen)}"


UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}")


def steady(text, **names):
    """Replaces what differs from run to run: given texts by their names (longest first), uuids, addresses."""
    for name, literal in sorted(names.items(), key=lambda i: -len(i[1])):
        text = text.replace(literal, f"<{name}>")
    text = UUID.sub("<uuid>", text)
    # Ours appends the cause of a failed fetch (docs/differences.md). `text` may be JSON.
    text = re.sub(r"""(Failed to fetch all URIs for container '[^']*': exited with status 1): (?:[^"\\\n]|\\.)*""", r"\1", text)
    return re.sub(rf"({'|'.join(map(re.escape, CLUSTER))}):\d+", "<address>", text)
