"""Reads the remedies of the runbooks, and the findings that doctor makes by itself."""

import re
from pathlib import Path

from harness.cluster import REPOSITORY

RUNBOOKS = REPOSITORY / "docs/runbooks"
UNTESTED = "*Not tested.*"
CODE_BLOCK = r"(?ms)^ *```.*?^ *```"


def pages() -> list[Path]:
    return sorted(page for page in RUNBOOKS.glob("*.md") if page.name != "README.md")


def what_to_do(page: Path) -> str:
    return page.read_text().partition("\n## What to do\n")[2].partition("\n## ")[0]


def remedies(page: Path) -> dict[str, str]:
    """The text below each heading of "What to do"."""
    sections = (section.partition("\n") for section in what_to_do(page).split("\n### ")[1:])
    return {heading: text.strip() for heading, _, text in sections}


def code_spans(text: str) -> list[str]:
    spans = re.findall("`([^`]+)`", re.sub(CODE_BLOCK, "", text))
    return [" ".join(span.split()) for span in spans]


def commands_findings() -> set[str]:
    """The findings that `mesos doctor` makes by itself."""
    source = (REPOSITORY / "src/cli/src/mesos/commands/doctor/examination.rs").read_text()
    return set(re.findall(r'id: "(\w+)",', source))
