"""Plays one cell: `python -m suites.containers.support.misbehavior ROW FAULT DIRECTORY`. `harness.namespaces.run` starts it."""

import pathlib
import sys

from .cell import Cell
from .faults import Fault
from .rows import ROWS

directory = pathlib.Path(sys.argv[3])
row = ROWS[sys.argv[1]](directory, Fault(sys.argv[2]))
row.start()
try:
    Cell(row, cgroups_root=directory.name).play()
finally:
    row.close()
