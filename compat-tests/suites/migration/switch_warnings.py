"""The plan and `mesos-preflight` name the data, privileges and protection that a switch changes."""

import contextlib
import json
import re
import subprocess

import pytest

from harness import cluster as clusters
from harness import http, messages, privileges
from harness.batch import Batch
from harness.cluster import BIN_DIR, plain_environment
from harness.guarded import mapped, with_volumes
from harness.linux_agent import linux_agent
from harness.own_cluster import OwnCluster
from harness.persistent_volumes import volume
from harness.preflight import preflight
from harness.sim_agent import SimAgent
from harness.takeover import EARLIER, node  # noqa: F401
from harness.waiting import eventually
from suites.migration.support.migrate import Migrate, of_machines, of_tasks
from suites.migration.support.volume_launches import SLEEP, places, running, start

pytestmark = [
    pytest.mark.ours_only("the checks are ours"),
    pytest.mark.needs("mesos", "mesos-migrate", "mesos-preflight", *clusters.Cluster.HELPERS),
]
PRIVATE_TMP = with_volumes(mapped("private", "/var/tmp"))
IN_DOCKER = {"type": "DOCKER", "docker": {"image": "db"}}
APPC = {"type": "MESOS", "mesos": {"image": {"type": "APPC", "appc": {"name": "a"}}}}
NO_AGENT = ["--master=127.0.0.1:1", "--ip=127.0.0.1", "--port=0", f"--launcher_dir={BIN_DIR}"]


def plan_of(tmp_path, master, **options):
    return Migrate(tmp_path, master).report("plan", **options)


@pytest.fixture
def simulated(daemons):
    """A genuine master, and a framework whose tasks run at once."""
    flags = {"registry": "in_memory", "allocation_interval": "50ms"}
    master = daemons(clusters.OracleMaster(flags=flags)).start()
    reserved = [messages.scalar("disk", 100, role="dev")]
    agent = SimAgent(master.address, reserved=reserved, task_reply="TASK_RUNNING")
    with contextlib.closing(agent.register()):
        yield master.address, Batch(master.address, "apps", user="web")


def test_the_plan_names_volumes_over_images_and_those_of_an_executor_in_docker(simulated, tmp_path):
    master, batch = simulated
    start(batch, "covers", [volume("a", "/var/lib/db")], container=IN_DOCKER)
    start(batch, "plain", [volume("b")], container=IN_DOCKER)
    executor = {"command": {"value": "run"}, "container": IN_DOCKER, "resources": [volume("c")]}
    start(batch, "custom", executor=executor)
    running(batch, "covers", "plain", "custom")

    plan = plan_of(tmp_path, master)
    expected = {"volume_over_image": ["covers"], "volume_skipped": ["covers", "custom"]}
    assert of_tasks(plan) == expected
    expected = {"a": "its container or one of its anonymous volumes", "c": "its sandbox"}
    assert places(one["message"] for one in plan["findings"]) == expected


def test_a_custom_executors_container_causes_only_warnings(simulated, tmp_path):
    master, batch = simulated
    start(batch, "custom", executor={"command": {"value": "run"}, "container": APPC})
    start(batch, "pod", executor={"container": PRIVATE_TMP})
    running(batch, "custom")

    # The simulated agent starts no group. Its executor runs no program that could need sudo.
    eventually(lambda: len(http.get_json(master, "/tasks")["tasks"]) == 2, 60, "the pod is listed")
    expected = {"appc_image": ["custom"], "image_setuid": ["custom"], "staging": ["pod"]}
    assert of_tasks(plan_of(tmp_path, master)) == expected


def test_ended_tasks_and_executors_cause_only_warnings_and_a_job_is_listed_once(daemons, tmp_path):
    site = OwnCluster(daemons, agent_class=clusters.OracleAgent)
    batch = Batch(site.master.address, "nightly", checkpoint=False)
    for run in ("first", "second"):
        batch.launch([run], "true", container=APPC, name="report")
        batch.wait([run])
    start(batch, "custom", executor={"command": {"value": "true"}, "container": APPC})
    batch.wait(["custom"])
    eventually(lambda: not site.agent.state()["frameworks"], 60, "the executors have ended")

    (finding,) = [
        one
        for one in plan_of(tmp_path, site.master.address)["findings"]
        if one["cause"] == "appc_image"
    ]
    assert sorted((task["name"], task["has_ended"]) for task in finding["tasks"]) == [
        ("custom", True),
        ("report", True),
    ]


@privileges.needs(privileges.MOUNTS)
@pytest.mark.parametrize("build", ["upstream", "ours"])
def test_both_name_the_guard_that_the_default_container_triggers(tmp_path, build):
    with linux_agent(target=build, default_container_info=json.dumps(PRIVATE_TMP)) as site:
        names = {user: site.launch(SLEEP, user=user) for user in ("nobody", "root")}
        running(site.batch, *names.values())
        assert of_tasks(plan_of(tmp_path, site.agent.master)) == {
            "volume_setuid": [names["nobody"]]
        }

        (runtime_dir,) = {
            path.parents[2] for path in site.agent.directory.rglob("containers/*/config")
        }

        def notes(*flags):
            places = [f"--work_dir={tmp_path}", f"--runtime_dir={runtime_dir}"]
            found = preflight("agent", *NO_AGENT, *places, *flags, status=0)["warning"]
            return [text for text in found if "at the next launch" in text]

        def files():
            return {path: path.lstat().st_ctime_ns for path in runtime_dir.rglob("*")}

        before = files()
        (note,) = notes()
        assert f"of task '{names['nobody']}': Setuid" in note and "'volume_setuid'" in note
        assert notes("--disabled_guards=volume_setuid") == []
        assert files() == before


def routes(texts):
    """Whether the proxy is named, and the routes that the firewall leaves open."""
    proxy = [text for text in texts if "MESOS_AGENT_PROXY=false" in text]
    assert len(proxy) < 2 and all(
        "/agent-proxy" in text and "/task-command" in text for text in proxy
    )
    rules = "".join(text for text in texts if "--firewall_rules leaves" in text)
    return bool(proxy), sorted(re.findall(r"/master(/[\w-]+)", rules))


def served(master):
    processes = http.get_json(master.address, "/help?format=json")["processes"]
    return {
        one["name"]
        for process in processes
        if process["id"] == "master"
        for one in process["endpoints"]
    }


def test_both_name_the_routes_that_apaches_master_lacks(daemons, tmp_path):
    rules = json.dumps({"disabled_endpoints": {"paths": ["/master/teardown", "/doctor"]}})
    flags = {"registry": "in_memory", "firewall_rules": rules}
    theirs = daemons(clusters.OracleMaster(flags=flags)).start()
    ours = daemons(clusters.OurMaster(flags=flags)).start()
    expected = (True, sorted(served(ours) - served(theirs) - {"/doctor"}))
    assert "/kill-task" in expected[1]

    # Apache's master has no --agent_proxy, so its successor has the default.
    closed = (False, sorted(set(expected[1]) - {"/agent-proxy", "/task-command"}))
    for master, named in ((theirs, closed), (ours, expected)):
        assert routes(of_machines(plan_of(tmp_path, master.address), "warning")) == named
    assert routes(preflight(ours.process.pid, status=0)["warning"]) == expected
    assert routes(preflight("--rollback-to=1.11", ours.process.pid, status=0)["warning"]) == (
        False,
        [],
    )


def test_a_closed_proxy_gets_no_warning(daemons, tmp_path):
    master = daemons(clusters.OurMaster(environment={"MESOS_AGENT_PROXY": "false"})).start()
    assert of_machines(plan_of(tmp_path, master.address), "warning") == {}

    def names_proxy(*options):
        return "/agent-proxy" in str(preflight(*options, master.process.pid, status=0)["warning"])

    assert not names_proxy() and not names_proxy("--rollback-to=1.11")
    assert not names_proxy("--rollback-to=0.10")


@pytest.mark.parametrize("given", [{"agent_proxy": "true"}, {}], ids=["open", "default"])
def test_a_restart_that_turns_the_proxy_off_gets_a_warning(daemons, monkeypatch, given):
    monkeypatch.setattr(clusters.OurMaster, "usual_variables", {})
    master = daemons(clusters.OurMaster(given)).start()
    flags = ["master", "--ip=127.0.0.1", f"--port={master.port}", "--registry=in_memory"]

    def is_named(**variables):
        found = preflight(*flags, status=0, **variables)
        return "would turn --agent_proxy off" in str(found["warning"])

    assert is_named() == bool(given)
    assert not is_named(MESOS_AGENT_PROXY="true") and not is_named(MESOS_AGENT_PROXY="false")


def test_a_rollback_to_a_release_with_an_open_proxy_by_default_gets_a_warning():
    def is_named(release, **variables):
        flags = ["master", "--ip=127.0.0.1", "--port=0", "--registry=in_memory"]
        found = preflight(f"--rollback-to={release}", *flags, status=0, **variables)
        return "to keep them closed" in str(found["warning"])

    assert is_named("0.10") and not is_named("1.11")
    assert not is_named("0.10", MESOS_AGENT_PROXY="false")


def test_a_new_master_needs_a_quorum_and_a_quorum_of_1_gets_a_warning(tmp_path):
    flags = ["master", "--ip=127.0.0.1", "--port=0", f"--work_dir={tmp_path}"]
    # A valid URL would make each check wait for a server.
    flags.append("--zk=zk://")
    assert "/etc/mesos-master/quorum" in str(preflight(*flags, status=1)["PROBLEM"])
    for quorum in (1, 2):
        found = preflight(*flags, f"--quorum={quorum}", status=1)
        assert ("can lead alone" in str(found["warning"])) == (quorum == 1)


@pytest.mark.parametrize("daemon", ["agent", "master"])
def test_a_guard_that_the_earlier_release_lacks_stops_a_rollback(tmp_path, daemon):
    master = ["--ip=127.0.0.1", "--port=0", "--registry=in_memory"]
    agent = [*NO_AGENT, f"--work_dir={tmp_path}/work", f"--runtime_dir={tmp_path}/run"]
    flags = [daemon, *(master if daemon == "master" else agent)]
    names = "check_user,lasting_volumes"

    for given, variables in (
        ([f"--disabled_guards={names}"], {}),
        ([], {"MESOS_DISABLED_GUARDS": names}),
    ):
        found = preflight("--rollback-to=0.10", *flags, *given, status=1, **variables)
        (problem,) = found["PROBLEM"]
        assert "0.10 rejects the guard 'lasting_volumes'" in problem

    preflight("--rollback-to=0.10", *flags, "--disabled_guards=file_capabilities", status=0)
    preflight(*flags, f"--disabled_guards={names}", status=0)
    # Apache Mesos ignores the variable.
    preflight("--rollback-to=1.11", *flags, status=0, MESOS_DISABLED_GUARDS=names)


@privileges.needs(privileges.MOUNTS)
@pytest.mark.parametrize(("files", "warnings"), [(5, 0), (95, 2)])
def test_preflight_warns_if_only_inodes_would_start_a_collection(tmp_path, files, warnings):
    images = {"image_disk_headroom": 0.1, "image_disk_watch_interval": {"nanoseconds": 10**11}}
    flags = [
        f"--work_dir={tmp_path}",
        f"--docker_store_dir={tmp_path}",
        f"--image_gc_config={json.dumps(images)}",
    ]
    fill = f"mount -t tmpfs -o size=10m,nr_inodes=100 none $0; cd $0; mkdir slaves $(seq {files})"
    command = ["unshare", "--mount", "sh", "-ec", f'{fill}; exec "$@"', tmp_path]
    command += [BIN_DIR / "mesos-preflight", "-ojson", "agent", *NO_AGENT, *flags]

    found = json.loads(subprocess.check_output(command, env=plain_environment()))["warnings"]
    assert sum("of its inodes" in text for text in found) == warnings, found


@pytest.mark.open_cluster("preflight reads the agent's flags without a password")
@pytest.mark.parametrize("first", EARLIER)
def test_preflight_names_a_password_that_the_running_agent_shows(node, first):  # noqa: F811
    variables = json.dumps({"DB_PASSWORD": "hunter2"})
    flags = {"launcher": "posix", "isolation": "posix/cpu,posix/mem"}
    site = node(first, **flags, executor_environment_variables=variables)
    assert "hunter2" in http.get(site.agent.address, "/flags").text

    found = site.foreseen()
    assert "shows a password of --executor_environment_variables" in str(found["warning"])
    assert "hunter2" not in str(found)

    site.replace("ours")
    assert "shows a password" not in str(site.foreseen())


@pytest.mark.open_cluster("it sets the agent's passwords itself")
@pytest.mark.parametrize("name", ["DB_PASSWORD", "DB_HOST"])
def test_preflight_names_a_password_behind_a_login(node, name, tmp_path):  # noqa: F811
    variables, users = tmp_path / "variables", tmp_path / "users"
    variables.write_text(json.dumps({name: "hunter2"}))
    users.write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "other"}]}))
    site = node(
        "ours",
        launcher="posix",
        isolation="posix/cpu,posix/mem",
        executor_environment_variables=f"file://{variables}",
        authenticate_http_readonly="true",
        http_credentials=users,
    )
    assert http.get(site.agent.address, "/flags").status == 401

    found = str(site.foreseen())
    assert ("--executor_environment_variables has a password" in found) == (name == "DB_PASSWORD")
    assert "hunter2" not in found
