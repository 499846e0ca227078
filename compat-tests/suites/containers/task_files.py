"""Root makes, mounts, removes and sends nothing through a link of a task or an image. After each case root's files are as before."""

import json
import os
import pathlib
import socket
import subprocess
import urllib.parse

import pytest

from harness import guarded, http
from harness.guarded import NOBODY, PRIVATE, REASON, image, sandbox_path, with_volumes
from harness.messages import scalar
from harness.waiting import eventually

pytestmark = [pytest.mark.ours_only("Apache Mesos has no guards"), pytest.mark.skipif(bool(REASON), reason=str(REASON))]
REFUSAL = "refused by the guard 'sandbox_links'; --disabled_guards=sandbox_links"
linux = pytest.mark.parametrize("site", ["linux"], indirect=True)


@pytest.fixture(scope="module")
def sites():
    with guarded.started("posix", gc_non_executor_container_sandboxes="true", gc_delay="0secs") as collecting:
        with guarded.started("posix") as posix, guarded.started("linux") as isolated:
            yield {"posix": posix, "linux": isolated, "collecting": collecting}


@pytest.fixture(params=["posix", "linux"])
def site(request, sites):
    site = sites[request.param]
    site.restore()
    before = site.root_files()
    yield site
    assert site.root_files() == before


def nested(site, sandbox, name, command="echo text", **more):
    return site.call("LAUNCH_CONTAINER", sandbox, name, command={"value": command}, **more)


def refused(response):
    return response.status >= 400 and REFUSAL in response.text


def test_a_task_in_a_group_of_another_user_reaches_its_sandbox_and_lists_no_other(site):
    task = site.task("echo text > $MESOS_SANDBOX/file && ! ls $MESOS_SANDBOX/../..")
    assert site.end(site.launch_group(task))["state"] == "TASK_FINISHED"


def test_a_nested_sandbox_and_its_output_are_not_made_through_links(site):
    links = f"ln -s {site.private} a && ln -s {site.private}/new b/stdout && ln -s {site.private}/file c/stderr"
    sandbox = site.running(f"mkdir containers && (cd containers && mkdir b c && {links})")
    assert [name for name in "abc" if not refused(nested(site, sandbox, name))] == []
    assert nested(site, sandbox, "d").status == 200


def test_a_nested_sandbox_is_not_removed_through_a_link(site):
    sandbox = site.running(f"ln -s {site.private.parent} containers")
    assert refused(site.call("REMOVE_CONTAINER", sandbox, site.private.name))


@pytest.mark.parametrize("site", ["collecting"], indirect=True)
def test_a_nested_sandbox_is_not_collected_through_a_link(site):
    sandbox = site.running()
    assert nested(site, sandbox, site.private.name, f"cd {sandbox} && mv containers moved && ln -s {site.private.parent} containers").status == 200
    eventually(lambda: REFUSAL in site.agent.log() or not site.private.exists(), what="the collector has come")


def test_a_volume_of_the_parent_is_not_made_through_a_link_but_may_be_one_that_stays_inside(site):
    sandbox = site.running(f"ln -s {site.private} out && mkdir v1 && ln -s v1 current")
    assert refused(nested(site, sandbox, "a", container=with_volumes(sandbox_path("PARENT", "out/new", "v"))))
    assert nested(site, sandbox, "b", ": > v/made", container=with_volumes(sandbox_path("PARENT", "current", "v"))).status == 200
    eventually((sandbox / "v1/made").exists)


def test_a_mount_point_is_not_made_through_a_link(site):
    sandbox = site.running(f"mkdir -p containers/a containers/b && ln -s {site.private} containers/a/out && cp -P containers/a/out containers/b")
    assert refused(nested(site, sandbox, "a", container=with_volumes(sandbox_path("PARENT", "v", "out/new"))))
    if site.launcher == "linux":
        secret = {"mode": "RO", "container_path": "out/new", "source": {"type": "SECRET", "secret": guarded.secret("s")}}
        assert refused(nested(site, sandbox, "b", container=with_volumes(secret)))


@linux
@pytest.mark.parametrize("container", [with_volumes(), image()], ids=["host", "image"])
def test_a_link_that_is_fetched_after_the_agent_has_looked_is_not_mounted(site, container):
    (site.directory / "link.tar").write_bytes(guarded.archive({"v": site.private}))
    command = {"value": "true", "uris": [{"value": str(site.directory / "link.tar")}]}
    name = site.launch(command, container=container | {"volumes": [sandbox_path("SELF", "v", "/mnt")]})
    assert site.end(name)["state"] == "TASK_FAILED" and REFUSAL in site.end(name)["message"]
    assert REFUSAL in (site.sandbox(name) / "stderr").read_text()


@linux
def test_a_task_in_a_group_is_told_of_the_helpers_refusal(site):
    (site.directory / "link.tar").write_bytes(guarded.archive({"v": site.private}))
    command = {"value": "true", "uris": [{"value": str(site.directory / "link.tar")}]}
    status = site.end(site.launch_group(site.task(command, container=with_volumes(sandbox_path("SELF", "v", "/mnt")))))
    assert status["state"] == "TASK_FAILED" and REFUSAL in status["message"]


def test_the_executor_of_a_task_with_an_image_tells_of_its_helpers_refusal():
    with guarded.started("linux", isolation=f"{guarded.ISOLATORS},cgroups/cpu") as site:
        (site.directory / "link.tar").write_bytes(guarded.archive({"v/cgroup": site.private}))
        command = {"value": "true", "uris": [{"value": str(site.directory / "link.tar")}]}
        status = site.end(site.launch(command, container=image(volumes=[sandbox_path("SELF", "v", "/sys/fs")])))
        assert status["source"] == "SOURCE_EXECUTOR" and REFUSAL in status["message"]


@linux
def test_a_task_cannot_answer_for_its_helper(site):
    name = site.launch(f'ls /proc/$$/fd; echo "{REFUSAL}" >&2; exit 1', container=image())
    assert site.end(name)["message"] == "Command exited with status 1"
    assert (site.sandbox(name) / "stdout").read_text().split() == ["0", "1", "2"]


@linux
def test_a_link_in_one_volume_does_not_lead_the_next_out_of_the_image(site):
    volumes = [{"mode": "RW", "container_path": at} | image()["mesos"] for at in ("/v", "/v/out/new")]
    name = site.launch("true", container=image(volumes=volumes))
    assert site.end(name)["state"] == "TASK_FAILED" and REFUSAL in site.end(name)["message"]
    assert REFUSAL in (site.sandbox(name) / "stderr").read_text()


@linux
def test_the_working_directory_of_an_image_is_in_the_image(site):
    container = site.add_image("through-proc", WorkingDir=f"/proc/1/root{site.private}/new")
    assert site.output("pwd", container=container) == f"{site.private}/new"


@linux
def test_devices_are_made_where_the_user_cannot_write(site):
    sandbox = site.running("echo > /dev/null", container=image())
    devices = (site.directory / "run/containers" / sandbox.name / "devices").stat()
    assert (devices.st_uid, devices.st_mode & 0o777) == (0, 0o700)


def test_files_are_read_through_links_that_stay_inside_and_no_others(site):
    sandbox = site.running(f"echo own > own && ln -s $PWD/own inside && ln -s {site.private}/file outside && mkfifo fifo")
    answers = [http.get(site.agent.address, f"/files/download?path={sandbox}/{name}") for name in ("inside", "outside", "fifo")]
    assert ([answer.status for answer in answers], answers[0].text) == ([200, 400, 404], "own\n")
    listed = {os.path.basename(entry["path"]): entry["mode"][0] for entry in http.get_json(site.agent.address, f"/files/browse?path={sandbox}")}
    assert (listed["inside"], listed["outside"]) == ("-", "l")


@pytest.mark.parametrize("site", ["posix"], indirect=True)
def test_a_file_that_is_exchanged_for_a_link_while_it_is_read_stays_the_tasks(site):
    exchange = f'until (-e "stop") {{ symlink "{site.private}/file", "new"; rename "new", "f"; link "own", "new"; rename "new", "f" }}'
    sandbox = site.running(f"echo own > own && (perl -e '{exchange}' &)")
    try:
        eventually(lambda: os.path.lexists(sandbox / "f"))
        texts = {http.get(site.agent.address, f"/files/{how}path={sandbox}/f").text for how in ["download?", "read?offset=0&"] * 150}
        eventually(lambda: http.get(site.agent.address, f"/files/download?path={sandbox}/f").text == "own\n")
    finally:
        (sandbox / "stop").touch()
    assert PRIVATE not in "".join(texts)


def test_a_file_is_a_download_whatever_its_name(site):
    sandbox = site.running("""echo '<p>' > "$(printf 'x\\001.html')" """)
    answer = http.get(site.agent.address, "/files/download?path=" + urllib.parse.quote(f"{sandbox}/x\x01.html"))
    assert answer.header("Content-Disposition") == "attachment; filename*=UTF-8''x%01.html"
    assert answer.header("X-Content-Type-Options") == "nosniff" and answer.header("Content-Security-Policy").startswith("sandbox")


def test_a_download_of_many_pieces_is_the_file(site):
    sandbox = site.running("head -c 9000001 /dev/urandom >large")
    answer = http.get(site.agent.address, f"/files/download?path={sandbox}/large")
    assert len(answer.body) == 9_000_001 and answer.body == (sandbox / "large").read_bytes()


def mounts(site):
    return pathlib.Path(f"/proc/{site.agent.process.pid}/mountinfo").read_text()


@linux
def test_a_nested_container_that_is_named_like_anothers_leaves_its_volumes(site):
    other, own = site.running(disks=(site.volume()[0],)), site.running()
    assert nested(site, own, other.name).status == site.call("WAIT_CONTAINER", own, other.name).status == 200
    assert f"{other}/data" in mounts(site)


@linux
def test_a_volume_for_a_running_executor_is_not_mounted_where_a_link_leads(site):
    first = site.launch_group(site.task("sleep 1000"))
    site.scheduler.update_to(first, "TASK_RUNNING")
    (site.sandbox(first) / "data").symlink_to(site.private)
    os.lchown(site.sandbox(first) / "data", NOBODY, NOBODY)
    volume, path = site.volume()
    eventually(path.exists, 30, "the volume is created")
    (path / "row").touch()

    # The task has a sandbox of its own, so it gets the volume all the same.
    status = site.end(site.launch_group(site.task("test -e data/row", disks=(volume,)), executor_id={"value": first}))
    assert status["state"] == "TASK_FINISHED" and str(site.private) not in mounts(site)


def test_a_shared_volume_keeps_its_owner_while_it_is_used(site):
    shared, path = site.volume(shared={})
    sandbox = site.running(": > data/file", disks=(shared,))
    other = site.running("ls data/file", user="daemon", disks=(shared,))
    assert path.stat().st_uid == NOBODY
    for one in (sandbox, other):
        site.scheduler.kill(one.parents[1].name)
        site.end(one.parents[1].name)
    eventually(lambda: not any((site.directory / "run/containers" / one.name).exists() for one in (sandbox, other)), what="both have ended")
    site.output(": > data/other", user="daemon", disks=(shared,))


@linux
def test_a_mount_point_whose_name_is_no_text_stops_no_launch(site):
    point, inside = bytes(site.directory) + b"/\xff", ["nsenter", "--mount", f"--target={site.agent.process.pid}"]
    os.mkdir(point)
    subprocess.run([*inside, "mount", "-t", "tmpfs", "none", point], check=True)
    try:
        assert site.output("echo text > data/file; cat data/file", disks=(site.volume()[0],)) == "text"
    finally:
        subprocess.run([*inside, "umount", point], check=True)


@linux
def test_the_name_of_an_image_does_not_leave_the_directory_of_images(site):
    assert "'..' is not allowed in an image name" in site.end(site.launch("true", container=image(f"../{site.directory.name}/plain")))["message"]


@pytest.mark.parametrize("site", ["posix"], indirect=True)
def test_a_client_is_not_attached_to_the_socket_of_another_user(site):
    sandbox = site.running()
    assert nested(site, sandbox, "a", "sleep 1000", container={"type": "MESOS", "tty_info": {}}).status == 200
    path = pathlib.Path(next((site.directory / "run/containers" / sandbox.name).rglob("socket")).read_text())
    eventually(path.exists)
    path.unlink()
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(path))
        # The peer is who has called `listen`.
        subprocess.run(["perl", "-e", "listen STDIN, 1 or die"], stdin=other.fileno(), user=NOBODY, check=True)
        assert "Another user than the agent's listens" in site.call("ATTACH_CONTAINER_OUTPUT", sandbox, "a").text
        with other.accept()[0] as connection:
            assert connection.recv(1) == b""


def test_volumes_on_a_path_disk_are_closed_to_users_while_tasks_get_them_by_mounts(tmp_path):
    source = {"type": "PATH", "path": {"root": str(tmp_path)}}
    disk = scalar("disk", 1.0, reservations=[{"type": "STATIC", "role": "dev"}], disk={"source": source})
    resources = json.dumps([scalar("cpus", 64.0), scalar("mem", 65536.0), disk])
    with guarded.started("linux", resources=resources) as site:
        site.output(": > data/file", disks=(site.volume({"source": source})[0],))
    assert list(tmp_path.glob("volumes/roles/dev/*/file")) and (tmp_path / "volumes/roles").stat().st_mode & 0o777 == 0o700
    with guarded.started("posix", resources=resources):
        assert (tmp_path / "volumes/roles").stat().st_mode & 0o777 == 0o755
