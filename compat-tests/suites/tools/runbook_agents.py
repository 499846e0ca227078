"""The runbooks for agents: each outage is caused, diagnosed and repaired as the page says."""

# ruff: noqa: F811

import json
import re

import pytest

from harness import http
from harness.breakages import FAKETIME
from harness.long import long
from harness.messages import scalar
from harness.shown_output import step
from suites.tools.support.runbook_frameworks import MASTER, size
from suites.tools.support.runbook_site import (  # noqa: F401
    AGENT_FLAGS,
    MARKS,
    POWER_FAILURE,
    shared_site,
    site,
)

pytestmark = MARKS
CHANGE_AGENT = "operate/agents.md"
NUMBERS = [r"\b\d+(\.\d+)?[KMG]?\b"]
FIREWALL = "INPUT -p tcp --dport 5051 -j DROP"


def test_a_stopped_agent_returns_with_its_task(site):
    site.run("systemctl stop mesos-agent", "agent1")

    with site.runbook("agent-lost", "The agent has stopped") as page:
        report = page.see("see")
        assert "Runbook: /usr/share/doc/mesos/docs/runbooks/agent-lost.md" in report
        assert "plug-ins of 1 disconnected agent" in report.partition("Not checked: ")[2]
        assert "disconnected" in page.type("mesos agent list --all")
        page.see("reach")
        page.type("systemctl start mesos-agent", "agent1")


@long
def test_an_agent_behind_a_firewall_responds_again_when_its_port_is_open(site):
    site.run(f"iptables -w -A {FIREWALL}", "agent1")
    site.wait_finding("agents_unresponsive", "agent1")

    with site.runbook("agent-lost", "The master cannot reach the agent"):
        site.run(f"iptables -w -D {FIREWALL}", "agent1")


@long
def test_an_agent_returns_once_its_zookeeper_path_is_right(site):
    url = site.run("cat /etc/mesos/zk").strip()
    site.write("/etc/mesos/zk", f"{url}-prod", "agent1")
    site.run("systemctl restart mesos-agent", "agent1")
    site.wait_finding("dead_agents", "agent1")

    with site.runbook("agent-lost", "The agent finds no master") as page:
        site.wait(page.script("reach").strip())
        page.see("detected", "agent1")
        site.write("/etc/mesos/zk", url.replace("//", "//mesos:p@ss@"))
        address = page.do("address").strip()
        site.write("/etc/mesos/zk", url)
        site.write("/etc/mesos/zk", address, "agent1")
        page.type("systemctl restart mesos-agent", "agent1")


@long
def test_a_dead_machine_is_marked_gone_and_needs_a_new_id_if_it_returns(site):
    site.add_agent()
    old_id = site.agent_id("agent2")
    site.run("systemctl stop mesos-agent", "agent2")
    site.wait_finding("dead_agents", "agent2")

    with site.runbook("agent-lost", "The machine is permanently down") as page:
        page.confirm("mesos agent gone ID", ID=old_id)
        search = page.script("log").replace("AGENT_ID", old_id)
        site.wait(f"({search}) | grep 'Call MARK_AGENT_GONE by principal'")

    site.run("systemctl start mesos-agent", "agent2")
    site.wait_finding("agents_refused", "was marked gone")
    with site.runbook("agent-refused", "`was marked gone`"):
        site.run(step(CHANGE_AGENT, "readd").script.replace("agent1", old_id), "agent2")
        assert site.agent_id("agent2") != old_id


@long
def test_an_agent_registers_once_its_maintenance_has_ended(site):
    site.add_agent()
    site.agent_id("agent2")
    site.run("mesos maintenance schedule agent2; mesos maintenance down agent2 --yes")

    with site.runbook("agent-refused", "`down for maintenance`") as page:
        page.see("see", varying=[r"\d+ times?"])
        site.wait_finding("agents_refused")
        page.see("cause", "agent2")
        page.do("fix", "agent2")
        site.agent_id("agent2")


@long
def test_an_agent_registers_once_its_password_and_the_acls_are_right(site):
    credential = AGENT_FLAGS["credential"]
    site.write(credential, json.dumps({"principal": "agent2", "secret": "wrong"}), "agent2")
    site.add_agent()
    site.wait_finding("agents_refused", "invalid credentials")
    with site.runbook("agent-refused", "`authentication failed`, or `not authenticated`"):
        site.write(credential, json.dumps({"principal": "agent2", "secret": "example"}), "agent2")
        site.run("systemctl restart mesos-agent", "agent2")
        agent_id = site.agent_id("agent2")

    rule = {"principals": {"values": ["agent2"]}, "agents": {"type": "NONE"}}
    site.reload_acls({"register_agents": [rule]})
    site.run("systemctl restart mesos-agent", "agent2")
    site.wait_finding("agents_refused", "the ACLs do not allow")
    with site.runbook("agent-refused", "`the ACLs do not allow`"):
        site.reload_acls({})
        assert site.agent_id("agent2") == agent_id


@long
def test_an_agent_registers_once_it_has_a_domain(site):
    site.run("mv /etc/mesos-slave/domain .", "agent2")
    site.add_agent()
    site.wait_finding("agents_refused", "it has no domain")

    with site.runbook("agent-refused", "`it has no domain`"):
        site.run("mv domain /etc/mesos-slave; systemctl restart mesos-agent", "agent2")


@long
def test_a_clone_registers_as_a_new_agent_and_the_original_stays(site):
    original = site.ledger.agent_id
    files = f"meta/slaves/latest meta/slaves/{original}/slave.info meta/resources volumes"
    disk = site.run(f"tar -czC /var/lib/mesos {files} | base64", "agent1")
    site.run(f"base64 -d <<<'{disk}' | tar -xzC /var/lib/mesos", "agent2")
    site.write("/etc/mesos-slave/hostname", "agent1", "agent2")
    site.add_agent()
    site.wait_finding("agents_refused", "registered with another IP address or host name")

    with site.runbook("agent-refused", "`registered with another IP address or host name`") as page:
        assert "active" in page.type("mesos agent show AGENT", AGENT="agent1")
        site.run("rm /etc/mesos-slave/hostname", "agent2")
        page.do("clone", "agent2")
        assert site.agent_id("agent2") != original
        assert site.agent_id("agent1") == original


@long
def test_a_renamed_agent_gets_its_former_id_back(site):
    former = site.ledger.agent_id
    site.write("/etc/mesos-slave/hostname", "agent1.prod.example", "agent1")
    site.run(POWER_FAILURE + "systemctl start mesos-agent", "agent1")
    site.wait_finding("agent_id_changed", former)
    short_lived = site.agent_id("agent1")

    with site.runbook("agent-lost", "The agent has a new ID") as page:
        page.confirm("mesos agent drain AGENT --wait=10m", AGENT=short_lived)
        site.run("rm /etc/mesos-slave/hostname", "agent1")
        site.run(page.script("relink").replace("FORMER_ID", former), "agent1")
        site.run(POWER_FAILURE + "systemctl start mesos-agent", "agent1")
        assert site.agent_id("agent1") == former

        site.wait_finding("dead_agents", short_lived)
        page.confirm("mesos agent gone ID", ID=short_lived)
        site.ledger.launch()


@long
def test_an_agent_that_lacks_a_user_is_deactivated_and_repaired(site):
    site.add_agent()
    site.run("useradd shop", "agent2")
    shop = site.start_shop()
    job = {"value": "true", "user": "shop"}
    for number in range(1, 6):
        shop.run(f"job-{number}", job)
    shop.host = "agent2"
    assert shop.run("job-6", job)["state"] == "TASK_FINISHED"

    with site.runbook("launches-fail", "Keep new tasks away", "The message names a user") as page:
        page.see("see")
        assert "No such user" in page.type("mesos task show TASK", TASK="job-5")
        assert "job-5" in page.type("mesos agent logs agent1 -n 100")
        page.type("mesos agent deactivate AGENT", AGENT="agent1")
        site.run("useradd shop", "agent1")
        page.type("mesos agent reactivate AGENT", AGENT="agent1")
        shop.host = "agent1"
        assert shop.run("job-7", job)["state"] == "TASK_FINISHED"


@long
def test_a_window_is_postponed_and_later_replaced_by_a_drain(site):
    schedule = "mesos maintenance schedule agent1 --start 10m --duration 30m"
    site.run(schedule)
    with site.runbook("maintenance-due", "Do the work later") as page:
        page.see("see")
        assert "scheduled" in page.type("mesos maintenance status")
        page.do("postpone")

    site.run(schedule)
    site.wait_finding("maintenance_due")
    with site.runbook("maintenance-due", "Do the work now") as page:
        page.do("fix")
        site.run("mesos agent drain agent1 --yes")
        site.ledger.framework.wait(site.ledger.rows[-1:])
        site.wait("mesos agent list --all | grep 'agent1.*drained'")
        site.run("mesos agent undrain agent1")
        site.ledger.launch()


@long
def test_an_agent_that_exits_after_a_change_starts_when_that_is_undone(site):
    site.run("echo rack:r2 >/etc/mesos-slave/attributes; systemctl restart mesos-agent", "agent1")

    with site.runbook("daemon-down", "`Failed to perform recovery`") as page:
        page.see("cause", "agent1")
        page.see("see")
        site.run("rm /etc/mesos-slave/attributes", "agent1")
        page.type("systemctl restart mesos-agent", "agent1")


@long
def test_the_journal_names_an_invalid_flag(site):
    site.run("echo soon >/etc/mesos-slave/gc_delay; systemctl restart mesos-agent", "agent1")

    with site.runbook("daemon-down", "`Failed to load` a flag") as page:
        site.wait(f"({page.script('journal')}) | grep 'Failed to load.*gc_delay'", "agent1")
        site.wait(f"{page.quoted('journalctl -u mesos-slave')} | grep 'process exited'", "agent1")
        site.run("rm /etc/mesos-slave/gc_delay", "agent1")
        page.type("systemctl restart mesos-agent", "agent1")


@long
def test_an_agent_starts_when_its_port_is_free(site):
    site.run("systemctl stop mesos-agent", "agent1")
    site.spawn("other", "exec /usr/bin/python3 -m http.server 5051", "agent1")
    site.wait("curl -s localhost:5051 >/dev/null", "agent1")
    site.run("systemctl start mesos-agent", "agent1")

    with site.runbook("daemon-down", "`Address already in use`") as page:
        site.wait(f"({page.script('journal')}) | grep 'Address already in use'", "agent1")
        assert "python3" in page.type("ss -ltnp 'sport = :5051'", "agent1")
        site.run("systemctl stop other", "agent1")
        page.type("systemctl restart mesos-agent", "agent1")


@long
def test_a_frozen_agent_is_restarted(site):
    site.run("kill -STOP $(systemctl show -P MainPID mesos-agent)", "agent1")

    with site.runbook("daemon-down", "The process is frozen") as page:
        assert "timed out" in site.attempt(page.script("see"), "agent1")
        page.type("systemctl restart mesos-agent", "agent1")


@long
def test_a_sandbox_that_fills_the_disk_is_found(site):
    # The disk is in memory, which counts toward the task's limit.
    site.start_shop().keep("db", "fallocate -l 230M dump; exec sleep 9000", resources=size(1, 512))

    with site.runbook("disk-full", "A running task's files are large") as page:
        page.see("see", varying=NUMBERS)
        page.see("cause", "agent1", varying=NUMBERS)
        assert "ledger" in page.type("mesos volume list")
        site.run("mesos task exec db rm dump")


@long
def test_output_that_fills_the_disk_is_truncated(site):
    chatter = "yes DEBUG | head -c 230M; while sleep 1; do echo later; done"
    site.start_shop().keep("db", chatter, resources=size(1, 512))
    site.wait_finding("disk_filling", "agent1")
    site.wait("mesos task logs db -n 1 | grep later")

    with site.runbook("disk-full", "A running task's output is large") as page:
        output = "/var/lib/mesos/slaves/*/frameworks/*/executors/db/runs/latest/stdout"
        page.type("truncate -s 0 FILE", "agent1", FILE=output)
        site.wait("mesos task logs db | head -n 1 | grep later")


@long
def test_old_logs_that_fill_the_disk_are_deleted(site):
    site.run("mkdir /var/lib/mesos/log; mount --bind /var/lib/mesos/log /var/log/mesos", "agent2")
    site.undo.callback(site.run, "umount /var/log/mesos", "agent2")
    site.run("fallocate -l 235M /var/log/mesos/old", "agent2")
    site.add_agent()
    site.wait_finding("disk_filling", "agent2")

    with site.runbook("disk-full", "Logs are large"):
        site.run("rm /var/log/mesos/old", "agent2")
        site.change("/etc/mesos-slave/cleanup_log_files", "14", "agent2")


@long
def test_a_read_only_disk_is_remounted(site):
    site.add_agent()
    agent_id = site.agent_id("agent2")
    # Only the kernel can make a file system read-only while files are open for writing.
    site.run("mount --bind -o ro /var/lib/mesos /var/lib/mesos", "agent2")
    site.undo.callback(site.run, "umount --lazy /var/lib/mesos", "agent2")
    site.wait_finding("disk_read_only", "agent2")

    with site.runbook("disk-full", "The disk is read-only") as page:
        page.type("mesos agent deactivate AGENT", AGENT="agent2")
        site.run("mount -o remount,bind,rw /var/lib/mesos", "agent2")
        page.type("mesos agent reactivate AGENT", AGENT="agent2")

    shop = site.start_shop()
    shop.host = "agent2"
    assert shop.run("job", "touch file")["state"] == "TASK_FINISHED"
    assert site.agent_id("agent2") == agent_id


def change_volume(site, kind, **disk):
    """Creates or destroys the volume `db` on agent2."""
    disk |= {"persistence": {"id": "db"}, "volume": {"mode": "RW", "container_path": "data"}}
    volume = scalar("disk", 1.0, disk=disk, reservations=[{"type": "STATIC", "role": "dev"}])
    change = {"agent_id": {"value": site.agent_id("agent2")}, "volumes": [volume]}
    call = {"type": f"{kind}_VOLUMES", f"{kind.lower()}_volumes": change}
    assert http.post_json(MASTER, "/api/v1", call).status == 202


@long
def test_a_data_disk_is_repaired_and_a_protected_volume_is_deleted(site):
    source = {"type": "PATH", "path": {"root": "/data"}}
    disk = scalar("disk", 10.0, role="dev", disk={"source": source})
    resources = [scalar("cpus", 4.0), scalar("mem", 4096.0), disk]
    site.change("/etc/mesos-slave/resources", json.dumps(resources), "agent2")
    site.run("mount -t tmpfs -o X-mount.mkdir,ro,size=16m data /data", "agent2")
    site.undo.callback(site.run, "umount --lazy /data", "agent2")
    site.add_agent()
    shop = site.start_shop()
    path = "/data/volumes/roles/dev/db"

    change_volume(site, "CREATE", source=source)
    site.wait_finding("data_disk_failing", "Read-only file system")
    with site.runbook("disk-full", "A data disk fails"):
        site.run("mount -o remount,rw /data", "agent2")
        site.wait(f"test -d {path}", "agent2")

    site.run(f"touch {path}/rows; chattr +i {path}/rows", "agent2")
    change_volume(site, "DESTROY", source=source)
    site.wait_finding("volumes_undeleted", path)
    with site.runbook("disk-full", "A destroyed volume keeps its data") as page:
        assert "i-" in page.type("lsattr -aR PATH", "agent2", PATH=path)
        page.type("chattr -R -ia PATH", "agent2", PATH=path)
        page.type("systemctl restart mesos-agent", "agent2")
        site.wait(f"test ! -e {path}", "agent2")

    shop.host = "agent2"
    assert shop.run("job", "true")["state"] == "TASK_FINISHED"


@long
def test_an_agent_that_started_before_its_disk_returns_to_its_id_and_volume(site):
    hide_disk = "mkdir /disk; mount --bind /var/lib/mesos /disk; umount /var/lib/mesos"
    site.run(f"{POWER_FAILURE}{hide_disk}; systemctl daemon-reload", "agent1")
    site.run("systemctl start mesos-agent", "agent1")
    short_lived = site.agent_id("agent1")
    assert short_lived != site.ledger.agent_id

    shop = site.start_shop()
    shop.keep("db", "echo order >orders; exec sleep 9000")
    site.wait("find /var/lib/mesos -name orders | grep .", "agent1")
    site.run("mount --bind /disk /var/lib/mesos; umount /disk", "agent1")
    site.wait_finding("work_dir_replaced", site.ledger.agent_id)

    with site.runbook("disk-full", "The disk was mounted late") as page:
        page.type("findmnt /var/lib/mesos", "agent1")
        page.do("save", "agent1")
        assert site.run("cat $(find beneath-the-disk -name orders)", "agent1") == "order\n"
        page.do("restart", "agent1")
        assert site.agent_id("agent1") == site.ledger.agent_id

        site.wait_finding("dead_agents", short_lived)
        page.confirm("mesos agent gone ID", ID=short_lived)
        site.ledger.launch()
        shop.keep("db-2")


@long
def test_an_agent_continues_when_another_agents_disk_is_unmounted(site):
    site.add_agent()
    other_id = site.agent_id("agent2")
    disk = site.run("tar -czC /var/lib/mesos meta | base64", "agent2")
    site.run(f"mkdir other; base64 -d <<<'{disk}' | tar -xzC other", "agent1")
    site.run("mount --bind other /var/lib/mesos", "agent1")
    site.wait_finding("work_dir_replaced", other_id)

    with site.runbook("disk-full", "The wrong disk was mounted"):
        site.run("umount /var/lib/mesos", "agent1")
    assert site.start_shop().run("job", "touch file")["state"] == "TASK_FINISHED"


@long
@pytest.mark.skipif(not FAKETIME, reason="not installed: libfaketime")
def test_a_corrected_clock_needs_no_restart(site):
    settings = "FAKETIME_TIMESTAMP_FILE=/srv/clock FAKETIME_NO_CACHE=1"
    settings += f" FAKETIME_DONT_FAKE_MONOTONIC=1 LD_PRELOAD={FAKETIME}"
    site.write("/srv/clock", "+600", "agent2")
    site.change("/etc/default/mesos-agent", settings, "agent2")
    site.add_agent()

    with site.runbook("clock-skew", "Correct the clock") as page:
        page.see("see")
        site.run("echo +0 >new; mv new clock", "agent2")


@long
def test_an_agent_that_has_missed_an_upgrade_is_named_until_it_is_upgraded(site):
    build = http.get_json(MASTER, "/version")["git_sha"]
    site.run(f"LC_ALL=C sed -i s/{build}/{'0' * len(build)}/g /usr/sbin/mesos-agent", "agent2")
    site.add_agent()

    with site.runbook("version-skew", "Finish the change", "Ignore the finding meanwhile") as page:
        release = re.search(r"Mesos in Rust (\S+),", site.run("mesos-agent --version 2>&1 >/dev/null"))[1]
        assert f"release {release}," in page.see("see", varying=[r"release \S+"])
        page.type("mesos doctor --ignore version_skew")
        site.run(f"dpkg -i {site.package}; systemctl restart mesos-agent", "agent2")


def offered_disk():
    agents = http.get_json(MASTER, "/slaves")["slaves"]
    (agent,) = (one for one in agents if one["hostname"] == "agent1")
    return agent["resources"]["disk"]


# The disk cannot shrink again, so this case comes last.
def test_an_agent_keeps_its_id_and_volume_when_its_disk_is_enlarged(site):
    site.run(f"fallocate -l 235M {site.ledger.VOLUME}/tables", "agent1")
    site.undo.callback(site.run, f"rm {site.ledger.VOLUME}/tables", "agent1")
    site.wait_finding("disk_filling", "agent1")
    before = offered_disk()

    with site.runbook("disk-full", "The disk is too small") as page:
        assert site.attempt(page.script("policy"), "agent1") == ""
        page.do("additive", "agent1")
        assert "additive" in page.do("policy", "agent1")
        site.run("mount -o remount,size=512m /var/lib/mesos", "agent1")

    # A reboot is the harder case, since the agent would not refuse to start.
    site.run(POWER_FAILURE + "systemctl start mesos-agent", "agent1")
    assert site.agent_id("agent1") == site.ledger.agent_id
    site.ledger.launch()
    assert offered_disk() > before
