"""A job's output and end, and downloads, from a real agent."""

import contextlib
import os
import pathlib

from harness.cli import Mesos
from harness.own_cluster import OwnCluster

from .. import sides
from .cost import measure

MEGABYTES = int(os.environ.get("BENCH_OUTPUT_MB", "500"))
SHORT_JOBS = 20


def output(side: str, directory: pathlib.Path) -> None:
    rows = directory / "rows"
    with rows.open("w") as file:
        file.writelines(f"{number:099}\n" for number in range(MEGABYTES * 10_000))

    commands = {
        f"Run a job that prints {MEGABYTES} MB": f"run --name job --mem 1024 -- cat {rows}",
        "Download its output": "task logs job",
        "Its last 1,000,000 lines": "task logs job -n 1000000",
    }
    with contextlib.ExitStack() as cleanup:
        kind = sides.UPSTREAM if side == sides.UPSTREAM else sides.OURS
        cluster = OwnCluster(lambda one: cleanup.callback(one.remove), kind)
        mesos = Mesos(directory, cluster.master.address)

        print(f"  {'':36}{'seconds':>9}{'peak MB':>9}{'agent CPU':>12}")
        for title, words in commands.items():
            cost = measure(mesos, words, cluster.agent)
            print(f"  {title:36}{cost.seconds:9.3f}{cost.peak_megabytes:9.0f}{cost.daemon_cpu:12.3f}")

        jobs = [measure(mesos, "run -- true", cluster.agent).seconds for _ in range(SHORT_JOBS)]
        print(f"  {f'The slowest of {SHORT_JOBS} empty jobs':36}{max(jobs):9.3f}")
