"""The guides for daily work, followed as written on separate machines, with their undo steps."""

# ruff: noqa: F811

import base64
import ctypes
import json
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from formats.machine import NEW_NETWORK
from harness import plain_image
from harness.cluster import BIN_DIR
from harness.hosts import ADDRESSES
from harness.long import long
from harness.procedures import blocks
from harness.scripted_registry import Registry
from harness.shown_output import step, steps
from suites.tools.support.machines import MARKS, MASTERS, machines, site  # noqa: F401

pytestmark = [*MARKS, long]
AGENTS = "operate/agents.md"
#: The blocks of that page that add and remove an agent.
SCALING = {"start", "added", "load", "volumes", "empty", "keep", "stop", "gone", "removed"}
SECURE = "operate/tls-and-acls.md"


def labels(page):
    return {one.label for one in steps(page)}


def registry_on(host):
    """A registry on the machine's own loopback address, where the agent needs no TLS."""

    def start():
        with open(f"/proc/{host.pid}/ns/net") as network:
            assert ctypes.CDLL(None).setns(network.fileno(), NEW_NETWORK) == 0
        return Registry()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(start).result()


@pytest.mark.skipif(bool(plain_image.why_not()), reason=str(plain_image.why_not()))
@pytest.mark.needs("mesos-preflight")
@pytest.mark.parametrize("directory, isolation", [
    pytest.param("/etc/mesos-agent", "cgroups/cpu,filesystem/linux", id="new"),
    pytest.param("/etc/mesos-slave", "cgroups/cpu", id="migrated"),
])
def test_images_come_from_the_default_registry_a_private_one_and_a_mirror(
    site, directory, isolation
):
    agent = site.host("agent1")
    with registry_on(agent) as hub, registry_on(agent) as own:
        hub.publish("busybox")
        own.publish("shop/web")
        own.publish("hub/library/alpine")
        own.demand(base64.b64encode(b"mesos:PASSWORD").decode())
        site.configure("agent1", docker_registry=f"http://{hub.address}", isolation=isolation)
        agent.run(f"test -d {directory} || mv /etc/mesos-agent {directory}")

        with site.reading("guides/images.md") as page:
            page.do("isolators", "agent1")
            for label in "enable", "check", "login", "private", "mirror":
                script = page.script(label).replace("https://", "http://")
                printed = agent.run(script.replace("registry.example", own.address))
                page.compare(label, printed, optional=["^Waiting"])
                site.wait_registered()
            assert "mirrored" in site.run("mesos run --image alpine -- sh -c 'echo mirrored'")

            page.do("undo", "agent1")
            site.wait_registered()
            assert agent.run(f"cat {directory}/isolation") == "cgroups/cpu,filesystem/linux\n"
            assert "plain" in site.run("mesos run -- echo plain")


def test_an_agent_is_added_and_removed_under_a_service(site):
    with site.reading(AGENTS, only=SCALING) as page:
        site.install_agent("agent2")
        page.do("start", "agent2")
        page.see("added")
        site.start_service(2)
        page.see("load")

        page.do("volumes")
        page.do("empty")
        page.do("keep")
        site.run(page.script("empty"))
        page.do("stop", "agent2")
        page.do("gone")
        page.see("removed")
    site.wait("mesos doctor")


@pytest.mark.needs("mesos-preflight")
def test_an_agent_changes_its_rack_with_its_task_and_then_its_id(site):
    site.start_service(1)
    before = running_tasks(site)
    with site.reading(AGENTS, only=labels(AGENTS) - SCALING) as page:
        page.do("preflight", "agent1")
        page.do("restart", "agent1")
        site.wait_registered()
        page.do("allow", "agent1")
        site.wait_registered()
        process = site.pid("agent1")

        site.configure("agent1", resources="cpus:4;mem:8")
        refusal = site.attempt(page.script("change"), "agent1")
        assert site.pid("agent1") == process, refusal

        site.install_agent("agent1")
        page.do("change", "agent1")
        page.see("check")
        assert running_tasks(site) == before

        page.do("drain")
        page.do("undrain")
        site.run(page.script("drain"))
        page.do("readd", "agent1")
        site.wait_registered()
    assert [agent["id"][-2:] for agent in site.listed("agent")] == ["S1"]


def test_an_agent_of_the_install_guide_isolates_mounts_and_survives_a_change_of_rack(machines):
    machines.start_master()
    machines.install_agent("agent1")
    machines.run(step("guides/install.md", "agents").script, "agent1")
    machines.wait_registered()
    assert "filesystem/linux" in machines.run("curl -fsS agent1:5051/flags")

    machines.start_service(1)
    before = running_tasks(machines)

    machines.write("/etc/mesos-agent/attributes/rack", "r2", "agent1")
    machines.run("systemctl restart mesos-agent", "agent1")
    machines.wait("mesos agent show agent1 | grep rack:r2")
    assert running_tasks(machines) == before


def running_tasks(site):
    return [task["id"] for task in site.listed("task") if task["state"] == "TASK_RUNNING"]


def copy_backup(machines):
    saved = machines.run("cat /var/lib/mesos/registry.json")
    for name in MASTERS[1:]:
        machines.write("/var/lib/mesos/registry.json", saved, name)


def leader_last(machines):
    """Waits until the three masters vote, and one of them has recovered the registry."""
    machines.wait("mesos doctor | grep 'Masters: 3 voting' && mesos quota show")
    masters = json.loads(machines.attempt("mesos doctor -o json"))["masters"]
    leaders = [one["hostname"] for one in masters if one["state"] == "leader"]
    return sorted(MASTERS, key=lambda name: name in leaders)


def grow_to_five_and_shrink(machines, page):
    spare_machines = ["agent3", "agent4"]
    for name in MASTERS:
        page.do("grow", name)
        leader_last(machines)
    for name in spare_machines:
        machines.run("cp /etc/mesos/zk /etc/mesos-master", name)
        page.do("grow", name)
    page.see("five")

    for name in spare_machines:
        page.do("stop", name)
    machines.run("systemctl restart mesos-master", leader_last(machines)[-1])
    for name in leader_last(machines):
        page.do("shrink", name)
        leader_last(machines)
    page.see("check")


def start_afresh(machines, page):
    for name in MASTERS:
        machines.run("systemctl stop mesos-master; rm -r /var/lib/mesos/replicated_log", name)
    machines.configure("master1", quorum=1)
    machines.run("systemctl start mesos-master")
    machines.wait("grep -q 'ZooKeeper records --quorum=2' /var/log/mesos/mesos-master.INFO")

    page.do("afresh")
    machines.wait("mesos quota show")
    assert "cpus:3" not in machines.run("mesos quota show")


@pytest.mark.needs("mesos-resolve")
def test_a_task_and_a_quota_survive_while_masters_are_added_replaced_and_removed(machines):
    machines.start_zookeeper()
    machines.start_master(quorum=1)
    machines.start_agent()
    machines.start_service(1)
    before = running_tasks(machines)
    machines.run("mesos quota set web --limit cpus:3")

    with machines.reading("operate/high-availability.md") as page:
        machines.run(step("guides/backup.md", "backup").script + "systemctl stop mesos-master")
        copy_backup(machines)
        for label in "seed", "start":
            for name in MASTERS:
                page.do(label, name)
        page.see("check")

        machines.run("systemctl stop mesos-master", "master3")
        page.see("before")
        page.do("stop", "master3")
        page.do("start", "master3")
        page.see("check")
        grow_to_five_and_shrink(machines, page)

        machines.run(f"ln -sf {BIN_DIR.resolve()}/mesos-resolve /usr/bin")
        assert f"{ADDRESSES[leader_last(machines)[-1]]}:5050" in page.do("leader").split()
        assert "cpus:3" in machines.run("mesos quota show")
        assert running_tasks(machines) == before

        start_afresh(machines, page)


def lose_and_unpack_settings(machines, page):
    """The archive alone must bring back what only master1 had."""
    secrets = {"/srv/mesos-ca.key": "key", "/etc/mesos/private/ops.secret": "password"}
    for path, text in secrets.items():
        machines.write(path, text)

    for name in MASTERS:
        page.do("settings", name)
    assert machines.run("stat -c %a mesos-settings.tar.gz") == "600\n"

    machines.run("rm -r /etc/mesos* /etc/default/mesos* .mesos mesos-ca.key")
    page.do("unpack")
    assert {path: machines.run(f"cat {path}").strip() for path in secrets} == secrets


def test_a_task_survives_a_restore_and_its_undoing(machines):
    machines.start_three_masters()
    machines.start_agent()
    machines.start_service(1)
    before = running_tasks(machines)
    machines.run("mesos quota set web --limit cpus:3")

    with machines.reading("guides/backup.md") as page:
        page.do("backup")
        copy_backup(machines)
        machines.run("mesos quota set web --limit cpus:2")
        lose_and_unpack_settings(machines, page)
        # Apache's package has this quorum.
        machines.configure("master3", quorum=1)

        for change, limit in (["quorum", "restore"], "cpus:3"), (["undo"], "cpus:2"):
            for label in "stop", *change, "start":
                for name in MASTERS:
                    page.do(label, name, varying=[r"old-[\d-]+"])
            page.see("check")
            assert limit in machines.run("mesos quota show")
            assert running_tasks(machines) == before


@pytest.mark.skipif(not shutil.which("prometheus"), reason="not installed: prometheus")
def test_prometheus_scrapes_all_daemons_and_old_logs_are_deleted(machines):
    machines.start_three_masters()
    machines.start_agent()
    (config,) = blocks("operate/logs.md", "yaml")
    (secured,) = blocks("operate/logs.md", "yaml secured")
    path = "/etc/prometheus/prometheus.yml"

    with machines.reading("operate/logs.md") as page:
        page.see("metrics")
        for text in config + secured, config + "global: {scrape_interval: 5s}":
            machines.write(path, text)
            page.do("validate")
        machines.run(f"prometheus --config.file={path} &>prometheus.log &")
        page.see("check", varying=[r"@\[.*"])

        page.do("logs", "agent1")
        machines.run("systemctl stop mesos-agent", "agent1")
        old = machines.run("realpath /var/log/mesos/mesos-agent.INFO", "agent1").strip()
        machines.run(f"touch -d '15 days ago' {old}; systemctl start mesos-agent", "agent1")
        machines.wait(f"test ! -e {old}", "agent1")


def test_a_certificate_is_created_for_a_new_machine_and_another_is_renewed(machines):
    create = steps(SECURE)[0].script
    machines.run("rmdir /etc/mesos/private\n" + create.replace("-days 365 ", "-days 10 "))
    settings = ["ENABLED=true", "SUPPORT_DOWNGRADE=true"]
    for file in "key", "cert", "ca":
        settings.append(f"{file.upper()}_FILE=/etc/mesos/private/{file}.pem")
    machines.write("/etc/default/mesos-master", "\n".join(f"LIBPROCESS_SSL_{s}" for s in settings))
    machines.start_master()

    with machines.reading("guides/certificates.md") as page:
        page.do("create")
        page.do("names")
        page.do("renew")
        page.do("reload")
        renewed = machines.run("openssl x509 -noout -enddate -in /etc/mesos/private/cert.pem")
        machines.wait(f"{page.script('check').strip()} | grep -F '{renewed.strip()}'")
        page.see("check", varying=[r"(?<=notAfter=).*"])
        machines.run(page.script("renew").replace("cd /etc/mesos/private", "cd ~/agent3"))

    ca = "/etc/mesos/private/ca.pem"
    machines.run(f"openssl x509 -noout -checkend {300 * 86400} -in /etc/mesos/private/cert.pem")
    machines.run(f"curl -fsS --cacert {ca} https://master1:5050/health")
    machines.run(f"openssl verify -CAfile {ca} -verify_ip {ADDRESSES['agent3']} ~/agent3/cert.pem")


def test_a_password_is_rotated_under_a_service_and_then_revoked(machines):
    path = "/etc/mesos/private/credentials.json"
    secret = "/etc/mesos/private/web.secret"

    def set_entries(*entries):
        other = {"principal": "ops", "secret": "example"}
        machines.write(path, json.dumps({"credentials": [other, *entries]}))

    def start_scheduler(password):
        machines.write(secret, password)
        command = f"mesos run --principal web --secret-file {secret} --name shop --replicas 1"
        machines.run(f"{command} -- sleep 900 &>{password}.log & echo $! >scheduler")
        machines.wait(f"grep 1/1 {password}.log")

    set_entries({"principal": "web", "secret": "OLD"})
    machines.start_master(
        credentials=path,
        authenticate_http_readonly="true",
        authenticate_http_readwrite="true",
        authenticate_http_frameworks="true",
        http_framework_authenticators="basic",
    )
    machines.start_agent()
    start_scheduler("OLD")
    task = machines.run("pidof sleep", "agent1")

    rotation = {label for label in labels(SECURE) if label.startswith("password-")}
    with machines.reading(SECURE, only=rotation) as page:
        set_entries(json.loads(blocks(SECURE, "json")[0]))
        page.do("password-reload")
        page.see("password-reloaded")
        machines.wait("! kill $(cat scheduler)")
        start_scheduler("NEW")

        set_entries({"principal": "web", "secret": "NEW"})
        page.do("password-reload")
        machines.wait("curl -si -u web:OLD -d '' master1:5050/api/v1 | grep '401 Unauthorized'")
        page.see("password-check")

        set_entries()
        page.do("password-reload")
        page.see("password-revoked")
    assert machines.run("pidof sleep", "agent1") == task
