"""The clusters of the secured mode really are secured. Otherwise its runs would prove nothing."""

import ssl

import pytest

from harness import http, secured
from harness.updates import run, start

pytestmark = pytest.mark.skipif(not secured.ENABLED,
                                reason="COMPAT_SECURED: scripts/test --soak sets it")


@pytest.fixture
def endpoints(cluster):
    return [(cluster.master.address, "/master/flags"), (cluster.agent_address, "/slave(1)/flags")]


def test_plain_text_and_clients_without_a_certificate_are_refused(endpoints, monkeypatch):
    anonymous = ssl.create_default_context(cafile=secured.files() / "root")
    anonymous.set_ciphers("DEFAULT:AES128-SHA")

    for context in None, anonymous:
        monkeypatch.setattr(http, "TLS", context)
        for endpoint in endpoints:
            with pytest.raises((OSError, EOFError)):
                http.get(*endpoint)


def test_a_request_needs_a_password_and_a_rule(endpoints, monkeypatch):
    expected = {
        secured.login(secured.OPERATOR): [200, 200],
        secured.login(secured.FRAMEWORK): [403, 401],
        "": [401, 401],
    }
    for login, statuses in expected.items():
        monkeypatch.setattr(http, "CREDENTIALS", login)
        assert [http.get(*endpoint).status for endpoint in endpoints] == statuses


def test_agents_schedulers_and_executors_authenticate(cluster):
    assert f"authenticated principal '{secured.AGENT}'" in cluster.master.log()

    forged = {"Authorization": "Bearer forged"}
    for endpoint in [(cluster.master.address, "/master/api/v1/scheduler"),
                     (cluster.agent_address, "/slave(1)/api/v1/executor")]:
        assert http.post_json(*endpoint, {"type": "SUBSCRIBE"}, forged).status == 401


def test_a_task_runs_without_the_key_of_its_agent(cluster, v1):
    scheduler = start(v1)
    run(scheduler, "env", "TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED")

    variables = cluster.read(scheduler.framework_id, "t")
    assert secured.tls_variables()["LIBPROCESS_SSL_KEY_FILE"] not in variables
