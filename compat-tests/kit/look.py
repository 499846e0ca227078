"""The first look at a running cluster, as a table: whether the tests can run there at all. Findings go to the environment."""

import contextlib
import os
import socket
import time

from harness import guest, http, identity
from harness.driver import TERMINAL
from harness.tasks import command_task
from harness.v1_scheduler import V1Scheduler
from harness.v1_tasks import MULTI

from . import builds, masters, restrictions, roles, task_stderr
from .target import CannotPlay

OFFER_SECONDS, TASK_SECONDS = 20, 60
LEAVES = """This run registers frameworks named {}... and tears them down. It leaves them and their tasks in the
history of master and agent, where they push out older ones; higher counters, of failed tasks too; lines in logs; and
sandboxes until the agent collects them. --read-only registers none.
"""


def row(name: str, value: object) -> None:
    print(f"{name:18}{value}", flush=True)


def look(requested_role: str | None) -> tuple[str, dict[str, str]]:
    """The leader's address, and what the report says about the cluster."""
    print("This run only reads.\n" if identity.READ_ONLY else LEAVES.format(identity.NAME))
    address = masters.leader()
    info, version = masters.info(address), masters.read(address, "/version")["version"]
    master_build = builds.of_daemon(address, version)
    about = {"version": version, "build": master_build}
    row("leader", f"{address}, version {version}, {master_build}")
    flags = masters.read(address, "/flags")["flags"]
    remember(address, info, flags)
    restrictions.record(address, flags)
    others = os.environ["COMPAT_MASTERS"].split()[1:]
    row("other masters", ", ".join(others) or ("unknown: name them all in --target, for the clean-up" if "zk" in flags else "none"))
    agents = masters.agents(address)
    room = f"{guest.LEAST['cpus']} cpus and {guest.LEAST['mem']} MB"
    roomy = guest.with_room(agents)
    row("agents with room", f"{len(roomy)} of {len(agents)} active ones ({room})")
    row("offers held by", holders(address))
    if not identity.READ_ONLY:
        if not roomy:
            raise CannotPlay(f"No active agent has {room} unreserved and free; --read-only needs none")
        os.environ["COMPAT_ROLE"] = roles.choose(requested_role, flags)
        row("role", os.environ["COMPAT_ROLE"] + ("" if requested_role else " (--role selects another)"))
        row("a task `true`", run_true(address, roomy, may_only_read=not (requested_role or identity.FRAMEWORK_CREDENTIALS)))
    if not identity.READ_ONLY or agents:
        chosen = guest.with_room(agents, guest.ANY)
        if not chosen:
            raise CannotPlay("COMPAT_AGENT names no active agent")
        agent = select_agent(chosen[0])
        agent_build = builds.of_daemon(agent, chosen[0]["version"])
        row("agent under test", f"{agent}, version {chosen[0]['version']}, {agent_build}")
        about["build"] = builds.describe(master_build, agent_build)
        about["agent"] = agent
        if len(agents) > 1:
            about["other agents"] = f"{len(agents) - 1} not tested, which may run other builds (COMPAT_AGENT=ID selects one)"
        restrictions.record(agent, masters.read(agent, "/slave(1)/flags")["flags"])
    print(flush=True)
    return address, about


def select_agent(agent: dict) -> str:
    """Makes it the agent under test, and returns its address."""
    address = guest.address_of(agent)
    os.environ.update(COMPAT_AGENT=agent["id"], COMPAT_AGENT_ADDRESS=address)
    return address


def remember(address: str, info: dict, flags: dict) -> None:
    names = {f"{info['address'][key]}:{info['port']}" for key in ("ip", "hostname")} | {address}
    others = masters.known()
    if flags.get("zk", "").startswith("zk://") and len(others) == 1:
        with contextlib.suppress(CannotPlay):
            # Everybody may read the masters' nodes. From here the same URL may lead to another cluster's.
            members = masters.in_zookeeper(flags["zk"].rpartition("@")[2])
            others += members if names & set(members) else []
    os.environ["COMPAT_MASTERS"] = " ".join([address, *sorted(set(others) - names)])
    os.environ["COMPAT_LEADER_ID"] = info["id"]
    os.environ["COMPAT_CLUSTER"] = " ".join(name.rpartition(":")[0] for name in names)
    if flags.get("authenticate_frameworks") == "true":
        os.environ["COMPAT_DRIVERS_AUTHENTICATE"] = "1"
    with socket.create_connection(http.host_and_port(address), 10) as connection:
        os.environ.setdefault("COMPAT_HOST", connection.getsockname()[0])


def holders(address: str) -> str:
    frameworks = masters.read(address, "/state-summary")["frameworks"]
    held = sorted(((one["offered_resources"]["cpus"], one["name"]) for one in frameworks), reverse=True)
    return ", ".join(f"{name!r} ({cpus:g} cpus)" for cpus, name in held[:5] if cpus) or "nobody"


def roomy_offer(scheduler: V1Scheduler, agents: list[dict]) -> dict:
    """The first offer with enough of one of these agents; of several, that of the first agent."""
    order = [agent["id"] for agent in agents]

    def is_enough(offer: dict) -> bool:
        unreserved = [resource for resource in offer["resources"] if not resource.get("reservations")]
        has = {name: sum(r["scalar"]["value"] for r in unreserved if r["name"] == name) for name in guest.LEAST}
        return offer["agent_id"]["value"] in order and all(has[name] >= least for name, least in guest.LEAST.items())

    deadline, since = time.monotonic() + OFFER_SECONDS, 0
    while True:
        event = scheduler.wait("OFFERS", since=since, seconds=deadline - time.monotonic())
        offers, since = event["offers"]["offers"], scheduler.events.index(event) + 1
        best = min(filter(is_enough, offers), key=lambda offer: order.index(offer["agent_id"]["value"]), default=None)
        if rest := [offer for offer in offers if offer is not best]:
            scheduler.decline(rest, refuse_seconds=1.0)
        if best:
            scheduler.call("SUPPRESS")
            return best


def run_true(address: str, agents: list[dict], may_only_read: bool) -> str:
    """Without a failover timeout the framework ends with its connection."""
    with contextlib.closing(V1Scheduler(address, name="look", roles=[os.environ["COMPAT_ROLE"]], capabilities=MULTI)) as scheduler:
        offer = None
        try:
            scheduler.subscribe()
            task_stderr.record_clock_offset(address, scheduler.framework_id, time.time())
            offer = roomy_offer(scheduler, agents)
            agent = next(agent for agent in agents if agent["id"] == offer["agent_id"]["value"])
            select_agent(agent)
            scheduler.launch([offer], [command_task("true", offer, "true")])
            end = next(status for status in scheduler.acknowledged("true", seconds=TASK_SECONDS) if status["state"] in TERMINAL)
        except (AssertionError, *masters.UNANSWERED):
            if may_only_read and is_refused_by_acls(scheduler):
                os.environ["COMPAT_READ_ONLY"] = "1"
                return "NOT RUN: the ACLs refuse the framework. Continuing as with --read-only; tasks need COMPAT_FRAMEWORK_CREDENTIALS or --role"
            if offer:
                print(task_stderr.of_task(agent, scheduler.framework_id, "true"))
            raise CannotPlay(masters.trouble(address) or obstacle(scheduler, offer)) from None
    if end["state"] != "TASK_FINISHED":
        print(task_stderr.of_task(agent, scheduler.framework_id, "true"))
        user = scheduler.framework["user"]
        raise CannotPlay(f"`true` of user {user} (COMPAT_USER) ends on {offer['hostname']} as {end['state']}: {end.get('message', '')!r}")
    return f"finished on {offer['hostname']}"


def is_refused_by_acls(scheduler: V1Scheduler) -> bool:
    refused = any(event["error"]["message"].startswith("Not authorized") for event in scheduler.of_type("ERROR"))
    return refused and restrictions.has(scheduler.address, "acls")


def obstacle(scheduler: V1Scheduler, offer: dict | None) -> str:
    if errors := scheduler.of_type("ERROR"):
        return f"The master refuses the tests' framework: {errors[0]['error']['message']}"
    if not scheduler.framework_id:
        answer = f"{scheduler.response.status} {scheduler.response.reason}" if scheduler.response else "nothing"
        return f"The master answers a framework's SUBSCRIBE with {answer}: COMPAT_FRAMEWORK_CREDENTIALS=principal:secret may be missing"
    if not offer:
        role = os.environ["COMPAT_ROLE"]
        return f"No offer with room came within {OFFER_SECONDS} s for the role {role!r} (--role); offers are held by {holders(scheduler.address)}"
    return f"`true` did not end on {offer['hostname']} within {TASK_SECONDS} s"
