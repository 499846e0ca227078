"""Every finding of doctor and every alert rule leads to a complete runbook."""

import re

import pytest

from harness.cluster import REPOSITORY
from harness.shown_output import steps

pytestmark = pytest.mark.ours_only("the manual is ours")
RUNBOOKS = REPOSITORY / "docs/runbooks"


def pages():
    return sorted(page for page in RUNBOOKS.glob("*.md") if page.name != "README.md")


def index():
    """The findings and alerts that the index lists for each runbook."""
    rows = re.findall(r"^\| \[.*?\]\((.*?)\)(.*)", (RUNBOOKS / "README.md").read_text(), re.M)
    return {page: re.findall(r"`(\w+)`", cells) for page, cells in rows}


def runbook_of(name):
    found = [page for page, names in index().items() if name in names]
    assert len(found) == 1, f"the index lists {name} for {found}"
    return found[0]


def test_every_finding_has_a_runbook_that_mentions_it():
    sources = "".join(file.read_text() for file in REPOSITORY.glob("src/master/src/doctor/**/*.rs"))
    findings = set(re.findall(r'report\.add\(\s*"(\w+)"', sources))
    assert findings == {name for names in index().values() for name in names if name.islower()}

    for finding in findings:
        assert f"`{finding}`" in (RUNBOOKS / runbook_of(finding)).read_text()


def test_doctor_names_the_same_runbooks_as_the_index():
    source = (REPOSITORY / "src/outcomes/src/runbooks.rs").read_text()
    named = dict(re.findall(r'^    \("(\w+)", "([\w-]+)"\),', source, re.M))
    assert named == {
        finding: page.removesuffix(".md")
        for page, names in index().items()
        for finding in filter(str.islower, names)
    }


def test_every_alert_names_its_runbook_or_the_index_of_its_findings():
    rules = (REPOSITORY / "scripts/packaging/monitoring/alerts.yml").read_text()
    alerts = rules.split("- alert: ")[1:]
    assert alerts

    for alert in alerts:
        if several := re.search(r'finding=~"(.*?)"', alert):
            assert all(runbook_of(finding) for finding in several[1].split("|"))
            expected = "README.md"
        else:
            expected = runbook_of(alert.split()[0])
        assert f"runbook: docs/runbooks/{expected}\n" in alert


def test_every_runbook_is_in_the_index_and_has_all_parts():
    assert sorted(index()) == [page.name for page in pages()]

    for page in pages():
        parts = re.findall("^## (.*)", page.read_text(), re.M)
        assert parts == ["What you see", "Find the cause", "What to do", "Check"], page
        assert steps(f"runbooks/{page.name}")[0].shown, page


def test_a_case_follows_every_runbook():
    suites = REPOSITORY.glob("compat-tests/suites/tools/runbook_*.py")
    cases = "".join(suite.read_text() for suite in suites)
    assert [page for page in pages() if f'("runbooks/{page.name}")' not in cases] == []
