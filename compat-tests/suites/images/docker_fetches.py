"""A Docker task's archive changes no file of its volumes."""

import pathlib

import pytest

from harness import dockerd, guarded
from harness.docker_tasks import REASON, container, daemon  # noqa: F401
from harness.persistent_volumes import agent_with_volumes, directory_of, volume

pytestmark = [
    pytest.mark.ours_only("the fixture for volumes runs only our agent"),
    pytest.mark.skipif(bool(REASON), reason=str(REASON)),
]


def test_a_persistent_volume_and_a_host_directory_keep_their_rows(tmp_path: pathlib.Path) -> None:
    with agent_with_volumes(containerizers="docker,mesos", docker_socket=dockerd.SOCKET) as site:
        archive = site.agent.directory / "seed.tar"
        archive.write_bytes(guarded.archive({"data/rows": b"new\n", "host/rows": b"new\n"}))
        files = [directory_of(site) / "rows", tmp_path / "rows"]
        for file in files:
            file.write_text("old\n")

        info = container([{"mode": "RW", "container_path": "host", "host_path": str(tmp_path)}])
        command = "cd $MESOS_SANDBOX; echo row >>data/rows; echo row >>host/rows"
        site.run(command, info, resources=(volume(),), uris=[{"value": str(archive)}])
        assert [file.read_text() for file in files] == ["old\nrow\n"] * 2
        site.until_idle()
