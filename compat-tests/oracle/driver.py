"""A scheduler on the native driver (Python 2.7), steered by JSON lines on stdin, telling every callback on stdout.
It is the driver of 1.11.0, or of the release whose eggs are in the directory MESOS_DRIVER_EGGS.

    driver.py MASTER FRAMEWORK_JSON IMPLICIT_ACKNOWLEDGEMENTS(0|1)

Commands: {"call": "<driver method>", ...arguments by name}; offers, tasks, statuses and filters as protobuf JSON. Each callback
is one line: {"event": name, ...}. After `start`, `stop`, `abort` and the like the returned status is told as {"event": "called"}.
"""
import base64
import glob
import json
import os
import sys
import threading

if "MESOS_DRIVER_EGGS" in os.environ:
    sys.path[:] = glob.glob(os.environ["MESOS_DRIVER_EGGS"] + "/*.egg") + [p for p in sys.path if "/mesos." not in p]

import mesos.interface
import mesos.scheduler
from google.protobuf import json_format
from mesos.interface import mesos_pb2

lock = threading.Lock()


def tell(event, **fields):
    with lock:
        sys.stdout.write(json.dumps(dict(event=event, **fields)) + "\n")
        sys.stdout.flush()


def plain(message):
    return json_format.MessageToDict(message, preserving_proto_field_name=True)


def parse(kind, value):
    return json_format.ParseDict(value, kind())


class Teller(mesos.interface.Scheduler):
    def registered(self, driver, framework_id, master):
        tell("registered", framework_id=framework_id.value, master=plain(master))

    def reregistered(self, driver, master):
        tell("reregistered", master=plain(master))

    def disconnected(self, driver):
        tell("disconnected")

    def resourceOffers(self, driver, offers):
        tell("offers", offers=[plain(o) for o in offers])

    def offerRescinded(self, driver, offer_id):
        tell("rescinded", offer_id=offer_id.value)

    def statusUpdate(self, driver, status):
        tell("update", status=plain(status))

    def frameworkMessage(self, driver, executor_id, slave_id, data):
        tell("message", executor_id=executor_id.value, slave_id=slave_id.value, data=base64.b64encode(data))

    def slaveLost(self, driver, slave_id):
        tell("slave_lost", slave_id=slave_id.value)

    def executorLost(self, driver, executor_id, slave_id, status):
        tell("executor_lost", executor_id=executor_id.value, slave_id=slave_id.value, status=status)

    def error(self, driver, text):
        tell("error", message=text)


def offer_ids(values):
    return [mesos_pb2.OfferID(value=v) for v in values]


def filters(command):
    return parse(mesos_pb2.Filters, command.get("filters", {}))


CALLS = {
    "start": lambda d, c: d.start(),
    "stop": lambda d, c: d.stop(c.get("failover", False)),
    "abort": lambda d, c: d.abort(),
    "join": lambda d, c: d.join(),
    "launchTasks": lambda d, c: d.launchTasks(offer_ids(c["offers"]), [parse(mesos_pb2.TaskInfo, t) for t in c["tasks"]], filters(c)),
    "acceptOffers": lambda d, c: d.acceptOffers(offer_ids(c["offers"]), [parse(mesos_pb2.Offer.Operation, o) for o in c["operations"]], filters(c)),
    "declineOffer": lambda d, c: d.declineOffer(mesos_pb2.OfferID(value=c["offer"]), filters(c)),
    "killTask": lambda d, c: d.killTask(mesos_pb2.TaskID(value=c["task"])),
    "reviveOffers": lambda d, c: d.reviveOffers(),
    "suppressOffers": lambda d, c: d.suppressOffers(),
    "acknowledgeStatusUpdate": lambda d, c: d.acknowledgeStatusUpdate(parse(mesos_pb2.TaskStatus, c["status"])),
    "sendFrameworkMessage": lambda d, c: d.sendFrameworkMessage(
        mesos_pb2.ExecutorID(value=c["executor"]), mesos_pb2.SlaveID(value=c["slave"]), base64.b64decode(c["data"])),
    "reconcileTasks": lambda d, c: d.reconcileTasks([parse(mesos_pb2.TaskStatus, s) for s in c["statuses"]]),
    "requestResources": lambda d, c: d.requestResources([]),
}


def main():
    master, framework, implicit = sys.argv[1], json.loads(sys.argv[2]), int(sys.argv[3])
    login = os.environ.get("ORACLE_CREDENTIALS") or os.environ.get("COMPAT_CREDENTIALS", "")
    principal, _, secret = login.partition(":")
    credential = [mesos_pb2.Credential(principal=principal, secret=secret)] if principal else []
    driver = mesos.scheduler.MesosSchedulerDriver(Teller(), parse(mesos_pb2.FrameworkInfo, framework), master, implicit, *credential)
    for line in iter(sys.stdin.readline, ""):
        command = json.loads(line)
        tell("called", call=command["call"], status=CALLS[command["call"]](driver, command))


main()
