"""The list of differences that operators may need to act on agrees with the migration's checks."""

import re

import pytest

from harness.cluster import REPOSITORY

pytestmark = pytest.mark.ours_only("the manual is ours")
FOUND = "What the checks find"
#: The sections that say what a difference means for a switch.
SECTIONS = [FOUND, "What no check finds", "Harmless at a switch"]
CHECK = re.compile(r"(Plan|Preflight|Both)(: `[^`]+`(, `[^`]+`)*)?")


def sections():
    """The text before the first subsection has the title ""."""
    page = (REPOSITORY / "docs/compatibility.md").read_text()
    text = page.partition("## Before you switch")[2].partition("\n## ")[0]
    return dict(part.split("\n", 1) for part in text.split("\n### "))


def first_cells(text):
    """Those of all tables, without their headers."""
    return re.findall(r"(?m)^\| (.*?) \|.*$(?!\n\|-)", text)


def without_check(cells):
    return [cell for cell in cells if not CHECK.fullmatch(cell)]


def test_a_row_must_start_with_its_check():
    text = (
        "| Found by | Difference |\n|---|---|\n"
        "| Both: `one`, `two words` | One |\n"
        "| Somebody | Two |\n"
        "| Plan | Three |\n"
        "| Plan: unquoted | Four |\n"
    )
    assert without_check(first_cells(text)) == ["Somebody", "Plan: unquoted"]


def test_each_difference_is_named_by_a_check_found_by_none_or_harmless():
    with_rows = [title for title, text in sections().items() if first_cells(text)]
    assert with_rows == SECTIONS
    assert [title for title, text in sections().items() if "\n* " in text] == []

    found = first_cells(sections()[FOUND])
    assert len(found) > 20
    assert without_check(found) == []


def test_the_migration_guide_sends_its_reader_to_what_no_check_finds():
    guide = (REPOSITORY / "docs/migration.md").read_text()
    assert "(compatibility.md#what-no-check-finds)" in guide.partition("\n## Masters")[0]


def test_the_quoted_words_are_in_the_code_of_the_checks():
    sources = list(REPOSITORY.glob("src/migration/src/**/*.rs"))
    # The plan's cause for a guard is that guard's name.
    sources.append(REPOSITORY / "src/guards/src/switches.rs")
    code = "".join(re.sub(r"(?m)^\s*//.*", "", path.read_text()) for path in sources)
    quoted = re.findall(r"`(.*?)`", " ".join(first_cells(sections()[FOUND])))
    assert quoted
    assert [words for words in quoted if words not in code] == []
