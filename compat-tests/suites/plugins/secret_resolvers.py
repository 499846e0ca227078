"""The built-in secret resolvers, for files and for Vault, with each place where a task can use a reference."""

import http.server
import json
import os
import signal
import threading

import pytest

from harness import vault as vaults
from harness.cluster import mounts_below
from harness.docker_tasks import IMAGES, REASON
from harness.http import post_json
from harness.images import AUTH
from harness.linux_agent import linux_agent, secret
from harness.long import long
from harness.scripted_registry import Registry, container
from harness.secret_tasks import built_in, environment, failure, file_resolver, launch_group, leaks, read, reference
from harness.storage import PLUGIN_STATE, config, container_with_volume
from harness.tasks import command_task
from harness.waiting import eventually

pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("Apache Mesos has no secret resolver module")]


def from_vault(address, token_file, per_role="false", **more):
    return built_in("secret_resolver", "mesos_VaultSecretResolver", address=address, token_file=token_file, per_role=per_role, **more)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    directory = tmp_path_factory.mktemp("secrets")
    (directory / "db").mkdir()
    (directory / "db/password").write_text('hunter2 "é"\n')
    (directory / "binary").write_bytes(b"\0\xffhunter2")
    return directory


@pytest.fixture(scope="module")
def site(store, tmp_path_factory):
    flags = IMAGES | {"isolation": IMAGES["isolation"] + ",volume/secret", "docker_store_dir": tmp_path_factory.mktemp("images")}
    with linux_agent(None, **flags, **file_resolver(store)) as made:
        yield made


def test_variables_and_volumes_get_the_content_of_files(site):
    volume = {"mode": "RO", "container_path": "key", "source": {"type": "SECRET", "secret": reference("/binary")}}
    variables = environment(A=reference("db", "password"), B=secret("given"))
    task = site.launch('echo "$A$B"; od -An -tx1 -N2 key; sleep 1000', {"type": "MESOS", "volumes": [volume]}, environment=variables)
    eventually(lambda: site.output(task) == 'hunter2 "é"\ngiven\n 00 ff\n', 60, "the task has both secrets")
    assert leaks(site, "hunter2") == [] and leaks(site, "given"), "only what the framework sent is stored"
    site.kill(task)


def test_only_regular_files_below_the_directory_are_read(site, store, tmp_path):
    (tmp_path / "outside").write_text("private")
    (store / "escape").symlink_to(tmp_path / "outside")
    (store / "alias").symlink_to("db/password")
    (store / "large").write_bytes(b"x" * (2**20 + 1))
    os.mkfifo(store / "fifo")
    causes = {
        (os.path.relpath(tmp_path / "outside", store), None): "without empty, '.' or '..' components",
        ("db", "../binary"): "without empty, '.' or '..' components",
        (str(tmp_path / "outside"), None): "there is no such secret",
        ("escape", None): "leaves the directory",
        ("fifo", None): "not a regular file",
        ("large", None): "larger than 1048576 bytes",
        ("binary", None): "use a secret volume",
    }
    for (name, key), cause in causes.items():
        message = failure(site, name, key)
        assert f"Failed to resolve secret '{name}'" in message and cause in message, message
    assert read(site, "alias").startswith("hunter2")


@long
def test_a_task_with_a_private_image_gets_its_variables_and_so_does_its_check(site, store):
    with Registry() as registry:
        registry.demand(AUTH)
        (store / "pull").write_text(json.dumps({"auths": {registry.address: {"auth": AUTH}}}))
        image = container(registry.publish("private"), config=reference("pull"))
        check = {"type": "COMMAND", "command": {"value": 'test -n "$S"'}, "delay_seconds": 0, "interval_seconds": 0.2, "grace_period_seconds": 1000}
        task = site.launch('echo "$S$MESOS_TASK_SECRETS"; sleep 1000', image, check=check, environment=environment(S=reference("db/password")))
        eventually(lambda: site.batch.pump() or site.batch.statuses[task][-1].get("healthy"), 60, "the check sees the variable")
    eventually(lambda: site.output(task) == 'hunter2 "é"\n\n', 60, "the task sees it")
    assert leaks(site, "hunter2") + leaks(site, AUTH) == []
    site.kill(task)


def test_a_task_with_an_image_gets_a_large_variable_and_so_does_its_session(site, store):
    (store / "bundle").write_text("x" * 70_000)
    with Registry() as registry:
        image, variables = container(registry.publish("plain")), environment(S=reference("bundle"))
        assert site.run("echo ${#S}", image, environment=environment(S=secret("x" * 70_000))) == "70000\n"
        task = site.launch("echo ${#S}; sleep 1000", image, environment=variables)
        parent = site.reaches(task, "TASK_RUNNING")["container_status"]["container_id"]
    eventually(lambda: site.output(task) == "70000\n", 60, "the task sees it")
    session = {"container_id": {"value": "session", "parent": parent}, "command": {"value": "echo ${#S} >>$MESOS_SANDBOX/out"}}
    post_json(site.agent.address, "/api/v1", {"type": "LAUNCH_NESTED_CONTAINER_SESSION", "launch_nested_container_session": session})
    eventually(lambda: site.output(task) == "70000\n" * 2, 60, "the session sees it")
    site.kill(task)


def launch_claiming(site, role, command):
    """The task's first resource is empty, so the master does not compare its role with the offer's."""
    empty = {"name": "gpus", "type": "SCALAR", "scalar": {"value": 0}, "allocation_info": {"role": role}}

    def operations(offer):
        task = command_task("claiming", offer, {"value": command, "environment": environment(S=reference("password"))})
        task["resources"].insert(0, empty)
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    site.batch.accept(operations)
    return "claiming"


@long
def test_a_role_reads_only_its_own_secrets(tmp_path):
    for role in ("dev", "prod"):
        (tmp_path / role).mkdir()
        (tmp_path / role / "password").write_text(f"of-{role}")
    (tmp_path / "dev/link").symlink_to("../prod/password")
    with linux_agent(None, **file_resolver(tmp_path, per_role="true")) as site:
        assert read(site, "password") == "of-dev"
        site.reaches(launch_group(site, {"value": 'test "$S" = of-dev', "environment": environment(S=reference("password"))}), "TASK_FINISHED")
        assert "no such secret" in failure(site, "prod/password")
        assert "leaves the directory" in failure(site, "link")
        site.reaches(launch_claiming(site, "prod", 'test "$S" = of-dev'), "TASK_FINISHED")


@long
def test_a_csi_volume_stays_mounted_without_its_resolver(tmp_path):
    for name in ("configs", "store"):
        (tmp_path / name).mkdir()
    (tmp_path / "configs/a.json").write_text(json.dumps(config(tmp_path, volumes=[("a", 1)])["storage"]["plugin"]))
    (tmp_path / "store/disk").write_text("hunter2")
    flags = dict(isolation="filesystem/linux,volume/csi", csi_plugin_config_dir=tmp_path / "configs", **file_resolver(tmp_path / "store"))
    volume = container_with_volume(node_publish_secrets={"password": reference("disk")})
    with linux_agent({"TMPDIR": str(tmp_path)}, **flags) as site:
        task = site.launch("sleep 1000", volume)
        site.reaches(task, "TASK_RUNNING")
        assert (tmp_path / "secrets").read_text() == "hunter2" and leaks(site, "hunter2") == []
        (tmp_path / "store").rename(tmp_path / "away")
        site.restart()
        assert "cannot open" in site.refusal(volume)
        (tmp_path / "away").rename(tmp_path / "store")
        site.run("test -d data", volume)
        assert "csi_secrets" in site.refusal(container_with_volume(node_publish_secrets={"password": secret("guess")}))
        site.kill(task)
        site.until_idle()
        assert not mounts_below(site.agent.work_dir / PLUGIN_STATE / "mounts")


@pytest.fixture(scope="module")
def vault(tmp_path_factory):
    with vaults.started(tmp_path_factory.mktemp("vault")) as made:
        made.post("secret/data/shop/db", data={"password": "hunter2", "port": 5432})
        yield made


@long
def test_vault_gives_what_the_current_token_may_read(vault, tmp_path):
    token = tmp_path / "token"
    with linux_agent(None, **from_vault(vault.address, token, ca_file=vault.ca_file)) as site:
        assert "cannot read the Vault token" in failure(site, "shop/db", "password")
        token.write_text(vault.token("secret/data/other"))
        assert "status 403" in failure(site, "shop/db", "password")
        token.write_text(f"\ufeff{vault.token('secret/data/shop/*')}\r\n")
        assert (read(site, "shop/db", "password"), read(site, "shop/db", "port")) == ("hunter2", "5432")
        assert json.loads(read(site, "/shop/db")) == {"password": "hunter2", "port": 5432}
        vault.post("secret/data/shop/a%20b%3Fc%25", data={"key": "odd name"})
        assert read(site, "shop/a b?c%", "key") == "odd name"
        assert "no such key" in failure(site, "shop/db", "user")
        assert "no such secret" in failure(site, "shop/missing")
        assert leaks(site, "hunter2") + leaks(site, token.read_text()[1:].strip()) == []


@long
def test_vault_with_version_1_roles_an_unknown_ca_and_a_server_that_hangs(vault, tmp_path):
    vault.post("sys/mounts/old/kv", type="kv", options={"version": "1"})
    vault.post("old/kv/dev/db", password="first")
    (tmp_path / "token").write_text(vault.token("old/kv/*"))
    engine = dict(address=vault.address, token_file=tmp_path / "token", mount="old/kv", kv_version=1, per_role="true")
    with linux_agent(None, **from_vault(**engine, ca_file=vault.ca_file)) as site:
        assert read(site, "db", "password") == "first"
        site.restart(**from_vault(**engine))
        assert "certificate" in failure(site, "db", "password")
        site.restart(**from_vault(**engine, ca_file=vault.ca_file, timeout="500ms"))
        vault.process.send_signal(signal.SIGSTOP)
        try:
            assert "Vault did not answer within 500ms" in failure(site, "db", "password")
        finally:
            vault.process.send_signal(signal.SIGCONT)


@long
def test_the_namespace_is_sent_and_no_redirect_is_followed(tmp_path):
    """Only Vault Enterprise has namespaces, so this server is scripted."""
    requests = []

    class Redirecting(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append((self.path, self.headers["X-Vault-Namespace"], self.headers["X-Vault-Token"]))
            self.send_response(307)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

    (tmp_path / "token").write_text("t0ken\n")
    with http.server.HTTPServer(("127.0.0.1", 0), Redirecting) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with linux_agent(None, **from_vault(f"http://127.0.0.1:{server.server_port}/", tmp_path / "token", namespace="team/a")) as site:
            assert "status 307" in failure(site, "db")
        server.shutdown()
    assert requests == [("/v1/secret/data/db", "team/a", "t0ken")]


def test_a_local_vault_is_asked_without_the_proxy_and_again_after_a_transient_error(tmp_path):
    statuses, paths = [429, 503, 200, 403], []

    class Scripted(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path)  # a request to a proxy has the whole URL here
            self.send_response(statuses.pop(0))
            self.end_headers()
            self.wfile.write(b'{"data": {"data": {"password": "right"}}}')

    (tmp_path / "token").write_text("t0ken\n")
    with http.server.HTTPServer(("127.0.0.1", 0), Scripted) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}"
        with linux_agent({"http_proxy": address, "no_proxy": "", "NO_PROXY": ""}, **from_vault(address, tmp_path / "token")) as site:
            assert read(site, "db", "password") == "right"
            assert "status 403" in failure(site, "db")
        server.shutdown()
    assert paths == ["/v1/secret/data/db"] * 4
