"""Compares what ordinary programs see and report, here and on Apache Mesos.

`programs` describes them, and `histories` says where each runs. `runner` plays every history twice,
with `playback`, `scripts` and `material`. `differences` has the rule and the deliberate failures.
"""
