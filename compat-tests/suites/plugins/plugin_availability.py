"""A healthy plug-in loses no call: in a burst, in an overlapping upgrade, and with a server that closes connections or limits requests."""
import concurrent.futures

import pytest

from harness import http
from harness.cluster import OurMaster
from harness.long import long
from harness.module_agent import container_of, with_variables
from harness.plugins import Plugin, is_running, modules
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos has no plug-in programs")
OVERLAP = {"plugin_overlap": "true"}
#: Takes the seconds in `X-Work`, and refuses everybody with the program's version as the body.
AUTHENTICATOR = '''
    def Authenticate(request, context):
        time.sleep(float(request.headers.get("x-work", 0)))
        if "x-error" in request.headers:
            context.abort(grpc.StatusCode.NOT_FOUND, "x" * 20000)
        while "x-hold" in request.headers and not (DIRECTORY / "go").exists():
            time.sleep(0.02)
        return dict(forbidden=dict(body=VERSION))
'''
ISOLATOR = '''
    def Prepare(request, context):
        return dict(launch_info=dict(environment=dict(variables=[dict(name="BY", value=VERSION)])))

    def Recover(request, context):
        pass
'''


def program(body=AUTHENTICATOR, version="one", **settings):
    return "".join(f"\n    {name} = {value!r}" for name, value in dict(settings, VERSION=version).items()) + body


class Caller:
    """A master that calls the plug-in once for each request to the scheduler API. Its metrics need no authentication."""

    def __init__(self, daemons, plugin):
        flags = dict(modules=modules(plugin), http_framework_authenticators=plugin.name, authenticate_http_frameworks="true")
        self.plugin, self.master = plugin, daemons(OurMaster(flags)).start()
        plugin.wait_ready(self.master)

    def ask(self, **headers):
        """The version that answered, or the HTTP status."""
        headers = {f"X-{name}": str(value) for name, value in headers.items()}
        response = http.request(self.master.address, "POST", "/api/v1/scheduler", headers, "{}", timeout=300)
        return response.text if response.status == 403 else response.status

    def burst(self, count, **headers):
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            return list(pool.map(lambda _: self.ask(**headers), range(count)))

    def metric(self, name):
        return self.plugin.metric(self.master, name)


@pytest.fixture
def site_with(daemons, tmp_path):
    def start(parameters=None, deadline="60secs", **settings):
        return Caller(daemons, Plugin(tmp_path, "org_example", ["HTTP_AUTHENTICATOR"], program(**settings), parameters, deadline))
    return start


@pytest.mark.parametrize("options", [{}, pytest.param({"grpc.max_concurrent_streams": 2}, marks=long)], ids=["silent", "announced"])
def test_time_behind_other_calls_does_not_count_against_the_deadline(site_with, options):
    site = site_with(deadline="5secs", WORKERS=2, OPTIONS=options)
    assert site.burst(60, work=0.2) == ["one"] * 60
    assert site.metric("starts") == 1


@long
def test_time_in_the_queue_has_its_own_bound(site_with):
    site = site_with({"plugin_queue_timeout": "1secs"}, deadline="3secs", WORKERS=1)
    assert set(site.burst(60, work=0.3)) == {"one", 503}
    assert site.metric("errors/timeout") > 0


def test_an_overlapping_upgrade_loses_no_call_and_a_bad_program_changes_nothing(site_with):
    site = site_with(OVERLAP)
    plugin, [old] = site.plugin, site.plugin.pids()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(site.ask, hold=1)
        plugin.wait_called("Authenticate")
        for source, cause in [("os._exit(3)", "ended (exit status: 3)"),
                              ("def Initialize(request, context): return dict(contract_version=1)", "does not declare the kind HTTP_AUTHENTICATOR")]:
            plugin.replace(source)
            site.master.wait_logged(f"Keeping the old process of plug-in program '{plugin.path}': the new one {cause}")
            assert (site.ask(), site.metric("up"), site.metric("starts")) == ("one", 1, 1)

        plugin.behave("Initialize", "hang")
        plugin.replace(program(version="two"))
        eventually(lambda: plugin.records("starts")[-1]["version"] == plugin.version, 60, "the new program is starting")
        assert site.ask() == "one"
        plugin.behave("Initialize", "work")
        plugin.wait_ready(site.master)
        assert site.ask() == "two" and is_running(old)
        (plugin.directory / "go").touch()
        assert held.result() == "one"
    eventually(lambda: not is_running(old), 60, "the old process has ended")


@long
def test_a_program_that_crashes_during_an_overlapping_upgrade_is_restarted(site_with):
    site = site_with(OVERLAP)
    site.plugin.behave("Initialize", "hang")
    site.plugin.replace(program(version="two"))
    site.plugin.wait_called("Initialize", 2)
    site.plugin.behave("Authenticate", "crash")
    assert site.ask() == 503
    for method in ("Initialize", "Authenticate"):
        site.plugin.behave(method, "work")
    eventually(lambda: site.ask() == "two", 60, "the new program serves")
    eventually(lambda: sum(map(is_running, site.plugin.pids())) == 1, 60, "one process is left")


def test_a_server_that_limits_the_age_of_connections_is_not_restarted(site_with):
    site = site_with(OPTIONS={"grpc.max_connection_age_ms": 300})
    for _ in range(20):
        assert site.burst(5, work=0.1) == ["one"] * 5
    assert (len(site.plugin.calls("Authenticate")), len(site.plugin.pids())) == (100, 1)

    assert site.ask(error=1) == 503
    assert (site.metric("errors/rejected"), site.metric("errors/down")) == (1, 0), "a long text does not make an error an outage"


@long
def test_an_isolator_takes_over_only_when_it_knows_every_container(node_with, tmp_path):
    plugin = Plugin(tmp_path, "org_example", ["ISOLATOR"], program(ISOLATOR), OVERLAP)
    node = node_with([plugin.library()], isolation=f"posix/cpu,{plugin.name}")
    plugin.wait_called("Recover")
    plugin.behave("Recover", "reject")
    plugin.replace(program(ISOLATOR, "bad"))
    node.logs("the new one failed to take over")
    node.run("before", 'test "$BY" = one', "TASK_FINISHED")

    plugin.behave("Prepare", "hang")
    node.launch("during")
    plugin.wait_called("Prepare", 2)
    plugin.replace(program(ISOLATOR, "two"))
    eventually(lambda: plugin.records("starts")[-1]["version"] == plugin.version, 60, "the new program is starting")
    plugin.behave("Recover", "work")
    plugin.behave("Prepare", "work")
    running = node.reaches("during", "TASK_RUNNING")
    plugin.wait_ready(node.agent)
    assert container_of(running) in [one["container_id"] for one in plugin.calls("Recover")[-1]["containers"]]
    node.run("after", 'test "$BY" = two', "TASK_FINISHED")
    assert plugin.metric(node.agent, "up") == 1


def test_recover_shrinks_only_for_a_server_that_refuses_its_size(node_with, tmp_path):
    plugin = Plugin(tmp_path, "org_example", ["ISOLATOR"], program(ISOLATOR))
    node = node_with([plugin.library()], isolation=f"posix/cpu,{plugin.name}")
    running = node.run("t", with_variables("exec sleep 1000", BULK="x" * 40000))

    def recovered_by(**settings):
        count = len(plugin.calls("Recover"))
        plugin.replace(program(ISOLATOR, **settings), node.agent)
        request = plugin.wait_called("Recover", count + 1)[-1]
        [told] = request["containers"]
        assert (told["container_id"], told["config"]["task_info"]["name"]) == (container_of(running), "t")
        return request.get("detail"), "BULK" in repr(told)

    assert recovered_by() == (None, True)
    assert recovered_by(OPTIONS={"grpc.max_receive_message_length": 70000}) == ("REDUCED", False)
    node.run("after", "true", "TASK_FINISHED")
