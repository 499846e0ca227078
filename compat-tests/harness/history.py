"""Gives a stopped agent a long history, by copying the files of one ended executor."""

import contextlib
import os
import pathlib
import uuid
from collections.abc import Iterator

from .waiting import eventually

#: The name for the task that is copied. Its copies have names of the same length, which keeps the checkpoints valid.
MODEL = "old-model-"


def ended_run(work_dir: pathlib.Path, executor: str) -> pathlib.Path:
    """Waits for an executor's end, and returns the checkpoint directory of its latest run."""

    def sentinels() -> list[pathlib.Path]:
        return list(work_dir.glob(f"meta/slaves/latest/frameworks/*/executors/{executor}/runs/latest/executor.sentinel"))

    return pathlib.Path(eventually(sentinels, 120, f"executor {executor} has ended")[0]).resolve().parent


def copy_model(work_dir: pathlib.Path, count: int) -> list[str]:
    """Returns the names of the copies."""
    run = ended_run(work_dir, MODEL)
    tops = run.parents[1], work_dir / run.parents[1].relative_to(work_dir.resolve() / "meta")
    paths = [path for top in tops for path in (top, *sorted(top.rglob("*")))]
    entries = [(str(path), path.is_symlink() and os.readlink(path), path.read_bytes() if path.is_file() else None) for path in paths]
    names = [f"old{number:07}" for number in range(count)]
    for name in names:
        container = str(uuid.uuid4())
        for path, link, content in entries:
            copy = path.replace(MODEL, name).replace(run.name, container)
            if link:
                os.symlink(link.replace(MODEL, name).replace(run.name, container), copy)
            elif content is None:
                os.mkdir(copy)
            else:
                with open(copy, "wb") as file:
                    file.write(content.replace(MODEL.encode(), name.encode()).replace(run.name.encode(), container.encode()))
    return names


@contextlib.contextmanager
def stalled(file: pathlib.Path) -> Iterator[None]:
    """Blocks the reader of a file until the block ends, like a slow disk. There must be one."""
    saved = file.rename(file.with_name("saved"))
    os.mkfifo(file)
    try:
        yield
        pipe = eventually(lambda: os.open(file, os.O_WRONLY | os.O_NONBLOCK), 60, "a reader waits")
    finally:
        saved.replace(file)

    with open(pipe, "wb") as writer:
        writer.write(file.read_bytes())
