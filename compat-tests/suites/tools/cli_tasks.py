"""`mesos` and `mesos-execute` with real tasks: history, logs, files, volumes, waits and exit statuses."""

import json

import pytest

from harness import http, secured
from harness.cli import Mesos
from harness.cluster import free_port
from harness.messages import resources, scalar
from harness.tasks import command_task
from harness.v1_tasks import dev
from harness.waiting import eventually

pytestmark = [pytest.mark.basic, pytest.mark.needs("mesos", "mesos-execute")]
ANY_MASTER = True


@pytest.fixture
def mesos(cluster, tmp_path):
    return Mesos(tmp_path, cluster.master.address)


@pytest.fixture
def execute(cluster):
    login = " ".join(secured.framework_arguments())
    return f"execute --master={cluster.master.address} --task_exit_status {login}"


def test_a_failed_task_shows_why(cluster, mesos, execute):
    mesos(execute, "--name=fails", "--command=seq 100 >&2; echo no database >&2; exit 3", status=3)
    eventually(lambda: http.get_json(cluster.master.address, "/frameworks")["completed_frameworks"])
    headers = [("Content-Type", "application/json"), ("Accept", "application/x-protobuf")]
    in_protobuf = http.request(cluster.master.address, "POST", "/api/v1", headers, b'{"type": "GET_TASKS"}').body
    assert (b"fails" in in_protobuf) == (cluster.master.kind == "ours")
    life = mesos.json("task show fai")
    assert [step["state"] for step in life["history"]] == ["TASK_STARTING", "TASK_RUNNING", "TASK_FAILED"]
    assert life["exit_status"] == 3 and life["hostname"] and len(life["stderr"].splitlines()) == 15
    shown = mesos("task show fails")
    assert "TASK_FAILED    Command exited with status 3" in shown and "100\n" in shown and "\nno database" in shown and "\x1b" not in shown
    assert "no database" in mesos("task logs fails --stderr -f")
    assert [task["id"] for task in mesos.json("task list ail --state failed")] == ["fails"]


def test_the_exit_status_is_that_of_a_signal_or_of_the_task_that_failed_its_group(mesos, execute):
    mesos(execute, "--name=killed", "--command=kill -9 $$", status=137)
    common = {"agent_id": {"value": ""}, "resources": resources(0.1, 32)}
    commands = {"stays": "sleep 1000", "leaves": "echo own; exit 7"}
    tasks = [common | {"name": name, "task_id": {"value": name}, "command": {"value": command}} for name, command in commands.items()]
    mesos(execute, f"--task_group={json.dumps({'tasks': tasks})}", status=7)
    assert mesos("task logs leaves") == "own\n"


def test_files_arrive_byte_for_byte_directly_and_through_the_master(cluster, mesos, execute, tmp_path):
    content = bytes(range(256)) * 1000
    (tmp_path / "content").write_bytes(content)
    name = 'a b&c+%41"<é>'
    mesos(execute, "--name=writes", f"--command=mkdir empty; touch nothing; cp {tmp_path}/content '{name}'")
    for via in "--via=agent", "--via=master":
        if via == "--via=master" and cluster.master.kind != "ours":
            assert "cannot proxy file reads to agents" in mesos("task logs writes", via, status=1)
            continue
        assert {entry["path"]: entry["size"] for entry in mesos.json("task files writes", via)}[name] == len(content)
        assert mesos("task files writes", name, via).encode(errors="surrogateescape") == content
        assert mesos("task logs writes -n 600", name, via).encode(errors="surrogateescape") == b"\n".join(content.split(b"\n")[-600:])
        assert (mesos.json("task files writes empty", via), mesos("task files writes nothing", via)) == ([], "")
        assert "404" in mesos("task files writes absent", via, status=2)
        assert "--log_dir" in mesos("agent logs", cluster.agent_id, via, status=2)


def test_a_log_is_followed_through_truncation_until_its_task_ends(cluster, v1, mesos):
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    scheduler.launch(offers, [command_task("talks", offers[0], "until [ -e end ]; do sleep 0.1; done; echo last >> log")])
    scheduler.update_to("talks", "TASK_RUNNING")
    (sandbox,) = cluster.agent_work_dir.glob("slaves/*/frameworks/*/executors/talks/runs/latest")
    (sandbox / "log").write_text("old\nthe latest line\n")
    with mesos.running("task logs talks log -f -n 1") as (process, said):
        assert said("line\n") == "the latest line\n"
        (sandbox / "log").write_text("anew\n")
        said("rotated\nanew\n")
        mesos("task exec talks -- touch", str(sandbox / "made"))
        (sandbox / "made").rename(sandbox / "end")  # The task's end would also end the session.
        assert process.wait(30) == 0
        said("anew\nlast\n")


def test_a_volume_and_then_its_reservation_are_removed(cluster, v1, mesos):
    reservations = [{"type": "DYNAMIC", "role": "dev", "labels": {"labels": [{"key": "for", "value": "pg"}]}}]
    disk, cpus = scalar("disk", 10, reservations=reservations), scalar("cpus", 1, reservations=reservations)
    volume = disk | {"disk": {"persistence": {"id": "pg-data"}, "volume": {"mode": "RW", "container_path": "data"}}}
    for call, part in ("RESERVE_RESOURCES", {"resources": [disk, cpus]}), ("CREATE_VOLUMES", {"volumes": [volume]}):
        body = {"type": call, call.lower(): part | {"agent_id": {"value": cluster.agent_id}}}
        body = secured.with_principal(body, secured.OPERATOR)
        assert http.post_json(cluster.master.address, "/api/v1", body).status == 202
    scheduler = dev(v1).subscribe()
    offers = scheduler.offers()
    user = command_task("pg", offers[0], "sleep 1000")
    user["resources"] += [one for one in offers[0]["resources"] if "disk" in one]
    scheduler.call("SUPPRESS")
    scheduler.launch(offers, [user])
    scheduler.update_to("pg", "TASK_RUNNING")
    assert [(one["volume"], one["amount"], one["in_use"]) for one in mesos.json("volume list")] == [("pg-data", "10", True)]
    assert "Task 'pg' uses it" in mesos("volume remove pg-data -y", status=1)
    release = f"reservation remove {cluster.agent_id} dev -y"
    assert "holds the volume 'pg-data'" in mesos(release, status=1)
    assert "No reservation" in mesos(release, "--label=for=other", status=2)
    mesos(release, "--resource=cpus", "--label=for=pg")
    assert [one["name"] for one in mesos.json("reservation list --role dev")] == ["disk"]
    scheduler.kill("pg")
    scheduler.update_to("pg", "TASK_KILLED")
    mesos("volume remove pg", status=5)
    mesos("volume remove pg-data -y")
    eventually(lambda: not (cluster.agent_work_dir / "volumes/roles/dev/pg-data").exists())
    mesos(release)
    assert mesos.json("reservation list") == []


def test_execute_says_what_it_waits_for_and_takes_a_later_offer(master, agents, tmp_path):
    mesos, nowhere = Mesos(tmp_path, master.address), f"127.0.0.1:{free_port()}"
    command = "execute --name=large --command=true --resources=cpus:3 --master="
    with mesos.running(command + nowhere) as (_, alone), mesos.running(command + master.address) as (process, said):
        alone(f"Waiting for a master: none answers at {nowhere}")
        said("Waiting for an offer: none has come for role '*'")
        agents(hostname="small", cpus=1)
        said("Waiting for a larger offer: cpus:3 is needed, small offered")
        agents(task_reply="TASK_FINISHED")
        assert process.wait(30) == 0
