"""A pytest plugin: caches compiled modules in .cache, because rewriting their assertions takes most of the time of collection.

The programs that tests start still inherit PYTHONDONTWRITEBYTECODE, so nothing is written to the source tree.
"""

import pathlib
import sys

sys.pycache_prefix = str(pathlib.Path(__file__).resolve().parents[2] / ".cache/bytecode")
sys.dont_write_bytecode = False
