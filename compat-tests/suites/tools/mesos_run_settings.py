"""Configuration files, further ports, redirects, time limits and commands like a service."""
# ruff: noqa: F811

import json
import os
import shutil
import sys

import pytest

from harness import http, pki
from harness.cluster import Cluster
from harness.own_cluster import OwnCluster
from harness.waiting import eventually
from suites.tools.support.service_files import SECONDS, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)

TEXT = "name = é\nmark = swordfish\n"
#: `TEXT` starts at a multiple of three bytes, so this is a part of it in Base64.
ENCODED = "bmFtZSA9IMOp"
SERVER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(302 if self.path == "/" else 401)
        self.send_header("Location", "/login")
        self.end_headers()
http.server.HTTPServer(("", int(os.environ["PORT1"])), Handler).serve_forever()
"""


def with_file(team, keys=None):
    runner = team.runner("a", {"web": {"config-file": "conf/app.ini:.env"} | (keys or {})})
    (runner.directory / "conf").mkdir()
    (runner.directory / "conf/app.ini").write_text(TEXT)
    return runner, runner.directory / "conf/app.ini"


def test_only_the_text_of_a_file_counts_and_no_log_or_view_has_it(team, target):
    team.start(target, allocation_interval="200ms")
    script = f"cp .env {team.directory}/seen; {team.command[-1]}"
    runner, file = with_file(team, {"command": ["sh", "-c", script]})
    runner.start()
    (task,) = team.settle(1)
    assert (team.directory / "seen").read_text() == TEXT

    for encoding in ("utf-8", "utf-8-sig", "utf-16"):
        file.write_bytes(TEXT.replace("\n", "\r\n").encode(encoding))
        file.chmod(0o700)
        assert runner.actions() == {"web": "none"}
    file.write_text("changed")
    assert runner.actions() == {"web": "update config-file"}

    shown = [team.mesos(f"task logs --stderr {task}"), team.mesos(f"task show {task} -o json")]
    for address in (team.master.address, team.node.agent_address):
        shown.append(json.dumps(http.get_json(address, "/state")))
        shown.append(http.post_json(address, "/api/v1", {"type": "GET_STATE"}).text)
    shown += [team.master.log(), team.node.agent.log(), runner.sees("")]
    assert "data:;base64," in "".join(shown)
    assert not [text for text in shown if ENCODED in text or "swordfish" in text]


@pytest.mark.ours_only("no daemon decides it")
def test_a_service_cannot_ship_a_file_from_elsewhere(team):
    team.start()
    runner, file = with_file(team)
    (runner.directory / "password").write_text("swordfish")
    (runner.directory / ".git").mkdir()
    (runner.directory / ".git/config").write_text("swordfish")
    conf = file.parent
    (conf / "up").symlink_to("../password")
    (conf / "out").symlink_to(team.mesos.settings)
    (conf / "inside").symlink_to("app.ini")
    (conf / "latin").write_bytes(TEXT.encode("latin-1"))
    (conf / "large").write_text("x" * 65537)
    os.mkfifo(conf / "pipe")

    elsewhere = ["password", "conf/../password", "../config.toml", "conf/up", "conf/out"]
    causes = dict.fromkeys([*elsewhere, ".git/config", str(file)], "in a subdirectory")
    causes |= {"conf/latin": "UTF-8", "conf/large": "64 KiB", "conf/pipe": "regular file"}
    for source, cause in (causes | {"conf/missing": "No such file"}).items():
        error = runner.write({"web": {"config-file": f"{source}:a"}}).diff(status=1)
        assert cause in error and "swordfish" not in error, source
    runner.write({"web": {"config-file": "conf/inside:a"}}).diff()


def test_files_of_the_largest_size_and_number_arrive(team, target):
    team.start(target, allocation_interval="200ms")
    # Base64 has only slashes for this text, and JSON may escape those.
    (team.directory / "part").write_text("???" * 682)
    files = [f"--config-file={team.directory}/part:{'x' * 60}{number}" for number in range(32)]
    files.append(f"--env=LARGE={'x' * 100_000}")
    assert team.mesos("run", *files, "--", "sh", "-c", "cat x* | wc -c") == f"{32 * 2046}\n"


def test_a_command_gets_the_variables_and_files_of_its_service_but_no_port(team, target):
    team.start(target, allocation_interval="200ms")
    keys = {"env": "TABLE", "port": True, "health-cmd": "false", "replicas": 3}
    runner, _ = with_file(team, keys)
    toml = runner.directory / "services.toml"
    toml.write_text(toml.read_text().replace('"TABLE"', '{ A = "1", B = "2" }'))

    job = f"run --from {runner.directory} --service web"
    assert team.mesos(f"{job} -e B=3 -- sh -c", "echo $A $B ${PORT-}; cat .env") == f"1 3\n{TEXT}"
    script = f"trap 'sleep 1; touch {team.directory}/saved; exit' TERM; sleep 600 & wait"
    limited = f"{job} --time-limit 2s --grace-period 1m -- sh -c"
    assert "--time-limit" in team.mesos(limited, script, status=124)
    assert (team.directory / "saved").exists()
    waiting = f"{job} --cpus 1000 --start-timeout 1s -- true"
    assert "not launched within its --start-timeout" in team.mesos(waiting, status=125)
    assert "needs a COMMAND" in team.mesos(job, status=1)
    assert "no service 'wbe'" in runner.diff("wbe", status=2)


@pytest.mark.skipif(not shutil.which("openssl"), reason="not installed: openssl")
def test_a_service_with_reserved_stays_in_its_reservation_and_is_checked_over_https(team):
    team.start(allocation_interval="200ms")
    resources = "cpus:1;mem:512;ports:[23500-23549];cpus(edge):1;mem(edge):512"
    resources += ";ports(edge):[23550-23599]"
    OwnCluster(team.daemons, master=team.master, resources=resources)
    certificate = team.directory / "certificate"
    pki.issue(certificate, "other.example", pki.leaf())
    os.chmod(f"{certificate}.key", 0o644)

    serve = f"exec openssl s_server -www -accept $PORT -cert {certificate} -key {certificate}.key"
    web = {"command": ["sh", "-c", serve], "port": True, "role": "edge", "reserved": True}
    web |= {"health-http": "/", "health-https": True, "health-interval": "1s"}
    team.runner("a", {"web": web}).start()

    eventually(lambda: "'healthy': True" in str(team.frameworks()), SECONDS, interval=0.5)
    (address,) = team.mesos.json("service show web")["addresses"]
    assert address["ports"][0] >= 23550


@pytest.mark.parametrize("accepts", [True, False])
@pytest.mark.ours_only("Apache's executors follow every redirect")
def test_a_check_uses_its_port_and_follows_a_redirect_unless_it_accepts_it(team, accepts):
    team.start(allocation_interval="200ms")
    OwnCluster(team.daemons, master=team.master, resources="cpus:1;mem:99;ports:[23400-23499]")
    web = {"command": [sys.executable, "-c", SERVER], "port": True, "extra-port": ["any", 23450]}
    web |= {"health-http": "/", "health-port": "PORT1", "health-accept-redirect": accepts}
    web |= {"health-interval": "1s", "health-start-period": "0s", "health-retries": 1000}
    team.runner("a", {"web": web}).start()

    def is_decided():
        tasks = [task["id"] for one in team.frameworks() for task in one["tasks"]]
        if accepts or not tasks or "TASK_RUNNING" not in str(team.frameworks()):
            return "'healthy': True" in str(team.frameworks())
        return "returned: 401" in team.mesos(f"task logs --stderr {tasks[0]}")

    eventually(is_decided, SECONDS, interval=0.5)
    addresses = team.mesos.json("service show web")["addresses"]
    assert [(len(one["ports"]), 23450 in one["ports"]) for one in addresses] == [(3, True)] * accepts
    for one in addresses:
        (task,) = team.frameworks()[0]["tasks"]
        order = next(label["value"] for label in task["labels"] if label["key"] == "mesos.run-ports")
        assert one["port"] == int(order.split(",")[0])
