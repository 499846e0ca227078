"""PostgreSQL in Docker keeps its rows with its volume at the parent of its image's `VOLUME`."""

import pytest

from harness import dockerd
from harness.cluster import free_port
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.messages import scalar
from harness.persistent_volumes import agent_with_volumes, directory_of, volume
from harness.waiting import eventually
from suites.tools.support import database

pytestmark = [
    pytest.mark.ours_only("1.11.0 deletes the rows with the container"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
    pytest.mark.skipif(not database.SERVER, reason="not installed: postgresql"),
]
FLAGS = {"containerizers": "docker", "docker_socket": dockerd.SOCKET, "docker_remove_delay": "1ms"}
PASSWORD = "secret"
MEMORY = scalar("mem", 256.0, allocation_info={"role": "dev"})


def test_the_rows_of_marathons_pair_of_volumes_survive_a_relaunch(tmp_path):
    database.make_image(tmp_path)
    mapping = {"host_path": "pgdata", "container_path": "/var/lib/postgresql", "mode": "RW"}
    info, port = container([mapping], image="postgres:17"), free_port()
    command = f"POSTGRES_PASSWORD={PASSWORD} PGPORT={port} exec /entrypoint postgres"

    def serve(site, *statements):
        """Returns the rows of the last statement, once the server's container is removed."""
        task = site.launch(command, info, resources=(volume("a", "pgdata"), MEMORY))
        site.reaches(task, "TASK_RUNNING")
        eventually(lambda: database.query(port, PASSWORD, "SELECT 1"), 180, "it answers", 0.5)
        results = [database.query(port, PASSWORD, statement) for statement in statements]

        site.kill(task)
        eventually(lambda: not dockerd.names(), 60, "the container is removed")
        return results[-1]

    with agent_with_volumes("a", **FLAGS) as site:
        serve(site, "CREATE TABLE numbers AS SELECT generate_series(1, 30) AS number")
        assert serve(site, "SELECT count(*) FROM numbers") == ["30"]
        assert (directory_of(site) / "data/PG_VERSION").exists()
