"""What a run of the mix observed, and its summary."""

import collections
import dataclasses
import statistics

from .payloads import Json


@dataclasses.dataclass
class Outcome:
    #: Completed rounds, and the error that ended a workload, by its name.
    rounds: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    errors: dict[str, str] = dataclasses.field(default_factory=dict)
    #: The longest duration of each kind, in seconds.
    longest: dict[str, float] = dataclasses.field(default_factory=dict)
    #: Status updates that each reconciling scheduler asked for and received.
    requested: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    received: dict[str, int] = dataclasses.field(default_factory=dict)
    torn_down: set[str] = dataclasses.field(default_factory=set)
    #: The leader's RSS in MiB, once a second.
    rss: list[int] = dataclasses.field(default_factory=list)
    #: At the end: the leader's metrics, `Fleet.report`, and the last log lines of each master that exited.
    metrics: dict[str, float] = dataclasses.field(default_factory=dict)
    agents: Json = dataclasses.field(default_factory=dict)
    exited: list[str] = dataclasses.field(default_factory=list)

    def measure(self, kind: str, seconds: float) -> None:
        self.longest[kind] = max(self.longest.get(kind, 0.0), seconds)

    def median_rss_by_third(self) -> list[float]:
        return [statistics.median(part) for part in self._rss_in_parts(3)]

    def summary(self) -> str:
        lines = [f"longest {kind}: {seconds:.2f} s" for kind, seconds in sorted(self.longest.items())]
        lines.append(f"leader's RSS in MiB, peak of each tenth of {len(self.rss)} s: {[max(part) for part in self._rss_in_parts(10)]}")
        lines.append(f"pings: {self.agents.get('pings')}; reconciliation updates: {self.received}")
        lines.append(f"rounds: {dict(sorted(self.rounds.items()))}")
        lines += [f"FAILED {name}: {error}" for name, error in self.errors.items()]
        return "\n".join(f"master_load: {line}" for line in lines)

    def _rss_in_parts(self, count: int) -> list[list[int]]:
        parts = [self.rss[len(self.rss) * number // count : len(self.rss) * (number + 1) // count] for number in range(count)]
        return [part for part in parts if part]
