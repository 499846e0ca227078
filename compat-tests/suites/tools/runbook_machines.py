"""The runbooks for agents, masters and machines: each symptom is provoked, diagnosed and fixed."""

# ruff: noqa: F811

import json

import pytest

from harness.breakages import FAKETIME
from harness.cli import Mesos
from harness.cluster import BIN_DIR
from harness.ensemble import run
from harness.frozen_thread import frozen
from harness.long import long
from harness.plugins import modules
from harness.shown_output import steps
from harness.tasks import command_task
from suites.tools.support.machines import MARKS, VARYING, machines, site  # noqa: F401

pytestmark = [*MARKS, long]
NUMBERS = [r"\b\d+(\.\d+)?[KMG]?\b"]
CURL_CAUSE = [r"(?<=port 5051).*"]  # Its wording depends on the version of curl.


def test_a_stopped_agent_is_found_and_returns_with_its_task(site):
    site.start_shop().start("db", "sleep 900")
    site.run("systemctl stop mesos-agent", "agent1")

    with site.reading("runbooks/agent-lost.md") as page:
        page.see("see")
        page.see("cause")
        page.see("reach", varying=CURL_CAUSE)
        page.do("fix", "agent1")
        page.see("check")
        assert [task["state"] for task in site.listed("task")] == ["TASK_RUNNING"]

        site.run("mesos agent drain agent1 --yes")
        search = page.script("log").replace("AGENT_ID", site.listed("agent")[0]["id"])
        site.wait(f"({search}) | grep 'Call DRAIN_AGENT by principal'")


def test_an_agent_registers_once_its_maintenance_has_ended(site):
    site.run("mesos maintenance schedule agent1; mesos maintenance down agent1 --yes")
    site.wait("! pidof mesos-agent", "agent1")
    site.run("systemctl start mesos-agent", "agent1")

    with site.reading("runbooks/agent-refused.md") as page:
        page.see("see")
        page.see("cause", "agent1")
        page.do("fix", "agent1")
        site.wait_registered()
        page.see("check")


def test_a_misspelled_whitelist_is_corrected_without_a_restart(machines):
    machines.write("/etc/mesos/whitelist", "agent-1")
    machines.start_master(whitelist="file:///etc/mesos/whitelist")
    machines.start_agent()

    with machines.reading("runbooks/agent-unused.md") as page:
        page.see("see")
        page.see("cause")
        assert "Added agent" in page.do("log")
        machines.write("/etc/mesos/whitelist", "agent1")
        page.see("check")


def test_an_agent_that_lacks_a_user_is_deactivated_and_repaired(site):
    shop = site.start_shop()
    job = {"value": "true", "user": "shop"}
    site.start_agent("agent2")
    site.run("useradd shop; mesos agent deactivate agent2", "agent2")
    for number in range(1, 6):
        shop.launch([f"job-{number}"], job)
        shop.wait([f"job-{number}"])

    site.run("mesos agent reactivate agent2")
    since = shop.scheduler.mark()
    shop.scheduler.call("REVIVE")
    offers = {offer["hostname"]: offer for offer in shop.scheduler.offers(since)}
    shop.scheduler.call("SUPPRESS")
    shop.scheduler.decline([offers["agent1"]])
    shop.scheduler.launch([offers["agent2"]], [command_task("job-6", offers["agent2"], job)])
    shop.finish(["job-6"])

    with site.reading("runbooks/launches-fail.md") as page:
        page.see("see")
        page.see("cause")
        page.do("fix")
        site.run("useradd shop; mesos agent deactivate agent2", "agent1")
        page.do("reactivate")
        shop.launch(["job-7"], job)
        shop.finish(["job-7"])
        page.see("check")


def test_a_window_on_a_busy_machine_is_canceled(site):
    site.start_shop().start("db", "sleep 900")
    site.run("mesos maintenance schedule agent1 --start 10m --duration 30m")

    with site.reading("runbooks/maintenance-due.md") as page:
        page.see("see")
        page.see("cause")
        page.do("fix")
        page.see("check")


def test_three_masters_recover_from_a_missing_one_a_lost_quorum_and_a_wrong_one(machines):
    machines.start_three_masters()
    with machines.reading("runbooks/README.md") as page:
        page.see("doctor")

    machines.run("systemctl stop mesos-master", "master3")
    with machines.reading("runbooks/master-missing.md") as page:
        page.see("see")
        page.do("fix", "master3")
        page.see("check")

    machines.run("systemctl stop mesos-master; rm -r /var/lib/mesos/replicated_log", "master3")
    machines.configure("master3", quorum=1)
    machines.run("systemctl start mesos-master", "master3")
    with machines.reading("runbooks/quorum-wrong.md") as page:
        page.see("see")
        page.see("cause", "master3")
        page.do("fix", "master3")
        page.see("check")

    for name in "master3", "master2":
        machines.run("systemctl stop mesos-master", name)
    machines.run("systemctl restart mesos-master")
    with machines.reading("runbooks/no-leader.md") as page:
        page.see("see")
        assert "quorum_lost" in machines.attempt(page.script("cause"))
        for name in "master2", "master3":
            page.do("fix", name)
        page.see("check")


def test_a_slow_masters_log_names_the_busiest_client(site):
    site.run("curl -s -A dashboard 'master1:5050/state#[1-300]' >/dev/null", "agent1")
    with site.reading("runbooks/master-slow.md") as page:
        with frozen(site.pid("master1"), "master-core"):
            page.see("see", varying=[r"\d+ inputs? \w+"])
        page.see("cause")
        page.see("check")


def test_an_agent_that_exits_after_a_change_logs_why(site):
    site.configure("agent1", attributes="rack:r2")
    site.run("systemctl restart mesos-agent", "agent1")

    with site.reading("runbooks/daemon-down.md") as page:
        page.see("see", varying=CURL_CAUSE)
        page.see("cause", "agent1")
        site.wait("! pidof mesos-agent", "agent1")
        site.run("rm /etc/mesos-agent/attributes", "agent1")
        page.do("fix", "agent1")
        page.see("check")


def test_a_sandbox_that_fills_the_disk_is_found(machines):
    machines.start_master()
    machines.run("mount -t tmpfs -o size=256m none /var/lib/mesos", "agent1")
    machines.start_agent()
    machines.start_shop().start("db", "fallocate -l 230M dump; sleep 900")

    with machines.reading("runbooks/disk-full.md") as page:
        page.see("see", varying=NUMBERS)
        page.see("cause", "agent1", varying=NUMBERS)
        machines.run("mesos task exec db rm dump")
        page.see("check")


def test_a_renewed_certificate_keeps_its_names_and_needs_no_restart(machines):
    create = steps("operate/tls-and-acls.md")[0].script
    machines.run("rmdir /etc/mesos/private\n" + create.replace("-days 365 ", "-days 10 "))
    settings = ["ENABLED=true", "SUPPORT_DOWNGRADE=true"]
    for file in "key", "cert", "ca":
        settings.append(f"{file.upper()}_FILE=/etc/mesos/private/{file}.pem")
    machines.write("/etc/default/mesos-master", "\n".join(f"LIBPROCESS_SSL_{s}" for s in settings))
    machines.start_master()

    with machines.reading("runbooks/certificate-expiring.md") as page:
        page.see("see")
        page.see("cause", varying=[r"(?<=notAfter=).*", r"CN ?= ?"])
        page.do("renew")
        page.do("fix")
        page.see("check")
    machines.run("curl -fsS --cacert /etc/mesos/private/ca.pem https://master1:5050/health")
    assert "CA:FALSE" in machines.run("openssl x509 -text -in /etc/mesos/private/cert.pem")


def test_an_empty_password_and_then_a_broken_file_are_corrected(machines):
    path = "/etc/mesos/private/credentials.json"
    good = json.dumps({"credentials": [{"principal": "web", "secret": "example"}]})
    machines.write(path, good.replace("example", ""))
    machines.start_master(credentials=path)

    with machines.reading("runbooks/empty-password.md") as page:
        page.see("see")
        page.see("cause")
        machines.write(path, good)
        page.do("fix")
        page.see("check")

    machines.write(path, good.replace(",", ""))
    machines.run("systemctl reload mesos-master")
    with machines.reading("runbooks/reload-failed.md") as page:
        page.see("see")
        page.see("cause")
        machines.write(path, good)
        page.do("fix")
        page.see("check")


@pytest.mark.skipif(not FAKETIME, reason="not installed: libfaketime")
def test_a_corrected_clock_needs_no_restart(site):
    settings = "FAKETIME_TIMESTAMP_FILE=/srv/clock FAKETIME_NO_CACHE=1"
    settings += f" FAKETIME_DONT_FAKE_MONOTONIC=1 LD_PRELOAD={FAKETIME}"
    site.write("/srv/clock", "+600", "agent2")
    site.write("/etc/default/mesos-agent", settings, "agent2")
    site.start_agent("agent2")

    with site.reading("runbooks/clock-skew.md") as page:
        page.see("see")
        site.write("/srv/clock", "+0", "agent2")
        page.see("check")


def test_an_agent_of_another_version_is_named(own_master, agents, tmp_path):
    master = own_master(hostname="master1")
    mesos = Mesos(tmp_path, master.address)
    see, check = steps("runbooks/version-skew.md")

    def doctor(block):
        # The test machine's own disk may be full.
        return run(mesos, f"{block.script.strip()} --ignore disk_filling").stdout

    agents(of=master, hostname="agent1", version="1.9.0")
    see.check(lambda: doctor(see), varying=VARYING)
    mesos("agent gone agent1 --yes")
    check.check(lambda: doctor(check))


@pytest.mark.needs("mesos-strict-priority")
def test_a_repaired_plugin_is_restarted_by_the_master(machines):
    def install(command):
        machines.write("/opt/new", f"#!/bin/sh\n{command}")
        machines.run("chmod +x /opt/new; mv /opt/new /opt/priority")

    working = f"exec '{BIN_DIR.resolve()}/mesos-strict-priority'"
    install(working)
    module = {"name": "priority", "parameters": [{"key": "role:web", "value": "1"}]}
    library = {"file": "/opt/priority", "modules": [module]}
    machines.start_master(modules=modules(library), allocator="priority")
    machines.wait("grep 'is ready' /var/log/mesos/mesos-master.INFO")
    install("exit 1")

    with machines.reading("runbooks/plugin-failing.md") as page:
        page.see("see")
        page.see("cause", varying=[r"pid \d+"])
        install(working)
        page.see("check")


def test_a_client_that_holds_many_connections_is_found(machines):
    machines.write("/etc/default/mesos-master", "ulimit -n 1024")
    machines.start_master()

    # The master would close connections that have sent nothing.
    request = r"POST /health HTTP/1.1\r\nHost: master1\r\nContent-Length: 0\r\n\r\n"
    send = f"exec {{fd}}<>/dev/tcp/master1/5050; printf '{request}' >&$fd; read -r <&$fd"
    connect = f"for _ in $(seq 820); do {send}; done"
    machines.run(f"({connect}; touch connected; sleep 900) &", "agent1")
    machines.wait("test -e connected", "agent1")

    with machines.reading("runbooks/few-descriptors.md") as page:
        page.see("see", varying=[r"\b8\d\d$"])
        page.see("cause")


def test_logging_resumes_when_its_disk_has_room_again(machines):
    machines.run("mount -t tmpfs -o size=1m none /var/log/mesos")
    machines.start_master()
    machines.attempt("cat /dev/zero >/var/log/mesos/old; curl -s 'master1:5050/state?[1-50]'")

    with machines.reading("runbooks/log-lines-lost.md") as page:
        page.see("see", varying=[r"\b[1-9]\d*$"])
        page.see("cause")
        machines.run("rm /var/log/mesos/old")
        machines.wait("curl -s -A resumed master1:5050/state; grep -r resumed /var/log/mesos")
