"""What the command line and the web UI show for replicas and jobs in each state."""
# ruff: noqa: F811

import re

import pytest

from harness.browser import chromium, window  # noqa: F401
from harness.cli import Mesos
from harness.cluster import Cluster
from harness.v1_tasks import dev
from harness.waiting import eventually
from suites.tools.support.pages import disconnect, expect, rows
from suites.tools.support.run_site import site  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the tools are ours"),
]
CHECK = {"type": "TCP", "tcp": {"port": 80}}
LABELS = {"labels": [{"key": "mesos.service.replicas", "value": "20"}]}


def replica(agent, scheduler, ranges, state="TASK_RUNNING", check=CHECK, **status):
    identity = (scheduler.framework_id, f"web-{ranges[0][0]}", state)
    statuses = [agent.status_message(*identity, **status)[1].update.status]
    task = agent.task(*identity, cpus=0.1, mem=32, role="dev", statuses=statuses, labels=LABELS)

    ports = {"range": [{"begin": first, "end": last} for first, last in ranges]}
    task["resources"].append(
        {"name": "ports", "type": "RANGES", "ranges": ports, "allocation_info": {"role": "dev"}}
    )
    return task | ({"health_check": check} if check else {})


def test_only_healthy_replicas_have_an_address_and_count_as_ready(
    own_master, agents, schedulers, window, tmp_path
):
    master = own_master()
    mesos = Mesos(tmp_path, master.address)
    shop = dev(schedulers, of=master, name="shop", checkpoint=True).subscribe()
    near, far = (
        agents(of=master, register=False, slave_id=name, hostname=name) for name in ("near", "far")
    )

    ports = range(31000, 31016)
    tasks = [replica(near, shop, [(port, port)], healthy=True) for port in ports]
    tasks += [
        replica(near, shop, [(31100, 31101), (31105, 31105)], check=None),
        replica(near, shop, [(31200, 31200)]),
        replica(near, shop, [(31201, 31201)], healthy=False),
        replica(near, shop, [(31202, 31202)], "TASK_KILLING", healthy=True),
    ]
    near.reregister(tasks=tasks, frameworks=[shop.framework])
    cut_off = replica(far, shop, [(31300, 31300)], healthy=True)
    far.reregister(tasks=[cut_off], frameworks=[shop.framework])
    disconnect(master, far)

    shown = mesos.json("service show web")
    assert [one["ports"] for one in shown["addresses"][:-1]] == [[port] for port in ports]
    assert shown["addresses"][-1] == {
        "task_id": "web-31100",
        "hostname": "near",
        "ip": "127.0.0.1",
        "port": 31100,
        "ports": [31100, 31101, 31105],
    }
    assert (shown["healthy"], shown["recovering_agents"], len(shown["tasks"])) == (17, 0, 21)

    addresses = ", ".join(f"near:{port}" for port in [*ports, 31100])
    assert f" {addresses}\n" in mesos("service show web")

    window.open(f"http://{master.address}/#/services")
    states = "17 running, 1 unhealthy, 1 unknown, 1 starting, 1 killing"
    expect(lambda: rows(window, "services", [3, 4]), [("17 of 20", states)])
    window.click("web")
    window.see(f"Addresses\n{addresses}\n")

    # The master sends no event for this.
    near.status(shop.framework_id, "web-31200", "TASK_RUNNING", healthy=True)
    window.see("18 of 20", 300)  # The page pauses 100 times as long as its last reading took.


def test_the_state_of_a_job_says_how_it_ended(site):
    site.start()
    site.mesos("run --name good -- true")
    site.mesos("run --name bad -- false", status=1)
    interrupted = site.start_job()
    interrupted.terminate()
    interrupted.wait(60)

    table = [line.split() for line in site.mesos("service list --all").splitlines()[1:]]
    states = {row[0]: row[2] for row in table}
    assert states == {"backup": "killed", "bad": "failed", "good": "completed"}
    assert re.search(r"State: +failed\n", site.mesos("service show bad"))
    assert {one["state"] for one in site.mesos.json("service list --all")} == {"completed"}

    site.mesos("run --name bad -- true")
    for command in "service show bad", "task show bad", "framework show run:bad":
        runs = re.findall(r"  started 20\d\d-\S+Z\n", site.mesos(command, status=2))
        assert len(runs) == 2, command


def test_amounts_have_three_decimals_at_most_and_attributes_stay_exact(site):
    site.start(agents=0)
    site.add_agent(attributes="build:1.23456")
    for name in "abc":
        site.run(f"--name {name} -- sleep 3600")
    eventually(lambda: [one["state"] for one in site.tasks()] == ["TASK_RUNNING"] * 3, 120)

    assert " 0.3/" in site.mesos("agent list --all")
    assert "build:1.23456" in site.mesos("agent list -o wide")
    for command in "agent show node1", "framework list -o wide", "role list", "master status":
        text = site.mesos(command).replace("build:1.23456", "")
        assert not re.search(r"\d\.\d{4}", text), text

    cpus = [row["cpu (allocated)"] for row in site.mesos.json("ps")]
    assert cpus == ["0.1"] * 3, "the default isolators report no limit"
