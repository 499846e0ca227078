"""Every finding and alert has a runbook, which doctor names and which has tested remedies."""

import ast
import re

import pytest

from harness.cluster import REPOSITORY
from harness.shown_output import steps
from suites.tools.support.runbook_text import (
    RUNBOOKS,
    UNTESTED,
    code_spans,
    commands_findings,
    pages,
    remedies,
    what_to_do,
)

pytestmark = pytest.mark.ours_only("the manual is ours")


def index():
    """The findings and alerts that the index lists for each runbook."""
    rows = re.findall(r"^\* \[.*?\]\((.*?)\)(.*)", (RUNBOOKS / "README.md").read_text(), re.M)
    return {page: re.findall(r"`(\w+)`", names) for page, names in rows}


def runbook_of(name):
    found = [page for page, names in index().items() if name in names]
    assert len(found) == 1, f"the index lists {name} for {found}"
    return found[0]


def test_every_finding_has_a_runbook_that_mentions_it():
    sources = "".join(file.read_text() for file in REPOSITORY.glob("src/master/src/doctor/**/*.rs"))
    findings = set(re.findall(r'report\.add\(\s*"(\w+)"', sources))
    findings |= commands_findings()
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


def test_every_remedy_has_a_heading_and_fits_a_narrow_screen():
    for page in pages():
        assert remedies(page), page
        introduction = what_to_do(page).partition("\n### ")[0]
        assert not re.search(r"^(```|\* |\d\. )", introduction, re.M), page
        assert not re.search(r"^\|", page.read_text(), re.M), f"{page} has a table"


def refusals():
    """The causes that doctor quotes for a refused agent."""
    core = "".join(file.read_text() for file in REPOSITORY.glob("src/master-core/src/agents/*.rs"))
    texts = re.findall(r'note_(?:named_)?refusal\([^"\n]*"(.*?)"', core)
    texts += re.findall(r'let reason = [^"\n]*"(.*?)"\)?;\s*self\.note_(?:named_)?refusal', core)
    texts += re.findall(r'Some\("(it has .*?)"\.into\(\)\)', core)

    versions = (REPOSITORY / "src/master-core/src/validation/agent.rs").read_text()
    texts += re.findall(r'format!\("(version .*?)"', versions)
    intake = (REPOSITORY / "src/master/src/intake.rs").read_text()
    return texts + re.findall(r'"(its authentication failed.*?)"', intake)


def test_every_refusal_of_an_agent_has_a_heading_that_quotes_it():
    headings = remedies(RUNBOOKS / "agent-refused.md")
    quoted = [words for heading in headings for words in code_spans(heading)]
    causes = refusals()

    assert [cause for cause in causes if not any(words in cause for words in quoted)] == []
    assert [words for words in quoted if not any(words in cause for cause in causes)] == []


def readings():
    """The name, the remedies and the strings of each block `with site.runbook(NAME, REMEDY...)`."""
    for suite in REPOSITORY.glob("compat-tests/suites/tools/runbook_*.py"):
        for node in ast.walk(ast.parse(suite.read_text())):
            call = node.items[0].context_expr if isinstance(node, ast.With) else None
            if isinstance(call, ast.Call) and ast.unparse(call.func) == "site.runbook":
                name, *followed = map(ast.literal_eval, call.args)
                strings = {one.value for one in ast.walk(node) if isinstance(one, ast.Constant)}
                yield name, followed, strings


def test_a_case_follows_every_remedy_that_is_not_marked_as_untested():
    followed = {(name, remedy) for name, headings, _ in readings() for remedy in headings}
    unmarked = {
        (page.stem, heading)
        for page in pages()
        for heading, text in remedies(page).items()
        if not text.endswith(UNTESTED)
    }
    assert followed == unmarked


def test_a_case_runs_every_block_of_commands():
    used = {(name, label) for name, _, strings in readings() for label in strings}
    shown = {
        (page.stem, step.label)
        for page in RUNBOOKS.glob("*.md")
        for step in steps(f"runbooks/{page.name}")
    }
    assert shown - used == set()
