"""An agent uses and clears only its own subdirectory of `--fetcher_cache_dir`."""

import pathlib
import tempfile
import uuid
from collections.abc import Callable

import pytest

from harness import cgroups
from harness.batch import Batch
from harness.linux_agent import linux_agent
from harness.own_cluster import OwnCluster
from harness.preflight import preflight

pytestmark = [
    pytest.mark.ours_only("1.11.0 uses and clears the whole directory"),
    pytest.mark.needs("mesos-agent", "mesos-fetcher", "mesos-preflight"),
]
Daemons = Callable[[object], object]


class Team(OwnCluster):
    """It has an agent, and a file with the same name as every other team's."""

    def __init__(self, daemons: Daemons, root: pathlib.Path, name: str) -> None:
        super().__init__(daemons, fetcher_cache_dir=root / "cache")
        self.batch, self.file = Batch(self.master.address, name), root / name / "settings"
        self.file.parent.mkdir()
        self.file.write_text(name)

    def expect(self, text: str) -> None:
        """Runs a task that must get this text through the cache."""
        name, uris = str(uuid.uuid4()), [{"value": str(self.file), "cache": True}]
        self.batch.launch([name], {"value": f"grep -x {text} settings", "uris": uris})
        self.batch.finish([name])


def test_two_agents_keep_their_own_files(daemons: Daemons, tmp_path: pathlib.Path) -> None:
    shop, payroll = Team(daemons, tmp_path, "shop"), Team(daemons, tmp_path, "payroll")
    shop.expect("shop")
    payroll.expect("payroll")

    payroll.restart_agent()
    shop.file.write_text("changed")
    shop.expect("shop")


def test_a_start_deletes_only_the_agents_own_files(daemons: Daemons, tmp_path: pathlib.Path) -> None:
    cache = tmp_path / "cache"
    others = {cache / "work/volumes/rows", cache / f"agent-00000000-{uuid.uuid4().hex}/c1-a"}
    for file in others:
        file.parent.mkdir(parents=True)
        file.touch()

    shop = Team(daemons, tmp_path, "shop")
    shop.expect("shop")
    shop.restart_agent()
    assert set(cache.iterdir()) == {cache / file.relative_to(cache).parts[0] for file in others}
    assert all(file.exists() for file in others)

    shop.file.write_text("changed")
    shop.expect("changed")

    def warnings() -> str:
        return "\n".join(preflight("agent", *shop.agent.arguments(), status=0)["warning"])

    assert "earlier agents have cached" not in warnings()
    (cache / "alice").mkdir()
    (cache / "alice/c7-app.tar").touch()
    assert f"earlier agents have cached, such as {cache}/alice/c7-app.tar" in warnings()


@pytest.mark.skipif(bool(cgroups.why_not()), reason=str(cgroups.why_not()))
def test_a_cache_that_is_closed_to_a_tasks_user_does_not_fail_the_task() -> None:
    uris = [{"value": "/etc/passwd", "cache": True}]
    with tempfile.TemporaryDirectory() as closed, linux_agent(fetcher_cache_dir=closed) as site:
        for _ in range(2):
            assert site.run("stat -c %U passwd", uris=uris, user="nobody") == "nobody\n"
