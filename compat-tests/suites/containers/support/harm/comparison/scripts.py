"""The shell code of a launch. It reports through the files of a `Writer`."""

import shlex

from .programs import SERVICE, Start

#: The same shell and tools on the host and in each image. Any command that fails ends the task.
SHELL = "/bin/busybox sh -ec"
ROLE = "task"

#: Without an image a task starts in its sandbox, whose path a pod's user may be unable to follow.
OPEN = f"""
[ -e stdout ] || cd "$MESOS_SANDBOX"
umask 022
mkfifo {ROLE}.orders
exec 4<>{ROLE}.orders 5>>{ROLE}.replies
"""
#: `look` leaves out the mode of the top directory, which the agent may close to other users. What
#: that does to the task shows in its other lines.
FUNCTIONS = """
say() { echo "$*" >&5; }
look() {
  say "sees $1 of $(stat -L -c %u:%g "$1")"
  find "$1/" -mindepth 1 | sort | while read -r path; do
    content=$(if [ -L "$path" ]; then readlink "$path"; elif [ -f "$path" ]; then cat "$path"; fi)
    say "sees $path $(stat -c '%A %u:%g' "$path")" $content
  done
}
commit() {
  touch "$1/journal"
  echo "$2" >>"$1/rows"
  rm "$1/journal"
  say "wrote $2"
}
"""
#: As many queue workers do.
WORKER = """
signals=0
trap 'signals=$((signals + 1)); say "got signal $signals"; [ $signals = 1 ] || exit 1' TERM
"""


def service(start: Start) -> str:
    looks = "\n".join(f"look {path}" for path in ("$DATA", *start.reads))
    return f"""{FUNCTIONS}{WORKER * start.is_worker}
say "runs as $(id -u):$(id -g)"
{looks}
commit {start.place} $LAUNCH-before
say waiting
until read -r order <&4; do :; done
{looks}
commit {start.place} $LAUNCH-after
say done
{start.finish}"""


def command(start: Start, number: int, volume: str, first_step: str) -> str:
    serve = service(start)
    if start.drops_root:
        drop = f"/usr/bin/setpriv --reuid={SERVICE} --regid={SERVICE} --clear-groups"
        # Only its owner may enter a sandbox.
        serve = f"chmod o+x .\nexec {drop} {SHELL} {shlex.quote(serve)}"

    variables = f"export DATA={volume} LAUNCH={number}"
    script = "\n".join([OPEN, variables, first_step, "mkdir -p $DATA", start.prepare, serve])
    return f"exec {SHELL} {shlex.quote(script)}"
