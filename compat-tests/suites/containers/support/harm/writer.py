"""A process that writes rows to a volume at the test's orders, as a database does for a client.

Orders go through a FIFO in the sandbox, and the replies to a file there. An idle writer therefore
uses no CPU time, and the order of all writes is known without a clock.
"""

import errno
import os
import pathlib

from harness.waiting import eventually

#: How long anything may take. The cases share the machine with each other, or run in an emulator.
PATIENCE = 180

#: `serve NAME DIRECTORY`. After SIGTERM it goes on, so that the test decides how long a save takes.
#: A successor can have another user, so everybody may write to the files.
SCRIPT = """
cd "$MESOS_SANDBOX"
umask 0
open_rows() { /bin/busybox mkdir -p "$1" && exec 3>>"$1/rows"; }
serve() {
  /bin/busybox mkfifo "$1.orders"
  exec 4<>"$1.orders" 5>>"$1.replies"
  trap 'echo stopping >&5' TERM
  open_rows "$2" && /bin/busybox cat "$2/rows" >"$1.found" && echo ready >&5 || exit 1
  while :; do
    read -r order row <&4 || continue
    case $order in
      write) echo "$row" >&3 ;;
      keep) memory="$memory $row" ;;
      save) printf '%s\\n' $memory >&3 ;;
      close) exec 3>&- ;;
      open) open_rows "$2" ;;
      exit) exit ;;
    esac && echo "$order $row done" >&5 || echo "$order $row failed" >&5
  done
}
"""


class Writer:
    """`role` is first, second, leak or journal."""

    def __init__(self, role: str, executor: str, sandbox: pathlib.Path) -> None:
        self.role, self.executor, self.sandbox = role, executor, sandbox
        self.acknowledged: list[str] = []
        self.orders = 0

    def replies(self) -> list[str]:
        return (self.sandbox / f"{self.role}.replies").read_text().splitlines()

    def has_said(self, line: str) -> bool:
        return line in self.replies()

    def found_rows(self) -> set[str]:
        """Those that it has read at its start."""
        return set((self.sandbox / f"{self.role}.found").read_text().split())

    def send(self, text: str) -> bool:
        """Whether the process is there to read it."""
        try:
            fifo = os.open(self.sandbox / f"{self.role}.orders", os.O_WRONLY | os.O_NONBLOCK)
            with open(fifo, "w") as file:
                file.write(text)
        except OSError as error:
            if error.errno not in (errno.ENXIO, errno.EPIPE):
                raise
            return False
        return True

    def is_alive(self) -> bool:
        return self.send("")

    def await_any(self, *lines: str) -> None:
        """Also returns if the process ends."""

        def is_over() -> bool:
            return any(map(self.has_said, lines)) or not self.is_alive()

        eventually(is_over, PATIENCE, f"{self.role} says {lines[0]!r}")

    def order(self, word: str) -> str | None:
        """Returns the number of the order, as a row, if the writer has acknowledged it."""
        self.orders += 1
        row = f"{self.role}-{self.orders}"
        self.send(f"{word} {row}\n")
        self.await_any(f"{word} {row} done", f"{word} {row} failed")
        if not self.has_said(f"{word} {row} done"):
            return None

        if word in ("write", "keep"):
            self.acknowledged.append(row)
        return row

    def exit(self) -> None:
        self.send("exit\n")
        eventually(lambda: not self.is_alive(), PATIENCE, f"{self.role} exits")
