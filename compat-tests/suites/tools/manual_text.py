"""The text of the manual and of `--help`: links, wording and generated pages."""

import re
import subprocess
import sys

import pytest

from harness import interface
from harness.cluster import BIN_DIR, REPOSITORY
from harness.messages import message_class

pytestmark = [pytest.mark.basic, pytest.mark.ours_only("the manual is ours")]
README = REPOSITORY / "README.md"
CONTENTS = REPOSITORY / "docs/README.md"
DOCS = sorted((REPOSITORY / "docs").rglob("*.md"))
PAGES = [README, *(REPOSITORY / name for name in ("ARCHITECTURE.md", "CHANGELOG.md", "compat-tests/kit/README.md", "src/simulator/README.md")), *DOCS]
GUIDES = [
    *sorted(REPOSITORY.glob("docs/guides/*.md")),
    *(REPOSITORY / f"docs/{name}.md" for name in ("migration", "operate/tls-and-acls")),
]
PROGRAMS = [
    "mesos", "mesos-master", "mesos-agent", "mesos-local", "mesos-execute", "mesos-log", "mesos-migrate", "mesos-preflight", "mesos-executor",
    "mesos-plugin", "mesos-default-executor", "mesos-docker-executor", "mesos-containerizer", "mesos-io-switchboard", "mesos-logrotate-logger",
]
#: Words that readers do not search for, and the usual term for each.
USUAL_TERMS = {
    r"beginnings?": "prefix",
    r"(?<!certificate )authorit(y|ies)": "CA",
    r"processor (time|share)": "CPU time",
    r"counts? more": "overrides",
    r"containers? (in|within) (a )?containers?": "nested container",
    r"control groups?": "cgroups",
    r"mend(s|ed|ing)?": "fix",
    r"held by\W+(the )?(suites?|tests?)": "tested by",
    r"taken(?! (over|down|from|offline))": "accepted",
    r"waits? for (its|their) turn": "is queued",
    r"way back": "rollback",
    r"containers? of docker": "Docker containers",
}
#: The same, for words that programs still print because scripts match them.
USUAL_TERMS_IN_PAGES = {
    "this build": "Mesos in Rust",
    "similar tasks?": "tasks of one service",
    "messages? in doubt": "unconfirmed messages",
    r"lock(ed|ing|s)? (a |the )?(running )?clusters?": "secured cluster",
    "release gate": "release tests",
    "standby masters?": "followers",
}
#: The pages that may name our releases before 0.10.0, and why.
NAMES_EARLIER_RELEASES = {
    "guides/upgrade.md": "their executors can still run",
    "reference/flags.md": "their sandboxes can still exist",
}


def links(page):
    """(target, anchor) of each relative link."""
    prose = re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text())
    found = re.findall(r'\]\((?!http)([^)#\s]*)#?([^)\s]*)(?:\s+"[^"]*")?\)', prose)
    return [((page.parent / path).resolve() if path else page, anchor) for path, anchor in found]


def anchor_of(heading):
    return re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")


def anchors(page):
    headings = re.findall("^#+ (.*)", re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text()), re.M)
    return [anchor_of(heading) for heading in headings]


def unusual_terms(text, terms=USUAL_TERMS):
    """Code spans and blocks quote programs, so they do not count."""
    prose = re.sub(r"(?ms)^ *```.*?^ *```|`[^`]*`", "", re.sub(r"(?i)held by\s+`(compat-tests|src)/", "held by tests `", text))
    prose = " ".join(prose.split())
    return [f"'{found[0]}': write '{usual}'" for word, usual in terms.items() for found in re.finditer(rf"\b{word}\b", prose, re.I)]


def test_links_lead_to_existing_files_and_headings():
    broken = [(page, target, anchor) for page in PAGES for target, anchor in links(page)
              if not target.exists() or (anchor and anchor not in anchors(target))]
    assert broken == []


def test_bold_text_ends_in_its_paragraph():
    prose = {page: re.sub(r"(?ms)^ *```.*?^ *```|`[^`]*`", "", page.read_text()) for page in PAGES}
    assert [(page, paragraph) for page, text in prose.items()
            for paragraph in text.split("\n\n") if paragraph.count("**") % 2] == []


def test_the_contents_list_every_page_once():
    entries = re.findall(r"(?m)^ *- \[.*\]\((?!\.\./)(.*)\)$", CONTENTS.read_text())
    assert sorted([CONTENTS, *(CONTENTS.parent / path for path in entries)]) == DOCS


@pytest.mark.parametrize("question, answer", [
    ("Will it run on my OS?", "glibc"),
    ("Can I come from 1.7?", "1.7"),
    ("Why does nothing start?", "mesos explain offers"),
    ("How do I replace a master?", "empty work directory"),
    ("What replaces my C++ module?", "org_apache_mesos_LogrotateContainerLogger"),
    ("How do I roll back?", "--allow-downgrades"),
])
def test_the_readme_links_to_the_answer(question, answer):
    ((path, anchor),) = re.findall(rf"\[{re.escape(question)}\]\(([^)#]*)#?(.*?)\)", README.read_text())
    text = (REPOSITORY / path).read_text()
    sections = {anchor_of(section.partition("\n")[0]): section for section in text.split("\n## ")}
    assert answer in (sections[anchor] if anchor else text)


def test_no_guide_has_a_twin_in_the_reference():
    twins = [guide.name for guide in GUIDES if (REPOSITORY / "docs/reference" / guide.name).exists()]
    assert twins == [], "a job has one page: put its reasons and limits after its steps"


@pytest.mark.parametrize("guide", GUIDES, ids=lambda guide: guide.stem)
def test_a_guide_starts_with_its_steps(guide):
    introduction, block, _ = guide.read_text().partition("```")
    assert block, "a guide has commands"
    assert re.findall(r"(?m)^## (?:Limits|How|Why)\b.*", introduction) == []


def test_the_readme_names_the_release():
    assert f"This is release {(REPOSITORY / 'RELEASE').read_text().strip()} " in README.read_text()


@pytest.mark.extra
def test_pages_that_programs_and_scripts_name_exist():
    found = subprocess.check_output(["git", "grep", "-ohIE", r"\bdocs/[a-z/-]+\.md", "src", "scripts"], cwd=REPOSITORY, text=True)
    assert [name for name in set(found.split()) if not (REPOSITORY / name).exists()] == []


@pytest.mark.extra
def test_the_runbooks_that_this_and_the_previous_release_name_exist():
    """Daemons that are not yet upgraded still send their readers there."""
    table = "src/outcomes/src/runbooks.rs"
    commit = subprocess.check_output([REPOSITORY / "scripts/internal/build-last-release", "--commit"], text=True).strip()
    released = subprocess.check_output(["git", "show", f"{commit}:{table}"], cwd=REPOSITORY, text=True)
    for text in released, (REPOSITORY / table).read_text():
        names = re.findall(r'\("\w+", "([\w-]+)"\),', text)
        assert "agent-lost" in names
        assert [name for name in names if not (REPOSITORY / f"docs/runbooks/{name}.md").exists()] == []


def expand_braces(path):
    found = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", path)
    if not found:
        return [path]
    before, choices, after = found.groups()
    return [before + one + rest for one in choices.split(",") for rest in expand_braces(after)]


def test_our_files_in_the_map_of_the_upstream_source_exist():
    page = (REPOSITORY / "docs/internals/upstream-map.md").read_text()
    ours = " ".join(re.findall(r"([^|]*)\|$", page, re.M))
    named = [path for form in re.findall("`(.*?)`", ours) for path in expand_braces(form)]
    assert named
    assert [path for path in named if not (REPOSITORY / "src" / path).exists()] == []


def test_source_files_named_for_contributors_exist():
    launch = re.search(r"(?s)## One LAUNCH.*?\n## ", (REPOSITORY / "ARCHITECTURE.md").read_text())[0]
    text = (REPOSITORY / "docs/contributing.md").read_text() + launch
    named = re.findall(r"[\w-]+/src[\w/]*(?:\.rs)?", text)
    assert named
    assert [path for path in named if not (REPOSITORY / "src" / path).exists()] == []


def test_unusual_terms_are_found_in_prose_but_not_in_code():
    assert unusual_terms("It waits for\nits turn. Held by `compat-tests/x.py`. See `way back:`.") == [
        "'held by tests': write 'tested by'",
        "'waits for its turn': write 'is queued'",
    ]


def test_the_manual_uses_the_usual_terms():
    assert {str(page): found for page in PAGES if (found := unusual_terms(page.read_text()))} == {}


def test_written_pages_do_not_copy_the_jargon_of_messages():
    written = [page for page in DOCS if page.name != "flags.md"]
    assert {str(page): found for page in written if (found := unusual_terms(page.read_text(), USUAL_TERMS_IN_PAGES))} == {}


def earlier_releases(text):
    """A number such as 0.5 counts after a word that introduces a release, and without a unit."""
    prose = re.sub(r"(?ms)^ *```.*?^ *```", "", text)
    before = r"\b(?:releases?|Mesos in Rust|before|since|until|up to|than|from|our)\s+"
    return re.findall(before + r"0\.\d(?:\.\d)?\b(?!\s*(?:m?s|CPUs?|%|[KMG]i?B)(?!\w))", prose, re.I)


def test_releases_are_told_from_amounts():
    text = "Agents before\n0.6 and release 0.7.0 wait up to 0.5 s for jars from 0.21.0."
    assert earlier_releases(text) == ["before\n0.6", "release 0.7.0"]


def test_other_pages_describe_only_the_current_release():
    texts = {str(page.relative_to(REPOSITORY / "docs")): page.read_text() for page in DOCS}
    named = {page: found for page, text in texts.items() if (found := earlier_releases(text))}
    others = {page: found for page, found in named.items() if page not in NAMES_EARLIER_RELEASES}
    assert others == {}, "the manual describes no release before 0.10.0"


@pytest.mark.needs(*PROGRAMS)
def test_help_uses_the_usual_terms():
    commands = [line.split()[1:] for program in PROGRAMS for line in interface.command_line(program) if line.startswith("command ")]
    assert ["mesos", "agent", "drain"] in commands
    for program, *words in commands:
        done = subprocess.run([BIN_DIR / program, *words, "-h" if program == "mesos" else "--help"], capture_output=True, text=True, env={})
        assert unusual_terms(done.stdout + done.stderr) == [], (program, *words)


#: Phrases that operators could not understand in messages, and the usual term for each.
UNCLEAR_IN_MESSAGES = {
    r"as things are": "now",
    r"has to end first": "stop it first",
    r"(kill|drain) stands": "remains in effect",
    r"(tasks?|drain|container) (go|goes|run|runs) on(?=[.;,]|$)": "keeps running",
    r"learned of no": "has not found",
    r"proves? who (it is|they are)": "authenticate",
    r"anew": "again",
    r"makes? no sense": "cannot be parsed",
    r"is no (number|object|text|regular file)": "is not a",
    r"processor time": "CPU time",
    r"control groups?": "cgroups",
}


def messages(path):
    """The string literals of a Rust or JavaScript file, without its unit tests."""
    source = path.read_text().partition("#[cfg(test)]\nmod tests {")[0]
    literal = r"""'(?:[^'\\\n]|\\.)*'|`[^`]*`|""" if path.suffix == ".js" else r"'\\?.'|"
    tokens = re.findall(r"//[^\n]*|" + literal + r'"(?:[^"\\]|\\.)*"', source, re.S)
    return [re.sub(r"\\\n\s*", "", token[1:-1]) for token in tokens if not token.startswith("//")]


def test_messages_are_found_in_strings_but_not_in_comments(tmp_path):
    (tmp_path / "a.rs").write_text('// "anew"\nif quote == \'"\' { fail("the kill \\\n    stands") }\n')
    assert messages(tmp_path / "a.rs") == ['"', "the kill stands"]


def test_messages_use_the_usual_terms():
    files = [*REPOSITORY.glob("src/*/src/**/*.rs"), *REPOSITORY.glob("src/master/webui/**/*.js")]
    texts = [(path, text) for path in files if "tests" not in str(path.relative_to(REPOSITORY)) for text in messages(path) if " " in text]
    assert any("It would start here" in text for _, text in texts)
    assert [f"{path}: '{text}': write '{usual}'" for path, text in texts for phrase, usual in UNCLEAR_IN_MESSAGES.items()
            if re.search(rf"\b{phrase}\b", text, re.I)] == []


def test_the_help_of_the_conformance_kit_uses_the_usual_terms():
    text = subprocess.check_output([sys.executable, REPOSITORY / "compat-tests/run", "--help"], text=True)
    assert "--target" in text
    assert unusual_terms(text) == []


@pytest.mark.needs("mesos-master", "mesos-agent")
def test_the_page_of_flags_is_current():
    generated = subprocess.check_output([REPOSITORY / "scripts/docs/reference.py", BIN_DIR, "--markdown"], text=True)
    assert generated == (REPOSITORY / "docs/reference/flags.md").read_text(), "run scripts/lint --fix"


def test_the_page_of_acls_is_current_and_has_every_list_with_its_object_key():
    page = (REPOSITORY / "docs/operate/acls.md").read_text()
    generated = subprocess.check_output([REPOSITORY / "scripts/docs/acl_reference.py"], text=True)
    assert generated == page, "run scripts/lint --fix"
    lists = [field for field in message_class("mesos.ACLs").DESCRIPTOR.fields if field.message_type]
    assert dict(re.findall(r"^\| `(\w+)` \| `(\w+)`", page, re.M)) == {field.name: field.message_type.fields[1].name for field in lists}
