"""The guide to volumes keeps a database's row, typed into one shell as written."""

# ruff: noqa: F811

import pytest

from harness import plain_image
from harness.shown_output import step
from suites.tools.support.machines import MARKS, machines, site  # noqa: F401
from suites.tools.support.terminal import terminal

pytestmark = [*MARKS, pytest.mark.needs("mesos-local")]
GUIDE = "guides/volumes.md"


@pytest.fixture
def host(machines):
    host = machines.host("master1")
    host.run("rm -rf ~/.mesos /tmp/mesos /tmp/mesos-[0-9]* /tmp/mesos-agent2")
    return host


def keep_a_row_and_destroy_it(reader):
    for label in "create", "function", "write", "read", "grow", "read":
        reader.do(label)

    database = reader.do("check").strip()
    assert "WARNING volumes_unusable" in reader.run("mesos doctor || true")

    reader.do("destroy")
    reader.wait(f"test ! -e {database}")
    assert len(reader.run("mesos reservation list").splitlines()) == 1


def test_a_user_without_root_keeps_a_row(host):
    with terminal(GUIDE, host, user="nobody") as reader:
        reader.do("cluster")
        keep_a_row_and_destroy_it(reader)
        reader.run("kill %mesos-local")
        assert reader.unused() == set()


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
def test_the_guide_follows_on_from_the_tutorials_two_agents(host):
    with terminal(GUIDE, host) as reader:
        reader.run(step("tutorial.md", "cluster").script)
        reader.wait("mesos agent list | grep localhost")
        reader.run(step("tutorial.md", "agent").script)
        keep_a_row_and_destroy_it(reader)


def test_on_an_installed_cluster_the_row_also_survives_a_restart_of_the_agent(site):
    def adapted(label):
        script = step(GUIDE, label).script
        return script.replace("127.0.0.1", "master1").replace("localhost", "agent1")

    with terminal(GUIDE, site.host("master1")) as reader:
        reader.run(adapted("create") + adapted("function"))
        reader.do("write")
        reader.run(adapted("grow"))

        site.run("systemctl restart mesos-agent", "agent1")
        site.wait_registered()
        reader.do("read")

        database = "/var/lib/mesos/volumes/roles/demo-shop/shop-data/shop.db"
        site.run(f"test -s {database}", "agent1")
        reader.run(adapted("destroy"))
        site.wait(f"test ! -e {database}", "agent1")
