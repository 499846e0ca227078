"""Unmodified Spark beside frameworks that would starve it under the standard offer policy."""

import contextlib

import pytest

from harness import java
from harness.cluster import OurAgent, OurMaster
from harness.long import long
from harness.v1_scheduler import V1Scheduler
from harness.waiting import eventually
from suites.frameworks.support import spark

pytestmark = [java.installed, long, pytest.mark.ours_only("Apache Mesos has no --offer_policy")]


def test_spark_finishes_beside_a_hoarder_and_ten_decliners(target, daemons):
    master = daemons(OurMaster({"offer_policy": "adaptive"})).start()
    for _ in range(3):
        daemons(OurAgent(master.address)).start()
    with contextlib.ExitStack() as cleanup:

        def subscribe(role):
            return cleanup.enter_context(contextlib.closing(V1Scheduler(master.address, name=role, role=role))).subscribe()

        def decline_until_spark_exits():
            for decliner, position in declined.items():
                for event in decliner.of_type("OFFERS")[position:]:
                    decliner.decline(event["offers"]["offers"])
                    declined[decliner] += 1
            return application.process.poll() is not None

        hoarder = subscribe("hoarder")
        assert len(hoarder.offers()) == 3
        declined = {subscribe(f"idle{number}"): 0 for number in range(10)}
        application = spark.application(master.address, spark.PROGRAMS / "spark_sum.py", 2, **{"spark.cores.max": 1})
        cleanup.callback(application.close)
        eventually(decline_until_spark_exits, 300, "Spark exits")
        assert application.result() == "sum 500000500000\n"
        assert hoarder.of_type("RESCIND") and all(declined.values())
