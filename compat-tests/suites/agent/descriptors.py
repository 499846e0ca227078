"""Agents with fewer file descriptors than they need, and what their tasks get of the limit."""
import os
import re
import resource
import socket

import pytest
from harness import cluster as clusters
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler, capabilities


def limited(kind, soft, hard=None):
    """That kind of daemon, started with these limits of open files."""
    class Limited(kind):
        def spawn(self, command, environment, **popen):
            return super().spawn(["prlimit", f"--nofile={soft}:{hard or ''}", *command], environment, **popen)
    return Limited


def limits(process):
    with open(f"/proc/{process.pid}/limits") as file:
        return tuple(int(n) for n in re.search(r"Max open files +(\d+) +(\d+)", file.read()).groups())


@pytest.fixture
def framework():
    started = []

    def start(master, name):
        started.append(V1Scheduler(master.address, name=name, roles=["dev"], capabilities=capabilities("MULTI_ROLE")).subscribe())
        return started[-1]
    yield start
    for scheduler in started:
        scheduler.close()


def launch(scheduler, offers, name, command):
    """The rest of the offers comes again at once."""
    scheduler.launch(offers, [command_task(name, offers[0], command)], filters={"refuse_seconds": 0.0})


def test_a_task_gets_the_limit_that_its_agent_was_started_with(target, daemons, framework):
    if target == "upstream":
        kind = limited(clusters.OracleMaster, 1000)
        master = agent = daemons(kind(agents=1, flags={"registry": "in_memory"})).start()
        master.until(lambda: clusters.agent_active(master.address), 20, "its agent is registered")
    else:
        master = daemons(limited(clusters.OurMaster, 1000)()).start()
        agent = daemons(limited(clusters.OurAgent, 1000)(master.address)).start()
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        most = min(hard, 1 << 20) if hard != resource.RLIM_INFINITY else 1 << 20
        assert [limits(daemon.process)[0] for daemon in (master, agent)] == [most, most]
    scheduler = framework(master, "limits")
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("t", offers[0], "ulimit -Sn >soft; ulimit -Hn >hard")])
    scheduler.update_to("t", "TASK_FINISHED")
    told = {name: next(agent.directory.rglob(f"runs/*/{name}")).read_text().strip() for name in ("soft", "hard")}
    assert told == {"soft": "1000", "hard": str(limits(agent.process)[1])}


def test_an_agent_without_descriptors_lives_and_works_again_once_there_are_some(target, daemons, framework):
    if target == "upstream":
        pytest.skip("an agent of 1.11.0 ends")
    master = daemons(clusters.OurMaster()).start()
    agent = daemons(limited(clusters.OurAgent, 200, 200)(master.address)).start()
    scheduler = framework(master, "few")
    offers = scheduler.offers()
    since = len(scheduler.events)
    launch(scheduler, offers, "before", "sleep 1000")
    scheduler.update_to("before", "TASK_RUNNING")
    offers = scheduler.offers(since)
    idle = [socket.create_connection(("127.0.0.1", agent.port)) for _ in range(300)]
    agent.until(lambda: "Too many open files" in agent.log(), 20, "has no descriptor left")
    since = len(scheduler.events)
    launch(scheduler, offers, "during", "true")
    agent.until(lambda: "'during'" in agent.log(), 20, "is told to launch a task")
    for connection in idle:
        connection.close()
    # It may have found one after all.
    ended = scheduler.update_to("during", ["TASK_LOST", "TASK_FAILED", "TASK_FINISHED"])
    assert ended["state"] == "TASK_FINISHED" or "Too many open files" in ended["message"], ended
    agent.until(lambda: agent.state() and len(os.listdir(f"/proc/{agent.process.pid}/fd")) < 100, 20, "has closed the connections")
    launch(scheduler, scheduler.offers(since), "after", "true")
    scheduler.update_to("after", "TASK_FINISHED")
    agent.check_alive()
