"""mesos-go's v0 example scheduler and executor (Debian source package): a libprocess and drivers that nobody here wrote."""
from harness import http
from harness.mesos_go import installed, v0_scheduler
from harness.waiting import eventually

pytestmark = installed


def test_the_example_scheduler_and_executor_of_mesos_go_run_their_tasks(cluster):
    scheduler = v0_scheduler(cluster.master.address, 20)
    try:
        assert scheduler.wait_end() == 0 and scheduler.text.count("TASK_FINISHED") >= 20, scheduler.text[-3000:]
    finally:
        scheduler.close()
    mine = eventually(lambda: next((f for f in http.get_json(cluster.master.address, "/frameworks")["completed_frameworks"] if "Go" in f["name"]), None),
                      20, "the framework is completed")
    assert sorted(t["state"] for t in mine["completed_tasks"]) == ["TASK_FINISHED"] * 20
