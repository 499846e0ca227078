#!/usr/bin/env python3
"""Makes the reference of flags from what the programs declare, as their `--help` prints it.

    reference.py PROGRAMS --markdown     prints docs/reference/flags.md
    reference.py PROGRAMS SHARE          writes man pages and completions for bash below SHARE
"""

import dataclasses
import pathlib
import re
import subprocess
import sys

PROGRAMS = {
    "mesos-master": (8, "offers the resources of agents to frameworks"),
    "mesos-agent": (8, "runs the tasks of frameworks on a machine"),
    "mesos-local": (1, "runs a master and agents in one process"),
    "mesos-execute": (1, "runs a task on a cluster"),
}
RULES = ("Each flag can also be set as an environment variable MESOS_NAME; the command line overrides it. "
         "A value file://PATH is replaced by that file's contents.")
#: Their defaults depend on who asks, and where.
BY_MACHINE = {"launcher", "runtime_dir"}
#: How `--help` marks a flag that does nothing, before the reason.
WITHOUT_EFFECT = "Accepted, but without effect: "


@dataclasses.dataclass
class Flag:
    forms: list[str]
    text: str

    @property
    def name(self) -> str:
        return re.sub(r"^--(\[no-])?|=VALUE$", "", self.forms[0])


def declared(program: pathlib.Path) -> list[Flag]:
    done = subprocess.run([program, "--help"], capture_output=True, text=True, env={})
    flags = []
    for entry in re.split(r"^  (?=--)", done.stdout + done.stderr, flags=re.M)[1:]:
        forms, text = re.split(r"\s{2,}", entry, maxsplit=1)
        flag = Flag(forms.split(", "), " ".join(text.split()).replace(" (default: )", ""))
        if flag.name in BY_MACHINE:
            flag.text = re.sub(r"\(default: [^)]*\)", "(default: depends on the machine and user, see `--help`)", flag.text)
        flags.append(flag)
    return flags


def without_effect(flags: list[Flag]) -> list[str]:
    """One row for each reason. What these flags do in Apache Mesos is left to `--help`."""
    names: dict[str, list[str]] = {}
    for flag in flags:
        if found := re.search(rf"{WITHOUT_EFFECT}(.*?\.)(?: (Since .*))?$", flag.text):
            since = f" ({found[2].removesuffix('.')})" if found[2] else ""
            names.setdefault(found[1], []).append(f"`--{flag.name}`{since}")

    lines = ["", "## Flags without effect", "", "| Accepted flags | Reason |", "|---|---|"]
    for reason, group in names.items():
        lines.append(f"| {', '.join(dict.fromkeys(group))} | {reason[0].upper()}{reason[1:]} |")
    return lines


def markdown(programs: pathlib.Path) -> str:
    master, agent = declared(programs / "mesos-master"), declared(programs / "mesos-agent")
    parts = {
        "Both daemons": [flag for flag in master if flag in agent],
        "mesos-master": [flag for flag in master if flag not in agent],
        "mesos-agent": [flag for flag in agent if flag not in master],
    }
    lines = ["# Flags", "", RULES, "`scripts/lint --fix` generates this page from `--help`."]
    for title, flags in parts.items():
        lines += ["", f"## {title}", "", "| Flag | Description |", "|---|---|"]
        for flag in flags:
            if WITHOUT_EFFECT in flag.text:
                continue
            forms = ", ".join(f"`{form.removesuffix('=VALUE')}`" for form in flag.forms)
            lines.append("| {} | {} |".format(forms, flag.text.replace("|", r"\|")))
    return "\n".join(lines + without_effect(master + agent))


def man_page(name: str, flags: list[Flag]) -> str:
    def roff(text: str) -> str:
        return "\\&" + re.sub("`([^`]*)`", r"\\fB\1\\fR", text.replace("\\", r"\e").replace("-", r"\-"))

    section, purpose = PROGRAMS[name]
    lines = [f'.TH {name.upper()} {section} "" "Mesos 1.11.0"', ".ad l", ".SH NAME", rf"{name} \- {purpose}"]
    lines += [".SH SYNOPSIS", roff(f"`{name}` [--FLAG=VALUE]..."), ".SH OPTIONS", *[roff(RULES)] * (section == 8)]
    for flag in flags:
        lines += [".TP", roff(", ".join(f"`{form}`" for form in flag.forms)), roff(flag.text)]
    return "\n".join([*lines, ".SH SEE ALSO", roff("`mesos`(1), /usr/share/doc/mesos"), ""])


def completion(name: str, flags: list[Flag]) -> str:
    words = [f"--{flag.name}=" if "=" in flag.forms[0] else f"--{flag.name} --no-{flag.name}" for flag in flags]
    return f"complete -o default -o nospace -W '{' '.join(words)}' {name}\n"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    programs = pathlib.Path(sys.argv[1]).resolve()
    if sys.argv[2] == "--markdown":
        print(markdown(programs))
        return
    for name, (section, _) in PROGRAMS.items():
        flags = declared(programs / name)
        for place, write in ((f"man/man{section}/{name}.{section}", man_page), (f"bash-completion/completions/{name}", completion)):
            path = pathlib.Path(sys.argv[2], place)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(write(name, flags))


if __name__ == "__main__":
    main()
