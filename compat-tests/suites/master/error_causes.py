"""Messages name the refused principal, and the place of a wrong value."""

import base64
import json
import subprocess

import pytest

from harness import http
from harness.cluster import BIN_DIR, OurAgent, OurMaster, plain_environment
from harness.ports import free_port
from harness.preflight import preflight

pytestmark = pytest.mark.ours_only("Apache Mesos does not say this")


def test_the_log_names_a_refused_principal_and_not_its_password(daemons, tmp_path):
    (tmp_path / "all").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "right"}]}))
    (tmp_path / "one").write_text(json.dumps({"principal": "agent\n7", "secret": "hunter2"}))
    master = daemons(OurMaster({"credentials": tmp_path / "all", "authenticate_http_readonly": "true"})).start()
    daemons(OurAgent(master.address, {"credential": tmp_path / "one", "registration_backoff_factor": "0secs"})).start(wait=False)
    for credentials in b"hunter2:", b"ops:hunter2":
        assert http.get(master.address, "/state", headers={"Authorization": f"Basic {base64.b64encode(credentials).decode()}"}).status == 401
    master.until(lambda: all(f"invalid credentials for principal '{name}'" in master.log() for name in ("ops", r"agent\n7")), 30, "both names")
    assert "hunter2" not in master.log()


@pytest.mark.needs("mesos-preflight")
def test_a_wrong_value_in_json_is_named_by_its_path(tmp_path):
    (tmp_path / "credential").write_text('{"principal": "ops", "secret": ["hunter2"]}')
    flags = {"resources": '[{"name": "cpus", "type": "scalar"}]', "credential": tmp_path / "credential",
             "default_container_info": '{"type": "MESOS", "volumes": [{"mode": "RO"}, {"mode": "rw"}]}',
             "image_gc_config": '{"image_disk_watch_interval": {"nanoseconds": "hourly"}}',
             "master": f"127.0.0.1:{free_port()}", "ip": "127.0.0.1", "port": free_port(), "work_dir": tmp_path, "launcher": "posix"}
    problems = "\n".join(preflight("agent", *(f"--{name}={value}" for name, value in flags.items()), status=1)["PROBLEM"])
    expected = ["'[0].type' must be one of RANGES, SCALAR, SET, TEXT", "'secret' must be a string",
                "Failed to find enum for 'rw' ('volumes[1].mode' must be one of RO, RW)", "'image_disk_watch_interval.nanoseconds' must be a number"]
    assert [text for text in expected if text not in problems] == [] and "hunter2" not in problems


@pytest.mark.needs("mesos")
def test_a_wrong_type_in_the_settings_of_the_cli_is_explained(tmp_path):
    (tmp_path / "config.toml").write_text(f'[master]\naddress = "127.0.0.1:{free_port()}"\ntimeout = "30s"\n')
    environment = plain_environment() | {"MESOS_CLI_CONFIG": str(tmp_path / "config.toml")}
    done = subprocess.run([BIN_DIR / "mesos", "agent", "list"], capture_output=True, text=True, env=environment, timeout=60)
    assert "line 3, column 11: expected a number without quotes or a unit" in done.stderr
