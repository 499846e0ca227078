"""`mesos-fetcher` adds files to a linked volume, and fails if it would change one of them."""

import gzip
import io
import json
import os
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path

import pytest

from harness.cluster import BIN_DIR

pytestmark = pytest.mark.ours_only("1.11.0 overwrites a volume's files")
REFUSED = "EXIT with status 1: The fetch would change '{}"


def tarred(*entries: str) -> bytes:
    """`a/` is a directory, `a -> b` a symbolic link, `a = b` a hard one, and `a : b` has the text b."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for line in entries:
            name, how, other = line.split() if " " in line else (line, ":", "new")
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755
            if name.endswith("/"):
                entry.type = tarfile.DIRTYPE
            elif how == ":":
                entry.size = len(other)
            else:
                entry.type = tarfile.SYMTYPE if how == "->" else tarfile.LNKTYPE
                entry.linkname = other
            archive.addfile(entry, io.BytesIO(other.encode()))
    return packed.getvalue()


def zipped(*names: str) -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name in names:
            archive.writestr(name, "new")
    return packed.getvalue()


class Site:
    """A sandbox with one volume at `data` and at `db/deep`. The link `file` is a volume too."""

    def __init__(self, root: Path, action: str, has_library: bool) -> None:
        self.root, self.action = root, action
        self.sandbox, self.volume = root / "sandbox", root / "volume"
        for directory in (self.sandbox / "db", self.volume / "empty", root / "lib"):
            directory.mkdir(parents=True)
        (self.volume / "rows").write_text("old")
        (self.volume / "rows").chmod(0o600)
        (self.volume / "dangling").symlink_to("nowhere")
        for name, target in {"data": "", "db/deep": "", "file": "rows"}.items():
            (self.sandbox / name).symlink_to(self.volume / target)
        if not has_library:
            (root / "lib/libarchive.so.13").touch()
        self.before = self.old_files()

    def old_files(self) -> list[object]:
        """Any write, `chmod`, `chown` or further link changes the ctime."""
        paths = [self.volume / name for name in ("rows", "empty", "dangling")]
        paths += [self.sandbox / name for name in ("data", "db/deep", "file")]
        return [(found.st_ino, found.st_ctime_ns) for found in map(os.lstat, paths)]

    def snapshot(self) -> dict[Path, object]:
        found = {path: path.lstat() for path in (self.volume, *self.volume.rglob("*"))}
        return {path: (one.st_ino, one.st_ctime_ns) for path, one in found.items()}

    def fetch(self, files: dict[str, bytes], status: int = 0, **uri: object) -> str:
        """Returns the task's stderr. `uri` has further fields for the last file."""
        shutil.rmtree(self.root / "cache", ignore_errors=True)
        for name, content in files.items():
            (self.root / name).write_bytes(content)
        uris: list[dict[str, object]] = [{"value": str(self.root / name)} for name in files]
        uris[-1] |= uri

        pairs = zip(files, uris, strict=True)
        items = [{"action": self.action, "cache_filename": name, "uri": one} for name, one in pairs]
        info = {"sandbox_directory": str(self.sandbox), "cache_directory": str(self.root / "cache")}
        environment = {
            "PATH": os.environ["PATH"],
            "LD_LIBRARY_PATH": str(self.root / "lib"),
            "MESOS_FETCHER_INFO": json.dumps(info | {"items": items}),
            "MESOS_VOLUME_PATHS": "db/deep",
        }
        ended = subprocess.run(
            [BIN_DIR / "mesos-fetcher"], env=environment, capture_output=True, text=True, check=False
        )
        assert ended.returncode == status, ended.stderr
        assert not list(self.root.rglob(".mesos-*"))
        return ended.stderr


@pytest.fixture(params=["direct", "cached", "without_libarchive"])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Site:
    action = "DOWNLOAD_AND_CACHE" if request.param == "cached" else "BYPASS_CACHE"
    return Site(tmp_path, action, has_library=request.param != "without_libarchive")


def test_a_later_uri_replaces_what_an_earlier_one_has_fetched(site: Site) -> None:
    names = ["app", "data/seed", "db/deep/more/seed"]
    first = tarred("data/", *(f"{name} : first" for name in names))
    for _ in range(2):
        site.fetch({"first.tar": first, "second.tar": tarred(*names)})
    assert [(site.sandbox / name).read_text() for name in names] == ["new"] * 3
    assert (site.volume / "seed").stat().st_mode & 0o700 == 0o700


def test_the_same_archive_again_changes_nothing_and_adds_what_is_missing(site: Site) -> None:
    links = ["data/a/soft -> seed", "data/a/hard = data/a/seed"]
    archive = {"app.tar": tarred("data/", "data/a/", "data/a/seed", "data/empty/", *links)}
    site.fetch(archive)
    before = site.snapshot()
    site.fetch(archive)
    assert site.snapshot() == before

    (site.volume / "a/hard").unlink()
    site.fetch(archive)
    assert (site.volume / "a/hard").samefile(site.volume / "a/soft")
    assert site.old_files() == site.before


def test_an_identical_file_stays_and_gets_the_archives_mode(site: Site) -> None:
    inode = (site.volume / "rows").stat().st_ino
    site.fetch({"app.tar": tarred("data/rows : old")})
    found = (site.volume / "rows").stat()
    assert (found.st_ino, found.st_mode & 0o700) == (inode, 0o700)


def test_a_later_archive_follows_a_link_that_an_earlier_one_brings(site: Site) -> None:
    first = tarred("data/v1/", "data/current -> v1")
    site.fetch({"first.tar": first, "second.tar": tarred("data/current/conf")})
    assert (site.volume / "v1/conf").read_text() == "new"


def test_a_link_that_an_archive_puts_into_a_volume_leads_no_entry_out(site: Site) -> None:
    archive = tarred(f"data/out -> {site.root}/lib", "data/out/file")
    site.fetch({"app.tar": archive}, status=1)
    assert not (site.root / "lib/file").exists()


def test_output_file_replaces_the_file_that_it_names(site: Site) -> None:
    site.fetch({"app.tar": tarred("data/rows : seed"), "config": b"new"}, output_file="data/rows")
    assert (site.volume / "rows").read_text() == "new"


#: The archive, and the path that stderr names.
ARCHIVES = {
    "file.tar": (tarred("./", "./data/", "./data/empty/", "./data/rows"), "data/rows"),
    "file.tgz": (gzip.compress(tarred("data/rows")), "data/rows"),
    "file.zip": (zipped("data/rows"), "data/rows"),
    "deep.tar": (tarred("db/", "db/deep/", "db/deep/rows"), "db/deep/rows"),
    "file_for_volume.tar": (tarred("data"), "data"),
    "link_for_volume.tar": (tarred("db/deep -> elsewhere"), "db/deep"),
    "link_for_file.tar": (tarred("data/rows -> elsewhere"), "data/rows"),
    "hard_link_for_file.tar": (tarred("a", "data/rows = a"), "data/rows"),
    "file_for_directory.tar": (tarred("data/empty"), "data/empty"),
    "directory_for_file.tar": (tarred("data/rows/"), "data/rows"),
    "below_file.tar": (tarred("data/rows/a/b"), "data/rows"),
    "file_for_link.tar": (tarred("data/dangling"), "data/dangling"),
    "file.gz": (gzip.compress(b"new"), "file"),
}


@pytest.mark.parametrize("name", ARCHIVES)
def test_an_archive_that_would_change_a_file_names_it_and_adds_none(site: Site, name: str) -> None:
    content, path = ARCHIVES[name]
    before = site.snapshot()
    said = site.fetch({"first.tar": tarred("data/a", "data/z/b"), name: content}, status=1)
    assert (site.old_files(), site.snapshot()) == (site.before, before)
    assert REFUSED.format(path) in said


@pytest.mark.parametrize("link", ["app -> data/rows", "app = data/rows"])
def test_a_copy_does_not_follow_an_archives_link_to_a_volumes_file(site: Site, link: str) -> None:
    site.fetch({"links.tar": tarred("data/rows", link), "app": b"new"}, status=1, executable=True)
    assert site.old_files() == site.before


def test_an_archive_does_not_follow_an_earlier_link_to_a_volumes_file(site: Site) -> None:
    archives = {"first.tar": tarred("app -> data"), "second.tar": tarred("app/rows")}
    assert REFUSED.format("app/rows") in site.fetch(archives, status=1)
    assert site.old_files() == site.before


def test_a_damaged_archive_leaves_no_half_file(site: Site) -> None:
    whole = tarred("data/seed : " + "x" * 200_000)
    site.fetch({"cut.tar": whole[:100_000]}, status=1)
    site.fetch({"whole.tar": whole})
    assert (site.volume / "seed").stat().st_size == 200_000


def test_the_failure_counts_the_other_files(site: Site) -> None:
    names = [f"data/{number}" for number in range(300)]
    site.fetch({"one.tar": tarred(*(f"{name} : one" for name in names))})
    said = site.fetch({"two.tar": tarred(*names)}, status=1)
    assert REFUSED.format("data/0' and 299 more") in said


def test_a_sparse_file_keeps_its_holes(tmp_path: Path) -> None:
    site = Site(tmp_path, "BYPASS_CACHE", has_library=True)
    disk = tmp_path / "data/disk"
    disk.parent.mkdir()
    with disk.open("wb") as file:
        for start in (1 << 20, 5 << 20):
            file.seek(start)
            file.write(b"rows")
        file.truncate(8 << 20)

    archive = subprocess.check_output(["tar", "-C", tmp_path, "--sparse", "-c", "data/disk"])
    site.fetch({"app.tar": archive})
    assert (site.volume / "disk").read_bytes() == disk.read_bytes()
    assert (site.volume / "disk").stat().st_blocks < 2 * disk.stat().st_blocks


def test_a_cache_that_cannot_be_written_is_bypassed(tmp_path: Path) -> None:
    site = Site(tmp_path, "DOWNLOAD_AND_CACHE", has_library=True)
    (tmp_path / "cache").touch()
    assert "Fetching past the cache" in site.fetch({"app": b"new"})
    assert (site.sandbox / "app").read_text() == "new"
