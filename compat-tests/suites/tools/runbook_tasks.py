"""The runbooks for tasks and schedulers: each outage is caused, diagnosed and repaired."""

# ruff: noqa: F811

import functools
from http.server import HTTPServer, SimpleHTTPRequestHandler

from formats.machine import GATEWAY
from harness import http, zookeeper
from harness.long import long
from harness.tasks import command_task
from harness.waiting import eventually
from suites.tools.support.runbook_frameworks import MASTER, MASTERS, create_volume, size
from suites.tools.support.runbook_site import MARKS, ZK, shared_site, site  # noqa: F401

pytestmark = [*MARKS, long]


def test_a_crash_loop_leads_to_the_tasks_stderr(site):
    shop = site.start_shop()
    for name in "web-1", "web-2", "web-3":
        shop.run(name, "echo DB_URL is not set >&2; exit 3")

    with site.runbook("task-fails", "The command exited") as page:
        page.see("see")
        page.see("cause")
        assert "DB_URL is not set" in page.type("mesos task logs web-3 --stderr")
        assert "TASK_FAILED" in page.do("log")
        shop.keep("web-4")


def test_the_status_names_a_missing_file_and_a_lack_of_memory(site):
    shop = site.start_shop()
    with site.runbook("task-fails", "The launch was rejected, or failed") as page:
        shop.run("report-1", {"value": "true", "uris": [{"value": "/etc/hots"}]})
        shown = page.type("mesos task show TASK", TASK="report-1")
        assert "REASON_CONTAINER_LAUNCH_FAILED" in shown and "/etc/hots" in shown
        status = shop.run("report-2", {"value": "true", "uris": [{"value": "/etc/hosts"}]})
        assert status["state"] == "TASK_FINISHED"

    hungry = "dd if=/dev/zero of=/dev/null bs=200M count=1"
    with site.runbook("task-fails", "The task used more than it requested") as page:
        shop.run("sort-1", hungry)
        shown = page.type("mesos task show TASK", TASK="sort-1")
        assert "REASON_CONTAINER_LIMITATION_MEMORY" in shown
        assert shop.run("sort-2", hungry, resources=size(0.1, 512))["state"] == "TASK_FINISHED"


def test_a_launch_whose_executor_never_registers_is_explained_and_killed(site):
    def launch(offer):
        task = command_task("db", offer, "sleep 900")
        task["executor"] = {"executor_id": {"value": "db"}, "command": task.pop("command")}
        return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]

    shop = site.start_shop()
    shop.accept(launch)
    site.wait_finding("launches_overdue")

    with site.runbook("task-stuck", "Give up on the task") as page:
        page.see("see")
        page.see("cause")
        page.type("mesos task logs db --stderr")
        page.do("fix")
        assert shop.wait(["db"])[0]["state"] == "TASK_KILLED"


def test_a_task_starts_when_its_download_advances(site, tmp_path):
    (tmp_path / "dump").write_text("rows")
    handler = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)
    server = site.undo.enter_context(HTTPServer((GATEWAY, 0), handler))
    server.timeout = 0.1
    shop = site.start_shop()
    uri = {"value": f"http://{GATEWAY}:{server.server_port}/dump"}
    shop.submit("import", {"value": "grep rows dump", "uris": [uri]})

    with site.runbook("task-stuck", "The task waits for its image or its URIs") as page:
        site.wait(f"{page.quoted('mesos task show TASK', TASK='import')} | grep -i 'Phase.*URI'")
        shop.finish(["import"], meanwhile=server.handle_request)


def test_a_kill_that_a_stopped_executor_ignores_is_forced(site):
    shop = site.start_shop()
    shop.keep("db", "echo $PPID >/srv/executor; exec sleep 900")
    site.wait("kill -STOP $(cat executor)", "agent1")
    site.run("mesos task kill db --grace-period 1s --yes")

    with site.runbook("kill-stuck", "The executor hangs") as page:
        page.see("see")
        page.type("mesos task logs TASK --stderr", TASK="db")
        page.do("fix")
        assert shop.wait(["db"])[0]["state"] == "TASK_KILLED"


def test_a_scheduler_that_does_not_acknowledge_is_restarted(site):
    shop = site.start_shop()
    shop.submit("db", "exec sleep 9000")
    site.frameworks.remove(shop)
    site.wait_finding("updates_unacknowledged", "db")

    with site.runbook("kill-stuck", "The scheduler does not acknowledge") as page:
        assert "Failover timeout" in page.type("mesos framework show NAME", NAME="shop")
        shop.scheduler.close()
        shop.scheduler.wait_end()
        site.frameworks.append(shop)
        site.tend_frameworks()
        shop.wait(["db"], ["TASK_RUNNING"])


def test_a_service_with_an_unhealthy_replica_recovers(site):
    shop = site.start_shop()
    check = {"type": "COMMAND", "delay_seconds": 0, "consecutive_failures": 99}
    for name in "web-1", "web-2":
        command = {"command": {"value": f"test ! -e /srv/{name}"}, "grace_period_seconds": 0}
        shop.keep(name, health_check=check | command)
    site.run("touch web-2", "agent1")

    with site.runbook("service-unhealthy", "A replica is unhealthy") as page:
        page.see("see")
        page.see("cause")
        assert "test ! -e" in page.type("mesos task show TASK", TASK="web-2")
        site.run("rm web-2", "agent1")


def test_a_slow_replica_survives_its_start_with_a_longer_grace_period(site):
    def health_check(grace):
        timing = {"delay_seconds": 0, "interval_seconds": 1, "grace_period_seconds": grace}
        return {"type": "COMMAND", "command": {"value": "test -e ready"}} | timing

    shop = site.start_shop()
    slow_start = "sleep 20; touch ready; exec sleep 9000"
    for name in "web-1", "web-2", "web-3":
        assert shop.run(name, slow_start, health_check=health_check(0))["state"] == "TASK_KILLED"
    site.wait_finding("crash_loop", "web")

    with site.runbook("service-unhealthy", "Replicas are killed while they start"):
        shop.keep("web-4", slow_start, health_check=health_check(300))
        site.wait("mesos task list -o wide | grep 'web-4 .* healthy'")


def test_a_failed_update_is_rolled_back(site):
    def run_service(unit, options, command):
        service = f"--name api --replicas 1 --cpus 0.1 --mem 64 --health-cmd true {options}"
        site.spawn(unit, f"exec mesos run {service} -- {command}")

    site.undo.callback(site.attempt, "mesos framework teardown api --yes")
    run_service("first", "", "sleep 9000")
    site.wait("grep '1/1 healthy' first.log")
    site.run("systemctl stop first")
    run_service("second", "--update", "false")
    site.wait_finding("service_updates_stuck", "api")

    with site.runbook("service-unhealthy", "An update has failed or stalled"):
        site.wait("grep 'Update failed' second.log")
        site.run("systemctl stop second")
        run_service("third", "--update", "sleep 9000")
        site.wait("grep 'Taking over' third.log")
    site.wait("mesos service list | grep -E '^api +api +healthy +1/1'")


SERVICES = "/etc/mesos-services/services"
RELOAD = "systemctl reload mesos-services"
JOURNAL = "journalctl -u mesos-services"


def deploy(site, on, program="sleep", mem=64, more=""):
    keys = f'user = "root"\ncpus = 0.1\nmem = {mem}\ncommand = ["{program}", "9000"]\n{more}'
    site.write(f"{SERVICES}/shop.toml", f"[cart]\n{keys}", on)


def start_unit(site, on, election, **definition):
    site.run("install -d -m 750 -g mesos-services /etc/mesos-services", on)
    site.write("/etc/mesos-services/config.toml", f'[master]\naddress = "{ZK}"', on)
    site.write("/etc/mesos-services/election", election, on)
    deploy(site, on, **definition)
    site.undo.callback(site.attempt, "systemctl stop mesos-services", on)
    site.run("systemctl start mesos-services", on)
    site.wait("test -S /run/mesos-services/control", on)


def running_cart(site):
    site.wait("mesos service list | grep -E '^cart +cart +running +1/1'")
    return site.run("mesos task list | grep -o '^cart[^ ]*'")


def test_a_service_of_a_file_gets_room_and_is_rolled_back_with_reloads(site):
    site.undo.callback(site.attempt, "mesos framework teardown cart --yes")
    start_unit(site, "master2", "zk://zk1:2181/reloads", mem=65536)
    site.run(RELOAD, "master2")
    finding = site.wait_finding("services_unhealthy", "lacked mem")
    assert "'mesos run --file' on master2" in finding["evidence"][0]
    assert RELOAD in finding["remedy"]

    with site.runbook("service-unhealthy", "A replica waits for an offer") as page:
        assert "lacked mem" in page.type("mesos service show SERVICE", SERVICE="cart")
        assert "too_small" in page.type("mesos explain offers SERVICE", SERVICE="cart")
        deploy(site, "master2")
        page.type(RELOAD, "master2")
    replica = running_cart(site)

    deploy(site, "master2", "false")
    site.run(RELOAD, "master2")
    finding = site.wait_finding("service_updates_stuck", "'mesos run --file' on master2")
    assert RELOAD in finding["remedy"] and "--update" not in finding["remedy"]

    with site.runbook(
        "service-unhealthy", "An update of a service file has failed or stalled"
    ) as page:
        assert "Update failed" in page.type(JOURNAL, "master2")
        deploy(site, "master2")
        page.type(RELOAD, "master2")
    assert running_cart(site) == replica


def test_a_job_that_fails_is_corrected_and_repeated(site):
    def deploy_job(program):
        keys = f'user = "root"\nschedule = "* * * * *"\ncommand = ["{program}"]'
        site.write(f"{SERVICES}/report.toml", f"[report]\n{keys}", "master2")

    for name in "cart", "report":
        site.undo.callback(site.attempt, f"mesos framework teardown {name} --yes")
    site.undo.callback(site.attempt, f"rm {SERVICES}/report.toml", "master2")
    start_unit(site, "master2", "zk://zk1:2181/jobs")
    deploy_job("false")
    site.run(RELOAD, "master2")

    with site.runbook("job-failed", "The run failed, timed out or was killed") as page:
        page.see("see")
        assert "exited with status 1" in page.type("mesos service show JOB", JOB="report")
        deploy_job("true")
        page.type(RELOAD, "master2")
        # It is refused while a scheduled run is live.
        again = page.quoted("mesos run --from FILES --service JOB", FILES=SERVICES, JOB="report")
        site.wait(again, "master2")


def test_services_of_files_get_their_scheduler_back_after_each_outage(site):
    def diagnose(page):
        finding = site.wait_finding("frameworks_disconnected", "'mesos run --file', last seen on")
        assert JOURNAL in finding["remedy"] and "framework ID" not in finding["remedy"]
        return page.type(JOURNAL, "master3")

    def await_scheduler():
        assert running_cart(site) == replica

    server = zookeeper.ZooKeeper(port=2182, more="clientPortAddress=0.0.0.0\n").start()
    site.undo.callback(server.remove)
    site.undo.callback(site.attempt, "mesos framework teardown cart --yes")
    election, current = "zk://zk1:2182/shop", 'env = { RELEASE = "2" }'
    start_unit(site, "master2", election, more=current)
    site.run(RELOAD, "master2")
    replica = running_cart(site)
    start_unit(site, "master3", election)
    site.run("systemctl stop mesos-services", "master2")

    with site.runbook("scheduler-disconnected", "The leader has old service files") as page:
        assert "is not the applied one" in diagnose(page)
        deploy(site, "master3", more=current)
        assert "update" not in page.type(f"mesos service diff {SERVICES}", "master3")
        page.type(RELOAD, "master3")
        await_scheduler()

    deploy(site, "master3", more="replica = 2")
    site.run("systemctl restart mesos-services", "master3")
    with site.runbook("scheduler-disconnected", "A service file has a mistake") as page:
        assert "shop.toml:6: unknown key" in diagnose(page)
        deploy(site, "master3", more=current)
        page.type(f"mesos service diff {SERVICES}", "master3")
        await_scheduler()

    server.stop()
    with site.runbook("scheduler-disconnected", "The services' ZooKeeper is down") as page:
        assert "Waiting for ZooKeeper" in diagnose(page)
        server.start()
        await_scheduler()


def test_a_replica_with_a_volume_returns_with_its_drained_agent(site):
    site.run("mesos agent drain agent1 --yes")
    site.wait_finding("services_unhealthy", "ledger")

    with site.runbook(
        "service-unhealthy", "A replica with a persistent volume is not replaced"
    ) as page:
        page.type("mesos agent undrain AGENT", AGENT="agent1")
        site.ledger.launch()


def test_saved_data_reaches_the_volume_once_its_path_is_in_the_sandbox(site):
    site.change("/etc/default/mesos-agent", "MESOS_DISABLED_GUARDS=lasting_volumes", "agent2")
    site.add_agent()
    create_volume(site.agent_id("agent2"), "dev", "pg-data")
    shop = site.start_shop()
    shop.host = "agent2"
    shop.keep("db-1", "mkdir /tmp/db; echo row >/tmp/db/rows; exec sleep 900", volume_at="/tmp/db")

    with site.runbook("volume-data", "The volume was never mounted") as page:
        page.see("see")
        site.wait("mesos task exec db-1 cp /tmp/db/rows /srv/saved")
        site.run("mesos task kill db-1 --yes")
        shop.wait(["db-1"])
        shop.keep("db-2", "cp /srv/saved data/rows; exec sleep 9000", volume_at="data")
        site.wait("grep row /var/lib/mesos/volumes/roles/dev/pg-data/rows", "agent2")


def test_a_disconnected_scheduler_returns_to_its_task_or_is_torn_down(site):
    shop = site.start_shop()
    shop.keep("db")
    site.disconnect(shop)
    with site.runbook("scheduler-disconnected", "The scheduler has stopped, or is cut off") as page:
        page.see("see")
        assert shop.scheduler.framework_id in page.type("mesos framework show shop")
        site.frameworks.append(shop)
    assert "TASK_RUNNING" in site.run("mesos task show db")

    site.disconnect(shop)
    site.wait_finding("frameworks_disconnected", "shop")
    with site.runbook("scheduler-disconnected", "The framework is no longer needed") as page:
        page.confirm("mesos framework teardown shop")


def subscribe(**framework):
    framework = {"name": "shop", "user": "root"} | framework
    call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": framework}}
    if "id" in framework:
        call["framework_id"] = framework["id"]
    http.post_json(MASTER, "/api/v1/scheduler", call)


def test_a_scheduler_that_has_missed_its_timeout_starts_with_a_new_id(site):
    old = site.start_shop(failover_timeout=1)
    old.keep("db")
    site.disconnect(old)
    site.wait_finding("frameworks_removed", "shop")

    def is_refused():
        subscribe(id={"value": old.scheduler.framework_id})
        return site.findings()["schedulers_refused"]

    eventually(is_refused, 120, interval=1)
    with site.runbook("scheduler-refused", "The framework has been removed"):
        with site.runbook("scheduler-disconnected", "The failover timeout has ended"):
            site.start_shop().keep("db")


def test_a_refused_role_is_added_to_the_masters(site):
    site.change_masters(roles="dev")
    subscribe(role="web")

    with site.runbook("scheduler-refused", "The role is not in `--roles`") as page:
        page.see("see")
        page.see("cause")
        for name in reversed(MASTERS):
            site.write("/etc/mesos-master/roles", "dev,web", name)
            site.run("systemctl restart mesos-master", name)
            site.wait("curl -s localhost:5050/metrics/prometheus | grep 'log_recovered 1'", name)
        site.wait("mesos doctor")
        site.run("mesos run --role web -- true")


def test_a_refused_role_is_allowed_in_the_acls(site):
    rule = {"principals": {"type": "NONE"}, "roles": {"values": ["web"]}}
    site.reload_acls({"register_frameworks": [rule]})
    site.wait("! mesos run --name shop --role web -- true")
    site.wait_finding("schedulers_refused", "shop")

    with site.runbook("scheduler-refused", "The principal is not authorized"):
        site.reload_acls({})
        site.wait("mesos run --name shop --role web -- true")
        site.spawn("shop", "exec mesos run --name shop --role web -- sleep 9000")
    site.run("systemctl stop shop")
