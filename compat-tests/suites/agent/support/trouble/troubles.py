"""The cells: what goes wrong on the host, and for how long."""

import contextlib
import dataclasses
import signal
from collections.abc import Callable, Iterator

from harness import small_disks

from . import names
from .host import SYNCS_ARE_SLOW, Host


@dataclasses.dataclass(frozen=True)
class Trouble:
    cause: Callable[[Host], contextlib.AbstractContextManager[object]]
    seconds: int
    #: It lasts up to this much longer while work is outstanding, so that a slow machine gives the
    #: same facts. That is not possible where work waits for the recovery under a timeout.
    extra_seconds: int = 0
    new_volumes: int = 1


@contextlib.contextmanager
def docker_stopped(host: Host) -> Iterator[None]:
    host.docker.suspend()
    yield
    host.docker.resume()


@contextlib.contextmanager
def disk_failed(host: Host) -> Iterator[None]:
    """Only a new mount would repair it, and that needs every task to end."""
    host.disk.fail()
    yield


@contextlib.contextmanager
def agents_paused(host: Host) -> Iterator[None]:
    for agent in host.agents:
        agent.signal(signal.SIGSTOP)
    yield
    for agent in host.agents:
        agent.signal(signal.SIGCONT)


TROUBLES = {
    "no-trouble": Trouble(lambda _: contextlib.nullcontext(), 0, extra_seconds=120),
    "frozen-45s": Trouble(lambda host: small_disks.frozen(host.disk.path), 45),
    "frozen-100s": Trouble(lambda host: small_disks.frozen(host.disk.path), 100),
    "slow-disk": Trouble(
        lambda _: names.switched_on(SYNCS_ARE_SLOW), 45, extra_seconds=300, new_volumes=20
    ),
    "full-disk": Trouble(lambda host: host.disk.full(), 45),
    "read-only-disk": Trouble(disk_failed, 45, extra_seconds=120),
    "frozen-relapse": Trouble(lambda host: small_disks.frozen(host.disk.path), 0, extra_seconds=90),
    "lookups-slow": Trouble(
        lambda _: names.switched_on(names.LOOKUPS_ARE_SLOW), 0, extra_seconds=300
    ),
    "lookups-fail": Trouble(lambda _: names.switched_on(names.LOOKUPS_FAIL), 30, extra_seconds=60),
    "lookups-hang": Trouble(lambda _: names.switched_on(names.LOOKUPS_HANG), 45),
    "dns-hangs": Trouble(lambda _: names.switched_on(names.DNS_HANGS), 45),
    "docker-restart": Trouble(docker_stopped, 45),
    "agent-paused": Trouble(agents_paused, 45),
}
