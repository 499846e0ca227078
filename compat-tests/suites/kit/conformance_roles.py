"""The kit gives a verdict on a cluster that restricts roles, and stays out of the roles of other frameworks."""

import json
import os

import pytest

from harness import http, mesos_go
from harness.cluster import Cluster
from harness.long import long
from kit import roles
from suites.kit.support.conformance import run

pytestmark = pytest.mark.skipif("COMPAT_FORK" in os.environ, reason="tests the tests")
SHORT = ["-k", "suppressed or constraint or weights or agents_state_shows or GET_FRAMEWORKS or registers_and_is_shown or when_its_task_ended"]
RESOURCES = f"{Cluster.RESOURCES};cpus(prod):2;mem(prod):2048;cpus(b):2;mem(b):2048"


@pytest.fixture
def master_with(target, daemons):
    """Starts a cluster with these flags of the master, and returns the master's address."""

    def start(**flags):
        cluster = Cluster(Cluster.kinds(target)[0], resources=RESOURCES)
        cluster.master.flags.update(flags, max_completed_frameworks=1000, allocation_interval="50ms")
        for daemon in cluster.daemons():
            daemons(daemon)
        return cluster.start().master.address

    return start


def roles_used(address):
    frameworks = http.get_json(address, "/frameworks")["completed_frameworks"]
    return {role for framework in frameworks for role in framework.get("roles", [framework.get("role")])}


def test_a_master_with_a_list_of_roles_is_tested_in_the_default_role(master_with):
    address = master_with(roles="prod,dev,b")
    output = run(f"--target={address}", *([] if os.environ.get("COMPAT_LONG") else SHORT))
    assert "finished on localhost" in output
    assert "SKIPPED 1: a request is refused because of the cluster's --roles" in output
    assert roles_used(address) == {"*"}
    assert "choose one of '*', 'prod', 'dev', 'b'" in run(f"--target={address}", "--role=test", status=3)


def test_a_principal_that_may_use_one_role_is_tested_in_that_role(master_with):
    """The cases also use the name `b`, for a role that a framework does not have."""
    tester = {"values": ["tester"]}
    rules = [{"principals": tester, "roles": {"values": ["b"]}}, {"principals": tester, "roles": {"type": "NONE"}}]
    address = master_with(acls=json.dumps({"register_frameworks": rules}))
    assert "Not authorized" in run(f"--target={address}", "--role=prod", status=3, COMPAT_CREDENTIALS="tester:hush")
    assert "finished on localhost" in run(f"--target={address}", "--role=b", *SHORT, COMPAT_CREDENTIALS="tester:hush")
    assert roles_used(address) == {"b"}


@pytest.mark.parametrize("flags, role", [({}, "compat"), ({"roles": "prod,compat"}, "compat"), ({"roles": "compat/a"}, "*"), ({"roles": ""}, "*")])
def test_the_kit_prefers_its_own_role(flags, role):
    assert roles.choose(None, flags) == role


def test_a_role_that_would_have_no_effect_is_refused(master):
    assert "for a running cluster" in run("--target=ours", "--role=a", status=3)
    assert "registers no framework" in run(f"--target={master.address}", "--role=a", "--read-only", status=3)
    assert "needs the name" in run(f"--target={master.address}", "--role=", status=3)


@long
@mesos_go.installed
@pytest.mark.ours_only("a genuine master needs a framework in the role *, which keeps its process alive")
def test_a_scheduler_that_cannot_choose_its_role_is_skipped_where_the_default_role_is_forbidden(master_with):
    rule = {"principals": {"type": "NONE"}, "roles": {"values": ["*"]}}
    address = master_with(acls=json.dumps({"register_frameworks": [rule]}))
    assert "SKIPPED 2: the scheduler msh can use only the role *" in run(f"--target={address}", "--suite=mesos_go_v1,mesos_execute")
