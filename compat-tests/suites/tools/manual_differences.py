"""Each difference that operators may need to act on says what it means for a switch."""

import re

import pytest

from harness.cluster import REPOSITORY

pytestmark = pytest.mark.ours_only("the manual is ours")
MARK = re.compile(
    r"\*(?:Harmless at a switch"
    r"|Named by (?:the plan|preflight|both checks)(?:: `(?P<words>[^`]+)`)?"
    r"|Short list: (?P<title>[^*.]+))\.\*"
)


def section(page, heading):
    text = (REPOSITORY / "docs" / page).read_text()
    return text.partition(f"# {heading}\n")[2].partition("\n## ")[0]


def entries(text):
    """The items of all lists, each on one line."""
    return [" ".join(item.split()) for item in re.findall(r"(?m)^\* (.*(?:\n +.*)*)", text)]


def differences():
    # The list before the first subsection explains the marks.
    return entries(section("compatibility.md", "Before you switch").partition("\n### ")[2])


def unmarked(items):
    return [item for item in items if len(MARK.findall(item)) != 1]


def marks():
    return [mark for item in differences() for mark in MARK.finditer(item)]


def test_an_entry_needs_exactly_one_mark():
    text = (
        "* One.\n  *Harmless at\n  a switch.*\n"
        "* Two is harmless.\n"
        "* Three. *Named by somebody.*\n"
        "* Four. *Short list: Tools.* *Harmless at a switch.*\n"
    )
    assert [item.split()[0] for item in unmarked(entries(text))] == ["Two", "Three.", "Four."]


def test_each_difference_is_harmless_named_by_a_check_or_in_the_short_list():
    assert len(differences()) > 20
    assert unmarked(differences()) == []


def test_the_short_list_has_exactly_the_titles_that_the_differences_name():
    items = entries(section("migration.md", "What no check finds"))
    titles = {re.match(r"(.*?):", item)[1] for item in items}
    assert titles == {mark["title"] for mark in marks() if mark["title"]}


def test_the_quoted_words_are_in_the_code_of_the_checks():
    sources = list(REPOSITORY.glob("src/migration/src/**/*.rs"))
    # The plan's cause for a guard is that guard's name.
    sources.append(REPOSITORY / "src/guards/src/switches.rs")
    code = "".join(re.sub(r"(?m)^\s*//.*", "", path.read_text()) for path in sources)
    quoted = [mark["words"] for mark in marks() if mark["words"]]
    assert quoted
    assert [words for words in quoted if words not in code] == []
