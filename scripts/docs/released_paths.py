#!/usr/bin/env python3
"""Writes a stub for each page that a release names and that has moved: released_paths.py DOCS

DOCS is a copy of the directory docs. The pages are listed in released-paths.txt.
"""

import os
import sys
from pathlib import Path
from typing import NamedTuple

TABLE = Path(__file__).with_name("released-paths.txt")


class Released(NamedTuple):
    """Both paths are relative to docs/. `page` is `path` unless the content has moved."""

    path: str
    page: str
    anchor: str
    subjects: list[str]

    def link(self, suffix: str = ".md") -> str:
        """Leads from the released path to the content."""
        page = os.path.relpath(Path(self.page).with_suffix(suffix), Path(self.path).parent)
        return f"{page}#{self.anchor}" if self.anchor else page


def released() -> list[Released]:
    rows = []
    for line in TABLE.read_text("utf-8").splitlines():
        if line and not line.startswith("#"):
            path, now, *subjects = (cell.strip() for cell in line.split("|"))
            page, _, anchor = (path if now == "-" else now).partition("#")
            rows.append(Released(path, page, anchor, subjects))
    return rows


def moved() -> list[Released]:
    return [row for row in released() if row.page != row.path]


def write_stub(docs: Path, row: Released) -> None:
    title = (docs / row.page).read_text("utf-8").partition("\n")[0].removeprefix("# ")
    stub = docs / row.path
    stub.parent.mkdir(parents=True, exist_ok=True)

    # A row that wrongly calls a page moved must not replace that page.
    with stub.open("x", encoding="utf-8") as file:
        file.write(f"# This page has moved\n\nRead [{title}]({row.link()}).\n")


def main() -> None:
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_dir():
        sys.exit(__doc__)

    for row in moved():
        write_stub(Path(sys.argv[1]), row)


if __name__ == "__main__":
    main()
