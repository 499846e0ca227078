"""Debian's PostgreSQL, MariaDB, Redis and nginx keep their rows on persistent volumes.

Each goes through a relaunch, a new image, a switch and a rollback. Its entrypoint starts as root,
takes the volume or a subdirectory, and switches to another user. The Mesos containerizer runs no
image without filesystem/linux, so there the host's packages run.
"""

import contextlib
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import dockerd, plain_image
from harness.cluster import scratch
from harness.docker_tasks import daemon  # noqa: F401
from harness.long import long
from suites.containers.support.harm.runner import require_apache
from suites.containers.support.harm.site import open_site
from suites.containers.support.servers import catalog, images
from suites.containers.support.servers.instance import Instance, case_of

REASON = plain_image.why_not() or dockerd.why_not() or catalog.why_not()
pytestmark = [long, pytest.mark.skipif(bool(REASON), reason=str(REASON))]
OLD, NEW = images.RELEASES
CONTAINERS = {"default": ["host", "docker"], "linux": ["host", "image", "docker"]}


@pytest.fixture(scope="module")
def directory(daemon):  # noqa: F811
    made = scratch("servers")
    try:
        images.make(made)
        # The servers' users run the entrypoints too.
        made.chmod(0o755)
        yield made
    finally:
        shutil.rmtree(made)


class Fleet:
    """The servers of one agent. One that has failed takes no part in the later steps."""

    def __init__(self, instances):
        self.instances, self.failures = instances, {}

    def each(self, title, step, *arguments):
        def attempt(instance):
            try:
                step(instance, *arguments)
            except (AssertionError, OSError) as error:
                self.failures[instance] = f"{instance.task}, {title}: {error}"

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(attempt, [one for one in self.instances if one not in self.failures]))

    def check(self):
        assert not self.failures, "\n\n".join(self.failures.values())


@pytest.fixture
def start_fleet(target, directory):
    stack = contextlib.ExitStack()

    def start(build, isolators, places):
        cases = [case_of(*place, isolators) for place in places]
        site = stack.enter_context(open_site(target, build, cases))
        stack.callback(site.end_all_containers)
        for image in directory.glob("*.tar"):
            (site.directory / image.name).symlink_to(image)

        pairs = zip(places, cases, strict=True)
        return site, Fleet([Instance(*place, case, site, directory) for place, case in pairs])

    with stack:
        yield start


@pytest.mark.parametrize("isolators", CONTAINERS)
@pytest.mark.parametrize("begins_on", ["target", "apache"])
def test_servers_keep_their_rows(start_fleet, target, begins_on, isolators):
    require_apache()
    first, other = (target, "upstream") if begins_on == "target" else ("upstream", target)
    places = [(server, one) for server in catalog.SERVERS for one in CONTAINERS[isolators]]
    site, fleet = start_fleet(first, isolators, places)

    fleet.each("at the first launch", Instance.start, OLD)
    fleet.each("at a relaunch", Instance.relaunch, OLD)
    fleet.each("with a new image", Instance.relaunch, NEW)

    for build, release in ((other, OLD), (first, NEW)):
        site.replace_agent(build)
        fleet.each(f"while it runs through the change to {build}", Instance.use)
        fleet.each(f"at a relaunch after the change to {build}", Instance.relaunch, release)
    fleet.check()


@pytest.mark.ours_only("1.11.0 deletes the rows with the container")
def test_servers_keep_their_rows_in_a_volume_above_the_volume_of_their_image(start_fleet):
    require_apache()
    servers = [catalog.Postgres, catalog.MariaDb, catalog.Nginx]
    site, fleet = start_fleet("ours", "default", [(one, "docker_parent") for one in servers])

    fleet.each("at the first launch", Instance.start, OLD)
    fleet.each("with a new image", Instance.relaunch, NEW)

    # A launch by Apache's agent would start empty, which the check of a rollback says.
    for build in ("upstream", "ours"):
        site.replace_agent(build)
        fleet.each(f"while it runs through the change to {build}", Instance.use)
    fleet.each("at a relaunch", Instance.relaunch, NEW)
    fleet.check()
