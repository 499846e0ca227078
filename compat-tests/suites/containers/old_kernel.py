"""The agent and its children on an imitation of Linux 3.10. COMPAT_OLD_KERNEL=1 runs the other suites on it, too."""

import errno
import os
import pathlib
import resource
import subprocess

import pytest

from harness import cluster as clusters
from harness import dockerd, guarded, old_kernel
from harness.cgroups import v2_only, why_not
from harness.cluster import under
from harness.docker_tasks import container, daemon  # noqa: F401
from harness.linux_agent import linux_agent
from harness.neighbour import WithNeighbour
from harness.waiting import eventually, never

REASON = why_not() or dockerd.why_not()
pytestmark = [pytest.mark.skipif(bool(REASON), reason=str(REASON)), pytest.mark.ours_only("tests the fallbacks of this build")]


@pytest.fixture(scope="module", autouse=True)
def on_old_kernel():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clusters.OurAgent, "on_old_kernel", True)
        yield


@pytest.fixture(scope="module")
def site(on_old_kernel):
    with guarded.started("linux") as site:
        assert "has no pidfd_open" in site.agent.log()
        yield site


def test_tasks_that_are_taken_over_keep_running_and_their_exit_codes(daemons):
    site = WithNeighbour(daemons)
    site.batch.start("fails", site.until_opened("fails") + "; exit 7")
    site.batch.start("killed", "sleep 1000")
    site.agent.kill()
    site.restart_agent()
    site.open("fails")
    site.batch.scheduler.kill("killed", site.agent_id)
    fails, killed = site.batch.wait(["fails", "killed"])
    assert (fails["message"], killed["state"]) == ("Command exited with status 7", "TASK_KILLED")
    site.all_is_well()
    site.agent.until(lambda: not list(site.agent.directory.glob("run/containers/*")), 60, "has seen all executors exit")


def test_a_process_that_cannot_be_inspected_has_not_exited(daemons):
    site = WithNeighbour(daemons)
    (pid,) = (file.read_text() for file in site.agent.directory.glob("run/containers/*/pid"))
    site.agent.kill()
    blind = under("unshare", "--mount", "sh", "-c", f'mount --bind /dev/null /proc/{pid}/stat && exec "$@"', "sh")
    site.agent = daemons(blind(site.master.address, site.agent.flags, site.agent.port, site.agent.directory))
    site.restart_agent()
    site.all_is_well()
    site.agent.until(lambda: not list(site.agent.directory.glob("run/containers/*")), 60, "has seen all executors exit")


def test_an_executor_that_cannot_list_its_children_gives_them_their_grace_period(daemons):
    site = WithNeighbour(daemons)
    ids, saved = site.agent.directory / "ids", site.agent.directory / "saved"
    child = f"trap '' TERM; echo $$ $PPID >{ids}; {site.until_opened('child')}; : >{saved}"
    site.batch.start("t", f"({child}) & wait", kill_policy={"grace_period": {"nanoseconds": 3600 * 10**9}})
    command, executor = map(int, eventually(lambda: ids.read_text().split(), 60, "the child has started"))
    used = set(map(int, os.listdir(f"/proc/{executor}/fd")))
    lowest_free = min(set(range(len(used) + 1)) - used)
    before = resource.prlimit(executor, resource.RLIMIT_NOFILE)
    resource.prlimit(executor, resource.RLIMIT_NOFILE, (lowest_free, before[1]))
    site.batch.scheduler.kill("t", site.agent_id)
    eventually(lambda: not os.path.exists(f"/proc/{command}"), 60, "the executor has reaped the command")
    never(lambda: site.batch.pump() or "TASK_KILLED" in site.batch.states("t"), 0.5, "the end of the task")
    resource.prlimit(executor, resource.RLIMIT_NOFILE, before)
    site.open("child")
    assert site.batch.wait(["t"])[0]["state"] == "TASK_KILLED" and saved.exists()
    site.all_is_well()


def test_the_launcher_of_an_image_is_no_file_of_the_host_and_cannot_be_written(site):
    sandbox = site.running(container=guarded.image())
    helper, _ = site.processes(sandbox)
    assert not (helper / "exe").samefile(clusters.BIN_DIR / "mesos-containerizer")
    with pytest.raises(OSError) as refusal:
        (helper / "exe").chmod(0o777)
    assert refusal.value.errno == errno.EROFS
    device = os.stat(helper / "exe").st_dev
    assert f" {os.major(device)}:{os.minor(device)} " not in pathlib.Path(f"/proc/{site.agent.process.pid}/mountinfo").read_text()


def test_a_task_of_a_group_gets_a_pid_namespace_inside_that_of_its_executor(site):
    name = site.start("default", "echo $PPID; exit 3")
    assert site.end(name)["message"] == "Command exited with status 3"
    assert site.read(name).split()[-1] == "1"


def test_capabilities_are_limited_and_a_user_is_told_what_is_missing(site):
    wanted = {"type": "MESOS", "linux_info": {"effective_capabilities": {"capabilities": ["CHOWN"]}}}
    show = "grep -E 'Cap(Eff|Bnd)' /proc/self/status | cut -f2"
    for user, effective in (("root", 1), ("nobody", 0)):
        name = site.launch(show, user=user, container=wanted)
        assert [int(line, 16) for line in site.finish(name).split()[-2:]] == [effective, 1]
        assert ("lacks ambient capabilities" in site.read(name, "stderr")) == (user == "nobody")
    assert "lacks ambient capabilities" in site.agent.log()


def test_a_docker_task_gets_its_variables_from_memory_and_is_taken_over():
    with linux_agent(None, containerizers="docker", docker_socket=dockerd.SOCKET, docker_kill_orphans="false") as site:
        name = site.launch("echo $TOKEN; sleep 1000", container(), environment={"variables": [{"name": "TOKEN", "value": "hush"}]})
        container_id = site.reaches(name, "TASK_RUNNING")["container_status"]["container_id"]["value"]
        assert eventually(lambda: site.output(name), 60, "the task has written") == "hush\n"
        site.restart()
        dockerd.docker("kill", f"mesos-{container_id}")
        assert "137" in site.reaches(name, "TASK_FAILED")["message"]
        site.until_idle()


def test_preflight_and_the_agent_name_what_the_kernel_lacks(site, daemons):
    flags = daemons(clusters.OurAgent(site.master.address, {"isolation": "linux/capabilities"})).arguments()

    def run(*command):
        done = subprocess.run([*command, *flags], env=clusters.plain_environment(), capture_output=True, text=True, timeout=60)
        return done.returncode, done.stdout + done.stderr

    preflight, agent = (clusters.BIN_DIR / "mesos-preflight", "agent"), (clusters.BIN_DIR / "mesos-agent",)
    status, text = run(*old_kernel.PREFIX, *preflight)
    assert status == 0 and "has no pidfd_open" in text and "lacks ambient capabilities" in text, text
    for program in (preflight, agent):
        status, text = run("setarch", os.uname().machine, "--uname-2.6", *program)
        assert status == 1 and "the agent needs Linux 3.10 or later" in text, text


@v2_only
def test_preflight_and_the_agent_refuse_the_devices_isolator_without_ebpf(tmp_path):
    flags = clusters.OurAgent("127.0.0.1:1", {"launcher": "linux", "isolation": "cgroups/devices"}, directory=tmp_path).arguments()
    for program in ([clusters.BIN_DIR / "mesos-preflight", "agent"], [clusters.BIN_DIR / "mesos-agent"]):
        done = subprocess.run([*old_kernel.PREFIX, *program, *flags], env=clusters.plain_environment(), capture_output=True, text=True, timeout=60)
        assert done.returncode == 1 and "needs eBPF device filters" in done.stdout + done.stderr, done
