"""Measures the selected masters in turn, prints their ratios, and checks those against 1.11.0."""
import functools
import itertools
import math
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from . import sides
from .large.figures import Figures, Rounds, cell, median, repeat
from .masters import ROUNDS
from .working_day.tables import print_table


@dataclass
class Comparison:
    results: dict[str, Rounds]  # by side
    min_ratios: Mapping[str, float | None]
    rates: Collection[str]

    def ratio(self, row: str, other: str, judged: str) -> float:
        """Above 1 if the judged side is better."""
        dividend, divisor = (judged, other) if row in self.rates else (other, judged)
        if not median(self.results[divisor], row):
            return math.inf

        return median(self.results[dividend], row) / median(self.results[divisor], row)

    def ratio_cell(self, row: str, other: str, build: str) -> str:
        if row not in self.min_ratios:
            return ""

        ratio = self.ratio(row, other, build)
        return f"{ratio:.2f}" + (" (worse)" if ratio < 1 and other == sides.UPSTREAM else "")

    def print(self, title: str) -> None:
        rows = list(next(iter(self.results.values()))[0])
        columns = {"": rows}
        for side, rounds in self.results.items():
            columns[sides.name(side)] = [cell(rounds, row) for row in rows]

        judged = sides.judged()
        for build, other in itertools.permutations(self.results, 2):
            if build == judged or other == sides.UPSTREAM:
                heading = f"Ratio of {sides.name(build)} to {sides.name(other)}"
                columns[heading] = [self.ratio_cell(row, other, build) for row in rows]

        runs = f"median of {ROUNDS} runs" if ROUNDS > 1 else "one run"
        print_table(f"{title} ({runs})", list(columns), list(zip(*columns.values(), strict=True)))
        if len(self.results) > 1:
            print("\nA ratio above 1 means that the first of its two masters is better.")
        if sides.UPSTREAM not in self.results:
            print("\nThe limits that refer to 1.11.0 were not checked.")

    def missed_ratios(self) -> list[str]:
        judged = sides.judged()
        if not judged or sides.UPSTREAM not in self.results:
            return []

        return [f"{row}: the ratio to 1.11.0 is {ratio:.3f}, and must be at least {limit}"
                for row, limit in self.min_ratios.items()
                if limit and (ratio := self.ratio(row, sides.UPSTREAM, judged)) < limit]

    def missed_minimum(self, row: str, limit: float) -> list[str]:
        judged = sides.judged()
        if judged and (value := median(self.results[judged], row)) < limit:
            return [f"{row}: {value:.1f} is below {limit}"]

        return []

    def missed_maximum(self, row: str, limit: float) -> list[str]:
        judged = sides.judged()
        if judged and (value := median(self.results[judged], row)) > limit:
            return [f"{row}: {value:.1f} exceeds {limit}"]

        return []


def compare(title: str, measure: Callable[[str], Figures],
            min_ratios: Mapping[str, float | None], rates: Collection[str] = ()) -> Comparison:
    """`min_ratios` has the compared rows with their limits, if any.

    Less is better, except in `rates`.
    """
    results = repeat({side: functools.partial(measure, side) for side in sides.selected()})

    comparison = Comparison(results, min_ratios, rates)
    comparison.print(title)
    return comparison
