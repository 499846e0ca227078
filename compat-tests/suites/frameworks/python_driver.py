"""Callback rules, signals and errors of the Python drivers. Target upstream runs the same programs on Apache's module."""

import signal
import subprocess
import textwrap

import pytest
from harness import bindings
from harness.cluster import plain_environment
from harness.driver import Driver
from harness.frameworks import framework
from harness.waiting import eventually, never

pytestmark = bindings.installed
PRELUDE = """
import os, sys, threading, time
from mesos.interface import Executor, Scheduler, mesos_pb2 as pb
from mesos.scheduler import MesosSchedulerDriver
master, info = sys.argv[1], pb.FrameworkInfo(user="", name=sys.argv[2], failover_timeout=600)
class Base(Scheduler):
    ready = threading.Event()
    def registered(self, driver, id, master):
        info.id.CopyFrom(id)
        self.ready.set()
def connected(scheduler, *arguments):
    driver = MesosSchedulerDriver(scheduler, info, master, *arguments)
    driver.start()
    assert Base.ready.wait(60)
    return driver
"""


def pytest_generate_tests(metafunc):
    metafunc.parametrize("python", ["apache"] if metafunc.config.getoption("--target") == "upstream" else ["python2", "python3"])


@pytest.fixture
def start(request, python, master):
    """start(code) runs the code after PRELUDE. The framework has the test's name."""
    interpreter, environment = Driver.interpreter() if python == "apache" else (bindings.python(python), plain_environment() | bindings.VARIABLES)

    def spawn(code, **variables):
        command = [interpreter, "-uc", PRELUDE + textwrap.dedent(code), master.address, request.node.name]
        process = subprocess.Popen(command, env=environment | variables, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        request.addfinalizer(process.kill)
        return process

    return spawn


def stderr_of(process, status=0):
    errors = process.communicate(timeout=120)[1]
    assert process.returncode == status, errors
    return errors


def test_an_exception_aborts_the_driver_with_a_traceback_and_no_acknowledgement(start, agents):
    agent = agents(task_reply="TASK_RUNNING")
    errors = stderr_of(start("""
        class Failing(Base):
            def resourceOffers(self, driver, offers):
                task = pb.TaskInfo(name="t", task_id=pb.TaskID(value="t"), slave_id=offers[0].slave_id, resources=offers[0].resources)
                task.command.value = "true"
                driver.launchTasks(offers[0].id, [task])
            def statusUpdate(self, driver, status):
                raise RuntimeError(pb.TaskState.Name(status.state))
        assert MesosSchedulerDriver(Failing(), info, master).run() == pb.DRIVER_ABORTED
    """))
    assert "in statusUpdate\n" in errors
    assert "RuntimeError: TASK_RUNNING" in errors
    never(lambda: agent.received("StatusUpdateAcknowledgementMessage"), 0.5, "an acknowledgement")


RECONCILING = """
        class Counting(Base):
            seen, has_returned = [], False
            def statusUpdate(self, driver, status):
                self.seen.append(int(status.task_id.value))
                if len(self.seen) == LAST:
                    END
                    # Further updates arrive meanwhile.
                    time.sleep(0.3)
                    Counting.has_returned = True
        driver = connected(Counting())
        ids = [pb.TaskID(value=str(number)) for number in range(500)]
        driver.reconcileTasks([pb.TaskStatus(task_id=one, state=pb.TASK_RUNNING) for one in ids])
        assert driver.join() == STATUS
        assert Counting.has_returned
        time.sleep(0.5)
        assert Counting.seen == list(range(LAST)), Counting.seen
"""


@pytest.mark.parametrize("last, end, status", [
    (500, "driver.stop()", "pb.DRIVER_STOPPED"),
    (10, "driver.stop()", "pb.DRIVER_STOPPED"),
    (130, "driver.abort()", "pb.DRIVER_ABORTED"),
])
def test_reconciled_updates_come_in_order_and_none_follows_the_end(start, last, end, status):
    code = RECONCILING.replace("LAST", str(last)).replace("END", end).replace("STATUS", status)
    stderr_of(start(code))


@pytest.mark.ours_only("Apache's driver sends a call after all messages that have arrived")
def test_a_call_does_not_wait_for_slow_callbacks_of_reconciled_updates(start, master):
    stderr_of(start("""
        try:
            from urllib.request import urlopen
        except ImportError:
            from urllib2 import urlopen
        import json
        def kills():
            metrics = json.load(urlopen("http://%s/metrics/snapshot" % master))
            return metrics["master/messages_kill_task"]
        class Slow(Base):
            count, before = 0, kills()
            def statusUpdate(self, driver, status):
                self.count += 1
                time.sleep(0.01)
                if self.count == 2:
                    driver.killTask(pb.TaskID(value="t"))
                if self.count == 3:
                    deadline = time.time() + 60
                    while kills() == self.before:
                        assert time.time() < deadline, "the KILL waits for this callback"
                        time.sleep(0.05)
                    driver.stop()
        driver = connected(Slow())
        ids = [pb.TaskID(value=str(number)) for number in range(100)]
        driver.reconcileTasks([pb.TaskStatus(task_id=one, state=pb.TASK_RUNNING) for one in ids])
        assert driver.join() == pb.DRIVER_STOPPED
    """))


def test_a_takeover_aborts_the_driver_only_after_the_earlier_callbacks(start):
    stderr_of(start("""
        class Replaced(Base):
            answers, errors = [], []
            def statusUpdate(self, driver, status):
                if len(self.answers) == 1:
                    self.successor = MesosSchedulerDriver(Base(), info, master)
                    self.successor.start()
                time.sleep(0.02)
                self.answers.append(driver.reviveOffers())
            def error(self, driver, message):
                self.errors.append(message)
        scheduler = Replaced()
        driver = connected(scheduler)
        ids = [pb.TaskID(value=str(number)) for number in range(30)]
        driver.reconcileTasks([pb.TaskStatus(task_id=one, state=pb.TASK_RUNNING) for one in ids])
        assert driver.join() == pb.DRIVER_ABORTED
        assert set(scheduler.answers) == {pb.DRIVER_RUNNING}, scheduler.answers
        assert scheduler.errors == ["Framework failed over"], scheduler.errors
        scheduler.successor.stop()
    """))


def test_sys_exit_in_a_callback_ends_the_process(start):
    stderr_of(start("""
        class Exiting(Base):
            def registered(self, *_):
                sys.exit(7)
        MesosSchedulerDriver(Exiting(), info, master).run()
    """), status=7)


def test_a_failed_start_calls_error_before_it_returns(start):
    stderr_of(start("""
        errors = []
        class Listening(Base):
            def error(self, driver, message):
                errors.append(message)
        driver = MesosSchedulerDriver(Listening(), info, "zk://")
        assert driver.join() == pb.DRIVER_NOT_STARTED
        assert driver.start() == pb.DRIVER_ABORTED
        assert errors[0].startswith("Failed to create a master detector")
    """))


def test_roles_are_revived_by_name_and_an_empty_list_means_none(start, agents):
    agents()
    stderr_of(start("""
        roles, offered = [], threading.Event()
        class Listening(Base):
            def resourceOffers(self, driver, offers):
                roles.append(offers[0].allocation_info.role)
                offered.set()
        info.roles.extend(["a", "b"])
        info.capabilities.add(type=pb.FrameworkInfo.Capability.MULTI_ROLE)
        class Suppressing(Listening):
            def resourceOffers(self, driver, offers):
                self.__class__ = Listening
                driver.updateFramework(info, ["a", "b"])
                driver.suppressOffers(["a", "b"])
                driver.declineOffer(offers[0].id, pb.Filters(refuse_seconds=0))
                driver.reviveOffers([])
                suppressed.set()
        suppressed = threading.Event()
        driver = connected(Suppressing())
        assert suppressed.wait(60)
        assert not offered.wait(1.5)
        driver.reviveOffers(["b"])
        assert offered.wait(60)
        assert roles == ["b"]
    """))


@pytest.mark.ours_only("Apache's run() blocks signal handlers")
def test_ctrl_c_interrupts_run_and_leaves_the_framework(start, master, request):
    process = start("""
        import signal
        signal.signal(signal.SIGINT, signal.default_int_handler)  # Background jobs inherit SIG_IGN.
        try:
            MesosSchedulerDriver(Base(), info, master).run()
        except KeyboardInterrupt:
            sys.exit(9)
    """)
    eventually(lambda: framework(master.address, request.node.name), 60, "the registration")
    process.send_signal(signal.SIGINT)
    assert "Traceback" not in stderr_of(process, status=9)
    eventually(lambda: not framework(master.address, request.node.name)["active"], what="the disconnection")


@pytest.mark.ours_only("Apache's module races with the exit")
def test_a_stop_just_before_the_exit_reaches_the_master_even_after_a_fork(start, master, request):
    stderr_of(start("""
        driver = connected(Base())
        if os.fork():
            assert os.wait()[1] == 0
            driver.stop()
    """))
    eventually(lambda: framework(master.address, request.node.name, "completed_frameworks"), what="the teardown")


@pytest.mark.ours_only("the threads are ours")
def test_dropped_drivers_leave_no_threads(start):
    stderr_of(start("""
        first = connected(Base())
        info.ClearField("id")
        before = len(os.listdir("/proc/self/task"))
        for _ in range(20):
            MesosSchedulerDriver(Scheduler(), info, master).start()
        while len(os.listdir("/proc/self/task")) > before:
            time.sleep(0.05)
    """))


@pytest.mark.ours_only("Apache's module raises a plain Exception")
def test_bad_arguments_raise_and_leave_the_driver_running(start):
    stderr_of(start("""
        import unittest
        raises = unittest.TestCase("run").assertRaises
        driver = connected(Base())
        raises(TypeError, driver.killTask, "task")
        raises(TypeError, driver.reviveOffers, "role")
        raises(TypeError, MesosSchedulerDriver, Base(), info, master, pb.Credential(principal="in the wrong position"))
        raises(ValueError, driver.killTask, pb.Filters())
        assert driver.reviveOffers() == pb.DRIVER_RUNNING
    """))


@pytest.mark.ours_only("Apache's module contains its library")
def test_our_library_is_found_when_the_agent_names_apaches(start, tmp_path):
    (tmp_path / "libmesos.so").symlink_to(bindings.LIBRARY["MESOS_NATIVE_LIBRARY"])
    (tmp_path / "libmesos-1.11.0.so").write_text("Apache's")
    stderr_of(start("connected(Base())", MESOS_NATIVE_LIBRARY=str(tmp_path / "libmesos-1.11.0.so")))
