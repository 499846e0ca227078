"""The master's HTTP as clients use it today: pools of connections, proxies that speak HTTP/1.0, typed bodies, header names."""
import json
import os
import socket

import pytest
from harness import http
from harness.v1_scheduler import PATH, V1Scheduler
from harness.waiting import eventually

PAIRS = 200
SUBSCRIBE = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "root", "name": "compat-typed"}}}


def encoded(call, version="1.1", **headers):
    body = json.dumps(call).encode()
    lines = [f"POST {PATH} HTTP/{version}", "Host: x", f"Content-Length: {len(body)}"]
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in ({"Content_Type": "application/json"} | headers).items()]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


@pytest.mark.ours_only("1.11.0 reorders such calls when its threads are preempted")
def test_calls_on_two_connections_are_handled_in_the_order_in_which_they_were_written(master, schedulers):
    scheduler = schedulers().subscribe()
    host, port = master.address.split(":")
    connections = [socket.create_connection((host, int(port)), 15) for _ in range(2)]
    for connection in connections:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for number in range(PAIRS):
        calls = [{"type": "RECONCILE", "framework_id": {"value": scheduler.framework_id},
                  "reconcile": {"tasks": [{"task_id": {"value": f"{2 * number + half}"}}]}} for half in range(2)]
        pair = [encoded(call, Mesos_Stream_Id=scheduler.stream_id) for call in calls]
        for connection, call in zip(connections, pair, strict=True):
            connection.sendall(call)
        for connection in connections:
            assert b" 202 " in connection.recv(4096)
    for connection in connections:
        connection.close()
    eventually(lambda: len(scheduler.of_type("UPDATE")) == 2 * PAIRS, 15, "all are answered")
    handled = [int(event["update"]["status"]["task_id"]["value"]) for event in scheduler.of_type("UPDATE")]
    changed = sum(handled.index(2 * number) > handled.index(2 * number + 1) for number in range(PAIRS))
    # The kernel itself may take the second of a pair first when all processors are busy.
    assert changed <= PAIRS / 10, f"{changed} of {PAIRS} pairs changed places"


def test_an_event_stream_over_http_1_0_comes_in_chunks(master):
    with http.Connection(master.address) as connection:
        connection.send_raw(encoded(SUBSCRIBE, "1.0", Accept="application/json", Connection="close"))
        response = connection.head()
        assert (response.status, response.header("Transfer-Encoding")) == (200, "chunked")
        assert "SUBSCRIBED" in http.RecordStream(connection).next().decode()


@pytest.mark.parametrize("text, seconds", [("60s", 60.0), ("1.5m", 1.5), (" 60", 60.0), ("60 s", None), ("1min", None), ("s", None)])
def test_a_number_in_text_may_have_one_character_behind_it(master, text, seconds):
    scheduler = V1Scheduler(master.address, name="compat-typed", failover_timeout=text)
    call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": scheduler.framework}}
    if seconds is None:
        response = http.post_json(master.address, PATH, call)
        assert response.status == 400 and f"Failed to parse '{text}' as a JSON number for field 'failover_timeout'" in response.text
        return
    scheduler.subscribe()
    shown = http.get_json(master.address, f"/frameworks?framework_id={scheduler.framework_id}")["frameworks"]
    scheduler.call("TEARDOWN")
    assert [framework["failover_timeout"] for framework in shown] == [seconds]


@pytest.mark.ours_only("Apache Mesos refuses types with parameters, and those in capital letters")
@pytest.mark.parametrize("content_type", ["application/json; charset=utf-8", "Application/JSON"])
def test_a_content_type_may_have_parameters_and_capital_letters(master, content_type):
    response = http.request(master.address, "POST", "/api/v1", {"Content-Type": content_type}, b'{"type": "GET_HEALTH"}')
    assert response.status == 200 and json.loads(response.text)["get_health"] == {"healthy": True}


def test_a_framework_that_another_master_registered_is_shown_as_reregistered(master, schedulers, target):
    new = schedulers().subscribe()
    known = [schedulers(id={"value": f"of-another-master-{number:04}"}).subscribe() for number in range(12)]
    shown = {framework["id"]: framework for framework in http.get_json(master.address, "/frameworks")["frameworks"]}
    assert "reregistered_time" not in shown[new.framework_id]
    # Apache Mesos leaves it out when its clock has not moved since the framework was registered, which can be true of all of them.
    times = [shown[one.framework_id] for one in known if target == "ours" or "reregistered_time" in shown[one.framework_id]]
    assert all(abs(one["reregistered_time"] - one["registered_time"]) < 1 for one in times)


def test_metrics_that_monitoring_reads_are_there_without_agents_and_after_frameworks(own_master):
    address = own_master().address
    gauges = {f"allocator/mesos/resources/{name}/{what}" for name in ("cpus", "mem", "disk") for what in ("total", "offered_or_allocated")}
    idle = http.get_json(address, "/metrics/snapshot")
    assert {name: idle.get(name) for name in gauges} == dict.fromkeys(gauges, 0)
    scheduler = V1Scheduler(address, name="compat-counted", principal="somebody").subscribe()
    scheduler.call("TEARDOWN")
    eventually(lambda: scheduler.framework_id not in str(http.get_json(address, "/frameworks")["frameworks"]), 10, "it is gone")
    counted = {f"frameworks/somebody/messages_{what}" for what in ("received", "processed")}
    assert counted <= set(http.get_json(address, "/metrics/snapshot"))


@pytest.mark.skipif("COMPAT_FORK" in os.environ, reason="a fork has tags of its own, or none")
def test_the_version_names_its_tag(master):
    tags = [http.get_json(master.address, path)["git_tag"] for path in ("/version", "/state")]
    assert tags == ["1.11.0", "1.11.0"]
