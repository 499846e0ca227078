"""Large output arrives complete, in large pieces and over few connections."""

import random
import shutil

import pytest

from harness import http
from harness.cli import Mesos
from harness.cluster import start_master
from harness.long import long
from harness.secret_tasks import built_in
from harness.slow_link import SlowLink

pytestmark = pytest.mark.needs("mesos")

LINES = [f"{number:099}\n" for number in range(30_000)]


class CountedLink(SlowLink):
    connections = 0

    def verify_request(self, *_):
        self.connections += 1
        return True


def test_the_last_lines_of_a_large_log_need_few_connections(daemons, target, tmp_path):
    (tmp_path / "log").write_text("".join(LINES))
    master = daemons(start_master(target, external_log_file=tmp_path / "log"))

    with CountedLink(master.port) as link:
        mesos = Mesos(tmp_path, link.address)
        assert mesos("master logs -n 25000") == "".join(LINES[-25_000:])
        assert link.connections < 10


@pytest.mark.ours_only("Apache Mesos ignores the parameter")
def test_a_raw_read_is_bounded_and_no_page(daemons, tmp_path):
    data = random.Random(1).randbytes(3 << 20)
    (tmp_path / "log").write_bytes(data)
    master = daemons(start_master("ours", external_log_file=tmp_path / "log"))

    def read(query):
        return http.get(master.address, f"/files/read?path=/master/log&raw=true&{query}")

    assert read("offset=7").body == data[7 : 7 + (1 << 20)]
    assert read("offset=7&length=5").body == data[7:12]
    assert read(f"offset={len(data)}").body == b""
    assert read("offset=0").header("Content-Disposition") == "attachment"
    assert read("offset=-1").json()["offset"] == len(data)
    assert http.get(master.address, "/files/download?path=/master/log").body == data


@long
@pytest.mark.ours_only("Apache Mesos has no built-in logger")
@pytest.mark.skipif(not shutil.which("logrotate"), reason="needs logrotate")
@pytest.mark.timed
def test_a_job_that_ends_during_a_rotation_loses_no_output(start_cluster, tmp_path):
    logger = built_in(
        "container_logger",
        "org_apache_mesos_LogrotateContainerLogger",
        max_stdout_size="8KB",
        logrotate_stdout_options="rotate 9\npostrotate\nsleep 0.1\nendscript",
    )
    mesos = Mesos(tmp_path, start_cluster("ours", **logger).master.address)
    assert mesos("run -- seq 2500") == "".join(f"{number}\n" for number in range(1, 2501))
