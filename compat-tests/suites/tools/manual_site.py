"""The manual's site in a browser: its search, its sidebar, and its pages on a phone."""

import os
import subprocess

import pytest

from harness.browser import chromium, window  # noqa: F401
from harness.cluster import REPOSITORY
from harness.jvm_packages import conda
from harness.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.ours_only("the manual is ours")]
MDBOOK = "0.5.2"
DOCS = REPOSITORY / "docs"
#: The window of a small laptop, and a phone.
LAPTOP, PHONE = (1366, 650), (390, 844)
JOBS = {
    "backup": "guides/backup.md",
    "upgrade": "guides/upgrade.md",
    "zookeeper down": "runbooks/no-leader.md",
    "drain": "guides/patch-machines.md",
    "certificate": "guides/certificates.md",
}
#: Words of other systems and of symptoms, and a page that must be among the first three results.
OTHER_WORDS = {
    "task stuck staging": "runbooks/task-stuck.md",
    "task pending": "guides/tasks.md",
    "exit code 137": "guides/tasks.md",
    "cordon": "guides/patch-machines.md",
    "drain node": "guides/patch-machines.md",
    "cron": "guides/jobs.md",
    "service discovery": "guides/proxy.md",
    "load balancer": "guides/proxy.md",
    "kubectl": "concepts.md",
}
#: The runbooks, a page with tables of remedies, and one with long warnings.
PAGES_WITH_REMEDIES = [
    *sorted(DOCS.glob("runbooks/*.md")),
    DOCS / "frameworks/api.md",
    DOCS / "guides/roll-back.md",
]

#: The text that ends beyond the screen, or that its own box cuts off.
OFF_THE_SCREEN = """
    const isCut = element => element.getBoundingClientRect().right > innerWidth
        || element.scrollWidth > element.clientWidth + 1
    return [...document.querySelectorAll('main :is(p, li, td, pre > code)')]
        .filter(isCut).map(element => element.innerText.slice(0, 80))"""


def build(directory):
    path = f"{conda('mdbook', MDBOOK)}/bin:{os.environ['PATH']}"
    command = [REPOSITORY / "scripts/manual", directory]
    return subprocess.run(command, env=os.environ | {"PATH": path}, capture_output=True, text=True)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The URL of the site's top directory. The build fails on a broken link."""
    directory = tmp_path_factory.mktemp("site")
    built = build(directory)
    assert built.returncode == 0, built.stderr
    return directory.as_uri()


def url(site, page):
    name = page.replace("README.md", "index.md").removesuffix(".md")
    return f"{site}/docs/{name}.html"


def first_results(window, words):  # noqa: F811
    """The URLs of three pages. Results for these words replace the previous ones at once."""
    script = """
        const field = document.getElementById('mdbook-searchbar')
        field.value = arguments[0]
        field.dispatchEvent(new KeyboardEvent('keyup'))
        return [...document.querySelectorAll('#mdbook-searchresults a')].map(link => link.href)"""
    found = eventually(lambda: window.run(script, words), 120, f"{words!r} has results")

    window.picture(f"manual-search-{words}")
    return [link.partition("?")[0] for link in found[:3]]


def test_the_search_finds_the_page_for_the_job(site, window):  # noqa: F811
    # All searches share a tab, because loading the index takes seconds.
    window.resize(*LAPTOP)
    window.open(f"{site}/index.html")
    window.run("document.getElementById('mdbook-search-toggle').click()")

    first = {words: first_results(window, words)[0] for words in JOBS}
    assert first == {words: url(site, page) for words, page in JOBS.items()}

    found = {words: first_results(window, words) for words in OTHER_WORDS}
    missed = {words: found[words] for words, page in OTHER_WORDS.items()
              if url(site, page) not in found[words]}
    assert missed == {}


def test_the_sidebar_fits_one_screen_until_a_group_is_opened(site, window):  # noqa: F811
    window.resize(*LAPTOP)
    window.open(f"{site}/index.html")
    window.see("For contributors")
    window.picture("manual-sidebar")

    sidebar = "const sidebar = document.querySelector('.sidebar-scrollbox'); "
    assert window.run(sidebar + "return sidebar.scrollHeight - sidebar.clientHeight") == 0
    assert "Design decisions" not in window.run(sidebar + "return sidebar.innerText")

    # Readers click the group's name, not only its arrow.
    window.run(sidebar + """
        const name = [...sidebar.querySelectorAll('span')].findLast(e => e.innerText === 'Internals')
        const {left, top} = name.getBoundingClientRect()
        document.elementFromPoint(left + 5, top + 5).click()""")
    assert "Design decisions" in window.run(sidebar + "return sidebar.innerText")


def test_on_a_phone_no_remedy_is_off_the_screen(site, window):  # noqa: F811
    window.resize(*PHONE)
    cut = {}
    for page in PAGES_WITH_REMEDIES:
        window.open(url(site, str(page.relative_to(DOCS))))
        assert window.run("return document.querySelector('main h1')?.innerText"), page
        window.picture(f"manual-phone-{page.stem}")
        cut[page.name] = window.run(OFF_THE_SCREEN)

    assert {page: texts for page, texts in cut.items() if texts} == {}


def test_a_directory_with_other_files_is_not_emptied(tmp_path):
    (tmp_path / "notes").write_text("mine")
    assert "has other files than a site" in build(tmp_path).stderr
    assert (tmp_path / "notes").read_text() == "mine"
