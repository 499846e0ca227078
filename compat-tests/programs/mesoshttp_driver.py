"""A scheduler on the PyPI package mesoshttp, steered by JSON lines on stdin, telling events on stdout: mesoshttp_driver.py URL NAME [ID]

It launches what it is told with the next offer that has room for it and declines the others. The package adds `slave_id` to every task, which a v1
TaskInfo does not have. Commands: {"launch": [tasks]}, {"call": "<driver method>", "arguments": [...]}.

The package reads an event only when the next one begins. So a task that nobody knows is asked for all the time.
"""
import json
import os
import sys
import threading
import time

from mesoshttp.client import MesosClient
from mesoshttp.exception import MesosException

lock = threading.Lock()
waiting = []


def tell(event, **fields):
    with lock:
        sys.stdout.write(json.dumps(dict(event=event, **fields)) + "\n")
        sys.stdout.flush()


def amounts(of):
    """Sums of cpus and mem."""
    return [sum(r["scalar"]["value"] for item in of for r in item["resources"] if r["name"] == name) for name in ("cpus", "mem")]


def offered(offers):
    for offer in offers:
        shown = offer.get_offer()
        if waiting and all(wanted <= there for wanted, there in zip(amounts(waiting[0]), amounts([shown]))):
            tasks = [dict(t, agent_id=shown["agent_id"]) for t in waiting.pop(0)]
            try:
                offer.accept(tasks)
            finally:
                tell("launched", tasks=tasks)
        else:
            offer.decline({"filters": {"refuse_seconds": 0.2}})


def subscribed(driver):
    def ask():
        while client.driver is driver:
            try:
                driver.reconcile([{"task_id": {"value": "unknown"}}])
            except MesosException:
                pass
            time.sleep(0.1)
    tell("subscribed", framework_id=driver.frameworkId, master=client.get_master_info())
    threading.Thread(target=ask, daemon=True).start()


client = MesosClient([sys.argv[1]], frameworkName=sys.argv[2], frameworkId=sys.argv[3] if len(sys.argv) > 3 else None,
                     max_reconnect=10**6)
MesosClient.WAIT_TIME = 1  # between two attempts
client.set_failover_timeout(1000)
client.add_capability("PARTITION_AWARE")
client.on(MesosClient.SUBSCRIBED, subscribed)
client.on(MesosClient.OFFERS, offered)
client.on(MesosClient.UPDATE, lambda update: tell("update", status=update["status"]))
for name in (MesosClient.ERROR, MesosClient.FAILURE, MesosClient.RESCIND, MesosClient.HEARTBEAT, MesosClient.DISCONNECTED):
    client.on(name, lambda message, name=name: tell(name.lower(), message=message))
threading.Thread(target=client.register, daemon=True).start()
for line in iter(sys.stdin.readline, ""):
    command = json.loads(line)
    if "launch" in command:
        waiting.append(command["launch"])
    else:
        # During a subscription, get_driver() would cache a driver with the old address and stream ID for all later calls.
        try:
            tell("called", call=command["call"], result=getattr(client.driver, command["call"])(*command["arguments"]))
        except Exception as e:  # the package has no driver for a moment while it subscribes again
            tell("error", message=f"{command['call']}: {e!r}")
os._exit(0)
