"""A headless Chromium, by the WebDriver protocol, to see pages as people do."""
import base64
import json
import os
import pathlib
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator

import pytest

from . import secured
from .ports import free_port
from .waiting import Timeout, eventually

DRIVER = shutil.which("chromedriver")
# The rest keeps Chromium from looking for hosts of its own.
ARGUMENTS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--window-size=1300,900",
             "--disable-component-update", "--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE *localhost, EXCLUDE 127.*"]
TAB, ENTER = "\ue004", "\ue007"


class Browser:
    """One window; ends with its `with` block."""

    def __enter__(self):
        port = free_port()
        self.base = f"http://127.0.0.1:{port}"
        self.process = subprocess.Popen([DRIVER, f"--port={port}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            eventually(lambda: self.call("GET", "/status")["ready"], 20, "chromedriver is ready")
            # Chromium does not start as root without this.
            options = {"args": ARGUMENTS + ["--no-sandbox"] * (os.geteuid() == 0)}
            wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}}
            self.session = "/session/" + self.call("POST", "/session", capabilities={"alwaysMatch": wanted})["sessionId"]
        except BaseException:
            self.process.kill()
            raise
        return self

    def __exit__(self, *_):
        self.call("DELETE", self.session)
        self.process.terminate()
        self.process.wait()

    def call(self, method, path, **body):
        data = json.dumps(body).encode() if method == "POST" else None
        request = urllib.request.Request(self.base + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)["value"]

    def open(self, url):
        self.call("POST", self.session + "/url", url=url)

    def run(self, script, *arguments):
        """What a script returns; arguments are `arguments[0]` and so on there."""
        return self.call("POST", self.session + "/execute/sync", script=script, args=list(arguments))

    def text(self):
        """What can be read on the page."""
        return self.run("return document.body.innerText")

    def see(self, text, seconds=30):
        """Waits until the page shows the text."""
        try:
            return eventually(lambda: text in self.text(), seconds, interval=0.1)
        except Timeout:
            raise Timeout(f"the page does not show {text!r}:\n{self.text()[:1500]}\n{self.complaints()[:5]}") from None

    def click(self, text, seconds=30):
        """Follows the first link that reads so."""
        find = "const link = [...document.links].find(l => l.textContent === arguments[0]); link?.click(); return !!link"
        eventually(lambda: self.run(find, text), seconds, f"there is a link {text!r}")

    def press(self, text):
        """Presses the first button that reads so; of the dialog, if one is open."""
        find = """const buttons = (document.querySelector('dialog[open]') ?? document).querySelectorAll('button:enabled')
                  const button = [...buttons].find(b => b.textContent === arguments[0]); button?.focus(); button?.click(); return !!button"""
        eventually(lambda: self.run(find, text), what=f"there is a button {text!r}", interval=0.1)

    def type(self, keys, into=None):
        """On the keyboard; over what the field named `into` holds."""
        if into:
            self.run("const field = document.getElementsByName(arguments[0])[0]; field.focus(); field.select()", into)
        strokes = [{"type": way, "value": key} for key in keys for way in ("keyDown", "keyUp")]
        self.call("POST", self.session + "/actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def resize(self, width, height):
        size = dict(width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.call("POST", self.session + "/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride", params=size)

    def save_downloads(self, directory: pathlib.Path) -> None:
        wanted = {"behavior": "allow", "downloadPath": str(directory)}
        command = "Browser.setDownloadBehavior"
        self.call("POST", self.session + "/goog/cdp/execute", cmd=command, params=wanted)

    def new_tab(self, close=False):
        """Goes on in a new tab; with `close`, the only one."""
        others = self.call("GET", self.session + "/window/handles") if close else []
        new = self.call("POST", self.session + "/window/new", type="tab")["handle"]
        for handle in others:
            self.call("POST", self.session + "/window", handle=handle)
            self.call("DELETE", self.session + "/window")
        self.call("POST", self.session + "/window", handle=new)

    def picture(self, name):
        """Saves a screenshot, if COMPAT_PICTURES names a directory."""
        if directory := os.environ.get("COMPAT_PICTURES"):
            pathlib.Path(directory, f"{name}.png").write_bytes(base64.b64decode(self.call("GET", self.session + "/screenshot")))

    def complaints(self):
        """What the console has of errors."""
        return [entry["message"] for entry in self.call("POST", self.session + "/se/log", type="browser") if entry["level"] == "SEVERE"]


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    if not DRIVER:
        pytest.skip("no chromedriver (Debian package chromium-driver)")
    with Browser() as started:
        yield started


@pytest.fixture
def window(chromium: Browser) -> Iterator[Browser]:
    """A new tab, in which no script may fail."""
    secured.needs_open_cluster("the browser has no certificate")
    yield chromium
    complaints = [text for text in chromium.complaints() if re.search("Uncaught|TypeError|ReferenceError|Content Security", text)]
    chromium.new_tab(close=True)
    assert complaints == []
