"""The guide to leaving Marathon runs as written, except for its requests to Marathon."""

import pytest

from harness import http
from harness.cluster import Cluster
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.procedures import blocks, printed
from harness.shown_output import steps
from harness.waiting import eventually
from suites.tools.support.service_files import USER, team  # noqa: F401

pytestmark = [
    pytest.mark.needs("mesos", *Cluster.HELPERS),
    pytest.mark.ours_only("the guide's commands are the same for both masters"),
]
GUIDE = "guides/leave-marathon.md"


@long
def test_an_app_moves_and_is_rolled_back_beside_another_service(team):  # noqa: F811
    team.start(allocation_interval="200ms")
    OwnCluster(team.daemons, master=team.master, hostname="127.0.0.1")
    (team.directory / "web.json").write_text(blocks(GUIDE, "json web")[0])
    runner = team.runner("services", {"other": {}}).start()
    other = team.settle(1)

    for one in steps(GUIDE):
        script = one.script.replace("nobody", USER).replace("control.socket", str(runner.socket))
        output = printed(team.mesos, f"cd {team.directory}\n{script}")
        one.check(output.replace(f'user = "{USER}"', 'user = "nobody"'))

        if one.label == "start":
            addresses = team.mesos.json("service show shop-web")["addresses"]
            places = [f"{address['ip']}:{address['ports'][0]}" for address in addresses]
            assert ["stdout" in http.get_plain(place, "/").text for place in places] == [True] * 2

    eventually(lambda: team.connected() == {"other"})
    assert team.settle(1) == other
