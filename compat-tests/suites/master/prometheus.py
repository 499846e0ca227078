"""`/metrics/prometheus` as a real Prometheus reads it, with the alert rules and the dashboard of the package."""

import json
import re
import shutil
import subprocess
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest
from harness import cluster as clusters
from harness import http
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI, task
from harness.waiting import Timeout, eventually

pytestmark = [pytest.mark.ours_only("an addition of ours"), pytest.mark.skipif(not shutil.which("prometheus"), reason="not installed: prometheus")]

PACKAGED = clusters.REPOSITORY / "scripts/packaging/monitoring"
NAME = 'my "app" \\ 100% ä+/b'
COUNT = {"key": "mesos.service.replicas.shop", "value": "3"}
RUN = {"slot": 60, "task": "t", "agent": "a", "result": "succeeded", "detail": "", "time": 61}
JOB = {"key": "mesos.run-job", "value": json.dumps({"next": 2**33, "last": RUN})}
LABELS = {"labels": [COUNT, JOB]}


def run_task(stack: ExitStack, master: Any, agent: Any) -> None:
    stack.callback(agent.reap)
    scheduler = V1Scheduler(master.address, name=NAME, roles=["eng/active"], capabilities=MULTI, principal="ops/1", labels=LABELS).subscribe()
    stack.callback(scheduler.close)
    offers = scheduler.offers()
    labels = [{"key": "app.team", "value": "a\nb"}, {"key": "app-team", "value": "again"}, {"key": "token", "value": "hunter2"}]
    # It asks to be scraped, but has no port.
    labels += [{"key": "mesos.service", "value": "shop"}, {"key": "mesos.metrics", "value": "true"}]
    scheduler.launch(offers, [task("web", offers[0], labels={"labels": labels}), task("huge", offers[0], cpus=100)])
    scheduler.update_to("web", "TASK_RUNNING")


@pytest.fixture(scope="module")
def watched() -> Iterator[list[Any]]:
    """A master with quota, an agent with a task, and a Prometheus that has scraped both."""
    with ExitStack() as stack:
        master = clusters.OurMaster({"registry": "replicated_log"})
        agent = clusters.OurAgent(master.address, {"attributes": "rack:r1;zone:2"})
        server = clusters.Daemon("prometheus", clusters.free_port())
        for daemon in master, agent, server:
            stack.callback(daemon.remove)
        params = {"attributes": ["rack,zone"], "task_labels": ["app.team,mesos.service"]}
        targets = [{"targets": [master.start().address, agent.start().address]}]
        job = {"job_name": "mesos", "metrics_path": "/metrics/prometheus", "params": params, "static_configs": targets}
        config = {"global": {"scrape_interval": "1s"}, "scrape_configs": [job], "rule_files": [str(PACKAGED / "alerts.yml")]}
        (server.directory / "config").write_text(json.dumps(config))
        flags = ["--config.file=config", "--storage.tsdb.path=data", f"--web.listen-address={server.address}"]
        server.spawn(["prometheus", *flags], clusters.plain_environment(), cwd=server.directory)
        quota = {"role": "eng", "guarantees": {"cpus": {"value": 1}}, "limits": {"cpus": {"value": 2}}}
        assert http.post_json(master.address, "/api/v1", {"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": [quota]}}).status == 200
        run_task(stack, master, agent)
        server.until(lambda: http.get(server.address, "/-/ready").status == 200, 60, "is ready")
        for kind in "master", "slave":
            server.until(lambda kind=kind: query(server, f"sum_over_time(mesos_{kind}_tasks_running[5m]) > 1"), 60, "has scraped twice")
        yield [master, agent, server]


def query(server: Any, expression: str) -> list[float]:
    answer = http.get_json(server.address, f"/api/v1/query?query={urllib.parse.quote(expression)}")
    return [float(series["value"][1]) for series in answer["data"]["result"]]


def scrape(daemon: Any, parameters: str = "") -> str:
    answer = http.get(daemon.address, f"/metrics/prometheus{parameters}")
    assert answer.status == 200
    return str(answer.text)


def test_every_series_has_its_type_and_help(watched: list[Any]) -> None:
    for text in map(scrape, watched[:2]):
        assert re.findall(r"# TYPE (\S+) untyped", text) == []
        checked = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True, check=False)
        # The names are those that people's queries have, whatever today's conventions say.
        assert [line for line in checked.stderr.splitlines() if not re.search('" suffix|metric names? should not', line)] == []
        assert "hunter2" not in text


VALUES = {
    f"mesos_master_framework_tasks_active_task_running{{framework_name={json.dumps(NAME)}}}": 1,
    'mesos_master_framework_suppressed{role="eng/active"}': 0,
    'count(mesos_frameworks_messages_received{principal="ops/1"})': 1,
    'sum(mesos_allocator_mesos_quota_consumed{resource="cpus"})': 0.5,
    'mesos_allocator_mesos_quota_consumed_with_subroles{role="eng",resource="cpus"}': 0.5,
    'count(mesos_build_info{version="1.11.0"})': 2,
    "count(process_open_fds < process_max_fds and process_resident_memory_bytes > 1e6 and process_cpu_seconds_total > 0)": 2,
    'mesos_service_replicas_wanted{service="shop"} - mesos_service_replicas_healthy': 2,
    'mesos_service_targets_invalid{service="shop",label="mesos.metrics.port"}': 1,
    "mesos_job_next_run_time_seconds + mesos_job_last_run_successful": 2**33 + 1,
    # As mesos_exporter has them.
    'mesos_master_cpus{type="free"}': 3.5,
    'mesos_master_mem{type="percent"}': 64 / 4096,
    'mesos_master_disk{type="total"} + mesos_master_gpus': 10000,
    'mesos_master_slaves_state{state="connected_active"}': 1,
    'mesos_master_task_states_current{state="unreachable"}': 0,
    'mesos_master_task_states_exit_total{state="errored"}': 1,
    'mesos_master_task_state_counts_by_source_reason{state="error",source="master",reason="task_invalid"}': 1,
    'mesos_master_messages{type="launch_tasks"}': 1,
    'mesos_master_allocator_role_quota_guarantee{role="eng",resource="cpus"}': 1,
    "count(mesos_master_event_queue_length)": 3,
    "count(mesos_master_allocation_run_ms and mesos_master_allocation_run_latency_ms and mesos_registrar_state_store_ms)": 9,
    "count(mesos_master_uptime_seconds and mesos_master_allocation_run_ms_count)": 1,
    "mesos_slave_mem_used_bytes / mesos_slave_mem_bytes": 64 / 4096,
    "mesos_slave_ports_unreserved": 1001,
    'count(mesos_slave_attributes{rack="r1",zone="2"})': 2,
    'mesos_slave_executor_state{state="running"}': 1,
    'mesos_slave_task_labels{task_id="web",app_team="a\\nb"}': 1,
    'mesos_agent_mem_limit_bytes{id="web"}': 96 << 20,
}


@pytest.mark.parametrize("expression", VALUES, ids=lambda text: re.findall(r"(?:mesos|process)_\w+", text)[0])
def test_a_query_gives_what_the_cluster_has(watched: list[Any], expression: str) -> None:
    # A scrape that takes longer than its interval fails, and hides that daemon's series until the next one.
    with suppress(Timeout):
        eventually(lambda: query(watched[2], expression) == [VALUES[expression]])
        return
    assert query(watched[2], expression) == [VALUES[expression]]


def test_the_dashboard_and_the_alerts_ask_for_series_that_exist(watched: list[Any]) -> None:
    panels = json.loads((PACKAGED / "dashboard.json").read_text())["panels"]
    asked = [target["expr"].replace("$job", "mesos").replace("$__rate_interval", "5m") for panel in panels for target in panel["targets"]]
    # This cluster has no TLS and no proxy: the suites `certificates` and `guide_watch` check those series.
    asked = [expression for expression in asked if "mesos_proxy_" not in expression]
    for expression in asked + re.findall(r"(?:mesos|process)_(?!tls_|proxy_)\w+", (PACKAGED / "alerts.yml").read_text()):
        eventually(lambda expression=expression: query(watched[2], expression), what=expression)


def panels() -> dict[str, Any]:
    found = json.loads((PACKAGED / "dashboard.json").read_text())["panels"]
    return {panel["title"]: panel for panel in found}


def test_current_values_and_top_lists_are_instant_queries() -> None:
    # Over a range, a number outlasts its series, and topk picks other series at each step.
    for title, panel in panels().items():
        for target in panel["targets"]:
            is_current = panel["type"] != "timeseries" or "topk" in target["expr"]
            assert target.get("instant", False) == is_current, title


def test_the_dashboard_counts_a_dead_agent_once_and_shows_an_outage(tmp_path: Path) -> None:
    def shows(title: str, at: str, *values: float, labels: str = "{}") -> list[object]:
        targets = panels()[title]["targets"]
        expressions = [target["expr"].replace("$job", "mesos") for target in targets]
        samples = [[{"labels": labels, "value": value}] for value in values] or [[]]
        pairs = zip(expressions, samples, strict=True)
        return [{"expr": text, "eval_time": at, "exp_samples": found} for text, found in pairs]

    # One of two agents dies in minute 1, and the master in minute 2.
    series = {
        'elected{job="mesos"}': "1 1 stale",
        'slaves_active{job="mesos"}': "2 1 stale",
        'slaves_inactive{job="mesos"}': "0 1 stale",
        'slaves_disconnected{job="mesos"}': "0 1 stale",
        'slaves_unreachable{job="mesos"}': "0 0 stale",
        'findings{job="mesos",finding="agents_unresponsive"}': "0 1 stale",
    }
    findings = "Findings of mesos doctor"
    checks = [
        *shows(findings, "0m", 0, labels='{finding="none"}'),
        *shows(findings, "1m", 1, labels='{finding="agents_unresponsive"}'),
        *shows("Agents", "1m", 1, 0, 1, 0),
        *shows("Leading masters", "1m", 1),
        *shows("Leading masters", "2m", 0),
        *shows("Active agents", "2m"),
        *shows(findings, "2m"),
    ]

    inputs = [{"series": f"mesos_master_{name}", "values": text} for name, text in series.items()]
    case = {"interval": "1m", "input_series": inputs, "promql_expr_test": checks}
    (tmp_path / "case").write_text(json.dumps({"tests": [case]}))
    command = ["promtool", "test", "rules", str(tmp_path / "case")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_alerts_fire_for_trouble_that_lasts(tmp_path: Path) -> None:
    def case(alert: str, series: dict[str, str]) -> object:
        def firing(at: str, samples: list[object]) -> object:
            return {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": at, "exp_samples": samples}

        checks = [firing("5m", []), firing("15m", [{"labels": f'{{alertname="{alert}"}}', "value": 1}])]
        return {"interval": "1m", "input_series": [{"series": s, "values": v} for s, v in series.items()], "promql_expr_test": checks}

    falls, rises = "1+0x5 0+0x10", "0+0x5 1+0x10"
    cases = [
        case("MesosNoLeader", {'mesos_master_elected{instance="a"}': falls, 'mesos_master_elected{instance="b"}': "0+0x16"}),
        case("MesosNoLeader", {'mesos_master_elected{instance="a"}': "1+0x5 stale", 'mesos_master_elected{job="other"}': "1+0x16"}),
        case("MesosQuorumLost", {
            'mesos_registrar_log_quorum{instance="a"}': "2+0x16",
            'mesos_registrar_log_recovered{instance="a"}': "1+0x16",
            'mesos_registrar_log_recovered{instance="b"}': "1+0x5 stale",
        }),
        case("MesosSeveralLeaders", {'mesos_master_elected{instance="a"}': rises, 'mesos_master_elected{instance="b"}': "1+0x16"}),
        case("MesosAgentsUnreachable", {"mesos_master_slave_unreachable_completed": rises}),
        case("MesosAgentsInTrouble", {'mesos_master_findings{finding="launches_failing"}': rises}),
        # A scheduler's restart at minute 5 pages nobody.
        case("MesosFrameworkDisconnected", {'mesos_master_findings{finding="frameworks_disconnected"}': "0+0x3 1 1 0 1+0x9"}),
        case("MesosWorkOverdue", {'mesos_master_findings{finding="kills_overdue"}': rises}),
        # Another master leads from minute 9 on.
        case("MesosServiceDown", {
            'mesos_service_replicas_wanted{instance="a",service="web"}': "2+0x8 stale",
            'mesos_service_replicas_healthy{instance="a",service="web"}': "2+0x5 0+0x2 stale",
            'mesos_service_replicas_wanted{instance="b",service="web"}': "_x9 2+0x7",
            'mesos_service_replicas_healthy{instance="b",service="web"}': "_x9 0+0x7",
        }),
        case("MesosServiceShort", {
            'mesos_service_replicas_wanted{service="web"}': "2+0x16",
            'mesos_service_replicas_healthy{service="web"}': "1+0x16",
            'mesos_service_replicas_wanted{service="stopped"}': "0+0x16",
            'mesos_service_replicas_healthy{service="stopped"}': "0+0x16",
        }),
        # The first is due in minute 2. The others were torn down, are not yet due, or have a new leader.
        case("MesosJobUnknown", {
            'mesos_job_next_run_time_seconds{instance="a",service="forgotten"}': "120 120 stale",
            'mesos_job_next_run_time_seconds{instance="a",service="removed"}': "120 0 0 0 stale",
            'mesos_job_next_run_time_seconds{instance="a",service="later"}': "9000 9000 stale",
            'mesos_job_next_run_time_seconds{instance="a",service="known"}': "120 120 stale",
            'mesos_job_next_run_time_seconds{instance="b",service="known"}': "_x3 120+0x13",
        }),
        case("MesosProxyNoServer", {"mesos_proxy_servers": falls}),
        case("MesosProxyCutOff", {"mesos_proxy_master_connected": falls}),
        # One request in 100 fails for `db`, and from minute 6 on one in 10 for `web`.
        case("MesosProxyErrors", {
            'mesos_proxy_requests_total{service="web",code="2xx"}': "0+100x16",
            'mesos_proxy_errors_total{service="web"}': "0+0x5 10+10x10",
            'mesos_proxy_requests_total{service="db",code="tcp"}': "0+100x16",
            'mesos_proxy_errors_total{service="db"}': "0+1x16",
        }),
        case("MesosTargetDown", {'up{job="services"}': "0+0x16"}),
        case("MesosTargetsInvalid", {"mesos_service_targets_invalid": rises}),
        case("MesosMasterBehind", {'mesos_master_findings{finding="master_behind"}': rises}),
        case("MesosContainersStuck", {"mesos_containers_stuck": rises}),
        case("MesosAgentFault", {'mesos_fault_duration_seconds{finding="disk_read_only",cause="hang"}': rises}),
        case("MesosPluginFailing", {"mesos_plugins_failing": rises}),
        case("MesosClockSkew", {"mesos_time_seconds": "0+60x5 400+60x10"}),
        case("MesosCertificateExpiring", {"mesos_tls_certificate_expiry_time_seconds": f"{14 * 86400 + 360}+0x16"}),
        case("MesosReloadFailed", {"mesos_config_last_reload_successful": falls}),
        case("MesosDaemonRestarts", {"process_start_time_seconds": "1+0x5 2+1x10", "mesos_build_info": "1+0x16"}),
    ]
    (tmp_path / "cases").write_text(json.dumps({"rule_files": [str(PACKAGED / "alerts.yml")], "tests": cases}))
    subprocess.run(["promtool", "check", "rules", PACKAGED / "alerts.yml"], check=True)
    subprocess.run(["promtool", "test", "rules", tmp_path / "cases"], check=True)


def test_every_finding_of_doctor_fires_one_alert(tmp_path: Path) -> None:
    sources = "".join(path.read_text() for path in (clusters.REPOSITORY / "src/master/src/doctor").glob("*.rs"))
    findings = set(re.findall(r'report\.add\(\s*"(\w+)"', sources))
    assert {"crash_loop", "volumes_unmounted"} <= findings
    series = [{"series": f'mesos_master_findings{{finding="{finding}"}}', "values": "1+0x40"} for finding in findings]
    expected = [{"labels": f'{{finding="{finding}"}}', "value": 1} for finding in findings]
    check = {"expr": 'count by (finding) (ALERTS{alertstate="firing"})', "eval_time": "35m", "exp_samples": expected}
    case = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    (tmp_path / "cases").write_text(json.dumps({"rule_files": [str(PACKAGED / "alerts.yml")], "tests": [case]}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "cases"], check=True)


def test_a_scrape_does_not_wait_for_readers_of_the_snapshot(daemons: Callable[..., Any]) -> None:
    master = daemons(clusters.OurMaster(environment={"LIBPROCESS_METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT": "1/1days"})).start()
    http.get_json(master.address, "/metrics/snapshot")
    assert all("\nmesos_master_elected 1\n" in scrape(master) for _ in range(3))


def test_series_of_single_agents_and_tasks_can_be_left_out(watched: list[Any]) -> None:
    for daemon, label in zip(watched, ['{slave="', '"web"'], strict=False):
        assert (label in scrape(daemon), label in scrape(daemon, "?details=false")) == (True, False)


def test_a_scrape_shows_nothing_that_other_endpoints_hide(daemons: Callable[..., Any]) -> None:
    master = daemons(clusters.OurMaster({"firewall_rules": json.dumps({"disabled_endpoints": {"paths": ["/master/state"]}})})).start()
    acls = {
        "view_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "NONE"}}],
        "get_endpoints": [{"principals": {"type": "NONE"}, "paths": {"values": ["/monitor/statistics"]}}],
    }
    agent = daemons(clusters.OurAgent(master.address, {"acls": json.dumps(acls)})).start()
    with ExitStack() as stack:
        run_task(stack, master, agent)
        assert '{slave="' not in scrape(master)
        assert '"web"' not in scrape(agent)
