"""A host's trouble harms no task that Apache Mesos or an earlier release spared.

One mixed workload meets a frozen, slow, full or read-only disk, user lookups that fail, hang or are
slow, DNS that hangs, a restart of Docker, or a paused agent. Its facts are compared with those in
golden/peers.
"""

import concurrent.futures
import os
import re

import pytest

from harness.cluster import BIN_DIR, REPOSITORY
from harness.long import long
from suites.agent.support.trouble import cells, peers
from suites.agent.support.trouble.special_workloads import WORKLOADS
from suites.agent.support.trouble.troubles import TROUBLES

pytestmark = pytest.mark.ours_only("the facts of Apache Mesos are recorded")

IN_CI = ["frozen-45s", "lookups-fail"]
CELLS = [pytest.param(cell, marks=[] if cell in IN_CI else [long]) for cell in TROUBLES]
#: A cell mostly waits for its trouble to end.
CONCURRENT_CELLS = 2


@pytest.fixture(scope="module")
def runs(request):
    """Starts each selected cell once."""
    if reason := cells.why_not():
        pytest.skip(reason)

    items = [item for item in request.session.items if item.module is request.module]
    selected = dict.fromkeys(
        item.callspec.params["cell"] for item in items if "runs" in item.fixturenames
    )
    unskipped = [cell for cell in selected if cell in IN_CI or os.environ.get("COMPAT_LONG")]

    pool = concurrent.futures.ThreadPoolExecutor(CONCURRENT_CELLS)
    yield {cell: pool.submit(cells.run, cell, BIN_DIR) for cell in unskipped}
    pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize("cell", CELLS)
def test_we_keep_every_good_fact_of_the_peers(runs, cell):
    facts, log = runs[cell].result()
    lost = peers.lost(cell, facts)
    assert not lost, f"{log}\nOnly these releases have these facts: {lost}"


@long
@pytest.mark.parametrize("cell", ["no-trouble", *WORKLOADS])
def test_every_fact_is_good(runs, cell):
    facts, log = runs[cell].result()
    assert [fact for fact, holds in facts.items() if not holds] == [], log


@pytest.mark.parametrize(
    "cell, fact",
    [
        ("frozen-45s", "http-service kept its process"),
        ("slow-disk", "every job on a new volume finished"),
        ("no-trouble", "the relaunched pod runs with its sidecar and its rows"),
    ],
)
def test_the_comparison_finds_a_regression(cell, fact):
    facts = dict.fromkeys(peers.good_facts(cell), True)
    assert peers.lost(cell, facts) == {}
    assert "0.10.0" in peers.lost(cell, facts | {fact: False})[fact]


def test_every_peer_is_recorded_in_every_cell():
    releases = re.findall(r"(?m)^## (\d+\.\d+\.\d+)", (REPOSITORY / "CHANGELOG.md").read_text())
    expected = {peers.APACHE, *releases[: releases.index("0.10.0") + 1]}

    # A release is recorded after it is made.
    expected.discard((REPOSITORY / "RELEASE").read_text().strip())
    assert expected <= peers.recorded().keys(), "see 'After a release' in docs/releasing.md"
    assert all(peers.recorded()[release].keys() == TROUBLES.keys() for release in expected)


@pytest.mark.parametrize("excuse", peers.EXCUSES, ids=lambda excuse: excuse.cells[0])
def test_an_excuse_quotes_the_manual_and_covers_only_good_facts_of_peers(excuse):
    page = (REPOSITORY / "docs" / excuse.page).read_text()
    assert excuse.text in " ".join(page.split())

    for cell in excuse.cells:
        assert set(excuse.facts) <= peers.good_facts(cell).keys()
