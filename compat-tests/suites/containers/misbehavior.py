"""The matrix of misbehavior: the agent and its tasks while each program around it misbehaves in each way.

The scenario and its invariants are in suites/containers/support/misbehavior/cell.py, and the expected outcomes in the files of the rows.
"""

import concurrent.futures

import pytest

from harness import cgroups, namespaces
from harness.long import IS_LONG, long
from suites.containers.support.misbehavior.faults import Fault
from suites.containers.support.misbehavior.row import Senseless
from suites.containers.support.misbehavior.rows import ROWS

pytestmark = [
    pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not())),
    pytest.mark.ours_only("1.11.0 fails many of these cells, and lacks the modules of several rows"),
]
#: The cells of a short run: each row and each column at least once.
SHORT = {
    "mount": Fault.HANGS,
    "dockerd": Fault.RESTARTS,
    "registry": Fault.TRANSIENT,
    "uri_server": Fault.TRANSIENT,
    "vault": Fault.HUGE,
    "cni": Fault.DOWN,
    "csi": Fault.RESTARTS,
    "volume_driver": Fault.NONSENSE,
    "fluent_bit": Fault.RESTARTS,
    "logrotate": Fault.TRANSIENT,
    "hook_script": Fault.SLOW,
    "isolator_script": Fault.NONSENSE,
    "health_check": Fault.RESTARTS,
}
CELLS = [
    pytest.param(row, fault, id=f"{row}-{fault}", marks=[] if SHORT[row] == fault else [long])
    for row in SHORT
    for fault in Fault
    if not isinstance(ROWS[row].outcomes[fault], Senseless)
]
#: Cells mostly wait.
CONCURRENT_CELLS = 8 if IS_LONG else 3


@pytest.fixture(scope="module")
def results(request):
    """Starts the selected cells. The result of a row that cannot be tested is the exception that skips it."""
    items = [item for item in request.session.items if item.path == request.path and hasattr(item, "callspec")]
    items = [item for item in items if not any(mark.args[0] for mark in item.iter_markers("skipif"))]
    selected = [(item.callspec.params["row"], item.callspec.params["fault"]) for item in items]
    pool, futures = concurrent.futures.ThreadPoolExecutor(CONCURRENT_CELLS), {}
    for row, fault in selected:
        try:
            if reason := ROWS[row].prepare():
                pytest.skip(reason)
            futures[row, fault] = pool.submit(namespaces.run, "suites.containers.support.misbehavior", row, fault)
        except pytest.skip.Exception as skipped:
            futures[row, fault] = concurrent.futures.Future()
            futures[row, fault].set_exception(skipped)
    yield futures
    pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize(("row", "fault"), CELLS)
def test_the_invariants_hold(results, row, fault):
    passed, output = results[row, fault].result()
    if not passed:
        pytest.fail(output[-3000:], pytrace=False)


def test_a_short_run_has_each_row_and_each_column():
    assert set(SHORT) == set(ROWS) and set(SHORT.values()) == set(Fault)
