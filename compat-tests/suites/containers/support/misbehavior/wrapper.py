"""A script that injects faults in front of a program."""

import pathlib

from .faults import DELAY, HUGE_BYTES, Fault, Switch


def wrap(path: pathlib.Path, switch: Switch, real: str, affected: str = "true", output: str = "&1", errors: str = "&2") -> pathlib.Path:
    """`real`, `affected` and the redirection targets are shell text. Calls for which `affected` fails are passed on unchanged."""
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"""#!/bin/sh
real() {{ {real}; }}
is_on() {{ read -r fault <{switch.file}; [ -n "$fault" ]; }}
if {affected} && is_on; then
    mkdir {switch.hit} 2>/dev/null && first=yes || first=
    case $fault$first in
        {Fault.DOWN}*) echo the backend is down >{errors}; exit 1 ;;
        {Fault.RESTARTS}yes) real "$@" >/dev/null; kill -9 $$ ;;
        {Fault.SLOW}*) sleep {DELAY} ;;
        {Fault.HANGS}*) while is_on; do sleep 1; done ;;
        {Fault.TRANSIENT}yes) echo try again later >{errors}; exit 1 ;;
        {Fault.NONSENSE}*) real "$@" >/dev/null; printf '<html>\\377' >{output}; exit ;;
        {Fault.HUGE}*) real "$@" >/dev/null; head -c {HUGE_BYTES} /dev/zero >{output}; exit ;;
    esac
fi
real "$@"
""")
    path.chmod(0o755)
    return path
