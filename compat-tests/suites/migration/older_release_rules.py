"""What this build does for clusters that come from Apache Mesos 1.4 to 1.10, or go back. `older_releases` has the genuine programs."""

import contextlib
import http.server as server
import json
import shutil
import subprocess
import threading

import pytest
from harness import cluster as clusters
from harness import http
from harness.batch import Batch
from harness.cluster import BIN_DIR
from harness.ports import free_port
from harness.preflight import preflight
from harness.sim_agent import SimAgent
from harness.v1_tasks import group, task
from harness.waiting import eventually
from suites.migration.support.migrating_cluster import eggs, environment

pytestmark = [pytest.mark.ours_only("Apache Mesos 1.11.0 has none of this"), pytest.mark.needs("mesos-agent", "mesos-master", "mesos-preflight")]


def call(master, kind, **fields):
    response = http.post_json(master.address, "/api/v1", {"type": kind, kind.lower(): fields})
    assert response.status in (200, 202), response


def test_json_names_serve_the_same_as_the_current_ones(daemons):
    master = daemons(clusters.OurMaster({"legacy_json_endpoints": "true"})).start()
    agent = daemons(clusters.OurAgent(master.address, {"legacy_json_endpoints": "true"})).start()
    agent.until(lambda: "Registered with master" in agent.log(), 30, "knows its ID")
    files = ["/files/browse.json?path=/none", "/files/read.json", "/files/download.json", "/files/debug.json"]
    for daemon, paths in [(master, ["/state.json", "/master/state.json", "/master/tasks.json?limit=1", "/roles.json"]),
                          (agent, ["/state.json", "/slave(1)/state.json", "/monitor/statistics.json"])]:
        for path in paths + files:
            old, new = (http.get(daemon.address, name) for name in (path, path.replace(".json", "")))
            assert (old.status, old.body) == (new.status, new.body) and (old.status == 200 or path in files), path
        assert http.get(daemon.address, "/flags.json").status == 404


def test_json_names_have_the_access_rules_of_the_current_ones(daemons, tmp_path):
    (tmp_path / "credentials").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "s"}]}))
    acls = {"get_endpoints": [{"principals": {"type": "ANY"}, "paths": {"type": "NONE"}}]}
    firewall = {"disabled_endpoints": {"paths": ["/master/tasks", "/master/roles.json"]}}
    master = daemons(clusters.OurMaster({"legacy_json_endpoints": "true", "authenticate_http_readonly": "true", "acls": json.dumps(acls),
                                         "credentials": tmp_path / "credentials", "firewall_rules": json.dumps(firewall)})).start()
    assert http.get(master.address, "/state.json").status == 401
    expected = {"/state.json": 200, "/files/debug.json": 403, "/tasks.json": 403, "/roles.json": 403, "/%6daster/roles.json": 403, "/roles": 200}
    assert {path: http.get(master.address, path, [("Authorization", "Basic b3BzOnM=")]).status for path in expected} == expected


@pytest.mark.needs(*clusters.Cluster.HELPERS)
def test_our_default_executor_runs_a_pod_under_an_agent_of_1_8(daemons):
    if not (eggs("1.8.1") / ".complete").exists():
        pytest.skip("Apache Mesos 1.8.1 is not installed: compat-tests/clients.py says why")
    master = daemons(clusters.OurMaster({"allocation_interval": "50ms"})).start()
    daemons(clusters.OracleAgent(master.address, {"resources": clusters.Cluster.RESOURCES}, environment=environment("1.8.1"))).start()
    batch = Batch(master.address, "pod")

    def operations(offer):
        pod = group(batch.scheduler, offer, task_group={"tasks": [task("inner", offer, command={"value": "true"})]})
        return [{"type": "LAUNCH_GROUP", "launch_group": pod}]

    with contextlib.closing(batch.scheduler):
        batch.accept(operations)
        batch.finish(["inner"])


class OlderAgent:
    """Plays an agent before 1.8, which keeps reservations and volumes in `resources.info` alone and writes no checksums."""

    def __init__(self, daemons):
        master = daemons(clusters.OurMaster()).start()
        self.agent = daemons(clusters.OurAgent(master.address, {"resources": "cpus:1;mem:512;disk(db):500"})).start()
        self.meta, self.contents = self.agent.work_dir / "meta", {"none": b""}
        for name in ("first", "second"):
            volume = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "role": "db",
                      "disk": {"persistence": {"id": name}, "volume": {"container_path": "v", "mode": "RW"}}}
            call(master, "CREATE_VOLUMES", agent_id={"value": self.agent.registered_with_master()}, volumes=[volume])
            eventually(lambda name=name: name.encode() in (self.meta / "resources/resources.info").read_bytes(), 30, "it is stored")
            self.contents[name] = (self.meta / "resources/resources.info").read_bytes()

    def volumes_after(self, file, content):
        """The volumes that our agent has after the older one wrote `file`."""
        self.agent.kill()
        for leftover in (self.meta / "resources").glob("*.target"):
            leftover.unlink()
        (self.meta / "resources" / file).unlink(missing_ok=True)
        (self.meta / "resources" / file).write_bytes(self.contents[content])
        self.agent.start(wait=False)
        self.agent.wait_reregistered()
        return [one["disk"]["persistence"]["id"] for one in self.agent.state()["reserved_resources_full"]["db"] if "disk" in one]


def test_volumes_that_an_older_agent_changed_after_a_rollback_are_as_it_left_them(daemons):
    older = OlderAgent(daemons)
    volumes = older.agent.work_dir / "volumes/roles/db"
    assert older.volumes_after("resources.info", "first") == ["first"]
    assert older.volumes_after("resources.info", "second") == ["first", "second"]
    assert older.volumes_after("resources.target", "first") == ["first"], "an interrupted change is completed"
    (volumes / "first/data").touch()
    assert older.volumes_after("resources.info", "none") == ["first"], "an empty file beside a volume's data is damage"
    shutil.rmtree(volumes / "first")
    assert older.volumes_after("resources.info", "none") == []


@pytest.fixture
def stand_in():
    """stand_in(version): the port of a daemon that serves only /version."""
    servers = []

    def start(version):
        class Handler(server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = json.dumps({"version": version}).encode()
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        servers.append(server.HTTPServer(("127.0.0.1", free_port()), Handler))
        threading.Thread(target=servers[-1].serve_forever, args=(0.05,), daemon=True).start()
        return servers[-1].server_port

    yield start
    for one in servers:
        one.shutdown()
        one.server_close()


def agent_flags(master_port, port, work_dir):
    return ["agent", f"--master=127.0.0.1:{master_port}", "--ip=127.0.0.1", f"--port={port}", f"--work_dir={work_dir}",
            f"--launcher_dir={BIN_DIR}", "--launcher=posix"]


@pytest.mark.parametrize("version, aborts", [("1.4.3", False), ("1.5.0", True), ("1.7.3", True), ("1.10.0", False)])
def test_preflight_demands_that_masters_are_upgraded_first(stand_in, tmp_path, version, aborts):
    (problem,) = preflight(*agent_flags(stand_in(version), free_port(), tmp_path), status=1)["PROBLEM"]
    assert "upgrade all masters first" in problem and ("aborts" in problem) == aborts


@pytest.mark.parametrize("version, releases", [("1.4.3", "5 5 6 7 8 9"), ("1.7.3", "8 9"), ("1.9.0", "")])
def test_preflight_names_what_has_changed_since_the_agent_that_runs(stand_in, tmp_path, version, releases):
    found = preflight(*agent_flags(stand_in("1.11.0"), stand_in(version), tmp_path), status=0, LIBPROCESS_SSL_VERIFY_CERT="true")
    assert [text[len("since Mesos 1.")] for text in found["warning"] if text.startswith("since Mesos")] == releases.split()


@pytest.mark.parametrize("release, unknown", [("1.6", ["--no-docker_ignore_runtime", "--log_format", "linux/nnp", "--cgroups_destroy_timeout"]),
                                              ("1.8.1", ["--no-docker_ignore_runtime", "--log_format", "linux/nnp"]), ("1.11", ["--log_format"])])
def test_preflight_names_the_flags_that_an_older_release_rejects(stand_in, tmp_path, release, unknown):
    flags = ["--no-docker_ignore_runtime", "--log_format=json", "--isolation=posix/cpu,linux/nnp", "--cgroups_destroy_timeout=1mins"]
    found = preflight(f"--rollback-to={release}", *agent_flags(stand_in("1.11.0"), free_port(), tmp_path), *flags, status=1)
    problems = [text for text in found["PROBLEM"] if text.startswith("rollback:")]
    assert len(problems) == len(unknown) and all(name.replace("--no-", "--") in "".join(problems) for name in unknown), problems


def test_preflight_assumes_the_oldest_release_if_the_running_daemon_does_not_tell_its_version(stand_in, tmp_path):
    found = preflight("master", "--ip=127.0.0.1", f"--port={stand_in(None)}", "--registry=in_memory", status=0)["warning"]
    assert any("its version cannot be read" in text for text in found) and any("since Mesos 1.8" in text for text in found), found
    found = preflight("master", "--ip=127.0.0.1", f"--port={free_port()}", "--registry=in_memory", status=0)["warning"]
    assert not any("version" in text or "since Mesos" in text for text in found), found


def test_preflight_names_the_text_format_of_credentials(stand_in, tmp_path):
    (tmp_path / "text").write_text("ops hunter2\n")
    for flags in (["master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}", f"--credentials={tmp_path}/text"],
                  [*agent_flags(stand_in("1.11.0"), free_port(), tmp_path), f"--credential=file://{tmp_path}/text"]):
        refusal, remedy = sorted(preflight(*flags, status=1)["PROBLEM"], key=lambda text: "text format" in text)
        assert "credential" in refusal and "dropped the text format" in remedy and "hunter2" not in refusal + remedy


@pytest.mark.parametrize("new, old", [("VERIFY_SERVER_CERT", "VERIFY_CERT"), ("REQUIRE_CLIENT_CERT", "REQUIRE_CERT")])
def test_preflight_refuses_a_rollback_that_would_end_the_checks_of_certificates(stand_in, tmp_path, new, old):
    flags, setting = agent_flags(stand_in("1.11.0"), free_port(), tmp_path), {f"LIBPROCESS_SSL_{new}": "true"}
    (problem,) = preflight("--rollback-to=1.9", *flags, status=1, **setting)["PROBLEM"]
    assert f"set LIBPROCESS_SSL_{old} instead" in problem
    preflight("--rollback-to=1.10", *flags, status=0, **setting)
    preflight("--rollback-to=1.9", *flags, status=0, **setting, **{f"LIBPROCESS_SSL_{old}": "true"})


def test_a_value_that_apache_mesos_rejects_is_a_problem_only_for_a_rollback(stand_in, tmp_path):
    flags = agent_flags(stand_in("1.11.0"), free_port(), tmp_path)
    preflight(*flags, status=0, MESOS_RECONFIGURATION_POLICY="safe")
    preflight("--rollback-to=1.4", *flags, status=0, MESOS_RECONFIGURATION_POLICY="safe")
    (problem,) = preflight("--rollback-to=1.11", *flags, status=1, MESOS_RECONFIGURATION_POLICY="safe")["PROBLEM"]
    assert "the value 'safe'" in problem


def test_preflight_ignores_the_variables_of_the_other_daemon(tmp_path):
    (tmp_path / "text").write_text("ops hunter2\n")
    of_agents = {"MESOS_CREDENTIAL": str(tmp_path / "text"), "MESOS_RECONFIGURATION_POLICY": "safe"}
    preflight("--rollback-to=1.11", "master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}", status=0, **of_agents)


def test_the_last_release_is_a_target_of_rollbacks():
    preflight("--rollback-to=0.10.0", "master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}", status=0)


@pytest.mark.parametrize("release", ["0.1", "0.9.0"])
def test_a_rollback_to_an_older_release_of_ours_goes_through_0_10(release):
    done = subprocess.run([BIN_DIR / "mesos-preflight", f"--rollback-to={release}", "master"], capture_output=True, text=True)
    assert done.returncode == 2 and "Roll back to 0.10.0 first" in done.stderr and "manual of 0.10.0" in done.stderr


def test_preflight_refuses_a_release_that_it_has_no_rules_for():
    for release in ("1.3", "1.12", "old", ""):
        assert preflight(f"--rollback-to={release}", "master", status=2) == {"ok": [], "warning": [], "PROBLEM": []}


def test_preflight_gives_the_remedy_for_registry_entries_that_older_masters_refuse(daemons):
    master = daemons(clusters.OurMaster({"registry": "replicated_log"})).start()
    agent = SimAgent(master.address)
    try:
        agent.register()
        agent_id = {"value": clusters.agent_active(master.address)["id"]}
        call(master, "UPDATE_QUOTA", quota_configs=[{"role": "web", "limits": {"cpus": {"value": 1}}}])
        call(master, "DEACTIVATE_AGENT", agent_id=agent_id)
        quota, drained, order = preflight("--rollback-to=1.8", master.process.pid, status=1)["PROBLEM"]
        assert "the quota of web" in quota and "`mesos quota remove ROLE`" in quota
        assert agent_id["value"] in drained and "`mesos agent reactivate AGENT`" in drained
        assert "roll back all agents first" in order
        assert {quota, drained} < set(preflight(master.process.pid, status=0)["warning"])
        assert preflight("--rollback-to=1.9", master.process.pid, status=1)["PROBLEM"] == [order.replace("1.8", "1.9")]
        preflight("--rollback-to=1.11", master.process.pid, status=0)
    finally:
        agent.close()


def test_preflight_gives_the_remedy_when_the_last_drained_agent_is_gone(daemons):
    master = daemons(clusters.OurMaster({"registry": "replicated_log"})).start()

    def obstacles():
        return [text for text in preflight(master.process.pid, status=0)["warning"] if "AGENT_DRAINING" in text]

    def deactivate_a_new_agent_and(then):
        with contextlib.closing(SimAgent(master.address)) as agent:
            agent.register()
            agent_id = {"value": clusters.agent_active(master.address)["id"]}
            for kind in ("DEACTIVATE_AGENT", then):
                call(master, kind, agent_id=agent_id)

    deactivate_a_new_agent_and("MARK_AGENT_GONE")
    (obstacle,) = obstacles()
    assert "`mesos agent deactivate AGENT` and then `mesos agent reactivate AGENT`" in obstacle
    deactivate_a_new_agent_and("REACTIVATE_AGENT")
    assert obstacles() == []


def test_a_previous_secret_prevents_a_rollback_to_releases_that_ignore_it(stand_in, tmp_path):
    users = tmp_path / "users"
    entry = {"principal": "ops", "secret": "hunter3", "previous_secret": "hunter2"}
    users.write_text(json.dumps({"credentials": [entry]}))

    master = ["master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}"]
    agent = agent_flags(stand_in("1.11.0"), free_port(), tmp_path)
    agent = [*agent, f"--http_credentials=file://{users}"]
    for flags in [*master, f"--credentials={users}"], agent:
        (problem,) = preflight("--rollback-to=1.11", *flags, status=1)["PROBLEM"]
        assert "ignores the previous_secret of 'ops'" in problem and "hunter" not in problem
        preflight("--rollback-to=0.10", *flags, status=0)


def test_acl_names_that_are_ignored_prevent_no_rollback():
    rule = {"principals": {"type": "ANY"}, "users": {"type": "ANY"}, "comment": "all"}
    acls = json.dumps({"run_tasks": [rule], "set_quotas": [], "get_weights": []})

    flags = ["master", "--registry=in_memory", "--ip=127.0.0.1", f"--port={free_port()}"]
    for release in "0.10", "1.11":
        preflight(f"--rollback-to={release}", *flags, f"--acls={acls}", status=0)
