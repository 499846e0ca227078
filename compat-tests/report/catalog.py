#!/usr/bin/env python3
"""Writes the table of suites in README.md from their docstrings. scripts/tidy checks that table and the imports of suites."""

import ast
import pathlib
import re
from collections.abc import Iterator

TESTS = pathlib.Path(__file__).resolve().parents[1]
README = TESTS / "README.md"
TABLE_HEAD = "| Suite | Targets | Subject |\n|---|---|---|\n"
#: Suites that run the cases of another suite with other fixtures.
RERUNS = {
    "java_driver_calls": {"v0_driver"},
    "java_jars": {"java_driver"},
    "namespaces": {"task_groups"},
    "python_driver_calls": {"v0_driver"},
    "python_driver_tasks": {"v0_driver_releases", "v0_driver_tasks"},
}


def suites() -> dict[str, ast.Module]:
    return {path.stem: ast.parse(path.read_text()) for path in sorted(TESTS.glob("suites/*/*.py"), key=lambda path: path.name)}


def row(name: str, suite: ast.Module) -> str:
    paragraph = " ".join((ast.get_docstring(suite) or "").partition("\n\n")[0].split())
    subject = paragraph.partition(". ")[0].rstrip(".").replace("|", r"\|")
    marks = "".join(ast.unparse(node) for node in suite.body if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "pytestmark")
    only = re.search(r"(ours|upstream)_only", marks)
    return f"| `{name}` | {only[1] if only else 'both'} | {subject} |\n"


def readme(found: dict[str, ast.Module]) -> str:
    return README.read_text().partition(TABLE_HEAD)[0] + TABLE_HEAD + "".join(row(name, suite) for name, suite in found.items())


def imported_suites(suite: ast.Module) -> set[str]:
    names = []
    for node in ast.walk(suite):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [".".join(filter(None, ["suites.folder" if node.level else None, node.module, alias.name])) for alias in node.names]
    return {name.split(".")[2] for name in names if name.startswith("suites.")} - {"support"}


def problems() -> Iterator[str]:
    found = suites()
    for name, suite in found.items():
        for other in sorted(imported_suites(suite) - RERUNS.get(name, set())):
            yield f"suites/{name}.py: imports the suite {other}; move what both need to the harness"
        if not ast.get_docstring(suite):
            yield f"suites/{name}.py: has no docstring"
    if README.read_text() != readme(found):
        yield "README.md: the table of suites is out of date; run compat-tests/report/catalog.py"


if __name__ == "__main__":
    README.write_text(readme(suites()))
