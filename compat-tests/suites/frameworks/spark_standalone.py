"""Spark 4's standalone master and workers run from the service file of docs/spark.md."""

import json
import re
import shutil

import pytest

from harness import deadline, http, jvm_packages
from harness.cli import Mesos
from harness.cluster import REPOSITORY
from harness.identity import USER
from harness.long import long
from harness.own_cluster import OwnCluster
from harness.ports import free_port
from harness.procedures import blocks
from harness.shown_output import step
from harness.waiting import eventually

pytestmark = [
    long,
    pytest.mark.needs("mesos"),
    pytest.mark.ours_only("the file is the same for both masters"),
    pytest.mark.skipif(not shutil.which("java"), reason="no javac found: install a JDK"),
]
PAGE = "spark.md"
SECONDS = 900


def test_both_workers_register_and_the_application_prints_its_sum(daemons, tmp_path):
    venv = jvm_packages.pypi((11, 10, 12), "pyspark==4.0.1")
    home = next(venv.glob("lib/python*/site-packages/pyspark"))
    port, web_port = free_port(), free_port()
    resources = f"cpus:8;mem:16384;ports:[{port}-{port}]"
    # The host name leads elsewhere than to the agent's address, as Debian's own name does.
    node = OwnCluster(daemons, hostname="127.0.1.1", resources=resources)
    mesos = Mesos(tmp_path, node.master.address)

    here = {"nobody": USER, "node1": "127.0.1.1", "/opt/spark": home, "/tmp/mesos": tmp_path}
    java = str(jvm_packages.java_for_spark())
    here["/usr/lib/jvm/java-17-openjdk-amd64"] = java
    here |= {"10.0.0.1": "127.0.0.1", "31077": port, "8080": web_port}

    def local(text):
        return re.sub("|".join(map(re.escape, here)), lambda found: str(here[found[0]]), text)

    def workers():
        listed = json.loads(http.get_plain(f"127.0.0.1:{web_port}", "/json/").text)["workers"]
        return [one["cores"] for one in listed if one["state"] == "ALIVE"]

    (tmp_path / "spark.toml").write_text(local(blocks(PAGE, "toml standalone")[0]))
    page = (REPOSITORY / "docs" / PAGE).read_text()
    (tmp_path / "sum.py").write_text(re.search(r"<<'PYTHON'\n(.*?)^PYTHON", page, re.M | re.S)[1])
    search_path = f"{venv}/bin:{mesos.environment['PATH']}"
    environment = mesos.environment | {"PATH": search_path, "SPARK_LOCAL_IP": "127.0.0.1"}
    environment["JAVA_HOME"] = java

    with mesos.running(f"run --file {tmp_path}/spark.toml"):
        submit = step(PAGE, "submit")
        command = ["bash", "-ec", local(submit.script)]
        done = deadline.run(command, SECONDS, cwd=tmp_path, env=environment, text=True)
        logs = [file.read_text()[-4000:] for file in tmp_path.glob("spark.log")]
        assert done.returncode == 0, (done.stderr, logs)
        submit.check(done.stdout)
        eventually(lambda: workers() == [2, 2], SECONDS, "both workers", interval=1)

        for name in ("spark-worker", "spark-master"):
            mesos(f"framework teardown {name} --yes")
