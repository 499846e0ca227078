"""Measures the selected masters in turn, prints their ratios, and checks those against 1.11.0."""
import functools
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
    min_ratios: Mapping[str, float]
    rates: Collection[str]

    def ratio(self, row: str, other: str, judged: str) -> float:
        """Above 1 if the judged side is better."""
        dividend, divisor = (judged, other) if row in self.rates else (other, judged)
        if not median(self.results[divisor], row):
            return math.inf

        return median(self.results[dividend], row) / median(self.results[divisor], row)

    def print(self, title: str) -> None:
        rows = list(next(iter(self.results.values()))[0])
        columns = {"": rows}
        for side, rounds in self.results.items():
            columns[sides.name(side)] = [cell(rounds, row) for row in rows]

        judged = sides.judged()
        for other in self.results:
            if judged and other != judged:
                ratios = {row: f"{self.ratio(row, other, judged):.2f}" for row in self.min_ratios}
                columns[f"Ratio to {sides.name(other)}"] = [ratios.get(row, "") for row in rows]

        runs = f"median of {ROUNDS} runs" if ROUNDS > 1 else "one run"
        print_table(f"{title} ({runs})", list(columns), list(zip(*columns.values(), strict=True)))
        if len(self.results) > 1:
            print(f"\nA ratio above 1 means that {judged} is better.")
        if sides.UPSTREAM not in self.results:
            print("\nThe limits that refer to 1.11.0 were not checked.")

    def missed_ratios(self) -> list[str]:
        judged = sides.judged()
        if not judged or sides.UPSTREAM not in self.results:
            return []

        return [f"{row}: the ratio to 1.11.0 is {ratio:.3f}, and must be at least {limit}"
                for row, limit in self.min_ratios.items()
                if (ratio := self.ratio(row, sides.UPSTREAM, judged)) < limit]

    def missed_maximum(self, row: str, limit: float) -> list[str]:
        judged = sides.judged()
        if judged and (value := median(self.results[judged], row)) > limit:
            return [f"{row}: {value:.1f} exceeds {limit}"]

        return []


def compare(title: str, measure: Callable[[str], Figures], min_ratios: Mapping[str, float],
            rates: Collection[str] = ()) -> Comparison:
    """`min_ratios` has the compared rows with their limits. Less is better, except in `rates`."""
    results = repeat({side: functools.partial(measure, side) for side in sides.selected()})

    comparison = Comparison(results, min_ratios, rates)
    comparison.print(title)
    return comparison
