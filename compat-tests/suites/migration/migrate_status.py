"""`mesos migrate status`, and how `mesos migrate` reaches the daemons: credentials, TLS, progress."""

import contextlib
import json
import os
import pty
import re
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import cluster as clusters
from harness import http, zookeeper
from harness.load.fleet import Fleet
from harness.long import long
from harness.waiting import eventually
from harness.zookeeper import ElectedMaster, GenuineMaster
from suites.migration.support.migrate import Migrate, of_machines, pages
from suites.migration.support.migrating_cluster import MASTER_FLAGS, has_recovered_its_log, has_recovered_its_registry

pytestmark = [pytest.mark.ours_only("the command is ours"), pytest.mark.needs("mesos", "mesos-migrate", "mesos-master", "mesos-agent")]


def our_build():
    return f"Mesos in Rust {(clusters.REPOSITORY / 'RELEASE').read_text().strip()}"


def builds(status):
    return {machine["name"]: machine["description"] for machine in status["machines"]}


def credentials(path, principal, secret):
    path.write_text(json.dumps({"credentials": [{"principal": principal, "secret": secret}]}))
    return path


def test_builds_that_all_report_1_11_0_are_told_apart(daemons, tmp_path):
    master = daemons(clusters.OurMaster()).start()
    daemons(clusters.OurAgent(master.address, {"hostname": "ours", "cleanup_log_files": 1})).start()
    daemons(clusters.OracleAgent(master.address, {"hostname": "genuine"})).start()
    with contextlib.closing(Fleet(master.address)) as fleet:
        for group, served in {"clusterd": pages({"cleanup_log_files": "0"}), "silent": "drop"}.items():
            fleet.serve_pages(group, served)
            fleet.join(group, 1, [])
        migrate = Migrate(tmp_path, master.address)
        status, table = migrate.report("status"), migrate.output("status")
    assert builds(status) == {master.address: our_build(), "ours": our_build(), "genuine": "Apache Mesos 1.11.0",
                              "clusterd-000000": "clusterd (Mesos 1.11.0)",
                              "silent-000000": "unknown"}
    assert (status["next_step"]["id"], status["next_step"]["machines"]) == ("upgrade_agents", ["clusterd-000000", "genuine"])
    assert "1 agent: Apache Mesos 1.11.0" in table and "Next: upgrade the next batch" in table
    assert re.search(r"^To roll back instead: .* agents first\. 1 agent left: ours\.$", table, re.M)


def test_the_text_does_not_call_an_upgrade_between_our_releases_finished(daemons, tmp_path):
    master = daemons(clusters.OurMaster()).start()
    migrate = Migrate(tmp_path, master.address)
    assert "Next: nothing." in migrate.output("status")

    # Like our first releases, it reports no release number.
    earlier = pages({}) | {"/help/metrics/prometheus": "help"}
    with contextlib.closing(Fleet(master.address)) as fleet:
        fleet.serve_pages("earlier", earlier)
        fleet.join("earlier", 1, [])
        status, table = migrate.report("status"), migrate.output("status")

    assert "1 agent: Mesos in Rust\n" in table and "Next:" not in table
    assert status["next_step"]["id"] == "done"


def test_a_password_goes_only_to_daemons_that_ask_for_it(daemons, tmp_path, monkeypatch):
    monkeypatch.setattr(http, "CREDENTIALS", "ops:hunter2")
    users = credentials(tmp_path / "users", "ops", "hunter2")
    master = daemons(clusters.OurMaster({"credentials": users, "authenticate_http_readonly": "true"})).start()
    for name, known in {"same": users, "other": credentials(tmp_path / "others", "ops", "another")}.items():
        daemons(clusters.OurAgent(master.address, {"hostname": name, "http_credentials": known, "authenticate_http_readonly": "true"})).start()
    with contextlib.closing(Fleet(master.address)) as fleet:
        fleet.serve_pages("open", pages({}))
        fleet.join("open", 1, [])
        migrate = Migrate(tmp_path, master.address, "--principal=ops")
        assert "requires credentials" in migrate("migrate plan", status=4)
        migrate.environment["MESOS_CLI_SECRET"] = "hunter2"
        plan, status = migrate.report("plan"), migrate.report("status")

        migrate = Migrate(tmp_path, master.address)
        account = 'principal = "ops"\nsecret = "hunter2"\n'
        migrate.settings.write_text(f"{migrate.settings.read_text()}{account}[agent]\n{account}")
        assert migrate.report("plan") == plan
        assert fleet.groups_with_passwords() == []

    ((text, names),) = of_machines(plan, "not_checked").items()
    assert "rejects the password" in text and "[agent]" in text and names == ["other"]
    assert builds(status)["same"] == our_build() and builds(status)["other"].startswith("Mesos in Rust")


def test_the_password_that_is_saved_for_masters_goes_to_no_agent(daemons, tmp_path, monkeypatch):
    monkeypatch.setattr(http, "CREDENTIALS", "ops:hunter2")
    users = credentials(tmp_path / "users", "ops", "hunter2")
    master = daemons(clusters.OurMaster({"credentials": users, "authenticate_http_readonly": "true"})).start()
    agent = daemons(clusters.OurAgent(master.address)).start()
    sent = []

    class Stranger(BaseHTTPRequestHandler):
        def do_GET(self):
            sent.append(self.headers["Authorization"])
            self.send_error(401)

        do_POST = do_GET

    # The master lists a stopped agent, and another server takes its address.
    agent.kill()
    with ThreadingHTTPServer(("127.0.0.1", agent.port), Stranger) as stranger:
        threading.Thread(target=stranger.serve_forever, args=(0.05,), daemon=True).start()
        for options in [], ["--principal=ops"]:
            migrate = Migrate(tmp_path, master.address, *options)
            migrate.settings.write_text(migrate.settings.read_text() + 'principal = "ops"\nsecret = "hunter2"\n')
            migrate.report("status")
            (text,) = of_machines(migrate.report("plan"), "not_checked")
            assert "The agent requires a password" in text and "[agent]" in text
        assert "--principal and --secret-file" in migrate.output("plan")
        stranger.shutdown()

    assert set(sent) == {None}


def test_progress_is_shown_on_a_terminal(daemons, tmp_path):
    migrate = Migrate(tmp_path, daemons(clusters.OurMaster()).start().address)
    screen, terminal = pty.openpty()
    try:
        output = subprocess.check_output(["mesos-migrate", "status", "-o", "json", *migrate.options], stderr=terminal, env=migrate.environment)
        os.write(terminal, b"END")
        shown = b""
        while not shown.endswith(b"END"):
            shown += os.read(screen, 65536)
    finally:
        os.close(screen)
        os.close(terminal)
    assert b"Reading flags: 1 of 1" in shown and json.loads(output)["next_step"]["id"] == "done"


def test_options_may_come_first_and_a_missing_master_has_its_own_status(tmp_path):
    assert "does not answer" in Migrate(tmp_path, "127.0.0.1:5050")(f"--master=127.0.0.1:{clusters.free_port()} -o json migrate status", status=3)


@long
@pytest.mark.skipif(bool(zookeeper.missing()), reason=str(zookeeper.missing()))
def test_the_steps_lead_through_three_genuine_masters_with_the_leader_last(daemons, tmp_path):
    zk = daemons(zookeeper.ZooKeeper()).start().url()
    masters = {master.address: master for master in (daemons(GenuineMaster(zk, MASTER_FLAGS)).start() for _ in range(3))}
    leader = eventually(lambda: next((one for one in masters.values() if has_recovered_its_registry(one)), None), 120, "a master leads")
    migrate, order = Migrate(tmp_path, zk), []
    assert migrate.report("status", f"--master={leader.address}")["next_step"]["id"] == "find_masters"
    for _ in range(3):
        step = eventually(lambda: (step := migrate.report("status")["next_step"])["id"] == "upgrade_master" and step, 120, "a step is safe", 0.5)
        order += step["machines"]
        old = masters[order[-1]]
        old.kill()
        if old is not leader:
            assert migrate.report("status")["next_step"]["id"] in ("check_masters", "find_masters")
        new = masters[old.address] = daemons(ElectedMaster(zk, MASTER_FLAGS, port=old.port, directory=old.directory)).start()
        new.until(lambda new=new: has_recovered_its_log(new), 120, "has joined")
    eventually(lambda: any(has_recovered_its_registry(one) for one in masters.values()), 120, "a master leads")
    status = migrate.report("status")
    assert order[-1] == leader.address and builds(status) == dict.fromkeys(masters, our_build()) and status["next_step"]["id"] == "done"
