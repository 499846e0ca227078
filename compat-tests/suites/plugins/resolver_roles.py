"""The configuration of a built-in secret resolver says whether roles share its secrets."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import OurAgent
from harness.ports import free_port
from harness.preflight import preflight
from harness.secret_tasks import built_in

pytestmark = [
    pytest.mark.ours_only("Apache Mesos has no secret resolver module"),
    pytest.mark.needs("mesos-master", "mesos-agent", "mesos-preflight"),
]
RESOLVERS = {
    "mesos_FileSecretResolver": {"directory": "/no/secrets"},
    "mesos_VaultSecretResolver": {"address": "http://127.0.0.1:1", "token_file": "/no/token"},
}
MISSING = "The parameter 'per_role' is missing"


@pytest.mark.parametrize("name", RESOLVERS)
def test_an_agent_starts_only_if_per_role_is_stated(
    start_cluster: Callable[..., Any], daemons: Callable[..., Any], name: str
) -> None:
    flags = built_in("secret_resolver", name, **RESOLVERS[name], per_role="false")
    master = start_cluster(**flags).master.address

    flags = built_in("secret_resolver", name, **RESOLVERS[name])
    agent = daemons(OurAgent(master, flags)).start(wait=False)
    assert agent.process.wait(60) == 1
    assert MISSING in agent.log()


@pytest.mark.parametrize("name", RESOLVERS)
def test_preflight_finds_a_resolver_without_per_role(tmp_path: Path, name: str) -> None:
    flags = built_in("secret_resolver", name, **RESOLVERS[name])
    flags |= {"master": f"127.0.0.1:{free_port()}", "work_dir": str(tmp_path)}
    flags |= {"ip": "127.0.0.1", "port": str(free_port())}

    found = preflight("agent", *(f"--{flag}={value}" for flag, value in flags.items()), status=1)
    assert any(MISSING in problem for problem in found["PROBLEM"]), found
