"""Fixtures of the suites about election: a server, a place in it, and masters that entered there."""
import re

import pytest

from .zookeeper import AGENTS, MASTERS, SESSION, ZooKeeper, closing, missing


@pytest.fixture(scope="module")
def zookeeper():
    reason = missing()
    if reason:
        pytest.skip(reason)
    server = ZooKeeper().start()
    yield server
    server.remove()


@pytest.fixture
def server(daemons):
    """A server of the test's own, which is not started yet."""
    if missing():
        pytest.skip(missing())
    return daemons(ZooKeeper())


@pytest.fixture
def path(request):
    """A place of election that no other test uses."""
    return "/" + re.sub(r"\W", "_", request.node.name)


@pytest.fixture
def kazoo(zookeeper):
    with closing(zookeeper.client()) as client:
        yield client


@pytest.fixture
def enter(target, daemons):
    """enter(url, flag=value, ...): a master of the target that takes part in the election there."""
    def start(url, wait=True, **flags):
        return daemons(MASTERS[target](url, flags)).start(wait)
    return start


@pytest.fixture
def agent(target, daemons):
    """agent(url): an agent of the target that looks for its master there."""
    def start(url):
        flags = dict(registration_backoff_factor="50ms", zk_session_timeout=SESSION)
        return daemons(AGENTS[target](url, flags)).start(wait=False)
    return start


@pytest.fixture
def elect(zookeeper, path, enter):
    """elect(n): n masters that entered one after the other; the first leads."""
    def start(count=1, url=None, **flags):
        masters = []
        for _ in range(count):
            master = enter(url or zookeeper.url(path), **flags)
            if not masters:
                master.wait_leads()
            else:
                master.until(master.points_to, 20, "knows who leads")
            master.until(lambda: "has entered the contest for leadership" in master.log(), 20, "is a candidate")
            masters.append(master)
        return masters
    return start


def master_info(port, **more):
    """What a master writes into its node."""
    return dict(dict(address=dict(hostname="localhost", ip="127.0.0.1", port=port), capabilities=[{"type": "AGENT_UPDATE"}],
                     hostname="localhost", id=f"made-up-{port}", ip=16777343, pid=f"master@127.0.0.1:{port}", port=port,
                     version="1.11.0"), **more)


def put(client, path, name, data):
    """A candidate that somebody else made: sequential, ephemeral."""
    return client.create(f"{path}/{name}", data, ephemeral=True, sequence=True, makepath=True).rpartition("/")[2]
