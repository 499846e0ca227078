"""`mesos` acts only on what was named, sends passwords only to verified servers, and prints no secrets."""

import contextlib
import json
import shutil
import ssl
import subprocess

import pytest

from harness import cluster as clusters, http
from harness.cli import Mesos, Terminal
from harness.tasks import command_task
from harness.v1_tasks import dev

pytestmark = pytest.mark.needs("mesos")
ANY_MASTER = True
LOGIN = 'principal = "ops"\nsecret = "hunter2"\n'


@pytest.fixture
def database(cluster, v1, tmp_path):
    """The command line for a cluster with the task `database-production` of the framework `dev`."""
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("database-production", offers[0], "sleep 1000") | {"name": "postgres"}])
    scheduler.update_to("database-production", "TASK_RUNNING")
    return Mesos(tmp_path, cluster.master.address)


def test_a_script_cannot_act_on_a_prefix(database):
    for words in ("exec database true", "exec post true", "exec --framework=de postgres true", "attach database"):
        assert "needs the whole name" in database(f"task {words}", status=1)
    for words in ("agent deactivate", "agent reactivate", "agent undrain", "maintenance schedule", "maintenance up"):
        assert "Did you mean 'localhost'?" in database(words, "local", status=5)
    agent = database.json("agent show local")
    assert agent["state"] == "active"
    assert "needs the whole name" in database("agent gone --yes", agent["id"][:14], status=2)
    assert "Nothing was changed" in database("agent deactivate local --plan")
    assert database("task exec postgres echo inside") == "inside\n"


def test_a_person_confirms_a_prefix(database):
    if not shutil.which("tmux"):
        pytest.skip("not installed: tmux")
    command, question = "mesos task exec database expr 4000 + 321", "Did you mean 'database-production'? [y/N]"
    with contextlib.closing(Terminal(database, columns=120)) as terminal:
        assert "4321" not in terminal.run(command, (question, "\r"), status=1)
        assert "4321" in terminal.run(command, (question, "y\r"))


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """Two self-signed certificates that name `localhost` and no address, and a credentials file."""
    directory = tmp_path_factory.mktemp("pki")
    for name in ("server", "other"):
        request = f"req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext subjectAltName=DNS:localhost -keyout {name}.key -out {name}.pem"
        subprocess.run(["openssl", *request.split()], cwd=directory, check=True, capture_output=True)
    (directory / "both.pem").write_text((directory / "server.pem").read_text() + (directory / "server.key").read_text())
    (directory / "users").write_text(json.dumps({"credentials": [{"principal": "ops", "secret": "hunter2"}]}))
    return directory


def variables(**values):
    return {f"LIBPROCESS_SSL_{name.upper()}": str(value) for name, value in values.items()}


@pytest.fixture
def secured(target, daemons, pki, monkeypatch):
    """Starts a master with TLS and a password. Returns it, and the command line with that password."""
    context = ssl.create_default_context(cafile=pki / "server.pem")
    context.set_ciphers("DEFAULT:AES128-SHA:@SECLEVEL=1")
    context.load_cert_chain(pki / "both.pem")
    monkeypatch.setattr(http, "TLS", context)
    monkeypatch.setattr(http, "CREDENTIALS", "ops:hunter2")

    def start(**more):
        environment = variables(enabled=1, cert_file=pki / "server.pem", key_file=pki / "server.key", **more)
        flags = {"registry": "in_memory", "credentials": pki / "users", "authenticate_http_readonly": "true"}
        if target == "upstream":
            master = clusters.OracleMaster(flags=flags, environment=clusters.with_openssl() | environment)
        else:
            master = clusters.OurMaster(flags=flags, environment=environment)
        daemons(master).start()
        mesos = Mesos(pki, f"localhost:{master.port}")
        configure(mesos, LOGIN)
        return master, mesos

    return start


def configure(mesos, lines):
    mesos.settings.write_text(mesos.settings.read_text() + lines)


def warnings(mesos, *options):
    """The standard error of a successful read."""
    return subprocess.run(["mesos", "role", *options], env=mesos.environment, capture_output=True, text=True, check=True).stderr


def test_a_ca_is_enough_and_is_enforced(secured, pki):
    master, mesos = secured()
    assert warnings(mesos, f"--ca={pki}/server.pem") == ""
    assert "certificate verify failed" in mesos(f"role --master=https://localhost:{master.port}", status=3)
    mesos.environment["SSL_CERT_FILE"] = str(pki / "server.pem")  # replaces the system's CAs
    assert warnings(mesos, f"--master=https://localhost:{master.port}") == ""
    assert "IP address mismatch" in mesos(f"role --master={master.address} --ca={pki}/server.pem", status=3)
    assert "missing.pem: No such file" in mesos("role --ca=missing.pem", status=1)
    assert "Could not load CA file" in mesos(f"role --ca={pki}/users", status=1)
    configure(mesos, 'ca = "other.pem"\nssl_verify = false\n')
    assert "certificate verify failed" in mesos("role", status=3)
    assert warnings(mesos, f"--ca={pki}/server.pem") == ""
    assert warnings(mesos, "--insecure").count("is not verified") == 1


def test_a_ca_in_the_environment_is_enforced_without_a_downgrade(secured, pki):
    master, mesos = secured(support_downgrade=1)
    mesos.environment |= variables(enabled=1, support_downgrade=1)
    assert "is not verified" in warnings(mesos)
    mesos.environment |= variables(ca_file=pki / "other.pem")
    assert "certificate verify failed" in mesos("role", status=3)
    mesos.environment |= variables(ca_file=pki / "server.pem")
    assert warnings(mesos) == ""
    mesos.environment |= variables(verify_server_cert=1)  # the daemons' rule: the name that the address resolves to
    assert warnings(mesos, f"--master={master.address}") == ""


def test_a_client_certificate_is_presented(secured, pki):
    _, mesos = secured(require_cert=1, ca_file=pki / "server.pem")
    configure(mesos, 'ca = "server.pem"\n')
    assert "--cert" in mesos("role", status=3)
    assert "needs its certificate" in mesos(f"role --key={pki}/server.key", status=1)
    assert warnings(mesos, f"--cert={pki}/both.pem") == ""
    configure(mesos, 'cert = "server.pem"\nkey = "server.key"\n')
    assert warnings(mesos) == ""


@pytest.mark.needs("mesos-agent", "mesos-migrate")
def test_an_agent_is_verified_by_its_host_name(secured, daemons, pki, tmp_path):
    master, mesos = secured()
    environment = variables(enabled=1, cert_file=pki / "other.pem", key_file=pki / "other.key")
    http.TLS.load_verify_locations(pki / "other.pem")
    daemons(clusters.OurAgent(master.address, {"log_dir": tmp_path}, environment=environment)).start()
    configure(mesos, 'ca = "server.pem"\n')
    assert "certificate verify failed" in mesos("agent logs localhost --via=agent", status=3)
    assert "certificate verify failed" in mesos("migrate plan --timeout=60s")
    configure(mesos, '[agent]\nca = "other.pem"\n')
    assert "1 of 1 master and 1 of 1 agent" in mesos("migrate plan --timeout=60s")
    assert mesos("agent logs localhost --via=agent")


def test_invisible_characters_in_a_rejected_secret_are_named(secured, pki, tmp_path):
    _, mesos = secured()
    for secret, hint in (("hunter2 \r\n", "whitespace"), ("\thunter2", "whitespace"), ("hunter2\n# ops", "more than one line"), ("\n", "empty")):
        (tmp_path / "secret").write_text(secret)
        message = mesos(f"role --ca={pki}/server.pem --secret-file={tmp_path}/secret", status=4)
        assert hint in message
        assert "hunter2" not in message


@pytest.mark.parametrize(
    "text, shown",
    [
        ("[master]\r\nsecret = 'hunter2' # é\r\nprincipal = 'ops'", "[master]\r\nsecret = \"***\" # é\r\nprincipal = 'ops'"),
        ("clusters.a.agent = { 'secret' = '''\nhunter2\n''', timeout = 3 }", "clusters.a.agent = { 'secret' = \"***\", timeout = 3 }"),
        ("master.Secret = 1234\n# secret = 'hunter2'\n", 'master.Secret = "***"\n# secret = "***"\n'),
        ("master.address = 'zk://me:hunter 2@a:1/m'", 'master.address = "zk://***@a:1/m"'),
        ("master.zookeeper.addresses = ['me:hunter2@a:1', 'b:1']", "master.zookeeper.addresses = [\"***@a:1\", 'b:1']"),
    ],
    ids=["plain", "inline", "mistyped", "url", "list"],
)
def test_config_show_masks_secrets(tmp_path, text, shown):
    mesos = Mesos(tmp_path, "")
    mesos.settings.write_text(text)
    assert mesos("config show") == shown
    assert mesos("config show --show-secrets") == text


def test_config_show_prints_nothing_of_a_file_that_it_cannot_parse(tmp_path):
    mesos = Mesos(tmp_path, "m")
    configure(mesos, "secret = hunter2")
    message = mesos("config show", status=1)
    assert "line 3" in message
    assert "hunter2" not in message
