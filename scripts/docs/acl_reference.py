#!/usr/bin/env python3
"""Prints docs/operate/acls.md, from the authorizer's table of actions and the comments in the schema."""

import pathlib
import re
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
VALUES = {"Names": "Names", "Roles": "Roles", "Paths": "Endpoints", "Whole": "None"}
INTRODUCTION = """\
# Access control lists

`--acls` on masters and agents is a JSON object with a list of rules for each action. A rule has `principals` and the object key from the table below.
Each is `{{"values": [...]}}`, `{{"type": "ANY"}}` or `{{"type": "NONE"}}`.

```json
{{"run_tasks": [
  {{"principals": {{"values": ["batch"]}}, "users": {{"values": ["nobody"]}}}},
  {{"principals": {{"type": "ANY"}}, "users": {{"type": "NONE"}}}}]}}
```

The first rule that matches both the principal and the object decides. `ANY` matches everything. `NONE` also matches everything,
but denies the request. If no rule matches, the request is allowed unless the top-level key `permissive` is false.
[Secure a cluster](tls-and-acls.md) has a complete example.

An unknown name stops the daemon if ignoring it could allow more than the file intends.
The error lists every place, such as `destroy_volumes[0].roles`.
These cause only a warning:

* An extra field that is `ANY` in a rule that allows, and any extra field in a rule that denies everything to everybody.
* The retired fields `resources` and `volume_types` in any rule that denies, and a misspelled copy of a field with the same value.
* A retired list, such as `set_quotas`, whose denials still apply without it.
* The keys `comment` and `description`, at the top level or in a rule.

Values are compared exactly. A value that looks like a pattern (`*`) or a list (`ops,bob`), or has
whitespace around it, causes a warning. The role `*` is the default role, and causes none.

The Values column shows what the object's `values` can contain:

* Names: Unix users or principals.
* Roles: role names. `eng/%` matches all roles below `eng`.
* Endpoints: {endpoints}.
* None: use only `ANY` or `NONE`.

`teardown_frameworks` also covers [killing single tasks](../guides/tasks.md#kill-a-task), with or without `--force`.
For a session in a Docker container,
`launch_nested_container_sessions_as_user` is checked for
[the user that the command really runs as](../guides/tasks.md#commands-in-docker-tasks).

`scripts/lint --fix` generates this page.

| ACL | Object key | Values | Defines which principals may |
|---|---|---|---|"""


def rows(actions: str, schema: str) -> Iterator[str]:
    purposes = {message: text for text, message in re.findall(r"// Which principals may (.*)\.\n  message (\w+)", schema)}
    objects = {name: (key, kind) for name, key, kind in re.findall(r": (\w+) by (\w+), Objects::(\w+)", actions)}
    for name, message in sorted((name, message) for message, name in re.findall(r"repeated ACL\.(\w+) (\w+) =", schema)):
        key, kind = objects[name]
        # The authorizer accepts names in mark_agents_gone, but the master never asks about a named agent.
        yield f"| `{name}` | `{key}` | {VALUES['Whole' if key == 'agents' else kind]} | {purposes[message]} |"


def main() -> None:
    actions = (ROOT / "src/authorizer/src/action.rs").read_text()
    schema = (ROOT / "include/mesos/authorizer/acls.proto").read_text()
    endpoints = ", ".join(f"`{path}`" for path in re.findall(r'"(/[\w/]+)"', actions))
    print(INTRODUCTION.format(endpoints=endpoints), *rows(actions, schema), sep="\n")


if __name__ == "__main__":
    main()
