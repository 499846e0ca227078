"""`mesos run --file` runs and reloads the services of files, and `mesos service diff` compares them."""

import fnmatch
import signal
import time

import pytest

from harness import http
from harness.cluster import Cluster
from harness.long import long
from harness.waiting import eventually, never
from suites.tools.support.service_files import SECONDS, USER, team  # noqa: F401

pytestmark = pytest.mark.needs("mesos", *Cluster.HELPERS)


@pytest.fixture
def site(team, target):  # noqa: F811
    team.start(target, allocation_interval="200ms")
    return team


def declined_offers(site, prefix):
    metrics = http.get_json(site.master.address, "/metrics/snapshot")
    names = fnmatch.filter(metrics, f"master/frameworks/{prefix}*/offers/declined")
    return sum(metrics[name] for name in names)


def test_a_service_moves_into_a_file_and_back_without_a_restart(site):
    runner = site.runner("a", {"web": {}, "api": {"replicas": 2}})
    with site.by_hand("web") as (_, sees):
        sees("1/1 running")
        web = site.settle(1)
        assert "would refuse 1 service" in runner.diff(status=1)

        runner.start().sees("web: Cannot start service web: another 'mesos run'")
        before = site.settle(3)

    runner.sees("web: Taking over service web with 1 replica")
    eventually(lambda: runner.actions() == {"api": "none", "web": "none"})

    runner.write({"api": {"replicas": 2}})
    assert runner.actions()["web"].startswith("leave")
    runner.reload()
    eventually(lambda: site.connected() == {"api"})
    with site.by_hand("web") as (_, sees):
        sees("Taking over service web with 1 replica")
        assert site.processes("web") == web

    runner.stop()
    assert site.processes() == before and site.launches() == before.keys()


def test_a_reload_starts_scales_and_updates_only_what_has_changed(site):
    runner = site.runner("a", {"web": {"env.KEY": "hunter2"}, "api": {}, "db": {}}).start()
    site.settle(3)
    kept, old = site.processes("api") | site.processes("db"), site.processes("web")

    runner.write({"web": {"env.KEY": "hunter3"}, "api": {"replicas": 2}, "db": {}, "new": {}})
    assert runner.actions() == {
        "api": "scale replicas from 1 to 2",
        "db": "none",
        "new": "start 1 replica",
        "web": "update env",
    }
    assert "web: no scheduler runs this definition" in runner.diff("--wait=3s", status=6)

    runner.process.send_signal(signal.SIGHUP)
    runner.diff("--wait")
    now = site.processes()
    assert len(now) == 5 and kept.items() <= now.items() and not old.keys() & now.keys()
    assert "hunter" not in runner.sees("Reloaded") and runner.sees("").count("service db") == 1


def test_a_bad_file_changes_nothing_and_a_refused_change_keeps_its_scheduler(site):
    runner = site.runner("a", {"web": {}}).start()
    site.settle(1)

    runner.write({"new": {}, "web": {"replica": 2}})
    assert "services.toml:11: unknown key 'replica'" in runner.reload(status=1)
    runner.write({})
    assert "defines no service" in runner.reload(status=1)
    assert site.connected() == {"web"}

    runner.write({"new": {}, "web": {"role": "other"}})
    assert "refused 1:\nweb: it exists with --role '*'" in runner.reload(status=1)
    site.settle(2)
    site.await_replacement(site.kill_replica("web"))


def test_a_teardown_and_a_manual_takeover_hold_until_the_next_reload(site):
    runner = site.runner("a", {"web": {}, "api": {}}).start()
    site.settle(2)
    api = site.processes("api")

    site.mesos("framework teardown web --yes")
    runner.sees("web: It was torn down")
    with site.by_hand("api", "--force"):
        runner.sees("api: It was taken over by hand")
    eventually(lambda: not site.connected())
    never(site.connected, 3)
    assert site.settle(1) == api

    runner.reload()
    assert api.items() < site.settle(2).items()
    eventually(lambda: site.connected() == {"web", "api"})


def test_the_wait_fails_if_an_update_fails_or_a_replica_is_unhealthy(site):
    sick = {"health-cmd": "false", "health-start-period": "10m"}
    runner = site.runner("a", {"web": {}, "sick": sick}).start()
    before = site.settle(2)
    assert "sick: 0/1 replicas ready, and 1 not ready" in runner.diff("--wait=5s", status=6)

    runner.write({"web": {"command": ["false"]}, "sick": sick}).reload()
    assert "web: its update has failed" in runner.diff("--wait", status=1)
    runner.sees("To roll back, restore the previous definition and reload")
    assert site.processes() == before


@long
def test_a_refused_agent_is_used_once_it_has_the_port_or_the_attribute(site):
    """Both services have refused the agent for longer than this test waits."""
    site.node.restart_agent(reconfiguration_policy="additive")
    port = {"port": 31500}
    runner = site.runner("a", {"holder": port}).start()
    site.settle(1)

    runner.write({"holder": port, "web": port, "api": {"on": ["rack:r1"]}}).reload()
    eventually(lambda: len(site.connected()) == 3, SECONDS)
    never(lambda: len(site.launches()) > 1, 5)

    site.mesos("framework teardown holder --yes")
    eventually(lambda: site.processes("web"), SECONDS)
    never(lambda: site.processes("api"), 3)

    site.node.restart_agent(attributes="rack:r1")
    eventually(lambda: site.processes("api"), SECONDS)


def test_files_are_read_as_people_save_them(site):
    runner = site.runner("a", {"web": {}})
    file = runner.directory / "more.TOML"
    text = f'[api]\nuser = "{USER}"\ncommand = ["café"]\n'
    (runner.directory / ".#more.toml").symlink_to("an editor's lock")

    for encoding in "utf-8-sig", "utf-16":
        file.write_text(text, encoding, newline="\r\n")
        assert runner.actions().keys() == {"api", "web"}

    file.write_text(text, "latin-1")
    assert "more.TOML:3: a character is not in UTF-8" in runner.diff(status=1)
    file.write_text(text.replace("api", "web"))
    assert "service web is already named at" in runner.diff(status=1)


def test_the_options_of_a_file_and_of_a_command_line_do_not_mix(site):
    for words in "--file x --cpus 1", "--file x -- true", "--election zk://a:1/b -- true":
        assert "cannot be used with" in site.mesos(f"run {words}", status=1)


def test_a_mistyped_election_url_does_not_show_its_password(site):
    runner = site.runner("a", {"web": {}})
    file = site.directory / "election"
    for start in "", "zk:/", "zk//", "ZK://":
        file.write_text(f"{start}shop:hunter2@127.0.0.1:2181/shop\n")
        error = site.mesos(f"run --file {runner.directory} --election file://{file}", status=1)
        assert "must start with zk://" in error and "hunter2" not in error


@long
def test_a_replica_is_replaced_beside_50_services_that_fit_nowhere(team, target):  # noqa: F811
    team.start(target, allocation_interval="1secs")
    services = {"web": {"replicas": 2}}
    runner = team.runner("a", services).start()
    team.settle(2)

    runner.write(services | {f"huge{number}": {"cpus": 100} for number in range(50)}).reload()
    eventually(lambda: len(team.connected()) == 51, 120)
    # The master makes one offer a second, so a default refusal of 5 s would have ended by then.
    eventually(lambda: declined_offers(team, "huge") > 6, SECONDS)

    killed, started = team.kill_replica("web"), time.monotonic()
    eventually(lambda: len(team.processes().keys() - {killed}) == 2, 240, "a replacement")
    print(f"replaced after {time.monotonic() - started:.0f} s")
