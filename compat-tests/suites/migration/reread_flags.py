"""Agents whose flags an earlier agent read differently keep their id and their tasks; the master keeps knowing them by the same host name."""
import pytest

from harness import cluster as clusters, takeover
from harness import http

pytestmark = [pytest.mark.ours_only("both builds take part"), pytest.mark.needs("mesos-agent", "mesos-master", *clusters.Cluster.HELPERS)]


node = takeover.node


def known(place):
    """How the master knows the agent."""
    return clusters.agent_active(place.master.address)


def runs(place):
    return [t["id"] for f in place.agent.state()["frameworks"] for e in f["executors"] for t in e["tasks"] if t["state"] == "TASK_RUNNING"]


def test_an_attribute_that_was_a_number_becomes_text_while_a_task_runs(node):
    """A checkpoint can have `0x10de` as the number 4318."""
    node = node("ours", attributes="pci:4318", **takeover.POSIX)
    node.run("sleep 1000")
    for kind in ("ours", "upstream"):
        node.replace(kind, attributes="pci:0x10de")
        assert (node.registered(), runs(node), known(node)["attributes"]) == (node.id, ["t"], {"pci": "0x10de"})
        node.wait_info_stored("0x10de")


def test_a_host_name_from_a_file_with_a_line_end_stays_what_the_master_knows(node, tmp_path):
    """Apache Mesos takes the line end for a part of the name."""
    file = tmp_path / "hostname"
    file.write_text("localhost\n")
    node = node("upstream", hostname=f"file://{file}", **takeover.POSIX)
    assert known(node)["hostname"] == "localhost\n"
    node.run("sleep 1000")
    for kind in ("ours", "upstream"):
        node.replace(kind)
        assert (node.registered(), runs(node), known(node)["hostname"]) == (node.id, ["t"], "localhost\n")


@pytest.mark.parametrize("hostname", ["", "file://"])
def test_an_agent_with_an_empty_host_name_gets_one(daemons, tmp_path, hostname):
    if hostname:
        (tmp_path / "hostname").write_text("\n")
        hostname += str(tmp_path / "hostname")
    master = daemons(clusters.OurMaster()).start()
    agent = daemons(clusters.OurAgent(master.address, dict(hostname=hostname, hostname_lookup="false"))).start()
    assert http.get_json(master.address, "/slaves")["slaves"][0]["hostname"] == "127.0.0.1"
    assert "The host name in --hostname is empty: '127.0.0.1' is used" in agent.log()
