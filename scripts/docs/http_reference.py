#!/usr/bin/env python3
"""Writes the reference of endpoints and operator calls. It needs the Python of the test suite, which has protobuf:

    .cache/compat-venv/bin/python scripts/docs/http_reference.py docs/reference

Calls and their fields come from the schema, ACLs from the table that the suite `acl_matrix` tests, and the text from http-reference/*.toml,
where each table is [SECTION.NAME] with the keys of `Entry`. The suite `http_reference` compares the endpoints with those of running daemons,
and runs the examples in order.
"""

import dataclasses
import pathlib
import re
import sys
import tomllib
from collections.abc import Iterable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "compat-tests"))

from harness import acl_routes  # noqa: E402
from harness.messages import message_class  # noqa: E402

DATA = pathlib.Path(__file__).with_name("http-reference")
ROUTES = {"master": acl_routes.MASTER, "agent": acl_routes.OF_AGENT}
SANDBOX = "/frameworks/$FRAMEWORK_ID/executors/$TASK_ID/runs/latest"
#: What <NAME> stands for in the data.
WORDS = {
    "master": {
        "URL": "$MASTER",
        "DIRECTORY": "/master/log",
        "FILE": "/master/log",
        "BROWSE": " A master serves only its log file, so the list is empty.",
        "HEALTH": " A master returns 503 if it is [stalled](requirements.md#the-master-under-load).",
    },
    "agent": {"URL": "$AGENT", "DIRECTORY": SANDBOX, "FILE": f"{SANDBOX}/stdout", "BROWSE": "", "HEALTH": ""},
}
SCALARS = {1: "number", 4: "number", 5: "number", 8: "boolean", 9: "string", 13: "number"}
PREFACE = """\
Read [Using the HTTP APIs](http.md) first: it explains the realms, the ACL lines and the variables in the examples. Later examples build on earlier
ones in their section, and **some kill tasks or delete data**. `scripts/lint --fix` generates this page."""
#: The realm of an entry that names none.
USUAL_REALMS = {"endpoints": "readonly", "calls": "readwrite"}
DEFAULTS = """\
Unless an entry says otherwise, its realm is `mesos-{daemon}-{realm}`, it needs no
[ACL](../operate/acls.md), and its example returns the status 200."""
#: Both daemons have the entries of this section, so only the master's pages print them.
SHARED_SECTION = "The daemon"
SHARED_NOTE = """\
The agent has [the same {kind} as the master](master-{kind}.md#the-daemon), with the same ACLs.
Write `$AGENT` for `$MASTER`, and `mesos-agent` for `mesos-master` in the realms."""


@dataclasses.dataclass
class Entry:
    daemon: str
    name: str  #: A call, or a method and a path.
    text: str
    parameters: str = ""
    realm: str = "readonly"  #: Of an endpoint, without `mesos-DAEMON-`; or "none".
    added: bool = False  #: Apache Mesos does not have it.
    also: list[str] = dataclasses.field(default_factory=list)  #: More paths that the entry describes.
    acl_route: str = ""  #: Its name in acl_routes, if that differs.
    status: int = 200  #: Of the example.
    example: str = ""  #: By default made of the keys below.
    query: str = ""
    setup: str = ""  #: Shell commands before a call.
    body: str = ""  #: The call's own message.
    stream: bool = False

    @property
    def is_call(self) -> bool:
        return " " not in self.name


def code(names: Iterable[str]) -> str:
    *first, last = (f"`{name}`" for name in names)
    return f"{', '.join(first)} and {last}" if first else last


def types(message: str) -> list[str]:
    return [name for name in message_class(message).Type.keys() if name != "UNKNOWN"]


def fields(entry: Entry, message: str) -> list[Any]:
    """Those of the call's own part of `Call` or `Response`."""
    own = message_class(f"mesos.v1.{entry.daemon}.{message}").DESCRIPTOR.fields_by_name.get(entry.name.lower())
    return list(own.message_type.fields) if own else []


def describe(field: Any) -> str:
    if field.enum_type:
        kind = " or ".join(f"`{value.name}`" for value in field.enum_type.values if value.name != "UNKNOWN")
    elif not field.message_type:
        kind = SCALARS[field.type]
    elif field.message_type.GetOptions().map_entry:
        kind = f"map of {field.message_type.fields_by_name['value'].message_type.name}"
    else:
        kind = ("array of " if field.is_repeated else "") + field.message_type.name
    return f"`{field.name}` ({kind}{', required' if field.is_required else ''})"


def scheduler_acl() -> str:
    users: dict[str, list[str]] = {"register_frameworks": ["`SUBSCRIBE`"]}
    for operation in acl_routes.OPERATIONS:
        users.setdefault(operation.needs, []).append(f"`{operation.name}` {operation.when}".strip())
    return "Requires " + "; ".join(f"`{acl}` for {' and '.join(names)}" for acl, names in users.items()) + "."


def acl(entry: Entry) -> str:
    path = entry.name.partition(" ")[2]
    if path == "/api/v1":
        return "Each call has its own ACLs."
    if path == "/api/v1/scheduler":
        return scheduler_acl()
    routes = [route for route in ROUTES[entry.daemon] if route.bare_name == (entry.acl_route or entry.name)]
    if not routes and path not in acl_routes.PUBLIC:
        sys.exit(f"{entry.name} of the {entry.daemon} is not in compat-tests/harness/acl_routes.py")
    variants = dict.fromkeys(f"{code(route.needs.split())} {route.when}".strip() for route in routes if route.needs and not route.shows)
    required = acl_routes.required(routes, entry.acl_route or entry.name)
    filters = dict.fromkeys(need for route in routes for need in route.needs.split() if need not in required)
    sentences = [f"Requires {'; '.join(variants)}."] if variants else []
    return " ".join(sentences + ([f"Filtered by {code(filters)}."] if filters else []))


def example(entry: Entry) -> str:
    if entry.example:
        return entry.example.strip()
    curl = "curl -fsS" + ("L" if entry.daemon == "master" else "") + ("N" if entry.stream else "")
    if not entry.is_call:
        return f'{curl} "<URL>{entry.name.removeprefix("GET ")}{"?" if entry.query else ""}{entry.query}"'
    curl += " \"<URL>/api/v1\" -H 'Content-Type: application/json'"
    if not entry.body:
        return f"""{curl} -d '{{"type": "{entry.name}"}}'"""
    return f'{entry.setup.strip()}\n{curl} -d @- <<END\n{{"type": "{entry.name}", "{entry.name.lower()}": {entry.body}}}\nEND'.strip()


def facts(entry: Entry) -> Iterator[str]:
    if entry.parameters:
        yield f"{'Parameters' if entry.name.startswith('GET ') else 'Body'}: {entry.parameters}."
    if request := fields(entry, "Call"):
        yield f"Fields: {', '.join(map(describe, request))}."
    if response := fields(entry, "Response"):
        yield f"Response: `{entry.name.lower()}` with {code(field.name for field in response)}."
    if entry.realm == "none":
        yield "Realm: none."
    elif entry.realm != USUAL_REALMS["endpoints"]:
        yield f"Realm: `mesos-{entry.daemon}-{entry.realm}`."
    if entry.status != 200:
        yield f"Status: {entry.status}."
    if needed := acl(entry):
        yield needed


def render(entry: Entry) -> str:
    text = entry.text + (" Not in Apache Mesos." if entry.added else "")
    items = "\n".join(f"* {fact}" for fact in facts(entry))
    words = WORDS[entry.daemon] | {"DAEMON": entry.daemon, "EVENTS": code(types("mesos.v1.master.Event"))}
    words |= {"ALSO": code(entry.also)} if entry.also else {}
    # Markdown would print /__processes__ in bold, without its underscores.
    title = entry.name.replace("__", r"\_\_")
    parts = [f"### {title}", text, items, f"```sh\n{example(entry)}\n```"]
    return re.sub(r"<([A-Z]+)>", lambda word: words[word[1]], "\n\n".join(filter(None, parts)))


def is_on_masters_page(daemon: str, section: str) -> bool:
    return daemon == "agent" and section == SHARED_SECTION


def shared_note(kind: str, entries: list[Entry]) -> str:
    for entry in entries:
        if acl(entry) != acl(dataclasses.replace(entry, daemon="master")):
            sys.exit(f"{entry.name} has other ACLs on the agent: move it out of '{SHARED_SECTION}'")
    return SHARED_NOTE.format(kind=kind)


def link(entry: Entry, target: str) -> str:
    anchor = re.sub(r"[^\w -]", "", entry.name).lower().replace(" ", "-")
    return f"[`{entry.name}`]({target}#{anchor})"


def page(daemon: str, kind: str) -> str:
    data = tomllib.loads((DATA / f"{daemon}-{kind}.toml").read_text()) | tomllib.loads((DATA / f"common-{kind}.toml").read_text())
    title, introduction = data.pop("title"), data.pop("introduction")
    sections = {section: [Entry(daemon, name, **keys) for name, keys in entries.items()] for section, entries in data.items()}
    names = {name for entries in data.values() for name in entries}
    if kind == "calls" and (odd := names ^ set(types(f"mesos.v1.{daemon}.Call"))):
        sys.exit(f"{daemon}-calls.toml and the schema differ in {', '.join(sorted(odd))}")

    index, body = [f"| Topic | {kind.capitalize()} |", "|---|---|"], []
    for section, entries in sections.items():
        is_shared = is_on_masters_page(daemon, section)
        target = f"master-{kind}.md" if is_shared else ""
        index.append(f"| {section} | {', '.join(link(entry, target) for entry in entries)} |")
        body.append(f"## {section}")
        body += [shared_note(kind, entries)] if is_shared else map(render, entries)

    defaults = DEFAULTS.format(daemon=daemon, realm=USUAL_REALMS[kind])
    parts = [f"# {title}", introduction, PREFACE, defaults, "\n".join(index), *body]
    return "\n\n".join(parts) + "\n"


def main() -> None:
    if len(sys.argv) != 2 or not pathlib.Path(sys.argv[1]).is_dir():
        sys.exit(__doc__)
    for daemon in ROUTES:
        for kind in ("endpoints", "calls"):
            pathlib.Path(sys.argv[1], f"{daemon}-{kind}.md").write_text(page(daemon, kind))


if __name__ == "__main__":
    main()
