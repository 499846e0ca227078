"""A master with credentials: HTTP basic for operators and v1 frameworks, CRAM-MD5 for agents and scheduler drivers."""
import base64
import contextlib
import json

import pytest

from harness import http
from harness.cluster import OracleAgent, OurAgent
from harness.driver import Driver
from harness.golden import steady
from harness.messages import encode, internal
from harness.pid_scheduler import PidScheduler
from harness.sim_agent import SimAgent
from harness.sim_master import SimMaster
from harness.waiting import never

pytestmark = pytest.mark.basic
CREDENTIALS = {"credentials": [{"principal": "ops", "secret": "ops-s"}, {"principal": "peer", "secret": "peer-s"}]}


@pytest.fixture(scope="module")
def credentials(tmp_path_factory):
    path = tmp_path_factory.mktemp("secrets") / "credentials"
    path.write_text(json.dumps(CREDENTIALS))
    path.chmod(0o600)
    return path


@pytest.fixture
def guarded(own_master, credentials):
    """A master that wants to know who reads, who its agents are and who its v1 frameworks are."""
    return own_master(credentials=str(credentials), authenticate_agents="true", authenticate_http_readonly="true",
                      authenticate_http_frameworks="true", http_framework_authenticators="basic")


def basic(text):
    return {"Authorization": "Basic " + base64.b64encode(text.encode()).decode()}


def test_http_requests_need_a_principal_with_its_secret(guarded, golden):
    seen = []
    for path in ("/state", "/weights", "/api/v1", "/api/v1/scheduler", "/health", "/version"):
        for who in ("", "ops:ops-s", "ops:wrong", "nobody:ops-s"):
            response = http.get(guarded.address, path, basic(who) if who else {})
            assert response.status != 401 or "WWW-Authenticate" in response.header_names()
            seen.append([path, who, response.status, response.header("WWW-Authenticate")])
    golden.check("http", seen)


def test_an_agent_registers_when_the_master_knows_who_it_is(guarded):
    # upstream: AuthenticationTest.UnauthenticatedSlave
    agent = SimAgent(guarded.address)
    try:
        agent.register(wait=False)
        never(lambda: agent.received("SlaveRegisteredMessage"), 1.0, "a registration")
        assert agent.authenticate("peer", "wrong") == "AuthenticationFailedMessage"
        agent.register(wait=False)
        never(lambda: agent.received("SlaveRegisteredMessage"), 1.0, "a registration")
        assert agent.authenticate("peer", "peer-s") == "AuthenticationCompletedMessage"
        agent.register()
    finally:
        agent.close()


@pytest.mark.needs("mesos-agent")
@pytest.mark.parametrize("secret, accepted", [("peer-s", True), ("wrong", False)])
def test_our_agent_proves_who_it_is(guarded, daemons, tmp_path, secret, accepted):
    path = tmp_path / "credential"
    path.write_text(json.dumps({"principal": "peer", "secret": secret}))
    agent = daemons(OurAgent(guarded.address, flags={"credential": path}))
    agent.start(wait=False)
    if accepted:
        agent.until(lambda: http.get(agent.address, "/state").status == 200 and agent.state()["id"], 30, "registered")
        return
    assert agent.process.wait(30) == 1 and "refused authentication" in agent.log()


def test_a_v1_framework_subscribes_as_its_principal_only(guarded, golden):
    def subscribe(principal, headers):
        call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "root", "name": "f", "principal": principal}}}
        with http.Connection(guarded.address, 10) as connection:
            connection.send("POST", "/api/v1/scheduler", [("Content-Type", "application/json"), ("Accept", "application/json"), *headers.items()],
                            json.dumps(call).encode())
            response = connection.head()
            body = connection.chunk().decode() if response.status == 200 else ""
            return [response.status, steady(body)[:60] if body else ""]
    golden.check("v1 frameworks", [subscribe("ops", {}), subscribe("ops", basic("ops:ops-s"))[0], subscribe("peer", basic("ops:ops-s"))])


def test_the_master_opens_one_connection_to_an_agent_or_driver_that_authenticates_and_registers(guarded):
    with contextlib.closing(SimAgent(guarded.address)) as agent:
        assert agent.authenticate("peer", "wrong") == "AuthenticationFailedMessage"
        assert agent.authenticate("peer", "peer-s") == "AuthenticationCompletedMessage"
        agent.register()
        assert len(agent.peer.incoming) == 1
    with contextlib.closing(SimAgent(guarded.address)) as client:
        scheduler = PidScheduler(guarded.address, peer=client.peer, principal="peer")
        client.pid = scheduler.upid
        assert client.authenticate("peer", "peer-s") == "AuthenticationCompletedMessage"
        scheduler.subscribe()
        assert len(client.peer.incoming) == 1


@pytest.fixture
def asked(target, daemons, tmp_path):
    """A simulated master that an agent with a credential has asked for authentication."""
    (tmp_path / "credential").write_text(json.dumps({"principal": "peer", "secret": "peer-s"}))
    flags = {"credential": tmp_path / "credential", "authentication_timeout_min": "1mins"}
    with contextlib.closing(SimMaster()) as master:
        daemons((OracleAgent if target == "upstream" else OurAgent)(master.address, flags)).start(wait=False)
        master.agent = master.peer.wait("AuthenticateMessage", seconds=60).sender
        yield master


def test_an_agent_opens_one_connection_to_authenticate_and_register(asked):
    asked.send("AuthenticationMechanismsMessage", "session", mechanisms=["CRAM-MD5"])
    asked.wait("AuthenticationStartMessage")
    asked.send("AuthenticationStepMessage", "session", data=b"<1.2@master>")
    asked.wait("AuthenticationStepMessage")
    asked.send("AuthenticationCompletedMessage", "session")
    asked.wait("RegisterSlaveMessage")
    assert len(asked.peer.incoming) == 1


@pytest.mark.ours_only("1.11.0 tries again at once")
def test_an_agent_pauses_after_an_authentication_error(asked):
    since = asked.mark()
    asked.send("AuthenticationErrorMessage", error="No authenticator loaded")
    never(lambda: asked.received("AuthenticateMessage", since), 1.0, "another attempt")


def test_a_step_before_the_start_is_an_error(guarded):
    with contextlib.closing(SimAgent(guarded.address)) as agent:
        agent.send("AuthenticateMessage", internal("AuthenticateMessage", pid=agent.pid))
        session = agent.peer.wait("AuthenticationMechanismsMessage").sender
        agent.peer.send(session, "mesos.internal.AuthenticationStepMessage", encode(internal("AuthenticationStepMessage", data=b"x")))
        assert agent.wait("AuthenticationErrorMessage").error == "Unexpected authentication 'step' received"


def test_a_master_without_credentials_refuses_whoever_authenticates(own_master, monkeypatch):
    master = own_master()
    with contextlib.closing(SimAgent(master.address)) as agent:
        assert agent.authenticate("peer", "peer-s") == "AuthenticationFailedMessage"
        agent.register()
    monkeypatch.setenv("COMPAT_CREDENTIALS", "peer:peer-s")
    with contextlib.closing(Driver(master.address)) as driver:
        assert driver.start(wait=False).wait("error")["message"] == "Master refused authentication"
