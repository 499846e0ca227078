"""Rewords skip reasons for users of the kit. The suites point contributors to scripts and pages that only a clone has."""

import os
import re

from report.differences import ACCEPTED

PATH = r"(?:compat-tests|docs|oracle|scripts)/[\w./-]+"


def for_users(reason: str) -> str:
    if reason.startswith(ACCEPTED):  # the user's own words
        return reason
    not_downloaded = "run without --no-download and --read-only" if "COMPAT_NO_DOWNLOAD" in os.environ else "see the first lines of the run"
    replacements = {
        r"(compat-tests/clients\.py says why|oracle/mesos_go\.py .*)$": not_downloaded,
        r"^(?:needs )?(COMPAT_\w+): scripts/test --\w+ sets it$": r"\1 is not set",
        r".*: cargo build -p libmesos$": "needs libmesos.so, which is not part of this target",
        # Any other pointer is a remark in parentheses, or the last clause.
        rf" \((?:see )?{PATH}(?: [\w-]+)*\)": "",
        rf"[:,;] (?:see |as )?{PATH}.*": "",
    }
    for pattern, replacement in replacements.items():
        reason = re.sub(pattern, replacement, reason)
    return reason
