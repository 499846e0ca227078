"""libmesos.so with the jars of Maven Central's org.apache.mesos:mesos, from 0.21.0 to 1.11.0: each with the calls that it has."""
import pytest

from harness import java, jvm_packages
from harness.long import long
from harness.tasks import command_task
from harness.waiting import eventually
from suites.frameworks import java_driver
from suites.frameworks.java_driver import NO_FILTER, RUNNING, framework

pytestmark = [pytest.mark.slow, java.usable]
ANY_MASTER = True
RELEASES = ["0.21.0", "0.22.0", "0.23.0", "0.25.0", "0.28.2", "1.0.0", "1.1.0", "1.5.0", "1.9.0", "1.10.0", "1.11.0"]
FIRST_WITH_V1 = "1.1.0"
BOTH_ROLES = "[String:a,String:b]"


def releases_from(first):
    return RELEASES[RELEASES.index(first):]


def since(first):
    """The case is for this jar and the later ones; short runs have the last."""
    return pytest.mark.parametrize("jar", [pytest.param(r, marks=[] if r == RELEASES[-1] else long) for r in releases_from(first)], indirect=True)


@pytest.fixture(autouse=True)
def jar(request, monkeypatch):
    jars = jvm_packages.maven(f"org.apache.mesos:mesos:{request.param}")
    programs = ["SteeredScheduler", "SteeredExecutor"] + ["SteeredV1Scheduler"] * (request.param in releases_from(FIRST_WITH_V1))
    monkeypatch.setattr(java, "JAR", str(jars / f"mesos-{request.param}.jar"))
    monkeypatch.setattr(java, "CLASS_PATH", f"{jars}/*")
    monkeypatch.setattr(java, "PROGRAMS", [java.SOURCES / f"{program}.java" for program in programs])


@pytest.fixture
def drivers(cluster):
    yield from java.drivers(cluster.master)


@pytest.fixture
def of_two_roles(drivers):
    return drivers(name="before", roles=["a", "b"], capabilities=[{"type": "MULTI_ROLE"}]).start()


def rename(cluster, driver, name, *arguments):
    info = dict(driver.framework, name=name, id={"value": driver.framework_id})
    assert driver.raw("updateFramework", java.message("FrameworkInfo", info), *arguments) == RUNNING
    eventually(lambda: framework(cluster, driver)["name"] == name, what="the new name")


def next_role(driver, held):
    """To which the resources of this offer go when it is declined."""
    mark = driver.mark()
    driver.call("declineOffer", offer=held["id"]["value"], filters=NO_FILTER)
    return driver.offers(mark)[0]["allocation_info"]["role"]


@since("0.21.0")
def test_every_native_method_is_in_the_library():
    methods, symbols = java.native_methods(), java.exported()
    assert len(methods) > 50
    assert not [names[0] for names in methods if not set(names) & symbols]


@long
@since("0.21.0")
def test_scheduler_and_executor_launch_kill_reconcile_and_exchange_messages(cluster, drivers):
    java_driver.test_a_java_scheduler_runs_tasks_in_a_java_executor(cluster, drivers)


@long
@since("0.22.0")
def test_explicit_acknowledgements_bring_the_next_update(cluster, drivers):
    driver = drivers(implicit=False).start()
    offers = driver.offers()
    driver.launch(offers, [command_task("task", offers[0], "true")])
    eventually(lambda: framework(cluster, driver)["tasks"], what="the task")
    for count, state in enumerate(["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"], 1):
        status = driver.update("task", state)
        assert len(set(driver.states("task"))) == count and framework(cluster, driver)["tasks"]
        assert driver.call("acknowledgeStatusUpdate", status=status) == RUNNING
    eventually(lambda: framework(cluster, driver)["completed_tasks"], what="the task is completed")


@long
@since("0.23.0")
def test_offers_are_accepted_by_operations(cluster, drivers):
    java_driver.test_offers_are_accepted_by_operations_and_by_a_single_id(cluster, drivers)


@long
@since("0.25.0")
def test_each_call_returns_the_status_of_the_driver(drivers):
    java_driver.test_each_call_returns_the_status_that_the_driver_has(drivers)


@long
@since(FIRST_WITH_V1)
@pytest.mark.parametrize("library", ["V0Mesos", "V1Mesos"])
def test_a_scheduler_of_the_v1_api_runs_kills_and_reconciles(cluster, library):
    java_driver.test_a_java_scheduler_of_the_v1_api_runs_kills_and_reconciles(cluster, library)


@since("1.9.0")
def test_an_update_renames_the_framework_and_roles_are_suppressed_and_revived_by_name(cluster, of_two_roles):
    driver = of_two_roles
    held = driver.offers()[0]
    rename(cluster, driver, "after", BOTH_ROLES)
    mark = driver.mark()
    assert driver.raw("reviveOffers", "[String:b]") == RUNNING
    assert driver.raw("suppressOffers", "[]") == RUNNING  # An empty list means no role.
    assert next_role(driver, held) == "b"
    assert driver.raw("suppressOffers", "[String:b]") == RUNNING
    assert driver.raw("reviveOffers", "[String:a]") == RUNNING
    assert next_role(driver, driver.offers(mark)[0]) == "a"


@since("1.11.0")
def test_an_update_brings_offer_constraints(cluster, of_two_roles):
    driver = of_two_roles
    held = driver.offers()[0]
    role = held["allocation_info"]["role"]
    no_rack = {"selector": {"attribute_name": "rack"}, "predicate": {"not_exists": {}}}
    constraints = {"role_constraints": {role: {"groups": [{"attribute_constraints": [no_rack]}]}}}
    rename(cluster, driver, "after", "[]", f"scheduler.Protos$OfferConstraints:{java.bare('mesos.scheduler.OfferConstraints', constraints)}")
    assert framework(cluster, driver)["offer_constraints"] == constraints
    assert next_role(driver, held) != role
