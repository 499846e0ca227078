"""Repeats a measurement, and prints the medians with all values."""
import pathlib
import statistics
import sys
from collections.abc import Callable

from ..masters import ROUNDS
from ..working_day.tables import print_table

Figures = dict[str, float]  # by row
Rounds = list[Figures]


def tcp_memory_shortages() -> int:
    names, values = (line.split() for line in pathlib.Path("/proc/net/netstat").read_text().splitlines()[:2])
    return int(values[names.index("TCPMemoryPressures")])


def repeat(sides: dict[str, Callable[[], Figures]]) -> dict[str, Rounds]:
    """The sides alternate, so that a change in the machine's load affects all of them."""
    results: dict[str, Rounds] = {name: [] for name in sides}
    for number in range(ROUNDS):
        for name, measure in sides.items():
            print(f"round {number + 1} of {ROUNDS}: {name}", file=sys.stderr, flush=True)
            shortages = tcp_memory_shortages()
            try:
                results[name].append(measure())
            finally:
                if tcp_memory_shortages() > shortages:
                    print("WARNING: the kernel ran short of TCP memory (net.ipv4.tcp_mem), which stalls connections", flush=True)
    return results


def median(rounds: Rounds, row: str) -> float:
    return statistics.median(figures[row] for figures in rounds)


def figure(value: float) -> str:
    return f"{value:,.{0 if value >= 100 or value == int(value) else 1 if value >= 10 else 2}f}"


def cell(rounds: Rounds, row: str) -> str:
    values = f" ({'; '.join(figure(figures[row]) for figures in rounds)})" if len(rounds) > 1 else ""
    return figure(median(rounds, row)) + values


def print_figures(title: str, results: dict[str, Rounds], last_column: str = "", compared: dict[str, str] | None = None) -> None:
    """`compared` has the texts of the last column, by row."""
    rows = next(iter(results.values()))[0]
    lines = [[row, *(cell(rounds, row) for rounds in results.values()), *([compared.get(row, "")] if compared else [])] for row in rows]
    print_table(title, ["", *results, *([last_column] if compared else [])], lines)
