"""The masters of a running cluster (COMPAT_MASTERS): who leads, whether that has changed, and the clean-up with whoever leads then."""

import contextlib
import json
import logging
import os
import ssl
import time
import urllib.parse

from harness import http, identity

from .target import CannotPlay

STOPPED = "stopped: "  # before the reason of the case during which the cluster went away
UNANSWERED = (OSError, EOFError, ValueError)
#: Seconds for which the clean-up waits for a leader, and for agents to tell it of their frameworks.
PATIENCE = float(os.environ.get("COMPAT_CLEAN_UP_SECONDS", 90))


def ask(address: str, path: str, call: str = "") -> http.Response:
    """A GET, or a call of the operator API, that is answered or redirected."""
    try:
        answer = http.post_json(address, path, {"type": call}) if call else http.get(address, path)
    except ssl.SSLCertVerificationError as error:
        raise CannotPlay(f"The certificate of {address} is not trusted ({error.verify_message}): --ca names its authority") from None
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError, EOFError, ValueError):
        cure = "it may want --cert and --key, or no TLS" if http.TLS else "if it has TLS, give https:// or --ca"
        raise CannotPlay(f"{address} ends the connection without an answer: {cure}") from None
    except OSError as error:
        raise CannotPlay(f"{address} does not answer ({error.strerror or error})") from None
    if answer.status == 401:
        setting = "COMPAT_AGENT_CREDENTIALS" if path.startswith("/slave(") else "COMPAT_CREDENTIALS"
        raise CannotPlay(f"{address} {'refuses the' if identity.CREDENTIALS else 'asks for a'} password: set {setting}=principal:secret")
    if answer.status == 403:
        raise CannotPlay(f"{address} forbids {call or path}: COMPAT_CREDENTIALS must name a principal that may read it")
    if answer.status not in (200, 307):
        raise CannotPlay(f"{address} answers {call or path} with {answer.status}: {' '.join(answer.text.split())[:200] or answer.reason}")
    return answer


def read(address: str, path: str, call: str = "") -> dict:
    try:
        return ask(address, path, call).json()
    except ValueError:
        raise CannotPlay(f"{address} does not answer {call or path} with JSON") from None


def in_zookeeper(url: str) -> list[str]:
    """The masters under zk://[user:password@]hosts/path, the oldest first."""
    from kazoo.client import KazooClient
    from kazoo.exceptions import KazooException
    from kazoo.handlers.threading import KazooTimeoutError

    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    credentials, _, place = url.removeprefix("zk://").rpartition("@")
    hosts, _, path = place.partition("/")
    try:
        client = KazooClient(hosts, timeout=10, auth_data=[("digest", credentials)] if credentials else None)
        client.start(10)
        try:
            nodes = sorted(n for n in client.get_children("/" + path) if n.startswith("json.info_"))
            found = [json.loads(client.get(f"/{path}/{node}")[0])["address"] for node in nodes]
        finally:
            client.stop()
            client.close()
    except (KazooException, KazooTimeoutError, ValueError) as error:
        raise CannotPlay(f"zk://{place} cannot be read ({str(error) or type(error).__name__})") from None
    return [f"{one['hostname' if http.TLS else 'ip']}:{one['port']}" for one in found]


def known() -> list[str]:
    named = os.environ["COMPAT_MASTERS"]
    return in_zookeeper(named) if named.startswith("zk://") else named.split()


def leader() -> str:
    """As the first master that answers tells."""
    problems = []
    for address in known():
        try:
            answer = ask(address, "/master/slaves?slave_id=none")
            return answer.header("Location").split("/")[2] if answer.status == 307 else address
        except CannotPlay as problem:
            problems.append(str(problem))
    raise CannotPlay("; ".join(problems) or "No master is elected in ZooKeeper")


def info(address: str) -> dict:
    return read(address, "/api/v1", "GET_MASTER")["get_master"]["master_info"]


def agents(address: str) -> list[dict]:
    return [agent for agent in read(address, "/slaves")["slaves"] if agent["active"]]


def trouble(address: str) -> str | None:
    """What has happened to the cluster since the first look, and is no case's fault."""
    if "COMPAT_LEADER_ID" not in os.environ:
        return None
    try:
        if ask(address, "/slaves?slave_id=none").status == 307 or info(address)["id"] != os.environ["COMPAT_LEADER_ID"]:
            return "The leader has changed"
    except CannotPlay as problem:
        return f"The leader went away: {problem}"
    with contextlib.suppress(CannotPlay):
        if (agent := os.environ.get("COMPAT_AGENT")) and agent not in [one["id"] for one in agents(address)]:
            return f"Agent {agent} went away"
    return None


def is_of_this_run(framework: dict) -> bool:
    """mesos-execute lets only its task be named."""
    return bool(identity.NAME) and any(named["name"].startswith(identity.NAME) for named in [framework, *framework["tasks"]])


def sweep() -> None:
    """Tears down what the leader knows of this run; raises unless nothing was left."""
    address = leader()
    # A new leader learns of frameworks from their agents.
    listed, agent = read(address, "/slaves"), os.environ.get("COMPAT_AGENT")
    awaited = listed["recovered_slaves"] or (agent and agent not in [one["id"] for one in listed["slaves"]])
    left = [framework for framework in read(address, "/frameworks")["frameworks"] if is_of_this_run(framework)]
    answers = [http.request(address, "POST", "/teardown", {}, urllib.parse.urlencode({"frameworkId": one["id"]})) for one in left]
    if answers:
        raise CannotPlay(f"/teardown is answered with {max(answer.status for answer in answers)}")
    if awaited and info(address)["id"] != os.environ.get("COMPAT_LEADER_ID"):
        raise CannotPlay("not all agents have registered with the new leader")


def tear_down() -> str | None:
    """Ends every framework of this run, whatever its failover timeout; or says what may be left."""
    deadline = time.monotonic() + PATIENCE
    while not identity.READ_ONLY and "COMPAT_LEADER_ID" in os.environ:
        try:
            sweep()
            break
        except (CannotPlay, *UNANSWERED) as problem:
            if time.monotonic() > deadline:
                return f"Frameworks named {identity.NAME}... may be left for you to tear down: {problem}"
            time.sleep(0.5)
    return None
