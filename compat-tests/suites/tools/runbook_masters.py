"""The runbooks for masters: each outage is caused, diagnosed and repaired as the page says."""

# ruff: noqa: F811

import json

from harness import http
from harness.frozen_thread import frozen
from harness.long import long
from harness.plugins import modules
from harness.waiting import eventually
from suites.tools.support.runbook_frameworks import MASTER, MASTERS
from suites.tools.support.runbook_site import (  # noqa: F401
    CREDENTIALS,
    MARKS,
    PASSWORDS,
    shared_site,
    site,
)

pytestmark = [*MARKS, long]
BACKUP = "guides/backup.md"
CERTIFICATES = "guides/certificates.md"
REPLACE_MASTER = "operate/high-availability.md"
LOG = "/var/lib/mesos/replicated_log"
FIREWALL = "INPUT -p tcp --dport 5050 -j REJECT --reject-with tcp-reset"


def test_a_stopped_master_is_started(site):
    with site.runbook("README") as page:
        page.see("doctor")

    site.run("systemctl stop mesos-master", "master3")
    with site.runbook("master-missing", "The master has stopped") as page:
        report = page.see("see")
        assert "Runbook: /usr/share/doc/mesos/docs/runbooks/master-missing.md" in report
        page.type("systemctl start mesos-master", "master3")


def test_a_master_with_a_mistyped_zookeeper_path_is_corrected(site):
    url = site.run("cat /etc/mesos/zk").strip()
    site.write("/etc/mesos/zk", url.removesuffix("s"), "master3")
    site.run("systemctl restart mesos-master", "master3")
    site.wait_finding("masters_missing")

    with site.runbook("master-missing", "Its ZooKeeper path differs") as page:
        page.see("path", "master3")
        site.write("/etc/mesos/zk", url, "master3")
        page.type("systemctl restart mesos-master", "master3")


def test_a_frozen_master_is_restarted(site):
    site.run("kill -STOP $(systemctl show -P MainPID mesos-master)", "master3")
    site.wait_finding("masters_unreachable", "master3")

    with site.runbook("master-missing", "The master is frozen") as page:
        assert "running" in page.type("systemctl status mesos-master", "master3")
        probe = page.quoted("curl -m 5 http://master3:5050/health")
        assert "timed out" in site.attempt(probe, "master3")
        page.type("systemctl restart mesos-master", "master3")


def test_a_master_behind_a_firewall_votes_again_when_its_port_is_open(site):
    site.run(f"iptables -w -A {FIREWALL}", "master3")
    site.wait_finding("masters_unreachable", "master3")

    with site.runbook("master-missing", "The masters cannot reach each other"):
        site.run(f"iptables -w -D {FIREWALL}", "master3")


def test_a_damaged_registry_is_copied_from_the_other_masters(site):
    site.run("systemctl stop mesos-master", "master3")
    directory = site.machine("master3").root / LOG.lstrip("/")
    file = max([*directory.glob("*.log"), *directory.glob("*.ldb")], key=lambda f: f.stat().st_size)
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 4
    file.write_bytes(content)
    site.run("systemctl start mesos-master", "master3")

    site.wait_finding("masters_missing")
    site.wait("grep 'is damaged.*move this directory away' /var/log/mesos/*.INFO", "master3")
    with site.runbook("master-missing", "Its registry is damaged") as page:
        page.do("damaged", "master3")


def test_a_master_that_has_lost_its_disk_is_replaced(site):
    site.run(f"systemctl stop mesos-master; rm -r {LOG}", "master3")
    site.wait_finding("masters_missing", "master3")

    with site.runbook("master-missing", "Its machine or disk is lost"):
        site.follow(REPLACE_MASTER, "start", "master3")


def test_the_quorum_returns_with_the_stopped_masters(site):
    for name in "master3", "master2":
        site.run("systemctl stop mesos-master", name)
    site.run("systemctl restart mesos-master")

    with site.runbook("no-leader", "Too few masters run") as page:
        page.see("see")
        for name in "master2", "master3":
            page.do("fix", name)


def test_a_new_master_that_is_alone_waits_until_it_has_the_right_quorum(site):
    site.on_masters("systemctl stop mesos-master")
    site.run(f"rm -r {LOG}; echo 1 >/etc/mesos-master/quorum; systemctl start mesos-master")

    with site.runbook("no-leader", "A new master has a quorum of 1") as page:
        evidence = page.quoted("has --quorum=1, but ZooKeeper records --quorum=2")
        site.wait(f"({page.script('cause')}) | grep '{evidence}'")
        page.do("quorum")
        for name in "master2", "master3":
            site.run("systemctl start mesos-master", name)


def test_doctor_says_what_it_has_not_checked_while_all_masters_are_down(site):
    site.on_masters("systemctl stop mesos-master")

    with site.runbook("no-leader", "No master answers") as page:
        report = site.attempt(page.script("see"))
        assert "CRITICAL no_leader" in report
        assert "Not checked: Masters, agents, frameworks and roles" in report
        site.on_masters("systemctl start mesos-master")


def test_the_masters_elect_a_leader_when_zookeeper_is_back(site):
    site.zookeeper.kill()

    with site.runbook("no-leader", "ZooKeeper is down") as page:
        assert "no_leader" in site.attempt(page.script("see"))
        site.wait(f"({page.script('cause')}) | grep zookeeper_unreachable")
        site.zookeeper.start()


def set_quota(site):
    """Only the registry has a quota."""
    site.run("mesos quota set archive --limit cpus:3")
    site.undo.callback(site.run, "mesos quota remove archive --yes")


def lose_two_registries(site):
    site.on_masters("systemctl stop mesos-master")
    for name in "master2", "master3":
        site.run(f"rm -r {LOG}", name)
    site.on_masters("systemctl start mesos-master")
    site.wait_finding("quorum_lost", "1 of 3 replicas vote; the quorum is 2; ZooKeeper lists 3")


def copy_to_the_other_masters(site, path):
    content = site.run(f"cat {path}")
    for name in MASTERS[1:]:
        site.write(path, content, name)


def test_a_backup_restores_the_registry_that_most_masters_have_lost(site):
    set_quota(site)
    site.follow(BACKUP, "backup")
    lose_two_registries(site)

    with site.runbook("no-leader", "Most masters have lost the registry"):
        copy_to_the_other_masters(site, "/var/lib/mesos/registry.json")
        for label in "stop", "quorum", "restore", "start":
            for name in MASTERS:
                site.follow(BACKUP, label, name)
    assert "cpus:3" in site.run("mesos quota show")


def test_one_masters_registry_is_enough_without_a_backup(site):
    set_quota(site)
    lose_two_registries(site)
    assert "alone with --quorum=1" in site.wait_finding("quorum_lost", "is empty")["remedy"]

    with site.runbook("no-leader", "There is no backup") as page:
        for name in MASTERS:
            page.do("stop", name)
        page.do("alone")
        copy_to_the_other_masters(site, "/srv/registry.json")
        for name in MASTERS:
            page.do("restore", name)
        site.on_masters("systemctl start mesos-master")
    assert "cpus:3" in site.run("mesos quota show")


def test_a_surviving_registry_that_missed_the_end_of_a_drain_kills_no_task(site):
    set_quota(site)
    site.run("mesos agent drain agent1 --yes")
    site.wait("mesos agent list --all | grep -w drained")
    site.run(f"cp -a {LOG} stale")
    site.run("mesos agent undrain agent1")
    site.ledger.launch()

    site.on_masters(f"systemctl stop mesos-master; rm -r {LOG}")
    site.run(f"mv stale {LOG}")

    with site.runbook("no-leader", "There is no backup") as page:
        page.do("alone")
        copy_to_the_other_masters(site, "/srv/registry.json")
        for name in MASTERS:
            page.do("restore", name)
        site.restart_masters()
        site.wait("mesos agent reactivate agent1")


def test_a_new_master_gets_the_right_quorum(site):
    site.run(f"systemctl stop mesos-master; rm -r {LOG}", "master3")
    site.run("echo 1 >/etc/mesos-master/quorum; systemctl start mesos-master", "master3")

    with site.runbook("quorum-wrong", "A new master has the wrong quorum") as page:
        page.see("see")
        page.see("cause", "master3")
        page.do("fix", "master3")


def test_a_surplus_master_is_disabled(site):
    site.run("systemctl enable --now mesos-master", "agent2")
    site.undo.callback(site.run, f"rm -rf {LOG}", "agent2")
    site.wait_finding("quorum_wrong", "ZooKeeper lists 4 masters")

    with site.runbook("quorum-wrong", "There are too many masters") as page:
        page.type("systemctl disable --now mesos-master", "agent2")


def test_an_added_master_opens_the_agent_proxy_too(site):
    defaults = site.run("cat /etc/default/mesos-master")
    for name in MASTERS:
        opened = "" if name == "master3" else "MESOS_AGENT_PROXY=true"
        site.change("/etc/default/mesos-master", f"{defaults}\n{opened}", name)
    site.restart_masters()

    with site.runbook("agent-proxy-differs", "Set the same value") as page:
        page.see("see")
        page.do("fix", "master3")


def test_a_slow_master_names_its_busiest_client_and_catches_up(site):
    site.run("curl -s -A dashboard 'master1:5050/state#[1-300]' >/dev/null", "agent1")

    with site.runbook("master-slow", "The master has stalled once") as page:
        with frozen(site.process_id("master1"), "master-core"):
            page.see("see", varying=[r"\d+ inputs? \w+"])
        page.see("cause")


def test_a_renewed_certificate_needs_no_restart(site):
    site.run("""cd /etc/mesos/private
        new='openssl req -x509 -newkey rsa:2048 -nodes'
        $new -days 3650 -subj /CN=mesos-ca -keyout ~/mesos-ca.key -out ca.pem
        $new -days 10 -subj /CN=mesos -CA ca.pem -CAkey ~/mesos-ca.key -keyout key.pem \\
            -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:master1 -out cert.pem""")
    settings = ["ENABLED=true", "SUPPORT_DOWNGRADE=true"]
    for file in "key", "cert", "ca":
        settings.append(f"{file.upper()}_FILE=/etc/mesos/private/{file}.pem")
    defaults = [site.run("cat /etc/default/mesos-master")]
    defaults += [f"LIBPROCESS_SSL_{setting}" for setting in settings]
    site.change("/etc/default/mesos-master", "\n".join(defaults))
    site.restart_masters()

    with site.runbook("certificate-expiring", "The certificate expires") as page:
        page.see("see")
        page.see("cause", varying=[r"(?<=notAfter=).*", r"CN ?= ?"])
        site.follow(CERTIFICATES, "renew")
        site.follow(CERTIFICATES, "reload")
    site.run("curl -fsS --cacert /etc/mesos/private/ca.pem https://master1:5050/health")


def test_an_empty_password_and_then_a_broken_file_are_corrected(site):
    def credentials(secret):
        return json.dumps({"credentials": [*PASSWORDS, {"principal": "web", "secret": secret}]})

    site.change(CREDENTIALS, credentials(""))
    site.run("systemctl reload mesos-master")
    with site.runbook("empty-password", "Set a secret") as page:
        page.see("see")
        page.see("cause")
        site.write(CREDENTIALS, credentials("example"))
        page.do("fix")

    site.write(CREDENTIALS, credentials("example").replace(",", ""))
    site.run("systemctl reload mesos-master")
    with site.runbook("reload-failed", "Correct the file") as page:
        page.see("see")
        page.see("cause")
        site.write(CREDENTIALS, credentials("example"))
        page.do("fix")
        site.wait(f"({page.script('see')}) | grep ' 1$'")


def test_a_repaired_plugin_is_restarted_by_the_master(site):
    def install(command):
        site.write("/opt/new", f"#!/bin/sh\n{command}")
        site.run("chmod +x /opt/new; mv /opt/new /opt/priority")

    working = "exec /usr/libexec/mesos/mesos-strict-priority"
    install(working)
    module = {"name": "priority", "parameters": [{"key": "role:web", "value": "1"}]}
    library = {"file": "/opt/priority", "modules": [module]}
    site.change("/etc/mesos-master/modules", modules(library))
    site.change("/etc/mesos-master/allocator", "priority")
    site.restart_masters()
    site.wait("grep 'is ready' /var/log/mesos/mesos-master.INFO")
    install("exit 1")

    with site.runbook("plugin-failing", "The plug-in exits, or does not start") as page:
        page.see("see")
        page.see("cause", varying=[r"pid \d+"])
        install(working)


def master_metric(name):
    lines = http.get(MASTER, "/metrics/prometheus").text.splitlines()
    (value,) = (line.split()[1] for line in lines if line.startswith(f"{name} "))
    return float(value)


def test_descriptors_are_freed_by_the_client_and_added_by_the_unit(site):
    drop_ins = "/etc/systemd/system/mesos-master.service.d"
    site.undo.callback(site.run, "systemctl daemon-reload")
    site.change(f"{drop_ins}/10-low.conf", "[Service]\nLimitNOFILE=1024")
    site.change("/etc/default/mesos", "LOGS=/var/log/mesos")
    site.run("systemctl daemon-reload")
    site.restart_masters()

    # The master would close connections that have sent nothing.
    request = r"POST /health HTTP/1.1\r\nHost: master1\r\nContent-Length: 0\r\n\r\n"
    send = f"exec {{fd}}<>/dev/tcp/master1/5050; printf '{request}' >&$fd; read -r <&$fd"
    client = f"for _ in $(seq 820); do {send}; done; echo all; sleep 900"
    site.write("/srv/client", client, "agent1")
    site.spawn("client", "bash client", "agent1")
    site.wait("grep all client.log", "agent1")

    with site.runbook("few-descriptors", "One client holds most connections") as page:
        page.see("see", varying=[r"\b8\d\d$"])
        page.see("cause", varying=[r"\b82\d\b"])
        site.run("systemctl stop client", "agent1")
    assert master_metric("process_open_fds") < 800

    # `systemctl edit` writes this file, but needs a terminal.
    with site.runbook("few-descriptors", "The limit is low") as page:
        limit = page.quoted("LimitNOFILE=16384:524288")
        site.change(f"{drop_ins}/override.conf", f"[Service]\n{limit}")
        site.run("systemctl daemon-reload; systemctl restart mesos-master")

    # The other masters can have elected a leader before this one listens.
    limit = eventually(lambda: master_metric("process_max_fds"), 120, "master1 answers")
    assert limit >= 16384


def test_logging_resumes_when_its_disk_has_room_again(site):
    site.run("mount -t tmpfs -o size=1m logs /var/log/mesos")
    site.undo.callback(site.run, "umount --lazy /var/log/mesos")
    site.restart_masters()
    site.attempt("cat /dev/zero >/var/log/mesos/old")
    site.run("curl -s 'master1:5050/state?[1-50]' >/dev/null")

    with site.runbook("log-lines-lost", "The disk is full") as page:
        page.see("see", varying=[r"\b[1-9]\d*$"])
        page.see("cause")
        site.run("rm /var/log/mesos/old")
        site.change("/etc/mesos-master/cleanup_log_files", "14")
        site.wait("curl -s -A resumed master1:5050/health master1:5050/flags; "
                  "grep -r resumed /var/log/mesos")
