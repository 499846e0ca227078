"""The manual names the releases from which the suite `rehearsal` upgrades."""

import re

import pytest

from harness.cluster import REPOSITORY
from suites.migration.support import rehearsal_files

pytestmark = pytest.mark.ours_only("the manual is ours")


def test_the_manual_names_exactly_the_releases_that_are_rehearsed():
    page = (REPOSITORY / "docs/reference/earlier-releases.md").read_text()
    section = page.partition("\n## Tested upgrades\n")[2].partition("\n## ")[0]
    assert set(re.findall(r"\b0\.\d+\.\d+\b", section)) == set(rehearsal_files.COMMITS)
