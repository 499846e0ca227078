"""Takes commands from a runbook, runs them, and compares the output that the page shows."""

from collections.abc import Callable, Iterable
from typing import Any

from harness.shown_output import step
from suites.tools.support.runbook_text import RUNBOOKS, code_spans, remedies

#: Runs a script on the named machine, and returns its output.
Shell = Callable[[str, str], str]


class Reader:
    """`run` needs a script to succeed, and `attempt` does not."""

    def __init__(self, run: Shell, attempt: Shell, name: str, followed: Iterable[str]) -> None:
        self.run = run
        self.attempt = attempt
        self.path = f"runbooks/{name}.md"

        # A case may take a command from the diagnosis, or from a remedy that it names.
        page = RUNBOOKS / f"{name}.md"
        self.text = page.read_text()
        for heading, text in remedies(page).items():
            if heading not in followed:
                self.text = self.text.replace(text, "")

    def script(self, label: str) -> str:
        assert f"```sh {label}\n" in self.text, f"{label} belongs to another remedy"
        return step(self.path, label).script

    def compare(self, label: str, printed: str | Callable[[], str], **options: Any) -> str:
        return step(self.path, label).check(printed, **options)

    def do(self, label: str, on: str = "master1", **options: Any) -> str:
        """Runs a block once. It must succeed."""
        return self.compare(label, self.run(self.script(label), on), **options)

    def see(self, label: str, on: str = "master1", **options: Any) -> str:
        """Repeats a query until it prints what the page shows."""
        assert step(self.path, label).shown, f"{self.path} shows no output for {label}"
        script = self.script(label)
        return self.compare(label, lambda: self.attempt(script, on), **options)

    def quoted(self, command: str, **placeholders: str) -> str:
        """A command that the page quotes in a sentence, with its placeholders filled in."""
        assert command in code_spans(self.text), f"{self.path} does not quote `{command}`"
        return " ".join(placeholders.get(word, word) for word in command.split())

    def type(self, command: str, on: str = "master1", **placeholders: str) -> str:
        """Runs a quoted command. It must succeed."""
        return self.run(self.quoted(command, **placeholders), on)

    def confirm(self, command: str, **placeholders: str) -> str:
        """The same, for a command that asks its user to confirm."""
        return self.run(f"{self.quoted(command, **placeholders)} --yes", "master1")
