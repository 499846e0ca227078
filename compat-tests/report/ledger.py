"""The ledger (ledger.toml): which cases hold which row of Mesos's interface, and what a run says of each row."""
import ast
import dataclasses
import pathlib
import re
import tomllib

HERE = pathlib.Path(__file__).resolve().parents[1]
PATH = HERE / "ledger.toml"
CITED = "upstream's own tests, as cited by ours"
CITATION = re.compile(r"upstream: ([A-Z]\w*\.[A-Za-z][\w/]*(?:, [A-Z]\w*\.[A-Za-z][\w/]*)*)")


@dataclasses.dataclass
class Row:
    """`patterns` name cases (`suite::test_name[parameters]`, `*` for any text); without any, `reason` says why."""
    area: str
    name: str
    patterns: list
    reason: str = ""

    def cases(self, cases):
        wanted = [expression(p) for p in self.patterns]
        return [c for c in cases if any(w.fullmatch(c.id) for w in wanted)]


def expression(pattern):
    return re.compile(".*".join(re.escape(part) for part in pattern.split("*")))


def read():
    """The rows of ledger.toml, and one for each upstream test that a case cites."""
    rows = []
    for area, entries in tomllib.loads(PATH.read_text()).items():
        for reason, names in entries.pop("uncovered", {}).items():
            rows += [Row(area, name, [], reason) for name in names]
        for name, patterns in entries.items():
            patterns = [patterns] if isinstance(patterns, str) else patterns
            rows.append(Row(area, name, [p.replace("{}", name) for p in patterns]))
    return rows + cited()


def tests():
    """Every test in suites/: its function, by `suite::test_name`, and its source."""
    for path in sorted((HERE / "suites").glob("*/*.py")):
        text = path.read_text()
        lines = text.split("\n")
        for node in ast.parse(text).body:
            if isinstance(node, ast.FunctionDef) and node.name.startswith("test_"):
                yield f"{path.stem}::{node.name}", "\n".join(lines[node.lineno - 1:node.end_lineno])


def cited():
    """A comment `# upstream: ...` in a test is its own entry in the ledger; many stand in Rust tests."""
    found, area = {}, CITED
    for test, source in tests():
        for names in CITATION.findall(source):
            for name in names.split(", "):
                found.setdefault(name, []).append(f"{test}*")
    rows = [Row(area, name, patterns) for name, patterns in sorted(found.items())]
    sources = sorted((HERE.parent / "src").rglob("*.rs"))
    in_rust = {name: path for path in sources for names in CITATION.findall(path.read_text()) for name in names.split(", ")}
    return rows + [Row(area, name, [], f"held by Rust tests of {path.relative_to(HERE.parent).parts[1]}")
                   for name, path in sorted(in_rust.items()) if name not in found]


def problems(rows, ids, left_out=()):
    """What is wrong with the ledger, given the ids of all cases, or those of all tests: then parameters are not looked at.
    Patterns for the suites `left_out` are not checked."""
    seen, functions = set(), not any("[" in i for i in ids)
    for row in rows:
        if (row.area, row.name) in seen:
            yield f"{row.area}: {row.name} is there twice"
        seen.add((row.area, row.name))
        for pattern in row.patterns:
            if pattern.partition("::")[0] in left_out:
                continue
            wanted = expression(pattern.partition("[")[0] if functions else pattern)
            if not any(wanted.fullmatch(i) for i in ids):
                yield f"{row.area}: {row.name} names {pattern}, which is no case"


def outcome(cases):
    """Of a row, by its cases: the worst that happened; a skipped case beside a passed one does not count."""
    outcomes = {c.outcome for c in cases}
    return next((o for o in ("failed", "passed", "skipped") if o in outcomes), "not run")
