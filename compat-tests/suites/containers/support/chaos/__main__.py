"""Plays one scenario: `python -m suites.containers.support.chaos SETTINGS DIRECTORY`. `harness.namespaces.run` starts it."""

import contextlib
import json
import pathlib
import sys

from harness import cgroups

from .node import Node
from .plan import Settings
from .scenario import Scenario

settings = Settings(**json.loads(sys.argv[1]))
node = Node(pathlib.Path(sys.argv[2]), settings.reregistration_seconds)
try:
    Scenario(node, settings).play()
except AssertionError as violation:
    sys.exit(f"VIOLATION: {violation}")
finally:
    node.agent.kill()
    # A frozen process would keep the PID namespace from ending.
    for state in cgroups.matching(f"{node.directory.name}/**/freezer.state"):
        with contextlib.suppress(OSError):
            state.write_text("THAWED")
