"""Fixtures of all suites: the target, masters, simulated agents, recorded facts, and loud skips."""
import functools
import os
import pathlib
import signal
import sys
import time

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))

from harness import cluster as clusters, deaths, golden as golden_facts, guest, http, identity, module_agent, shared_root  # noqa: E402
from harness import long, pki, secured, secured_cases  # noqa: E402
from harness.own_cluster import OwnCluster  # noqa: E402
from harness.sim_agent import SimAgent  # noqa: E402
from harness.v1_scheduler import V1Scheduler  # noqa: E402
from kit import masters, prefix, restrictions, task_stderr  # noqa: E402
from report import shares  # noqa: E402

# A cluster that somebody else runs cannot give a test these fixtures.
NOT_FOR_GUESTS = {"agents": "registers simulated agents, which other frameworks would be offered",
                  "populated": "registers simulated agents, which other frameworks would be offered",
                  "own_master": "starts masters of its own", "daemons": "starts daemons of its own"}
# Seconds for a case with its fixtures. Long runs, soak runs and the qemu guest have no deadline.
DEADLINE = 0 if any(map(os.environ.get, ["COMPAT_LONG", "COMPAT_CHAOS_RESTARTS", "COMPAT_CROWD_SECONDS", "COMPAT_LOAD_SECONDS", "COMPAT_FULL_SIZE", "COMPAT_DISPOSABLE_MACHINE"])) else 900
STARTED_AT = pytest.StashKey[float]()
DAEMONS = pytest.StashKey[list]()


def pytest_addoption(parser):
    parser.addoption("--target", required=True, help="upstream, ours, or the address of a running cluster's leading master")
    parser.addoption("--record", action="store_true", help="write the recorded facts anew (target upstream)")


def pytest_configure(config):
    if problem := prefix.problem():
        raise pytest.UsageError(problem)

    if not is_guest(config):
        shared_root.enter()
    config.addinivalue_line("markers", "upstream_only(reason): the oracle alone can play this part")
    config.addinivalue_line("markers", "ours_only(reason): ours alone can play this part")
    config.addinivalue_line("markers", "needs(binary, ...): binaries of ours that the test starts, whatever the target")
    config.addinivalue_line("markers", "guest(credentials=True, read_only=False): can run on a cluster that somebody else runs, among its frameworks, and leaves "
                                       "nothing there; credentials: it can present some, and speak TLS; read_only: all it sends passes harness.http")
    config.addinivalue_line("markers", "not_guest(reason): an exception among tests marked so")
    config.addinivalue_line("markers", "open_cluster(reason): cannot run in the secured mode")

    if secured.ENABLED:
        enter_secured_mode(config)


def enter_secured_mode(config):
    """Gives the harness's own clients a certificate and passwords."""
    if is_guest(config) or config.getoption("--record"):
        raise pytest.UsageError("The secured mode cannot test a running cluster, or --record")

    http.TLS = pki.context(secured.tls_variables())
    http.CREDENTIALS = secured.login(secured.OPERATOR)
    http.FRAMEWORK_CREDENTIALS = identity.FRAMEWORK_CREDENTIALS = secured.login(secured.FRAMEWORK)


def pytest_collection_modifyitems(config, items):
    for item in items:
        for mark, runs, reason in (("soak", long.IS_SOAK, long.NOT_SOAK), ("long", long.IS_LONG, long.NOT_LONG)):
            if item.get_closest_marker(mark) and not runs:
                item.add_marker(pytest.mark.skipif(True, reason=reason), append=False)

    if secured.ENABLED:
        others = {item for item in items if not secured_cases.uses_shared_cluster(item)}
        config.hook.pytest_deselected(items=list(others))
        items[:] = [item for item in items if item not in others]


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop(session):
    with pytest.MonkeyPatch.context() as patch:
        if is_guest(session.config):
            patch.setattr(http.Connection, "receive", restrictions.skipping_refusals(http.Connection.receive))
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol():
    """Turns a hang into a failure with a traceback. The timer repeats, because the teardown may hang too."""
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"the case did not end within {DEADLINE} s"))
    signal.setitimer(signal.ITIMER_REAL, DEADLINE, DEADLINE / 3)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def is_guest(config):
    return config.getoption("--target") not in guest.OWN


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session):
    """`run` cleans up, unless it was killed."""
    if is_guest(session.config) and os.environ.get("COMPAT_RUN") != str(os.getppid()) and (left := masters.tear_down()):
        print(left, file=sys.stderr)


def why_not_as_guest(item):
    marker = item.get_closest_marker("guest")
    if not marker:
        return "needs masters and agents of its own"
    if identity.READ_ONLY and not marker.kwargs.get("read_only"):
        return "--read-only"
    if (identity.CREDENTIALS or identity.FRAMEWORK_CREDENTIALS or http.TLS or "COMPAT_DRIVERS_AUTHENTICATE" in os.environ) and not marker.kwargs.get("credentials", True):
        return "its schedulers present no credentials and have no TLS"
    exception = item.get_closest_marker("not_guest")
    if exception or hasattr(item.module, "MASTER_FLAGS") and "master" in item.fixturenames:
        return exception.args[0] if exception else "needs a master with other flags"
    return next((reason for fixture, reason in NOT_FOR_GUESTS.items() if fixture in item.fixturenames), None)


def pytest_runtest_setup(item):
    item.stash[STARTED_AT] = time.time()
    target = item.config.getoption("--target")
    if is_guest(item.config) and (reason := why_not_as_guest(item)):
        pytest.skip(reason)
    for marker, alone in (("upstream_only", "upstream"), ("ours_only", "ours")):
        found = item.get_closest_marker(marker)
        if found and (target != alone or "COMPAT_FORK" in os.environ):
            pytest.skip(f"{marker}: {found.args[0]}")
    if item.path.stem in prefix.SUITES_NOT_REACHED:
        clusters.refuse_prefix()
    if found := item.get_closest_marker("open_cluster"):
        secured.needs_open_cluster(found.args[0])
    for found in item.iter_markers("needs"):
        for binary in found.args:
            if not (clusters.BIN_DIR / binary).exists():
                if is_guest(item.config) or "COMPAT_FORK" in os.environ:
                    pytest.skip(f"needs {binary}, which is not part of this target")
                pytest.skip(f"{binary} is not in {clusters.BIN_DIR}: build it first")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown():
    try:
        yield
    finally:
        deaths.tell()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    report.died = bool(call.excinfo) and call.excinfo.errisinstance(deaths.Died)
    if report.failed and is_guest(item.config) and (trouble := masters.trouble(item.config.getoption("--target"))):
        report.outcome, report.longrepr = "skipped", (str(item.path), 0, f"{masters.STOPPED}{trouble}, during {item.name}")
        item.session.shouldstop = trouble
    if report.failed and STARTED_AT in item.stash and (is_guest(item.config) or "COMPAT_FORK" in os.environ):
        report.task_stderr = [text for address in masters_of(item) for text in task_stderr.of_failed_tasks(address, item.stash[STARTED_AT])]
    return report


def masters_of(item: pytest.Function) -> set[str]:
    """The addresses of the masters on which the case may have run real tasks."""
    if is_guest(item.config):
        return {item.config.getoption("--target")} if "cluster" in item.fixturenames else set()
    fixtures = list((item.funcargs or {}).values())
    candidates = [*fixtures, *(getattr(fixture, "master", None) for fixture in fixtures), *item.stash.get(DAEMONS, [])]
    return {daemon.address for daemon in candidates if isinstance(daemon, (clusters.OurMaster, clusters.OracleMaster)) and daemon.alive()}


@pytest.fixture(scope="module", autouse=True)
def the_machine_alone(request):
    """For suites that start docker or change networks; where several processes share the suites, they see to it."""
    if request.path.stem not in shares.ALONE or request.config.pluginmanager.hasplugin("report.shares"):
        yield
        return
    machine = shares.Machine()
    machine.lock(wait=True)
    yield
    machine.unlock()


@pytest.fixture(scope="session")
def target(request):
    return request.config.getoption("--target")


@pytest.fixture(scope="module")
def golden(request, target):
    facts = golden_facts.Golden(request.module.__name__.rpartition(".")[2].removeprefix("test_"), target,
                                request.config.getoption("--record"))
    yield facts
    facts.save()


def keep_log_on_failure(request, daemon, failures_before):
    daemon.stop()
    daemon.reap()
    if request.session.testsfailed > failures_before or os.environ.get("COMPAT_KEEP"):
        daemon.unmount()
        deaths.note_panics(daemon.name, daemon.directory)
        print(f"\nkept: {daemon.directory}", file=sys.__stdout__)
    else:
        daemon.remove()


@pytest.fixture(scope="module")
def master(request, target):
    """A master with the flags of the module's MASTER_FLAGS, shared by the module's tests; or the cluster's leader."""
    if is_guest(request.config):
        yield guest.Master(target)
        return
    before = request.session.testsfailed
    daemon = clusters.start_master(target, **getattr(request.module, "MASTER_FLAGS", {}))
    yield daemon
    keep_log_on_failure(request, daemon, before)


@pytest.fixture(autouse=True)
def the_master_survives(request):
    """A test that brings the shared master down fails, and the next one gets a new master at the same address."""
    if "master" not in request.fixturenames or is_guest(request.config):
        yield
        return
    daemon = request.getfixturevalue("master")
    yield
    if not daemon.alive():
        last = daemon.log()[-1500:]
        daemon.process.wait()
        daemon.start()
        raise (deaths.Died if daemon.kind == "ours" else AssertionError)(f"the master died of this test:\n{last}")


def pytest_generate_tests(metafunc):
    kinds = clusters.Cluster.kinds(metafunc.config.getoption("--target"))
    if getattr(metafunc.module, "ANY_MASTER", False):  # whose master it is makes no difference
        kinds = [kind for kind in kinds if kind != "mixed"]
    for name in {"cluster", "own_cluster"} & set(metafunc.fixturenames):
        metafunc.parametrize(name, kinds, indirect=True,
                             scope="module" if name == "cluster" else None)


@pytest.fixture(scope="module")
def cluster(request):
    """A master and an agent with real executors; its kind is the parameter, "guest" where somebody else runs them."""
    if request.param == "guest":
        found = guest.Cluster(request.config.getoption("--target")).start(guest.ANY if identity.READ_ONLY else guest.LEAST)
        if not found:
            pytest.skip(f"no agent of the cluster has {guest.LEAST} free")
        yield found
        return
    missing = clusters.Cluster.missing(request.param)
    if missing:
        pytest.skip(f"missing: {', '.join(missing)}")
    their_limit = getattr(request.module, "THEIR_LIMIT", None)
    if their_limit and clusters.Cluster.KINDS[request.param][2] == clusters.THEIR_HELPERS:
        pytest.skip(their_limit)
    before = request.session.testsfailed
    made = clusters.Cluster(request.param, getattr(request.module, "DELEGATE", "master"), **getattr(request.module, "AGENT_FLAGS", {}))
    try:
        yield made.start()
    finally:
        for daemon in made.daemons():
            keep_log_on_failure(request, daemon, before)


@pytest.fixture
def v1(cluster):
    """v1 schedulers of the cluster's master, torn down when the test ends."""
    yield from schedulers_of(cluster.master, cluster.agent_id)


@pytest.fixture
def node_with(daemons):
    """node_with(libraries, environment, **agent_flags) starts a master and an agent with modules, which end with the test."""
    yield from module_agent.nodes(daemons)


@pytest.fixture
def own_master(request, target):
    """Starts masters that end with the test: own_master(flag=value, ...)."""
    started, before = [], request.session.testsfailed

    def start(**flags):
        started.append(clusters.start_master(target, **flags))
        request.node.stash.setdefault(DAEMONS, []).append(started[-1])
        return started[-1]
    yield start
    for daemon in started:
        keep_log_on_failure(request, daemon, before)


@pytest.fixture
def daemons(request):
    """Takes daemons that the test starts itself; they end with it."""
    started, before = [], request.session.testsfailed

    def take(daemon):
        started.append(daemon)
        request.node.stash.setdefault(DAEMONS, []).append(daemon)
        return daemon
    yield take
    for daemon in reversed(started):
        keep_log_on_failure(request, daemon, before)


@pytest.fixture
def start_cluster(daemons):
    """start_cluster(kind, master_flags, **agent_flags) returns an OwnCluster that ends with the test."""
    return functools.partial(OwnCluster, daemons)


@pytest.fixture
def agents(master):
    """Simulated agents of the module's master: agents(cpus=..., ...), registered; they leave it when the test ends."""
    started = []

    def start(register=True, of=None, **options):
        agent = SimAgent((of or master).address, **options)
        started.append(agent)
        return agent.register() if register else agent
    yield start
    for agent in started:
        if agent.slave_id:
            try:
                from harness.messages import internal
                agent.send("UnregisterSlaveMessage", internal("UnregisterSlaveMessage", slave_id={"value": agent.slave_id}))
                gone_from(agent)
            except (OSError, AssertionError):
                pass
        agent.close()


def gone_from(agent):
    """Waits until the master no longer lists the agent, so that the next test starts without it."""
    from harness.waiting import eventually
    address = agent.master.partition("@")[2]
    eventually(lambda: agent.slave_id not in [s["id"] for s in http.get_json(address, "/master/slaves")["slaves"]], 5, "agent gone")


@pytest.fixture
def schedulers(master):
    """v1 schedulers of the module's master, torn down when the test ends."""
    yield from schedulers_of(master)


@pytest.fixture
def here(cluster):
    """For tests whose tasks need programs or files of this machine."""
    if cluster.kind == "guest" and http.TLS:
        pytest.skip("the executors of the tests have no TLS")
    if not cluster.here:
        pytest.skip("the agents of the cluster are on other machines, without the programs and files of the tests")


@pytest.fixture
def own_executors(cluster, here):
    """For tests that run the executors in programs/."""
    if cluster.kind == "guest" and (reason := restrictions.why_no_test_executors(cluster.agent_address)):
        pytest.skip(reason)


@pytest.fixture
def our_executors(cluster):
    """For tests of deliberate differences in the built-in executors."""
    if cluster.has_their_helpers:
        pytest.skip("the executors of Apache Mesos behave differently")


def schedulers_of(master, agent_id=None):
    started = []

    def make(of=None, **framework):
        started.append(V1Scheduler((of or master).address, agent_id=agent_id, **framework))
        return started[-1]
    yield make
    for scheduler in started:
        if scheduler.framework_id and not scheduler.ended:
            try:
                scheduler.call("TEARDOWN", expect=None)
            except OSError:
                pass
        scheduler.close()
