"""The suites v0_driver_tasks and v0_driver_releases, with their Python 2.7 scheduler unchanged on our package."""

from harness.bindings import installed, our_package  # noqa: F401
from harness.golden import Golden
from harness.long import long
from suites.protocol import v0_driver_releases, v0_driver_tasks
from suites.protocol.v0_driver_tasks import *  # noqa: F403

pytestmark = installed
ANY_MASTER = True


@long
def test_a_hundred_command_tasks_run_to_their_end_in_order(cluster, drivers):
    v0_driver_tasks.test_a_hundred_command_tasks_run_to_their_end_in_order(cluster, drivers)


def test_it_reports_the_same_as_apaches_drivers(cluster, target):
    golden = Golden("v0_driver_releases", target, record=False)
    v0_driver_releases.test_a_driver_of_an_earlier_release_runs_kills_reconciles_and_fails_over(cluster, None, golden)
