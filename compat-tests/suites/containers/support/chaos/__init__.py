"""Seeded agent restarts in every phase of a container's life, for the suite `agent_chaos`.

plan        turns a seed into rounds
scenario    plays the rounds and checks the invariants
holds       brings a task to a phase and holds it there
restarts    stops, pauses and starts the agent
workload    the tasks and their framework
node        the master, the agent and the programs that they depend on
gates       makes those programs hang
leftovers   lists what containers can leave behind
"""
