"""The cluster at a glance in a browser: the map, the search box, the colors of states, and services in a crash loop."""
# ruff: noqa: F811

import contextlib
import time

import pytest

from harness import browser, http
from harness.browser import chromium, window  # noqa: F401
from harness.load.fleet import Fleet
from harness.long import long
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import choose, expect, populate, rows

pytestmark = pytest.mark.ours_only("the pages are ours")
# Service: the CPUs and memory of a replica, and the agents that have one.
SHOP = {
    "web": (1, 1024, [1, 2, 3, 4, 5, 7, 8]),
    "api": (2, 2048, [1, 2, 4, 6, 7]),
    "postgres": (4, 8192, [3, 6]),
    "search": (2, 4096, [2, 5, 8]),
    "cache": (1.5, 4096, [1, 4, 5]),
    "reports": (3, 2048, [1, 7]),
}
BLOCKS = """const tile = [...document.querySelectorAll('.tile')].find(tile => tile.firstChild.text === arguments[0])
            return Object.fromEntries([...tile?.querySelectorAll('.block') ?? []].map(block => [block.dataset.label, block.style.width]))"""
RESULTS = "return [...document.querySelectorAll('.results li > a')].map(link => `${link.closest('section').id} ${link.text}`)"


@pytest.fixture
def shop(own_master, agents, schedulers):
    """The address of a master with the services of SHOP. `search-5` is unhealthy, and all tasks of `checkout` have failed."""
    master = own_master(cluster="example")
    scheduler = dev(schedulers, of=master, name="shop").subscribe()
    for number in range(1, 9):
        agent = agents(of=master, register=False, slave_id=f"S{number}", hostname=f"node{number}.localhost", cpus=8, mem=16384)
        listed = [(name, cpus, mem, "TASK_RUNNING") for name, (cpus, mem, places) in SHOP.items() if number in places]
        listed += [("checkout", 0.1, 32, "TASK_FAILED")] * (number > 5)
        tasks = []
        for name, cpus, mem, state in listed:
            task_id = f"{name}-{number}"
            details = {"message": "no database"} if state == "TASK_FAILED" else {"healthy": task_id != "search-5"}
            status = agent.status_message(scheduler.framework_id, task_id, state, **details)[1].update.status
            tasks.append(agent.task(scheduler.framework_id, task_id, state, cpus=cpus, mem=mem, role="dev", statuses=[status]) | {"name": name})
        agent.reregister(tasks=tasks, frameworks=[scheduler.framework])
    return master.address


def count(window, selector):
    return window.run("return document.querySelectorAll(arguments[0]).length", selector)


@pytest.mark.parametrize("width", [1280, 375])
def test_the_front_page_starts_with_a_crash_loop_and_maps_tasks_by_size_and_service(shop, window, width):
    window.resize(width, 800)
    window.open(f"http://{shop}/")
    expect(lambda: rows(window, "trouble", [0, 4]), [("checkout", "3 failed"), ("search", "2 running, 1 unhealthy")])
    expect(lambda: window.run(BLOCKS, "node3.localhost"), {"web": "12.5%", "postgres": "50%"})
    window.see("Masters that may still fail", 60)
    window.picture(f"front-{width}")
    window.click("Map")
    window.see("8 of 8 agents")
    window.picture(f"map-{width}")
    assert window.run("return document.documentElement.scrollWidth <= innerWidth")
    assert window.run("return new Set([...document.querySelectorAll('.block')].map(block => getComputedStyle(block).background)).size") == len(SHOP)
    choose(window, "size", "mem")
    expect(lambda: window.run(BLOCKS, "node3.localhost"), {"web": "6.25%", "postgres": "50%"})
    window.press("postgres \N{MULTIPLICATION SIGN} 2")
    expect(lambda: count(window, ".block:not(.service-other)"), 2)
    window.type("search", into="map")
    window.see("3 of 8 agents")
    window.run("document.querySelector('.block.trouble').click()")
    window.see("Id\nsearch-5")


def test_one_box_finds_every_kind_of_object(shop, window):
    window.open(f"http://{shop}/#/roles")
    window.see("Set weight")
    for typed, found in {
        "postgres": ["services postgres", "tasks postgres-3", "tasks postgres-6"],
        "NODE7": ["agents node7.localhost"],
        "shop": ["frameworks shop"],
        "dev": ["roles dev"],
        "-6 database": ["tasks checkout-6"],
        "<b>": [],
    }.items():
        window.type(typed, into="search")
        expect(lambda: sorted(window.run(RESULTS)), found)
        window.picture(f"search-{len(found)}")
    window.type("web-4" + browser.ENTER, into="search")
    window.see("Id\nweb-4")
    window.run("history.go(-2)")
    window.see("Set weight")


def test_each_state_has_a_plain_color_and_a_symbol_of_its_own(master, window):
    window.open(f"http://{master.address}/#/roles")
    looks = window.run("""return import('./app/bars.js').then(({ STATES, stateBar }) => {
        document.body.append(stateBar(new Map(STATES.map(state => [state, 1])), text => text))
        return [...document.querySelectorAll('.bar .fill')].map(fill =>
            [getComputedStyle(fill).backgroundImage, getComputedStyle(fill).backgroundColor, getComputedStyle(fill, '::before').content])})""")
    window.picture("states")
    patterns, colors, symbols = map(set, zip(*looks, strict=True))
    assert patterns == {"none"}
    assert len(colors) == len(symbols) == len(looks) == 11


def test_failures_that_are_old_or_followed_by_a_success_are_no_trouble(own_master, agents, schedulers, window):
    master = own_master()
    scheduler = dev(schedulers, of=master).subscribe()
    # Name, state and age in seconds.
    history = [("old", "TASK_FAILED", 7200), ("job", "TASK_FAILED", 200), ("fixed", "TASK_FAILED", 200), ("down", "TASK_FAILED", 200)] * 3
    history += [("job", "TASK_FINISHED", 90), ("fixed", "TASK_RUNNING", 100)]
    tasks = [(scheduler, f"t{number}", name, state, {"timestamp": time.time() - age}) for number, (name, state, age) in enumerate(history)]
    populate(agents(of=master, register=False, slave_id="S1"), tasks)
    eventually(lambda: http.get_json(master.address, "/tasks")["tasks"], 60)
    window.open(f"http://{master.address}/")
    expect(lambda: rows(window, "trouble", [0, 4]), [("down", "3 failed")])

    # The live task comes first, although the job finished later.
    folded = [("failed, and 2 earlier failures",)] * 4
    expect(lambda: rows(window, "tasks", [2]), [("running",), ("finished",), *folded])
    choose(window, "state", "failed")
    expect(lambda: rows(window, "tasks", [2]), [("failed",)] * 12)


@pytest.mark.parametrize("size", [210, pytest.param(5000, marks=long)])
def test_a_large_map_has_one_cell_for_each_agent(own_master, window, size):
    master = own_master()
    with contextlib.closing(Fleet(master.address)) as fleet:
        fleet.join("many", size, ["shop", "batch"])
        window.open(f"http://{master.address}/")
        window.click(f"Show all {size} agents", 120)
        expect(lambda: count(window, ".cell[style]"), size)
        assert count(window, "main *") < size + 100
        window.picture(f"map-of-{size}")
        window.type(window.run("return document.querySelector('.cell:last-child').title.split(':')[0]"), into="map")
        expect(lambda: count(window, ".block"), 2)
