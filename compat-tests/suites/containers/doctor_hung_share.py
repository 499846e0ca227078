"""An agent replies to doctor while even reading its work directory hangs, as on a network disk."""

import contextlib

import pytest

from harness import http, privileges
from harness.cluster import under
from harness.waiting import eventually
from suites.containers.support import share

pytestmark = [
    pytest.mark.ours_only("Apache Mesos has no doctor"),
    pytest.mark.skipif(bool(share.why_not()), reason=str(share.why_not())),
    privileges.needs(privileges.MOUNTS),
]


def test_only_the_figures_of_a_hung_work_directory_are_missing(start_cluster):
    site = start_cluster(agent_class=under("unshare", "--mount"))
    work = site.agent.work_dir

    def not_checked():
        return "\n".join(http.get_json(site.master.address, "/doctor")["not_checked"])

    with contextlib.closing(share.Share(work, work, site.agent.process.pid)) as disk:
        with disk.hung():
            eventually(lambda: "The work directory of agent" in not_checked(), 60, interval=1)
            assert "mesos_fault_duration" in http.get(site.agent.address, "/metrics/prometheus").text

        eventually(lambda: not_checked() == "", 60, "all is checked again", interval=0.5)
