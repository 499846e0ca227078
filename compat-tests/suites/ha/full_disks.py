"""A master whose replica cannot write exits, and votes again after its restart."""

import contextlib
import itertools

import pytest

from harness import http, privileges, small_disks
from harness.election import path, zookeeper  # noqa: F401
from harness.ensemble import Ensemble
from harness.long import long
from harness.waiting import eventually, never
from harness.zookeeper import closing

pytestmark = [pytest.mark.ours_only("1.11.0 has no reserve"), privileges.needs(privileges.MOUNTS)]
FAILED = "The replica of the log has failed"


class Masters(Ensemble):
    """Each has a disk of its own, which `mount` makes."""

    def __init__(self, mount, *arguments):
        self.mount = mount
        self.numbers = itertools.count()
        #: The roles whose weights a leader has confirmed.
        self.stored = set()
        super().__init__(*arguments, registry_store_timeout="5secs")

    def add(self, **flags):
        return super().add(work_dir=self.mount(f"disk{len(self.masters)}"), **flags)

    def write(self, leader):
        """Adds some kilobytes to the registry. Returns whether that was confirmed."""
        roles = [f"{'r' * 200}{next(self.numbers)}" for _ in range(20)]
        weights = {"weight_infos": [{"role": role, "weight": 2.0} for role in roles]}
        try:
            call = {"type": "UPDATE_WEIGHTS", "update_weights": weights}
            is_stored = http.post_json(leader.address, "/api/v1", call).status == 200
        except (OSError, EOFError):
            is_stored = False

        self.stored.update(roles if is_stored else [])
        return is_stored

    def write_to_full_disks(self, leader, full, until):
        for _ in range(200):
            for master in full:
                small_disks.fill(disk(master))
            if not self.write(leader) or until():
                return
        pytest.fail("the disks took every write")

    def check_that_it_votes(self, master):
        """Stops another master, so that no write succeeds without this one."""
        leader = self.leader()
        next(one for one in self.masters if one not in (leader, master)).kill()
        eventually(lambda: self.write(self.leader()), 90, "a write with two masters")

        weights = http.get_json(self.leader().address, "/weights")
        assert self.stored <= {weight["role"] for weight in weights}


def disk(master):
    return master.flags["work_dir"]


def has_failed(master):
    return "cannot write to the database" in master.log()


def tmpfs(point):
    return small_disks.mounted(point, "-t", "tmpfs", "-o", "size=4m", "none")


@pytest.fixture
def start(daemons, zookeeper, path, tmp_path):  # noqa: F811
    with contextlib.ExitStack() as disks:

        def start(kind):
            def mount(name):
                return disks.enter_context(kind(tmp_path / name))

            return Masters(mount, daemons, zookeeper.url(path), tmp_path)

        yield start


def test_a_follower_exits_when_its_reserve_is_used_up_and_votes_after_its_restart(start):
    masters = start(tmpfs)
    leader, follower = masters.leader(), masters.followers()[0]

    masters.write_to_full_disks(leader, [follower], lambda: "into a reserve" in follower.log())
    never(lambda: not follower.alive(), 1, "the follower exits although it has its reserve")

    masters.write_to_full_disks(leader, [follower], lambda: has_failed(follower))
    assert follower.wait_ended() == 1
    log = follower.log()
    assert FAILED in log and "make room or repair the disk" in log, log[-2000:]

    small_disks.make_room(disk(follower))
    follower.start()
    masters.check_that_it_votes(follower)


def test_a_leader_whose_replica_fails_hands_over_before_its_session_ends(start, zookeeper, path):  # noqa: F811
    masters = start(tmpfs)
    leader = masters.leader()

    masters.write_to_full_disks(leader, [leader], lambda: has_failed(leader))
    assert leader.wait_ended() == 1 and FAILED in leader.log()
    with closing(zookeeper.client()) as client:
        assert sum(name.startswith("json.info") for name in client.get_children(path)) == 2

    eventually(lambda: masters.write(masters.leader()), 90, "the next leader writes")


@long
def test_three_masters_with_full_disks_recover_once_they_have_room(start):
    masters = start(tmpfs)
    masters.start_agent()
    masters.start_task()

    masters.write_to_full_disks(masters.leader(), masters.masters, lambda: False)
    eventually(lambda: sum(one.alive() for one in masters.masters) < 2, 60, "the quorum is lost")

    # As their units would, start them while the disks are still full.
    for master in masters.masters:
        master.kill()
        small_disks.fill(disk(master))
        master.start(wait=False).wait_ended(60)
        assert "No space left on device" in master.log()

    for master in masters.masters:
        small_disks.make_room(disk(master))
        master.start(wait=False)
    masters.check_task()
    masters.check_that_it_votes(masters.followers()[0])


@long
def test_a_follower_whose_disk_stalls_keeps_running_and_votes_afterwards(start):
    masters = start(small_disks.ext4)
    leader, follower = masters.leader(), masters.followers()[0]

    with small_disks.frozen(disk(follower)):
        assert masters.write(leader)
        never(lambda: FAILED in follower.log(), 12, "a stall counts as a failure")

    masters.check_that_it_votes(follower)
    assert follower.alive()
