"""Runs one cell: `python -m suites.agent.support.trouble KIND CELL IMAGES DIRECTORY`.

`cells.run` starts it in namespaces of its own. The last line of its output has the facts.
"""

import json
import pathlib
import sys

from .host import Host
from .special_workloads import WORKLOADS
from .troubles import TROUBLES
from .workload import Workload

kind, cell, images, directory = sys.argv[1:]
host = Host(kind, pathlib.Path(directory), pathlib.Path(images))
try:
    facts = WORKLOADS.get(cell, Workload)(host, TROUBLES[cell]).run()
finally:
    host.print_warnings()
print(json.dumps(facts))
