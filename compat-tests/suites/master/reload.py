"""SIGHUP: daemons read their files again, say what has changed, and keep what they had where the new is wrong."""

import base64
import json
import signal
import ssl
import subprocess
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from harness import cluster as clusters
from harness import http
from harness.operator import Operator
from harness.pid_scheduler import PidScheduler
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos ends at SIGHUP")

Start = Callable[..., Any]


def save(path: Path, content: object) -> str:
    path.write_text(json.dumps(content), encoding="utf-8-sig")
    return f"file://{path}"


def hang_up(daemon: Any) -> str:
    """What the daemon logs about it."""
    before = daemon.log().count("Finished reloading")
    daemon.signal(signal.SIGHUP)
    daemon.until(lambda: daemon.log().count("Finished reloading") > before, 20, "has reloaded")
    return str(daemon.log().rpartition("Received SIGHUP")[2])


def status(daemon: Any, path: str, credential: str = "") -> int:
    return int(http.get(daemon.address, path, {"Authorization": f"Basic {base64.b64encode(credential.encode()).decode()}"}).status)


def credentials(**secrets: str) -> object:
    return {"credentials": [{"principal": name, "secret": secret} for name, secret in secrets.items()]}


@pytest.fixture(params=["master", "agent"])
def either(request: pytest.FixtureRequest, daemons: Start) -> Start:
    def start(**flags: str) -> Any:
        if request.param == "master":
            return daemons(clusters.OurMaster({name.replace("http_credentials", "credentials"): value for name, value in flags.items()})).start()
        return daemons(clusters.OurAgent(daemons(clusters.OurMaster()).start().address, flags)).start()

    return start


def test_new_credentials_count_and_wrong_ones_do_not(either: Start, tmp_path: Path) -> None:
    file = tmp_path / "credentials"
    daemon = either(http_credentials=save(file, credentials(a="hunter1", b="hunter2")), authenticate_http_readonly="true")
    assert "0 reloaded, 1 unchanged" in hang_up(daemon)
    save(file, credentials(b="hunter3", c="hunter4"))
    assert "removed 'a', changed 'b', added 'c'" in hang_up(daemon)
    for wrong in '{"credentials": [{"secret" "hunter5"}]}', "{}", "":
        file.write_text(wrong)
        assert "keeping the old" in hang_up(daemon)
    assert [status(daemon, "/flags", who) for who in ("a:hunter1", "b:hunter2", "b:hunter3", "c:hunter4")] == [401, 401, 200, 200]
    assert "hunter" not in daemon.log()


def test_each_file_counts_by_itself(either: Start, tmp_path: Path) -> None:
    acls, rules = tmp_path / "acls", tmp_path / "rules"
    daemon = either(acls=save(acls, {}).removeprefix("file://"), firewall_rules=save(rules, {}))
    save(acls, {"view_flags": [{"principals": {"type": "ANY"}, "flags": {"type": "NONE"}}]})
    assert "added 'view_flags'" in hang_up(daemon)
    save(acls, {"view_flag": []})
    save(rules, {"disabled_endpoints": {"paths": ["/files/debug"]}})
    assert "1 reloaded, 0 unchanged, 0 not reloadable, 1 failed" in hang_up(daemon)
    assert (status(daemon, "/flags"), status(daemon, "/files/debug")) == (403, 403)
    assert "\nmesos_config_last_reload_successful 0" in http.get(daemon.address, "/metrics/prometheus").text
    save(acls, {})
    assert "removed 'view_flags'" in hang_up(daemon)
    assert all("/files/debug" in http.get_json(daemon.address, path)["flags"]["firewall_rules"] for path in ("/flags", "/state"))
    assert "/files/debug" in str(http.post_json(daemon.address, "/api/v1", {"type": "GET_FLAGS"}).json())


def test_what_needs_a_restart_is_named(either: Start, tmp_path: Path) -> None:
    daemon = either(acls="{}", modules=save(tmp_path / "modules", {}))
    save(tmp_path / "modules", {"libraries": []})
    said = hang_up(daemon)
    assert "--acls needs a restart: it was given inline" in said
    assert f"--modules from '{tmp_path}/modules' needs a restart" in said


def test_new_lists_hold_for_frameworks_and_end_the_streams_of_operators(own_master: Start, tmp_path: Path) -> None:
    master = own_master(acls=save(tmp_path / "acls", {}))
    operator = Operator(master)
    save(tmp_path / "acls", {"permissive": False})
    hang_up(master)
    with operator.connection:
        eventually(lambda: operator.stream.next() is None)
    call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "root", "name": "late"}}}
    assert "Not authorized" in http.post_json(master.address, "/api/v1/scheduler", call).text


def test_an_agent_refuses_a_task_that_its_reloaded_acls_forbid(daemons: Start, tmp_path: Path) -> None:
    master = daemons(clusters.OurMaster()).start()
    agent = daemons(clusters.OurAgent(master.address, {"acls": save(tmp_path / "acls", {})})).start()
    save(tmp_path / "acls", {"run_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}]})
    hang_up(agent)
    with closing(V1Scheduler(master.address).subscribe()) as scheduler:
        offer = scheduler.offers()[0]
        scheduler.launch([offer], [command_task("t", offer, "true")])
        assert scheduler.update("t")["reason"] == "REASON_TASK_UNAUTHORIZED"


def test_an_agent_and_its_master_agree_on_a_new_secret(daemons: Start, tmp_path: Path) -> None:
    master = daemons(clusters.OurMaster({"credentials": save(tmp_path / "all", credentials(a="1")), "authenticate_agents": "true"})).start()
    flags = {"credential": save(tmp_path / "one", {"principal": "a", "secret": "1"}), "authentication_backoff_factor": "10ms"}
    save(tmp_path / "all", credentials(b="2"))
    hang_up(master)
    master.signal(signal.SIGSTOP)
    try:
        flags |= {"authentication_timeout_min": "1secs", "authentication_timeout_max": "2secs"}
        agent = daemons(clusters.OurAgent(master.address, flags)).start(wait=False)
        agent.until(lambda: status(agent, "/state") == 200, 20, "has recovered")
        save(tmp_path / "one", {"principal": "b", "secret": "2"})
        assert "new credential of 'b'" in hang_up(agent)
        agent.until(lambda: "timed out" in agent.log().rpartition("Finished reloading")[2], 20, "gives up its attempt")
    finally:
        master.signal(signal.SIGCONT)
    assert agent.wait_registered()


@pytest.mark.parametrize("limit", [{}, {"qps": 1000, "capacity": 1}], ids=["none", "wider"])
def test_messages_that_wait_come_through_under_a_new_rate_limit(own_master: Start, tmp_path: Path, limit: dict[str, int]) -> None:
    def shown(text: str) -> bool:
        return text in http.get(master.address, "/metrics/prometheus").text

    master = own_master(rate_limits=save(tmp_path / "limits", {}))
    for qps, said in (0.001, "added 'p'"), (-1, "keeping the old: Invalid qps"):
        save(tmp_path / "limits", {"limits": [{"principal": "p", "qps": qps}]})
        assert said in hang_up(master)
    with closing(PidScheduler(master.address, principal="p").subscribe()) as scheduler:
        for _ in range(4):
            scheduler.call("SUPPRESS")
        eventually(lambda: shown('received{principal="p"} 4') and shown('processed{principal="p"} 1'))
        save(tmp_path / "limits", {"limits": [{"principal": "p", **limit}]})
        hang_up(master)
        eventually(lambda: shown('processed{principal="p"} 4'))


def test_a_renewed_certificate_is_presented_once_its_key_is_there(daemons: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def issue(key: str) -> str:
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {key} -out cert -subj /CN=localhost"
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
        return (tmp_path / "cert").read_text()

    first = issue("key")
    monkeypatch.setattr(http, "TLS", ssl.create_default_context(cadata=first))
    variables = {"ENABLED": 1, "CERT_FILE": tmp_path / "cert", "KEY_FILE": tmp_path / "key"}
    master = daemons(clusters.OurMaster(environment={f"LIBPROCESS_SSL_{name}": str(value) for name, value in variables.items()})).start()
    second = issue("next")
    assert "keeping the old" in hang_up(master)
    with http.Connection(master.address) as older:
        (tmp_path / "next").rename(tmp_path / "key")
        assert "the new certificate expires" in hang_up(master)
        assert ssl.get_server_certificate(("127.0.0.1", master.port)) == second
        older.send("GET", "/health")
        assert older.receive().status == 200
