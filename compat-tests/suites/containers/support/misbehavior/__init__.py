"""The matrix of misbehavior: each program around the agent (`rows`) misbehaves in each way (`faults`), and `cell` checks the invariants."""
