"""Plays each history on the target, and on Apache Mesos. Those that are alike share an agent."""

import collections
import pathlib
import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from harness import dockerd
from harness.cluster import BIN_DIR, plain_environment

from ..runner import ERRORS, builds, divide, require_apache
from ..site import Site, open_site
from ..writer import PATIENCE
from . import material
from .histories import History
from .playback import Playback, Record


class Play(NamedTuple):
    history: History
    target: str


def plays_of(history: History, target: str) -> tuple[Play, Play]:
    """That on Apache Mesos, and that on the target."""
    reference = Play(history.reference(), "upstream")
    return reference, reference if target == "upstream" else Play(history, target)


def advance(playback: Playback, steps: Iterator[None]) -> None:
    try:
        next(steps, None)
    except ERRORS as error:
        playback.record.error = error


def rollback_problems(site: Site) -> str:
    command = [f"{BIN_DIR}/mesos-preflight", "--rollback-to=1.11", str(site.agent.process.pid)]
    check = subprocess.run(
        command, capture_output=True, text=True, timeout=PATIENCE, env=plain_environment()
    )
    # A finding goes on in indented lines.
    return "\n".join(re.findall(r"^PROBLEM .*(?:\n .*)*", check.stdout, re.MULTILINE))


def play_together(plays: list[Play], directory: pathlib.Path) -> list[Record]:
    (sample, target), cases = plays[0], [play.history.case for play in plays]
    before, after = builds(sample.case, target)
    flags = {"disabled_guards": sample.disabled_guard} if sample.disabled_guard else {}

    with open_site(target, before, cases, **flags) as site, ThreadPoolExecutor(len(plays)) as pool:
        for image in directory.glob("images/*"):
            (site.directory / image.name).symlink_to(image)

        playbacks = [Playback(play.history, site, directory) for play in plays]
        steps = [playback.steps() for playback in playbacks]
        list(pool.map(advance, playbacks, steps))

        if sample.journey == "rollback":
            problems = rollback_problems(site)
            for playback, case in zip(playbacks, cases, strict=True):
                playback.record.was_warned = f"{case.name}-" in problems
        if sample.journey != "stays":
            site.replace_agent(after)

        list(pool.map(advance, playbacks, steps))
        site.end_all_containers()
        return [playback.record for playback in playbacks]


def play_group(plays: list[Play], directory: pathlib.Path) -> list[Record]:
    try:
        return play_together(plays, directory)
    except ERRORS as error:
        return [Record(error=error) for _ in plays]


def play(histories: list[History], target: str, directory: pathlib.Path) -> dict[Play, Record]:
    require_apache()
    material.make(directory, histories)

    alike = collections.defaultdict(list)
    for one in dict.fromkeys(one for history in histories for one in plays_of(history, target)):
        history = one.history
        alike[one.target, history.isolators, history.journey, history.disabled_guard].append(one)

    # One agent at a time: Apache's inspects all containers when it starts, and exits if another
    # agent removes one meanwhile.
    records: dict[Play, Record] = {}
    for group in divide(alike.values()):
        if left := dockerd.names():
            dockerd.docker("rm", "--force", "--volumes", *left)
        records.update(zip(group, play_group(group, directory), strict=True))
    return records
