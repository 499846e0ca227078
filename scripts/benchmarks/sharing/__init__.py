"""`scripts/bench sharing`: the `command` runs the `scenes`, in which model `teams` share a `cluster`, and draws a `chart`."""
