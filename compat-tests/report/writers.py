"""The reports of a run: text for people, JUnit XML for CI servers, JSON for programs."""
import collections
import itertools
import json
import xml.etree.ElementTree as xml

from . import ledger, skips
from .outcomes import count

TOLD_REASONS = 160  # characters of a reason that the text shows; the other reports have all
MOST_NAMED = 8  # uncovered rows of one reason that the text names; the others are counted


def by_suite(cases):
    return {suite: list(group) for suite, group in itertools.groupby(sorted(cases, key=lambda c: c.suite), lambda c: c.suite)}


def coverage(rows, cases):
    """For each area its rows: {"outcome", "cases"}, or {"outcome": "uncovered", "reason"}."""
    areas = collections.defaultdict(dict)
    for row in rows:
        mine = row.cases(cases)
        areas[row.area][row.name] = dict(outcome=ledger.outcome(mine), cases=[c.id for c in mine]) if row.patterns else dict(
            outcome="uncovered", reason=row.reason)
    return dict(areas)


def text(about, cases, areas, lacking=None):
    """`about`: target, version and the like. `areas`: of `coverage`; none when only a part was run. `lacking`: replaces `skips.not_shown`."""
    lines = [f"{'suite':24}{'passed':>8}{'failed':>8}{'skipped':>8}{'seconds':>9}"]
    for suite, mine in by_suite(cases).items():
        n = count(mine)
        lines.append(f"{suite:24}{n['passed']:8}{n['failed']:8}{n['skipped']:8}{sum(c.seconds for c in mine):9.1f}")
    reasons = collections.Counter(c.reason for c in cases if c.outcome == "skipped")
    lines += [""] + [f"SKIPPED {n}: {shortened(reason)}" for reason, n in reasons.most_common()]
    lines += failures(cases)
    areas = interface(areas)
    if areas:
        lines += ["", f"{'interface of Apache Mesos 1.11.0':44}{'covered':>8}{'of':>5}{'passed':>8}{'failed':>8}{'skipped':>8}{'not run':>8}"]
    for area, rows in areas.items():
        n = collections.Counter(row["outcome"] for row in rows.values())
        lines.append(f"{area:44}{len(rows) - n['uncovered']:8}{len(rows):5}" + "".join(f"{n[o]:8}" for o in ("passed", "failed", "skipped", "not run")))
    lines += uncovered(areas)
    if lacking := lacking or skips.not_shown(cases):
        lines += ["", f"{'could not be shown on this machine, which lacks':56}{'cases':>6}  suites"]
    for name, mine in lacking.items():
        lines.append(f"{name:56}{len(mine):6}  {', '.join(by_suite(mine))}")
    return "\n".join(lines + verdict(about, cases)) + "\n"


def summary(about, cases, areas):
    """The short form of `text`, for people who test their own cluster or build."""
    reasons = collections.Counter("not applicable to this target" if c.reason.startswith(("ours_only:", "upstream_only:")) else c.reason
                                  for c in cases if c.outcome == "skipped")
    lines = [f"SKIPPED {n}: {shortened(reason)}" for reason, n in reasons.most_common()] + failures(cases)
    if rows := [row["outcome"] for area in interface(areas).values() for row in area.values()]:
        tested = rows.count("passed") + rows.count("failed")
        lines.append(f"This run tested {tested} of the {len(rows)} calls, events, messages, endpoints and capabilities of Apache Mesos 1.11.0.")
    return "\n".join(lines + ["--report-dir=DIR writes the full report."] + verdict(about, cases)) + "\n"


def interface(areas):
    """Without upstream's tests: only the cited ones have rows, so their share would say nothing."""
    return {area: rows for area, rows in areas.items() if area != ledger.CITED}


def failures(cases):
    lines = []
    for case in cases:
        if case.outcome == "failed":
            lines.append(f"FAILED {case.id}" + " (a program under test died)" * case.died + f": {headline(case.reason)}")
            lines += [f"  {line}" for line in case.task_stderr]
    return lines


def verdict(about, cases):
    n = count(cases)
    return ["", *(f"{name}: {value}" for name, value in about.items()), f"{n['passed']} passed, {n['failed']} failed, {n['skipped']} skipped"]


def uncovered(areas):
    """One line for each reason of an area, with the rows or, if they are many, their number."""
    lines = []
    for area, rows in areas.items():
        reasons = collections.defaultdict(list)
        for name, row in rows.items():
            if row["outcome"] == "uncovered":
                reasons[row["reason"]].append(name)
        for reason, names in reasons.items():
            lines.append(f"uncovered: {area}: {', '.join(names) if len(names) <= MOST_NAMED else f'{len(names)} rows'} ({reason})")
    return lines


def headline(reason):
    """The first line of a failure is the difference."""
    return reason.partition("\n")[0][:3 * TOLD_REASONS]


def shortened(reason):
    line = " ".join(reason.split())
    return line if len(line) <= TOLD_REASONS else line[:TOLD_REASONS] + "..."


def as_json(about, cases, areas):
    suites = {suite: dict(count(mine), cases=[dict(name=c.name, outcome=c.outcome, seconds=c.seconds, reason=c.reason)
                                             for c in mine]) for suite, mine in by_suite(cases).items()}
    return json.dumps(dict(about, **count(cases), suites=suites, coverage=areas), indent=1) + "\n"


def junit(about, cases):
    root = xml.Element("testsuites", name=f"compat-tests on {about['target']}")
    for suite, mine in by_suite(cases).items():
        n = count(mine)
        element = xml.SubElement(root, "testsuite", name=suite, tests=str(len(mine)), failures=str(n["failed"]), skipped=str(n["skipped"]),
                                 time=f"{sum(c.seconds for c in mine):.3f}")
        properties = xml.SubElement(element, "properties")
        for name, value in about.items():
            xml.SubElement(properties, "property", name=name, value=str(value))
        for case in mine:
            found = xml.SubElement(element, "testcase", classname=suite, name=printable(case.name), time=f"{case.seconds:.3f}")
            if case.outcome == "failed":
                xml.SubElement(found, "failure", message=printable(headline(case.reason))).text = printable(case.reason)
            elif case.outcome == "skipped":
                xml.SubElement(found, "skipped", message=printable(case.reason))
    xml.indent(root)
    return xml.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def printable(value):
    """Without the control characters that XML cannot hold."""
    return "".join(c if c in "\t\n" or ord(c) >= 32 else repr(c)[1:-1] for c in value)
