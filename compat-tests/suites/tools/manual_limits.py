"""docs/reference/limits.md agrees with the source's constants and with the flags' defaults.

Other pages print a figure as a link whose title names its row, and must agree with that row:

    [30 s](../reference/limits.md#agents "Status update's wait")
"""

import math
import pathlib
import re
from typing import NamedTuple

import pytest

from harness.cluster import REPOSITORY

pytestmark = pytest.mark.ours_only("the manual is ours")
REFERENCE = REPOSITORY / "docs/reference"
SOURCES = pathlib.Path(__file__).parent / "support/limits.txt"
PAGES = [*REPOSITORY.glob("*.md"), *sorted(REPOSITORY.glob("docs/**/*.md"))]
LINK = re.compile(r'\[([^][]*)\]\((?:[^)\s]*/)?limits\.md#?([^)\s]*)(?:\s+"([^"]*)")?\)')
#: The texts of links that mean the table itself, and not one of its figures.
NAMES_OF_THE_TABLE = re.compile(r"(the )?table of limits|Limits and timeouts")
#: In milliseconds or bytes, as the page, the flags and Rust spell them.
UNITS = {
    "ms|millis": 1,
    "s|secs|seconds?": 1000,
    "mins?|minutes?": 60_000,
    "h|hrs|hours?": 3_600_000,
    "days?": 86_400_000,
    "weeks?": 604_800_000,
    "KiB": 1 << 10,
    "MiB": 1 << 20,
    "GiB": 1 << 30,
}


class Row(NamedTuple):
    anchor: str
    name: str
    value: str
    setting: str


def rows():
    found = []
    for section in (REFERENCE / "limits.md").read_text().split("\n## ")[1:]:
        anchor = re.sub(r"[^\w -]", "", section.partition("\n")[0]).lower().replace(" ", "-")
        for line in re.findall(r"^\| (?!Limit \|)(.*)", section, re.M):
            found.append(Row(anchor, *(cell.strip() for cell in line.split("|")[:3])))
    return found


def factor(unit):
    return next((size for names, size in UNITS.items() if re.fullmatch(names, unit)), 1)


def figures(text):
    found = re.findall(r"(\d+(?:\.\d+)?) ?([A-Za-z]*)", text.replace(",", ""))
    return [float(number) * factor(unit) for number, unit in found]


def constant(path, name):
    """Evaluates forms such as `64 << 20` and `Duration::from_secs(20 * 60)`."""
    form = rf"const {name}: \S+ = (?:\S+::from_(\w+)\()?([\d_ *]+)(?:<< (\d+))?\)?;"
    found = re.search(form, (REPOSITORY / "src" / path).read_text())
    assert found, f"{path} has no plain constant {name}: update {SOURCES}"

    unit, product, shift = found.groups("0")
    unit = "secs" if name.endswith("_SECONDS") else unit
    return (math.prod(map(int, product.split("*"))) << int(shift)) * factor(unit)


def test_each_limit_has_one_row():
    names = [row.name for row in rows()]
    assert {name for name in names if names.count(name) > 1} == set()


def test_values_are_those_of_the_constants():
    values = {row.name: row.value for row in rows()}
    sources = re.findall(r"^(.+)\n    (\S+) (.+)", SOURCES.read_text(), re.M)
    assert sources

    for limit, path, names in sources:
        for name in names.split():
            assert constant(path, name) in figures(values[limit]), (limit, path, name)


def test_values_are_the_defaults_of_the_daemons_flags():
    row = r"^\| (`--\w+`).*(?:\(default: |The default is )(\d[\w.]*)"
    defaults = dict(re.findall(row, (REFERENCE / "flags.md").read_text(), re.M))
    listed = [(row.setting, row.value) for row in rows() if row.setting in defaults]
    assert listed

    for flag, value in listed:
        assert figures(defaults[flag])[0] in figures(value), flag


def without_markup(name):
    return re.sub(r"[][`]|(?<=\])\(.*?\)", "", name)


def rows_named(table, anchor, title):
    """The row of that section with this name, or else those whose name contains it."""
    names = {without_markup(row.name): row for row in table if row.anchor == anchor}
    title = without_markup(title)
    return [names[title]] if title in names else [names[name] for name in names if title in name]


def fault_of_link(table, text, anchor, title):
    if NAMES_OF_THE_TABLE.fullmatch(text):
        return None
    if not figures(text):
        return "hides its figure"
    if not title:
        return "needs a title that names its row"

    named = rows_named(table, anchor, title)
    if len(named) != 1:
        return f"has a title that names {len(named)} rows of #{anchor}"
    if not set(figures(text)) <= set(figures(named[0].value)):
        return f"disagrees with '{named[0].value}'"
    return None


def faults_of_links(table, page):
    prose = " ".join(re.sub(r"(?ms)^ *```.*?^ *```", "", page).split())
    faults = [(link[0], fault_of_link(table, *link)) for link in LINK.findall(prose)]
    return [f"[{text}] {fault}" for text, fault in faults if fault]


@pytest.mark.parametrize("link, fault", [
    ('[2\nminutes](../reference/limits.md#agents "for a disk")', None),
    ('[20 s](limits.md#agents "Wait")', None),
    ("[table of limits](limits.md#agents)", None),
    ("[a short time](limits.md#agents)", "hides its figure"),
    ('[a short time](limits.md#agents "Wait")', "hides its figure"),
    ("[20 s](limits.md#agents)", "needs a title"),
    ('[20 min](limits.md#agents "Wait")', "disagrees with '20 s'"),
    ('[2 min](limits.md#agents "Wait")', "disagrees with '20 s'"),
    ('[20 s](limits.md#agents "ait")', "names 2 rows"),
    ('[20 s](limits.md#masters "Wait")', "names 0 rows"),
])
def test_a_link_must_print_the_figure_of_its_row(link, fault):
    table = [Row("agents", "Wait", "20 s", ""), Row("agents", "Wait for a `disk`", "2 min", "")]
    found = faults_of_links(table, f"The agent waits {link}.")
    assert [fault in message for message in found] == ([True] if fault else [])


def test_pages_print_the_figures_of_the_table():
    table = rows()
    found = [f"{page.relative_to(REPOSITORY)}: {fault}"
             for page in PAGES for fault in faults_of_links(table, page.read_text())]
    assert not found, "\n".join(found)
