"""A reboot, as an agent with the Linux launcher sees it."""

import contextlib
import os
import shutil
import signal
import subprocess
import uuid
from collections.abc import Iterator
from typing import Any

from .cgroups import matching
from .cluster import mounts_below
from .linux_agent import remove_cgroup
from .waiting import eventually

BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && mount --make-rshared / && exec "$@"'


@contextlib.contextmanager
def powered_off(agent: Any, keep_runtime_dir: bool = False) -> Iterator[None]:
    """Removes the agent's processes, cgroups, mounts and runtime directory. Afterwards it runs with a new boot ID, in its own mount namespace."""
    agent.kill()
    groups = sorted(matching(f"{agent.flags['cgroups_root']}/**/"), reverse=True)

    def all_killed() -> bool:
        pids = {int(pid) for group in groups for pid in (group / "cgroup.procs").read_text().split()} - {0}
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return not pids

    eventually(all_killed, 30, "the containers have ended")
    for group in groups:
        if group.exists():
            remove_cgroup(group)
    for mount in reversed(mounts_below(agent.directory)):
        subprocess.run(["umount", "--lazy", mount], check=False, capture_output=True)
    if not keep_runtime_dir:
        shutil.rmtree(dict(argument.split("=", 1) for argument in agent.arguments())["--runtime_dir"])
    yield
    (agent.directory / "boot_id").write_text(f"{uuid.uuid4()}\n")
    agent.enter = ["unshare", "--mount", "sh", "-c", BOOT, str(agent.directory / "boot_id")]
    agent.start(wait=False)
    agent.wait_reregistered()


def reboot(agent: Any) -> None:
    with powered_off(agent):
        pass
