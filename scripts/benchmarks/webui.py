"""How long the pages of the web UI take to load in a large cluster."""

import pathlib
import statistics
import time

from harness import browser, http
from harness.cluster import Daemon, OurMaster

from .large.small_tasks import register, small_tasks
from .limits import MAX_PAGE_TO_STATE
from .masters import AGENTS, ROUNDS, TASKS, cpu, running
from .sides import verdict

# Name: the address with the fields of a task, and the element that shows that the data has arrived.
PAGES = {
    "cluster": ("", "#table-tasks tbody tr"),
    "map": ("map", ".cell, .tile"),
    "search": ("search?q={id}", ".results li"),
    "services": ("services", "#table-services tbody tr"),
    "services, filtered": ("services?state=running&agent={slave_id}", "#table-services tbody tr"),
    "usage": ("usage", "#table-usage tbody tr"),
    "agents": ("agents", "#table-agents tbody tr:not(:has(.quiet))"),
    "agent": ("agents/{slave_id}", "#table-tasks tbody tr"),
    "framework": ("frameworks/{framework_id}", "#table-tasks tbody tr"),
    "task": ("frameworks/{framework_id}/tasks/{id}", "#history tbody tr"),
}
# Milliseconds from the start of the navigation to the frame after the one that has the element.
SHOWN = """return new Promise((resolve) => {
  const look = () => requestAnimationFrame(document.querySelector(arguments[0]) ? () => resolve(performance.now()) : look)
  look()
})"""
FETCH_STATE = """const started = performance.now()
return fetch('/state').then((response) => response.json()).then(() => performance.now() - started)
"""


def family_cpu(pid: int) -> float:
    """CPU seconds of a process and its living descendants."""
    try:
        lists = pathlib.Path(f"/proc/{pid}/task").glob("*/children")
        children = [int(child) for file in lists for child in file.read_text().split()]
        return time.clock_gettime(~pid << 3 | 2) + sum(map(family_cpu, children))
    except OSError:
        return 0.0


def load(master: Daemon, name: str) -> tuple[float, float, float]:
    """Seconds, and the CPU seconds of Chromium and the master. The browser is new, so that no other tab has the state."""
    address, element = PAGES[name]
    (task,) = http.get_json(master.address, "/tasks?limit=1")["tasks"]
    with browser.Browser() as window:
        window.call("POST", window.session + "/timeouts", script=55_000)
        window.open(f"http://{master.address}/version")
        before = family_cpu(window.process.pid), cpu(master)
        window.open(f"http://{master.address}/#/{address.format(**task)}")
        seconds = window.run(SHOWN, element) / 1000
        used = family_cpu(window.process.pid) - before[0], cpu(master) - before[1]
        window.picture(f"large-{name.replace(', ', '-')}")
        return seconds, *used


def fetch_state(master: Daemon) -> float:
    """Seconds in which a new browser fetches and parses the state, without the web UI."""
    with browser.Browser() as window:
        window.open(f"http://{master.address}/version")
        return float(window.run(FETCH_STATE)) / 1000


def webui() -> int:
    assert browser.DRIVER, "no chromedriver (Debian package chromium-driver)"
    slowest, fetches = 0.0, []
    print(f"\nThe web UI in a new Chromium, {AGENTS:,} agents with {TASKS} tasks: seconds (CPU seconds of Chromium + master)")
    with small_tasks(AGENTS) as fleet, running(OurMaster()) as master:
        register(fleet, master)
        for name in PAGES:
            rounds = [load(master, name) for _ in range(ROUNDS)]
            slowest = max(slowest, statistics.median(seconds for seconds, _, _ in rounds))
            fetches.append(fetch_state(master))
            print(f"  {name:20}" + "".join("{:8.2f} ({:.2f} + {:.2f})".format(*one) for one in rounds), flush=True)

    multiple = slowest / statistics.median(fetches)
    print(f"The slowest page's median is {slowest:.2f} s, {multiple:.2f} times a fetch of /state.")

    miss = f"a page takes more than {MAX_PAGE_TO_STATE} times as long as a fetch of /state"
    return verdict([miss] if multiple > MAX_PAGE_TO_STATE else [])
