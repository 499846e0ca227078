"""The suite `real_servers`: `catalog` has the servers and their clients, `images` packs them with
their `entrypoints`, and an `instance` runs one as a task."""
