"""The processes, mounts and descriptors of a cell, which is alone in its PID and mount namespaces."""

import collections
import contextlib
import os
import pathlib
import re

PROC = pathlib.Path("/proc")


def read_of_all_processes(name: str) -> dict[str, str]:
    found = {}
    for process in PROC.glob("[0-9]*"):
        with contextlib.suppress(OSError):
            found[process.name] = (process / name).read_text(errors="replace")
    return found


def processes_of(task: str) -> list[str]:
    return [pid for pid, environment in read_of_all_processes("environ").items() if f"/executors/{task}/runs/" in environment]


def in_use(agent: int) -> collections.Counter[str]:
    """Without process IDs, inode numbers and the paths of unlinked files, which change when a program restarts. Zombies count."""
    found = [f"process {name.strip()}" for name in read_of_all_processes("comm").values()]
    found += [f"mount {line.split()[4]}" for line in (PROC / "self/mountinfo").read_text().splitlines()]
    for descriptor in (PROC / f"{agent}/fd").iterdir():
        with contextlib.suppress(OSError):
            target = os.readlink(descriptor)
            found.append(f"descriptor {'of an unlinked file' if target.endswith('(deleted)') else re.sub('[0-9]+', 'N', target)}")
    return collections.Counter(found)
