"""After a change to Markdown, the tests that read it stand in for CI."""

from . import git, results, sources
from .plan import CI, MARKDOWN, Part
from .results import Result

BUILD = "cargo build --workspace --locked --lib --bins --examples"


def page_readers(pages: list[str], suites: list[str]) -> Part:
    """The tests of CI that read these Markdown files."""
    crates = sorted({crate for page in pages for crate in sources.crates_that_include(page)})
    readers = [suite for suite in suites if any(sources.suite_reads(suite, page) for page in pages)]

    steps = ["scripts/internal/tidy", *(f"cargo test --locked --package={crate}" for crate in crates)]
    if readers:
        steps.append(f"compat-tests/run --strict --workers=4 --suite={','.join(readers)}")

    # With CI's setting, Cargo reuses CI's build.
    as_in_ci = {"CARGO_INCREMENTAL": "0"}
    command = " && ".join(steps)
    return Part(MARKDOWN, readers, command=command, needs=[BUILD], environment=as_in_ci, gate=True)


def with_page_readers(parts: list[Part], suites: list[str], known: list[Result], commit: str) -> list[Part]:
    """If only Markdown has changed since CI passed, the tests that read it are one more part."""
    ci = next((part for part in parts if part.name == CI), None)
    if not ci or not results.has_passed(known, ci, commit):
        return parts

    passed = results.counting(known, ci, commit)[-1].commit
    pages = [name for name in git.changed_between(passed, commit) if name.endswith(".md")]
    if not pages:
        return parts

    after_ci = parts.index(ci) + 1
    return [*parts[:after_ci], page_readers(pages, suites), *parts[after_ci:]]
