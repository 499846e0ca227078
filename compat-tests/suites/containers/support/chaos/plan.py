"""Turns a seed into rounds. The same seed gives the same steps, but not the same timing."""

import dataclasses
import itertools
import random
from collections.abc import Iterator, Sequence
from enum import StrEnum
from signal import SIGKILL, SIGSTOP, SIGTERM, Signals
from typing import TypeVar

from .holds import HOLDS
from .workload import Kind

T = TypeVar("T")


@dataclasses.dataclass(frozen=True)
class Settings:
    seed: str
    restarts: int
    bystanders: int
    holds_per_round: int
    reregistration_seconds: float
    holds: Sequence[str] = tuple(HOLDS)


class KillTime(StrEnum):
    BEFORE = "before the restart"
    DOWN = "while the agent is down"
    AFTER = "after the restart"
    RELEASED = "after the gates open"


class Stage(StrEnum):
    """When a restarted agent gets another signal."""

    STARTUP = "during startup"
    CONTAINERS = "while it recovers containers"
    EXECUTORS = "while it waits for executors"
    REGISTERED = "after it has reregistered"


@dataclasses.dataclass(frozen=True)
class Victim:
    #: Without a hold, the task is launched just before the restart.
    hold: str | None
    kind: Kind
    image: bool
    network: bool
    kill_time: KillTime


@dataclasses.dataclass(frozen=True)
class Round:
    victims: list[Victim]
    dockerd_hangs: bool
    #: Seconds of SIGSTOP before the restart.
    pause: float
    #: Seconds before each signal that no gate times.
    delay: float
    signal: Signals
    interruptions: list[tuple[Stage, Signals]]
    probe: Kind


def deck(chance: random.Random, cards: Sequence[T]) -> Iterator[T]:
    """Deals every card before it repeats one."""
    while True:
        yield from chance.sample(cards, len(cards))


def rounds(settings: Settings) -> Iterator[Round]:
    chance = random.Random(settings.seed)
    holds, signals = deck(chance, settings.holds), deck(chance, [SIGTERM, SIGKILL])
    kinds = {name: deck(chance, hold.kinds) for name, hold in HOLDS.items()}
    stages, probes = deck(chance, list(Stage)), deck(chance, list(Kind))

    def victim(hold: str | None, kind: Kind) -> Victim:
        return Victim(hold, kind, chance.random() < 0.4, chance.random() < 0.4, chance.choice(list(KillTime)))

    for number in itertools.count():
        victims = [victim(name, next(kinds[name])) for name in dict.fromkeys(itertools.islice(holds, settings.holds_per_round))]
        victims += [victim(None, kind) for kind in chance.sample(list(Kind), 2)]
        interruptions = [(next(stages), next(signals)) for _ in range(chance.randint(0, 5))]
        # The slow faults are rare, but the first two rounds have both.
        if number % 6 == 0:
            interruptions.append((Stage.EXECUTORS, SIGSTOP))
        if dockerd_hangs := number % 16 == 1:
            victims.append(Victim("running", Kind.DOCKER, False, False, chance.choice([KillTime.BEFORE, KillTime.DOWN, KillTime.AFTER])))
            del interruptions[1:]
        pause = chance.uniform(0.1, 1.5) if number % 3 == 0 else 0
        yield Round(victims, dockerd_hangs, pause, chance.random() ** 2 * 0.4, next(signals), interruptions, next(probes))
