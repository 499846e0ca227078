"""Files, variables and request bodies as people write and save them: the clean file's result, or a message that names the cause."""

import gzip
import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness import cluster as clusters
from harness import http
from harness.waiting import eventually

pytestmark = pytest.mark.ours_only("Apache Mesos reads only clean UTF-8, without a limit, and shows secrets")

JSON = {"Content-Type": "application/json"}
ENCODINGS = ["utf-8-sig", "utf-16", "utf-16-be"]
Start = Callable[..., Any]


def saved(path: Path, content: object, encoding: str = "utf-16") -> str:
    """A file as Windows writes it."""
    text = content if isinstance(content, str) else json.dumps(content, indent=1)
    # Python writes no mark for a byte order that is named.
    mark = "\ufeff" if encoding == "utf-16-be" else ""
    path.write_text(f"{mark}{text} \n", encoding=encoding, newline="\r\n")
    return f"file://{path}"


def run(program: str, *arguments: str, **environment: str) -> str:
    """What a program prints, on both streams."""
    command = [str(clusters.BIN_DIR / program), *arguments]
    ended = subprocess.run(command, env=clusters.plain_environment() | environment, capture_output=True, text=True, timeout=60, check=False)
    return ended.stdout + ended.stderr


@pytest.fixture
def pair(daemons: Start) -> list[Any]:
    master = daemons(clusters.OurMaster()).start()
    return [master, daemons(clusters.OurAgent(master.address)).start()]


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_a_task_runs_on_a_cluster_whose_files_were_saved_on_windows(daemons: Start, tmp_path: Path, encoding: str) -> None:
    def file(name: str, content: object) -> str:
        return saved(tmp_path / name, content, encoding)

    credential = {"principal": "ops", "secret": "geheim ä"}
    flags = {"credentials": file("all", {"credentials": [credential]}), "whitelist": file("hosts", "localhost\nother")}
    master = daemons(clusters.OurMaster(flags, environment={"MESOS_AUTHENTICATE_AGENTS": "true\r"})).start()
    flags = {"credential": file("one", credential), "resources": file("resources", "cpus:3;mem:512"), "attributes": file("a", "a:b\nc:d")}
    agent = daemons(clusters.OurAgent(master.address, flags)).start()
    assert (agent.state()["attributes"], agent.state()["resources"]["mem"]) == ({"a": "b", "c": "d"}, 512)
    cpus = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}
    task = {"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": ""}, "resources": [cpus], "command": {"value": "true", "uri": []}}
    said = run("mesos-execute", f"--master={file('master', master.address)}", f"--task={file('task', task)}")
    assert "TASK_FINISHED" in said
    assert "unknown key 'command.uri' is ignored; did you mean 'uris'?" in said
    file("cli", f'[master]\naddress = "{master.address}"\nprinciple = "ops"')
    said = run("mesos", "agent", "list", MESOS_CLI_CONFIG=str(tmp_path / "cli"))
    assert agent.state()["id"] in said
    assert "did you mean 'principal'?" in said


def test_a_request_body_is_not_decoded(pair: list[Any]) -> None:
    for daemon in pair:
        for encoding, status in {"utf-8": 200, "utf-8-sig": 400, "utf-16": 400}.items():
            body = '{"type": "GET_HEALTH"}\r\n'.encode(encoding)
            assert http.request(daemon.address, "POST", "/api/v1", JSON, body).status == status


@pytest.mark.parametrize("flag", ["credential", "docker_config", "attributes"])
@pytest.mark.parametrize(
    ("encoding", "cause"),
    [("latin-1", "line 2: a character is not in UTF-8"), ("utf-16-le", "line 1: a zero byte")],
    ids=["latin-1", "utf-16 without a mark"],
)
def test_a_file_that_is_not_text_is_refused_with_the_cause(
    tmp_path: Path, flag: str, encoding: str, cause: str
) -> None:
    file = saved(tmp_path / "f", '{"principal": "ops",\n"secret": "hunter2é"}', encoding)
    said = run("mesos-agent", f"--work_dir={tmp_path}", "--master=127.0.0.1:1", f"--{flag}={file}")
    assert cause in said
    assert "Save the file as UTF-8" in said
    assert "hunter2" not in said


def test_a_mark_in_a_variable_is_named() -> None:
    assert "starts with an invisible character" in run("mesos-master", MESOS_ACLS="\ufeff{}")


def test_a_whitelist_with_a_comment_in_latin_1_still_counts(
    own_master: Start, tmp_path: Path
) -> None:
    master = own_master(whitelist=saved(tmp_path / "hosts", "# café\nnode7", "latin-1"))
    master.until(lambda: "node7 }" in master.log(), 20, "has the list")
    assert "line 1: a character is not in UTF-8" in master.log()


def test_what_has_no_effect_in_a_file_is_named(own_master: Start, tmp_path: Path) -> None:
    limits = saved(tmp_path / "limits", '{"limits": [],\n"limits": [{"principal": "é", "qsp": 1}]}')
    master = own_master(rate_limits=limits)
    master.until(lambda: "Flag 'rate_limits': unknown key 'limits[0].qsp' is ignored; did you mean 'qps'?" in master.log(), 10, "warns")
    assert "line 2: key 'limits' is repeated" in master.log()


def test_an_empty_file_and_old_line_ends_are_named(daemons: Start, tmp_path: Path) -> None:
    flags = {"resources": saved(tmp_path / "r", ""), "attributes": saved(tmp_path / "a", "a:b\rc:d")}
    agent = daemons(clusters.OurAgent(f"127.0.0.1:{clusters.free_port()}", flags)).start(wait=False)
    agent.until(lambda: "Flag 'resources': the file is empty" in agent.log(), 20, "warns")
    agent.until(lambda: "Flag 'attributes': line 1, column 4: a carriage return alone" in agent.log(), 20, "warns")


@pytest.mark.parametrize(
    ("text", "cause"),
    [("", "it is empty"), ("```json\n{}\n```", "Markdown"), ('{"run_tasks": [{"users": {"type": "none"}}]}', "did you mean 'NONE'?")],
    ids=["empty", "fenced", "type"],
)
def test_lists_that_would_forbid_nothing_are_refused_with_the_cause(tmp_path: Path, text: str, cause: str) -> None:
    assert cause in run("mesos-master", f"--acls={saved(tmp_path / 'acls', text)}")


@pytest.mark.parametrize("flag", ["docker_config", "credential", "http_credentials"])
def test_a_mistake_beside_a_secret_is_told_by_its_place(tmp_path: Path, flag: str) -> None:
    text = '{"a": 1,\n "secret" "hunter2"}'
    needed = [f"--work_dir={tmp_path}", "--master=127.0.0.1:1"]
    said = run("mesos-agent", *needed, f"--{flag}={saved(tmp_path / 'f', text)}")
    assert "line 2, column 11: expected `:`" in said
    assert "hunter2" not in said + run("mesos-agent", *needed, f"--{flag}={text}")


@pytest.mark.parametrize("secret", ['"123456', "123456"])
def test_a_mistake_in_the_settings_of_the_command_line_shows_no_secret(tmp_path: Path, secret: str) -> None:
    saved(tmp_path / "cli", f"[master]\nsecret = {secret}")
    said = run("mesos", "agent", "list", MESOS_CLI_CONFIG=str(tmp_path / "cli"))
    assert "line 2, column" in said
    assert "123456" not in said


def test_flags_are_shown_without_secrets(daemons: Start) -> None:
    config = json.dumps({"auths": {"h": {"auth": "aHVudGVyMjpodW50ZXIy"}}})
    servers = f"127.0.0.1:{clusters.free_port()}/mesos"
    agent = daemons(clusters.OurAgent(f"zk://me:hunter2@{servers}", {"docker_config": config})).start(wait=False)
    agent.until(lambda: http.get(agent.address, "/state").status == 200, 20, "has recovered")
    flags = http.get_json(agent.address, "/flags")["flags"]
    assert (flags["master"], flags["docker_config"]) == (f"zk://***@{servers}", "***")
    shown = str(agent.state()) + http.post_json(agent.address, "/api/v1", {"type": "GET_FLAGS"}).text + agent.log()
    assert "hunter2" not in shown
    assert "aHVudGVy" not in shown


def test_helpers_read_no_file_that_a_value_names(tmp_path: Path) -> None:
    (tmp_path / "private").write_text("hunter2")
    said = run("mesos-containerizer", "launch", f"--launch_info=file://{tmp_path}/private")
    assert "syntax error" in said
    assert "hunter2" not in said
    assert "Error reading file" not in run("mesos-executor", f"--working_directory=file://{tmp_path}/absent")


def test_the_host_name_of_a_container_names_no_file(tmp_path: Path) -> None:
    said = run("mesos-containerizer", "network-cni-setup", f"--hostname=file://{tmp_path}/absent")
    assert said == "Container PID not specified\n"


def test_tools_go_on_when_nobody_reads_their_output(pair: list[Any], tmp_path: Path) -> None:
    master = f"--master={pair[0].address}"
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as gone:
        for program, *arguments in [
            ["mesos-execute", master, "--name=t", f"--command=touch {tmp_path}/done"],
            ["mesos", "agent", "list", master],
            ["mesos", "resolve", pair[0].address],
            ["mesos-log", "help"],
            *([name, "--help"] for name in ("mesos", "mesos-execute", "mesos-local", "mesos-master")),
        ]:
            subprocess.run([clusters.BIN_DIR / program, *arguments], stdout=gone, stderr=gone, timeout=60, check=True)
    assert (tmp_path / "done").exists()


def peak_mib(daemon: Any) -> int:
    return int(Path(f"/proc/{daemon.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024


def test_a_request_that_would_fill_the_memory_is_refused(pair: list[Any]) -> None:
    objects = b'{"type":"GET_VERSION","x":[' + b'{"":1},' * 1_000_000 + b"1]}"
    for daemon in pair:
        before = peak_mib(daemon)
        for headers, body in [(JSON, objects), (JSON | {"Content-Encoding": "gzip"}, gzip.compress(objects)), (JSON, b" " * (65 << 20))]:
            assert http.request(daemon.address, "POST", "/api/v1", headers, body, timeout=60).status == 413
        assert peak_mib(daemon) - before < 64
    # An ACCEPT of 2 ** 20 bytes, all of them empty operations: gigabytes once they are decoded.
    accept = b"\x22\x80\x80\x40" + b"\x12\x00" * (1 << 19)
    assert http.request(pair[0].address, "POST", "/api/v1/scheduler", {"Content-Type": "application/x-protobuf"}, accept).status == 413
    assert http.request(pair[0].address, "POST", "/master/mesos.scheduler.Call", {"Libprocess-From": "s@127.0.0.1:1"}, accept).status == 413


def test_large_requests_share_their_room_and_small_ones_need_none(pair: list[Any]) -> None:
    def check(address: str) -> None:
        def status(blanks: int) -> int:
            return int(http.request(address, "POST", "/api/v1", JSON, b'{"type":"GET_HEALTH"}' + b" " * blanks).status)

        def crowded() -> bool:
            begun.append(http.Connection(address, 60))
            begun[-1].send("POST", "/api/v1", JSON | {"Content-Length": str(64 << 20)}, b" " * 300_000)
            return status(300_000) == 503

        begun: list[Any] = []
        eventually(crowded)
        assert (len(begun) >= 4, status(0)) == (True, 200)
        for connection in begun:
            connection.close()
        eventually(lambda: status(300_000) == 200)

    for daemon in pair:
        check(daemon.address)
