"""The comparison of the manual's shown output with the real one."""

import pytest

from harness.cluster import REPOSITORY
from harness.shown_output import Step, parse, step, steps, without_run_progress

pytestmark = pytest.mark.ours_only("the manual is ours")


def showing(text):
    return Step("page.md", "list", "mesos task list\n", text)


@pytest.mark.parametrize("shown, printed", [
    ("web.0123456789ab  9s", "web.999999999999 1m 20s\n\n"),
    ("web.3fa9c1d2-0123456789ab", "web.00000000-ba9876543210"),
    ("0c4e1a52-1111-2222-3333-0123456789ab-S0", "ffffffff-aaaa-bbbb-cccc-ba9876543210-S12"),
    ("2027-01-01T08:00:00Z on 10.0.0.1:5051", "2030-12-31T23:59:59Z on 127.0.0.1:16001"),
    ("first\n...\nlast", "first\nsecond\nthird\nlast"),
    ("first\n...\nlast", "first\nlast"),
    ("Sandbox: .../latest", "Sandbox: /tmp/mesos/latest"),
])
def test_ids_times_and_omitted_text_may_differ(shown, printed):
    showing(shown).check(printed)


@pytest.mark.parametrize("shown, printed", [
    ("3/3 healthy", "2/3 healthy"),
    ("3 services", "2 services"),
    ("mem:1024", "mem:2048"),
    ("agent1:5051", "agent2:5051"),
    ("first", "first\nwarning"),
    ("first\nfirst", "first"),
    ("first\n...\nlast", "first"),
    ("a.c", "abc"),
])
@pytest.mark.parametrize("any_order", [False, True])
def test_other_differences_fail(shown, printed, any_order):
    with pytest.raises(AssertionError, match="shows other output"):
        showing(shown).check(printed, any_order=any_order)


@pytest.mark.parametrize("printed, allowance", [
    ("done\non agent1", {"any_order": True}),
    ("on agent2\ndone", {"varying": [r"agent\d"]}),
    ("on agent1\nWaiting\ndone", {"optional": ["^Waiting"]}),
])
def test_a_suite_must_name_what_else_may_differ(printed, allowance):
    listing = showing("on agent1\ndone")
    assert listing.difference(printed)
    listing.check(printed, **allowance)


def test_a_query_is_repeated_until_its_output_has_settled():
    answers = iter(["2/3 healthy", "3/3 healthy"])
    assert showing("3/3 healthy").check(lambda: next(answers)) == "3/3 healthy"


def test_the_reports_of_a_slow_launch_are_removed():
    slow = "Waiting for an offer of cpus:1\nNo suitable offer yet.\n  1 agent is full\n"
    assert without_run_progress(f"{slow}hello\n  indented\n") == "hello\n  indented\n"


def test_both_pages_give_the_same_commands_for_a_rollback():
    assert step("migration.md", "back").script == step("guides/roll-back.md", "back").script


def test_output_belongs_to_the_commands_before_it():
    commands, output = "  ```sh list\n  ls\n  ```\n", "  ```text output\n  file\n  ```\n"
    assert parse("page.md", f"{commands}Text.\n{output}") == [
        Step("page.md", "list", "ls\n", "file\n")
    ]
    with pytest.raises(AssertionError, match="no `sh` block precedes"):
        parse("page.md", f"{commands}```console\nid\n```\n{output}")


def test_all_output_in_the_manual_follows_commands():
    assert [one for page in (REPOSITORY / "docs").rglob("*.md") for one in steps(str(page))]
