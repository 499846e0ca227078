"""What Prometheus's service discovery costs the master, compared with `/state-summary`.

A request may cost as much CPU time as one for `/state-summary`, plus the time that
`/state-summary` takes for as many bytes as the answer has.
"""

import statistics
from typing import NamedTuple

from harness import http
from harness.cluster import Daemon

from .. import sides
from ..large.generator import Generator, Size, catalog, generator
from ..large.small_tasks import register
from ..masters import cpu, running
from ..working_day.workload import Json

ROUTE = "/prometheus-targets"
REQUESTS = 9
#: How many of the services ask to be scraped.
SHARES = {"no service": 0.0, "a tenth of the services": 0.1, "all services": 1.0}


class Cost(NamedTuple):
    milliseconds: float
    megabytes: float


def request(master: Daemon, path: str) -> Cost:
    before = cpu(master)
    response = http.request(master.address, "GET", path, timeout=300)
    assert response.status == 200, response
    return Cost((cpu(master) - before) * 1e3, len(response.body) / 1e6)


def usual_cost(load: Generator, master: Daemon, path: str) -> Cost:
    """Tasks start and end between the requests, so that no answer can be used again."""
    costs = []
    for _ in range(REQUESTS):
        load.command("launch", tasks=10, in_flight=10)
        assert load.finish_launches(master)["agents"]["finished"] > 0
        costs.append(request(master, path))
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def services(share: float) -> list[Json]:
    def asking(task: Json) -> Json:
        label = {"key": "mesos.metrics", "value": "true"}
        return task | {"labels": {"labels": [*task["labels"]["labels"], label]}}

    plain = catalog()["services"]
    count = round(share * len(plain))
    return [*map(asking, plain[:count]), *plain[count:]]


def discovery(side: str, size: Size) -> list[str]:
    """Prints a table, and returns the limits that were missed."""
    print(f"\nDiscovery; {sides.name(side)}'s master; {size}")
    titles = "targets", "MB", "first ms", "CPU ms", "limit ms", "summary ms", "summary MB"
    print(f"  {'Scraped':26}{''.join(f'{title:>12}' for title in titles)}")

    misses = []
    for title, share in SHARES.items():
        with (
            generator(size, services=services(share)) as load,
            running(sides.master_class(side)()) as master,
        ):
            register(load, master)
            load.subscribe(master)
            load.wait_for_offers(master)
            first = request(master, ROUTE)
            targets = len(http.get_json(master.address, ROUTE))
            assert share < 1 or targets == size.tasks, f"{targets} targets are listed"
            own, summary = (usual_cost(load, master, path) for path in (ROUTE, "/state-summary"))

        limit = summary.milliseconds * (1 + own.megabytes / summary.megabytes)
        figures = own.megabytes, first.milliseconds, own.milliseconds, limit, *summary
        print(f"  {title:26}{targets:12,}{''.join(f'{one:12.1f}' for one in figures)}", flush=True)
        if side == sides.judged() and own.milliseconds > limit:
            misses.append(f"the discovery of {title} costs more than /state-summary and its size")
    return misses
