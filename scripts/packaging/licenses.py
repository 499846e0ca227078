#!/usr/bin/env python3
"""Writes the licenses of the libraries that the programs contain, as their sources state them.

    licenses.py DIRECTORY ARCHITECTURE [--static-openssl]
"""

import collections
import json
import pathlib
import re
import shutil
import subprocess
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
LICENSE_FILE = re.compile(r"licen[cs]e|unlicense|copying|copyright|notice", re.IGNORECASE)
NOT_COMPILED = {"test", "tests", "benches", "examples", "external"}
# Crates that are published without their license file, and the crate of the same project that has it.
SAME_PROJECT = {"tonic-prost": "tonic"}
HEAD = """Third-party software in Mesos in Rust

The programs contain Rust's standard library (MIT OR Apache-2.0; https://github.com/rust-lang/rust) and the following
crates, all unchanged. The source of each is at https://crates.io/crates/NAME/VERSION. Where a library offers a choice
between a permissive license and the GPL, it is used under the permissive one.
"""

Crate = dict[str, Any]


def linked_crates(architecture: str, static_openssl: bool) -> list[Crate]:
    """The dependencies of the workspace, without those that run only during builds and tests."""
    command = ["cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={architecture}-unknown-linux-gnu"]
    metadata = json.loads(subprocess.check_output(command + ["--features=libprocess/vendored-openssl"] * static_openssl, cwd=ROOT))
    crates = {crate["id"]: crate for crate in metadata["packages"]}
    dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    found = {name for name in dependencies if crates[name]["name"] == "openssl-src"}
    waiting = list(metadata["workspace_members"])
    while waiting:
        name = waiting.pop()
        if name not in found and not any("proc-macro" in target["kind"] for target in crates[name]["targets"]):
            found.add(name)
            waiting += [edge["pkg"] for edge in dependencies[name] if any(kind["kind"] is None for kind in edge["dep_kinds"])]
    return sorted((crates[name] for name in found if crates[name]["source"]), key=title)


def title(crate: Crate) -> str:
    return f"{crate['name']} {crate['version']}"


def license_texts(crate: Crate) -> dict[str, str]:
    """By path in the crate. Subdirectories have the licenses of bundled C libraries."""
    directory = pathlib.Path(crate["manifest_path"]).parent
    paths = [path.relative_to(directory) for path in sorted(directory.rglob("*")) if LICENSE_FILE.match(path.name) and path.is_file()]
    paths = [path for path in paths if path.suffix not in (".rs", ".pm") and not NOT_COMPILED & set(path.parts)]
    if paths:
        return {str(path): (directory / path).read_text("utf-8", "replace") for path in paths}
    if "Apache-2.0" in re.split(r" OR |/", crate["license"] or ""):
        return {"Apache-2.0": (ROOT / "LICENSE").read_text("utf-8")}
    sys.exit(f"{title(crate)} ({crate['license']}) has no license file. Add it to SAME_PROJECT in {__file__}, or use another crate.")


def document(crates: list[Crate]) -> str:
    by_name = {crate["name"]: crate for crate in crates}
    users = collections.defaultdict(list)
    for crate in crates:
        source = by_name[SAME_PROJECT[crate["name"]]] if crate["name"] in SAME_PROJECT else crate
        for path, text in license_texts(source).items():
            users[text.strip("\n")].append(f"{title(crate)}: {path}")
    lines = [HEAD, *(f"{title(crate)} ({crate['license']})" for crate in crates)]
    for text, names in users.items():
        lines += ["", "=" * 80, *names, "-" * 80, text]
    return "\n".join(lines) + "\n"


def main() -> None:
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--static-openssl"]):
        sys.exit(__doc__)
    directory = pathlib.Path(sys.argv[1])
    (directory / "THIRD-PARTY-LICENSES").write_text(document(linked_crates(sys.argv[2], bool(sys.argv[3:]))), "utf-8")
    toolchain = pathlib.Path(subprocess.check_output(["rustc", "--print=sysroot"], text=True).strip())
    for notices in toolchain.glob("share/doc/rust*/COPYRIGHT-library.html"):
        shutil.copyfile(notices, directory / "RUST-LIBRARY-LICENSES.html")


if __name__ == "__main__":
    main()
