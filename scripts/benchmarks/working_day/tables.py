"""Prints results as Markdown tables that are also readable in a terminal."""
from collections.abc import Sequence

from .workload import MEMORY


def unit(row: str) -> str:
    return "KB" if row == MEMORY else "ms"


def amount(row: str, value: float) -> str:
    """A cost with the unit of its row."""
    return f"{figure(value)} {unit(row)}"


def figure(value: float) -> str:
    return f"{value:,.{0 if value >= 100 else 1 if value >= 1 else 3}f}"


def print_table(title: str, header: Sequence[str], lines: Sequence[Sequence[str]]) -> None:
    """The first column is aligned left, the others right."""
    widths = [max(map(len, column)) for column in zip(header, *lines, strict=True)]
    rule = ["-" * widths[0]] + ["-" * (width - 1) + ":" for width in widths[1:]]
    print(f"\n{title}\n")
    for first, *others in (header, rule, *lines):
        cells = [first.ljust(widths[0])] + [cell.rjust(width) for cell, width in zip(others, widths[1:], strict=True)]
        print(f"| {' | '.join(cells)} |")
