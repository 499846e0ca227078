"""What the rows of the working day cost a peer that only reads and writes its sockets.

One run of our master gives the mean size of each kind of message. The minimal peer then exchanges as many frames of those sizes, in
the same order and on as many connections. It combines writes where it can, opens no connection, writes no log and pings only in the
idle row. The peer is written in Python, so the floor is its kernel time; the interpreter's time is shown beside it.
"""
import statistics

from harness.cluster import OurMaster

from ..masters import AGENTS, ROUNDS
from . import workload as rows
from .agents import STATES
from .minimal_peer import CALLS, HEADER, Frame, MinimalPeer, Script
from .network import RESPONSE, Traffic
from .run import reserve_descriptors, run_day
from .tables import amount, print_table

# Connections by number: CALLS and EVENTS of the scheduler, then one from each agent, then one to each agent.
EVENTS = 1
FROM_AGENT, TO_AGENT, CONNECTIONS = 2, 2 + AGENTS, 2 + 2 * AGENTS
MIN_SECONDS = 0.4  # of the peer's CPU time per measurement, as the kernel samples to tell user time from its own


def response(request: Frame, traffic: Traffic) -> Frame:
    return Frame(request.connection, traffic.mean_size(RESPONSE))


def registration(traffic: Traffic) -> Script:
    """A message from each agent, and one in return. The one call and its echo are the signal to start."""
    messages = [Frame(FROM_AGENT + agent, traffic.mean_size("ReregisterSlaveMessage"), agent) for agent in range(AGENTS)]
    replies = to_all_agents(traffic.mean_size("SlaveReregisteredMessage"))
    return Script([Frame(CALLS, HEADER.size)],
                  lambda frame: [frame] if frame.connection == CALLS else [response(frame, traffic), replies[frame.agent]],
                  lambda frame: messages if frame.connection == CALLS else [])


def offers(traffic: Traffic) -> Script:
    """Each offer is declined by a call. One event has all new offers."""
    event = Frame(EVENTS, traffic.bytes["OFFERS"] // rows.OFFER_CYCLES)
    calls = [Frame(CALLS, traffic.mean_size("DECLINE"), agent) for agent in range(AGENTS)]
    return Script(calls * rows.OFFER_CYCLES, lambda call: [response(call, traffic)] + [event] * (call.agent == AGENTS - 1))


def reconciliation(traffic: Traffic) -> Script:
    return Script([Frame(CALLS, traffic.mean_size("RECONCILE"))], lambda call: [response(call, traffic), Frame(EVENTS, traffic.bytes["UPDATE"])])


def tasks(traffic: Traffic) -> Script:
    """A launch and three acknowledged updates. A frame's step is the number of updates that its task has had."""
    size = traffic.mean_size

    def peer(frame: Frame) -> list[Frame]:
        if frame.connection == CALLS:
            kind = "StatusUpdateAcknowledgementMessage" if frame.step else "RunTaskMessage"
            return [response(frame, traffic), frame._replace(connection=TO_AGENT + frame.agent, size=size(kind))]
        return [response(frame, traffic), frame._replace(connection=EVENTS, size=size("UPDATE"))]

    def client(frame: Frame) -> list[Frame]:
        if frame.connection == EVENTS:
            return [frame._replace(connection=CALLS, size=size("ACKNOWLEDGE"))]
        if frame.connection >= TO_AGENT and frame.step < len(STATES):
            return [Frame(FROM_AGENT + frame.agent, size("StatusUpdateMessage"), frame.agent, frame.step + 1)]
        return []
    return Script([Frame(CALLS, size("ACCEPT"), agent) for agent in range(AGENTS)], peer, client)


def read(traffic: Traffic) -> Script:
    return Script([Frame(CALLS, traffic.mean_size("GET"))], lambda _: [Frame(CALLS, traffic.mean_size("page"))])


def to_all_agents(size: int) -> list[Frame]:
    return [Frame(TO_AGENT + agent, size, agent) for agent in range(AGENTS)]


def idle(traffic: Traffic) -> Script:
    """A ping and a pong per agent. The one call stands for the master's timer."""
    pings, pong_size = to_all_agents(traffic.mean_size("PingSlaveMessage")), traffic.mean_size("PongSlaveMessage")
    return Script([Frame(CALLS, HEADER.size)],
                  lambda frame: pings if frame.connection == CALLS else [response(frame, traffic)],
                  lambda frame: [Frame(FROM_AGENT + frame.agent, pong_size)] if frame.connection >= TO_AGENT else [])


def teardown(traffic: Traffic) -> Script:
    shutdowns = to_all_agents(traffic.mean_size("ShutdownFrameworkMessage"))
    return Script([Frame(CALLS, traffic.mean_size("TEARDOWN"))], lambda call: [response(call, traffic), *shutdowns])


SCRIPTS = {rows.REGISTER: registration, rows.OFFERS: offers, rows.RECONCILE: reconciliation, rows.TASKS: tasks,
           **dict.fromkeys(rows.READS, read), rows.IDLE: idle, rows.TEARDOWN: teardown}


def floor() -> int:
    reserve_descriptors(2 * CONNECTIONS)
    day, lines = run_day(OurMaster, rows.Workload(AGENTS)), []
    peer = MinimalPeer(CONNECTIONS, {row: script(day.traffic[row]) for row, script in SCRIPTS.items()})
    try:
        for row in SCRIPTS:
            runs = [peer.measure(row, MIN_SECONDS) for _ in range(ROUNDS)]
            user, kernel = (statistics.median(seconds) * 1000 for seconds in zip(*runs, strict=True))
            lines.append((row, amount(row, kernel), amount(row, user), amount(row, day.costs[row]), f"{kernel / day.costs[row] * 100:.1f} %"))
    finally:
        peer.close()
    print_table(f"CPU time of a minimal peer in Python (median of {ROUNDS}) and of our master (one run), with {AGENTS:,} agents",
                ("Workload", "Floor: its kernel time", "Its user time", "Our master", "Floor's share"), lines)
    return 0
