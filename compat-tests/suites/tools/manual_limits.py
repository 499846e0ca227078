"""docs/reference/limits.md agrees with the source's constants and with the flags' defaults.

Other pages print a figure as a link whose title names its row, and must agree with that row:

    [30 s](../reference/limits.md#agents "Status update's wait")
"""

import math
import pathlib
import re
from collections import defaultdict
from typing import NamedTuple

import pytest

from harness.cluster import REPOSITORY

pytestmark = [pytest.mark.basic, pytest.mark.ours_only("the manual is ours")]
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
    "years?": 365 * 86_400_000,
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
    """Both ends of a range, such as `10 to 60 s`, have its unit."""
    text = re.sub(r"(\d) to ([\d.]+) (\w+)", r"\1 \3 to \2 \3", text.replace(",", ""))
    found = re.findall(r"(\d+(?:\.\d+)?) ?([A-Za-z]*)", text)
    return [float(number) * factor(unit) for number, unit in found]


def constant(path, name):
    """Evaluates forms such as `64 << 20` and `Duration::from_secs(20 * 60)`."""
    form = rf"const {name}: \S+ = (?:\S+::from_(\w+)\()?([\d_ *]+)(?:\.0|<< (\d+))?\)?;"
    found = re.search(form, (REPOSITORY / "src" / path).read_text())
    assert found, f"{path} has no plain constant {name}: update {SOURCES}"

    unit, product, shift = found.groups("0")
    unit = "secs" if name.endswith("_SECONDS") else unit
    return (math.prod(map(int, product.split("*"))) << int(shift)) * factor(unit)


def test_each_limit_has_one_row():
    names = [row.name for row in rows()]
    assert {name for name in names if names.count(name) > 1} == set()


def figures_of_source(path, claim):
    """The values of a list of constants, or the figure of `FIGURE: TEXT` if the file has that text."""
    figure, _, text = claim.partition(": ")
    if not text:
        return [constant(path, name) for name in claim.split()]

    source = (REPOSITORY / "src" / path).read_text()
    assert text in source, f"{path} no longer has '{text}': check '{figure}', and update {SOURCES}"
    return figures(figure)


def figures_of_sources():
    """The figures that the source has for each row's name."""
    found = defaultdict(set)
    for limit, lines in re.findall(r"^(\S.*)((?:\n    .+)+)", SOURCES.read_text(), re.M):
        for path, claim in re.findall(r"(\S+) (.+)", lines):
            found[limit].update(figures_of_source(path, claim))
    return found


def figures_of_flags():
    """The default of the daemon's flag that sets a row, for each row's name."""
    form = r"^\| (`--\w+`).*(?:\(default: |The default is )(\d[\w.]*)"
    defaults = dict(re.findall(form, (REFERENCE / "flags.md").read_text(), re.M))
    settable = [row for row in rows() if row.setting in defaults]
    return {row.name: {figures(defaults[row.setting])[0]} for row in settable}


@pytest.mark.parametrize("read_figures", [figures_of_sources, figures_of_flags])
def test_values_are_those_of_the_code(read_figures):
    values = {row.name: row.value for row in rows()}
    expected = read_figures()
    assert expected

    wrong = {limit: found for limit, found in expected.items()
             if not found <= set(figures(values[limit]))}
    assert wrong == {}


def without_markup(name):
    return re.sub(r"[][`]|(?<=\])\(.*?\)", "", name)


def rows_named(table, anchor, title):
    """The row of that section with this name, or else those whose name contains it."""
    names = {without_markup(row.name): row for row in table if row.anchor == anchor}
    title = without_markup(title)
    return [names[title]] if title in names else [names[name] for name in names if title in name]


def fault_of_link(table, in_code, text, anchor, title):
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
    if not set(figures(text)) <= in_code.get(named[0].name, set()):
        return f"has no source in {SOURCES.name}"
    return None


def faults_of_links(table, in_code, page):
    prose = " ".join(re.sub(r"(?ms)^ *```.*?^ *```", "", page).split())
    faults = [(link[0], fault_of_link(table, in_code, *link)) for link in LINK.findall(prose)]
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
    ('[3 min](limits.md#agents "for a disk")', "has no source"),
    ('[20 s](limits.md#agents "ait")', "names 2 rows"),
    ('[20 s](limits.md#masters "Wait")', "names 0 rows"),
])
def test_a_link_must_print_the_figure_of_its_row(link, fault):
    table = [Row("agents", "Wait", "20 s", ""), Row("agents", "Wait for a `disk`", "2 to 3 min", "")]
    in_code = {"Wait": {20_000}, "Wait for a `disk`": {120_000}}

    found = faults_of_links(table, in_code, f"The agent waits {link}.")
    assert [fault in message for message in found] == ([True] if fault else [])


def test_pages_print_the_figures_of_the_code():
    table, in_code = rows(), figures_of_sources()
    for limit, default in figures_of_flags().items():
        in_code[limit] |= default

    found = [f"{page.relative_to(REPOSITORY)}: {fault}"
             for page in PAGES for fault in faults_of_links(table, in_code, page.read_text())]
    assert not found, "\n".join(found)
