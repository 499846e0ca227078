"""Load for real masters, from clients that use little CPU time: they encode messages once, and count responses without parsing them.

`mix` runs the `workloads` of a `plan` and returns an `outcome`. The workloads use the `clients` and a `fleet` of simulated agents,
which run in a process of their own (`agents`).
"""

#: Seconds without progress after which a client gives up. Only a failing test waits this long.
PATIENCE = 300.0
