"""locked_agent.py PORT STATUS: accepts messages without a greeting, and refuses every GET.

It stands in for an Apache agent with a password or a firewall rule for its metrics. The agent of
the oracle runs in local mode, which does not apply `--firewall_rules`.
"""

import socketserver
import sys


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line.startswith(b"POST "):
                self.respond("202 Accepted")
            elif line.startswith(b"GET "):
                self.respond(sys.argv[2])
                return

    def respond(self, status: str) -> None:
        self.wfile.write(f"HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True


if __name__ == "__main__":
    Server(("", int(sys.argv[1])), Handler).serve_forever()
