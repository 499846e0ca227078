"""Cold starts on a busy disk, and over a slow link."""

import os
import pathlib

from harness.scripted_registry import container, layer
from harness.slow_link import SlowLink
from harness.waiting import eventually

from ..large.figures import Figures, Rounds
from . import image
from .node import LARGE, SMALL, Node

BUSY_TINY = "Cold start beside a writer, 1 MB in 600 files, wall ms"
BUSY_LARGE = "Cold start beside a writer, large image, wall ms"
FAILED = "Failed launches"
TRANSFERRED = "Bytes transferred / size of the image"

ATTEMPTS = 6
TIMEOUT_SECONDS = 5
SLOW_LAYERS = 3
SLOW_LAYER_BYTES = 8 << 20
#: Keeps 400 MB dirty or under writeback, and uses little CPU time.
WRITER = "while dd if=/dev/zero of=data bs=1M count=400 conv=notrunc 2>/dev/null; do touch {}; sync data; done"


def busy_disk(side: str, registry: str, directory: pathlib.Path) -> Rounds:
    archives = [layer({f"part{part}/{number}": os.urandom(1700) for number in range(200)}) for part in range(3)]
    image.push_more(registry, "bench/tiny", directory / "tiny", archives)
    node = Node(side, registry, directory)
    node.short(SMALL, 1)
    os.sync()
    written = directory / "written"
    node.launch(["writer"], WRITER.format(written), limits={"mem": {"value": 2048}})
    node.running(["writer"])
    figures: Figures = {}
    for row, wanted in (BUSY_TINY, container("bench/tiny")), (BUSY_LARGE, LARGE):
        # Each start meets the writer at the same point of its cycle.
        written.unlink(missing_ok=True)
        eventually(written.exists, 300, "the writer has written")
        status, figures[row] = node.run_true(next(node.names), wanted)
        assert status["state"] == "TASK_FINISHED", status
    return [figures]


def slow_link(side: str, registry: str, directory: pathlib.Path) -> Rounds:
    archives = [layer({f"part{part}": os.urandom(SLOW_LAYER_BYTES)}) for part in range(SLOW_LAYERS)]
    image.push_more(registry, "bench/slow", directory / "slow", archives)
    size = SLOW_LAYERS * SLOW_LAYER_BYTES
    with SlowLink(int(registry.rpartition(":")[2])) as link:
        node = Node(side, link.address, directory, TIMEOUT_SECONDS)
        node.short(SMALL, 1)
        link.transferred = 0
        link.bytes_per_second = size / (3 * TIMEOUT_SECONDS)
        failed = 0
        while failed < ATTEMPTS and node.run_true(next(node.names), container("bench/slow"))[0]["state"] != "TASK_FINISHED":
            failed += 1
        return [{FAILED: failed, TRANSFERRED: link.transferred / size}]
