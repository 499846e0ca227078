"""Compares the output that the manual shows with what its commands print.

A block marked `text output` shows the output of the `sh` block before it. The comparison ignores
IDs, times, addresses, blank lines and the width of columns. A line `...` stands for any number of
lines, and `...` within a line for any text.
"""

import dataclasses
import difflib
import re
import textwrap
from collections.abc import Callable, Iterable

from .cluster import REPOSITORY
from .waiting import Timeout, eventually

OMITTED = "..."
FENCE = re.compile(r"^ *```(?P<kind>[^\n]*)\n(?P<text>.*?)^ *```", re.M | re.S)
UNIT = r"(?:[nuµm]s|secs?|seconds?|mins?|minutes?|hrs|hours?|days?|weeks?|[smhd])"
SPAN = rf"\d+(?:\.\d+)? ?{UNIT}"

#: What differs between two runs. Earlier patterns contain text that later ones would match.
VARYING = {
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(?:-[SO]?\d+)?": "<id>",
    r"\b(?:[0-9a-f]{8}-)?[0-9a-f]{12,}\b": "<id>",
    r"(?:\d{4}-\d\d-\d\d[T ]|\b)\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|\+00:00)?": "<time>",
    r"\b\d{1,3}(?:\.\d{1,3}){3}\b": "<address>",
    r"(?<=[\w>])(?<!mem)(?<!disk):\d{4,5}\b": ":<port>",
    rf"(?<![\w.]){SPAN}(?: ?{SPAN})*\b": "<duration>",
}
#: For `varying`: our release number.
RELEASE = r"(?<=Rust )\d+\.\d+\.\d+"


@dataclasses.dataclass
class Step:
    """A block of commands, and the output that the page shows for it, if any."""

    page: str
    label: str
    script: str
    shown: str | None = None

    def difference(
        self,
        printed: str,
        *,
        varying: Iterable[str] = (),
        optional: Iterable[str] = (),
        any_order: bool = False,
    ) -> str | None:
        """Describes how `printed` differs from the shown output.

        `varying` has patterns for further text that differs between runs, such as a chosen agent.
        `optional` has patterns for lines that only some runs print, such as reports of progress.
        """
        if self.shown is None:
            return None

        masks, skipped = list(varying), list(optional)
        shown = comparable_lines(self.shown, masks, skipped)
        real = comparable_lines(printed, masks, skipped)
        if (match_in_any_order if any_order else match_in_order)(shown, real):
            return None

        changes = "\n".join(difflib.unified_diff(shown, real, "shown", "printed", lineterm=""))
        return f"{self.page} shows other output for:\n{self.script}\n{changes}\n\n{printed}"

    def check(
        self,
        printed: str | Callable[[], str],
        *,
        varying: Iterable[str] = (),
        optional: Iterable[str] = (),
        any_order: bool = False,
    ) -> str:
        """Asserts that there is no `difference`, and returns the output.

        If the output takes time to settle, pass a function that reads it or repeats a query.
        """
        masks, skipped = list(varying), list(optional)
        text, difference = "", None

        def matches() -> bool:
            nonlocal text, difference
            text = printed if isinstance(printed, str) else printed()
            difference = self.difference(text, varying=masks, optional=skipped, any_order=any_order)
            return difference is None

        if isinstance(printed, str):
            assert matches(), difference
            return text

        try:
            eventually(matches, 120, f"the output in {self.page}", interval=0.5)
        except Timeout as timeout:
            raise AssertionError(difference) from timeout
        return text


def parse(page: str, text: str) -> list[Step]:
    found: list[Step] = []
    follows_commands = False
    for block in FENCE.finditer(text):
        language, _, label = block["kind"].partition(" ")
        content = textwrap.dedent(block["text"])
        if language == "sh":
            found.append(Step(page, label, content))
        elif block["kind"] == "text output":
            assert follows_commands, f"{page}: no `sh` block precedes this output:\n{content}"
            assert content.strip(". \n"), f"{page}: an output block shows nothing"
            found[-1].shown = content
        follows_commands = language == "sh"
    return found


def steps(page: str) -> list[Step]:
    """The `sh` blocks of a page, whose path is relative to docs."""
    return parse(page, (REPOSITORY / "docs" / page).read_text())


def step(page: str, label: str) -> Step:
    found = [one for one in steps(page) if one.label == label]
    assert len(found) == 1, f"{page} has {len(found)} blocks `sh {label}`"
    return found[0]


def without_run_progress(printed: str) -> str:
    """Removes what `mesos run` prints only if an offer or a launch takes several seconds."""
    progress = r"Waiting for (an offer|\S+ to start|a master).*\n|No suitable offer.*\n(  .*\n)*"
    return re.sub(f"(?m)^({progress})", "", printed)


def comparable_lines(text: str, varying: list[str], optional: list[str]) -> list[str]:
    masks = dict.fromkeys(varying, "<varies>") | VARYING
    lines = []
    for line in text.splitlines():
        if not line.strip() or any(re.search(pattern, line) for pattern in optional):
            continue

        for pattern, placeholder in masks.items():
            line = re.sub(pattern, placeholder, line)
        lines.append(" ".join(line.split()))
    return lines


def line_pattern(shown: str) -> str:
    return ".*".join(re.escape(part.strip()) for part in shown.split(OMITTED))


def match_in_order(shown: list[str], real: list[str]) -> bool:
    parts = ["(?:.*\n)*" if line == OMITTED else line_pattern(line) + "\n" for line in shown]
    return bool(re.fullmatch("".join(parts), "".join(f"{line}\n" for line in real)))


def match_in_any_order(shown: list[str], real: list[str]) -> bool:
    remaining = list(real)

    # Complete lines choose first, so that a shortened line cannot take their only match.
    for line in sorted(shown, key=lambda line: OMITTED in line):
        if line == OMITTED:
            continue

        matching = [one for one in remaining if re.fullmatch(line_pattern(line), one)]
        if not matching:
            return False
        remaining.remove(matching[0])

    return OMITTED in shown or not remaining
