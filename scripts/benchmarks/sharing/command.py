"""Runs each scene on each master, and reports. Scenes mostly wait, so many run side by side, each with its own process and master."""

import asyncio
import dataclasses
import multiprocessing
import os
import pathlib
import statistics
from typing import Any

from harness.cluster import OracleMaster, OurMaster
from harness.ports import free_port

from ..masters import AGENTS
from . import chart
from .cluster import Cluster
from .scenes import SCENES, Result

SIDE_BY_SIDE = 24
MASTERS = {"upstream": "Apache Mesos 1.11.0", "standard": "Standard policy", "adaptive": "Adaptive policy"}


def selected(variable: str, choices: list[str]) -> list[str]:
    names = os.environ.get(variable, ",".join(choices)).split(",")
    assert set(names) <= set(choices), f"{variable} takes a list of {','.join(choices)}"
    return names


def sharing() -> int:
    assert AGENTS >= 10, "the scenes need at least 10 agents"
    scenes, masters = selected("BENCH_SCENES", list(SCENES)), selected("BENCH_MASTERS", list(MASTERS))
    runs = [(scene, master, number, free_port(keep=True)) for master in masters for scene in scenes for number in range(SCENES[scene].runs)]
    print(f"{len(runs)} runs of one or two minutes on {AGENTS} agents, up to {SIDE_BY_SIDE} at a time", flush=True)
    with multiprocessing.get_context("fork").Pool(min(SIDE_BY_SIDE, len(runs)), maxtasksperchild=1) as pool:
        results: dict[tuple[str, str], list[Result]] = {}
        for (scene, master, _, _), result in zip(runs, pool.starmap(run, runs, chunksize=1), strict=True):
            results.setdefault((scene, master), []).append(result)
    rows = {}
    for scene in scenes:
        print(f"\n{scene}: {SCENES[scene].goal}")
        for master in masters:
            for result in results[scene, master]:
                print(f"  {MASTERS[master]:21}{'met' if result.met else 'missed':8}{result.text}")
        if label := SCENES[scene].chart_label:
            rows[label] = [statistics.mean(result.fraction for result in results[scene, master]) for master in masters]
    if path := os.environ.get("BENCH_CHART"):
        pathlib.Path(path).write_text(chart.svg("Sharing a cluster; longer bars are better", [MASTERS[master] for master in masters], rows))
    return int(any(not result.met for scene in scenes for result in results.get((scene, "adaptive"), [])))


def run(scene: str, kind: str, number: int, port: int) -> Result:
    flags = {"registry": "in_memory"} | ({"offer_policy": kind} if kind == "adaptive" else {})
    master = (OracleMaster if kind == "upstream" else OurMaster)(flags=flags, port=port)
    try:
        return asyncio.run(measure(scene, Cluster(master.start(), f"{os.environ.get('BENCH_SEED', '1')}.{number}")))
    except AssertionError as failure:
        raise AssertionError(f"{scene} ({MASTERS[kind]}): {failure}") from failure
    finally:
        master.remove()


async def measure(scene: str, cluster: Cluster) -> Result:
    # A scheduler that fails in a callback would otherwise look starved.
    errors: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
    await cluster.grow_to(AGENTS)
    result = await SCENES[scene].run(cluster)
    assert not errors, errors[0]
    assert not cluster.fleet.harm, f"the agents got {dict(cluster.fleet.harm)}"
    return dataclasses.replace(result, text=f"{result.text:56} rescinds dropped {cluster.dropped} of {len(cluster.launches)} launches")
