"""Chromium in front of a cluster, and a tab without a browser.

To run one file, or one test of it, as root with `pontoon` and the clients on the PATH:

    KUBECONFIG=$(mktemp -d)/data/admin.kubeconfig unshare -n sh -c 'ip link set lo up; python3 -B tasks.py -k shell'
"""

import base64
import json
import os
import shutil
import ssl
import time
import unittest

import cluster
import websocket
from cluster import PATIENCE, until
from selenium import webdriver
from selenium.common import ElementClickInterceptedException, ElementNotInteractableException, StaleElementReferenceException
from selenium.webdriver import Keys

FIND = """
const [selector, text] = arguments;
const found = [...document.querySelectorAll(selector)].filter((it) => it.checkVisibility());
return found.find((it) => text === null || it.textContent.trim() === text);
"""
FOLLOW = f"const link = (() => {{{FIND}}})(); link?.focus(); link?.click(); return Boolean(link)"
TEXTS = "return [...document.querySelectorAll(arguments[0])].filter((it) => it.checkVisibility()).map((it) => it.textContent)"


def chromium():
    program, driver = map(shutil.which, ["chromium", "chromedriver"])
    assert program and driver, "install Debian's chromium and chromium-driver"
    os.environ["SE_OFFLINE"] = "true"
    options = webdriver.ChromeOptions()
    options.binary_location = program
    options.accept_insecure_certs = True
    options.set_capability("goog:loggingPrefs", {"browser": "WARNING"})
    for flag in [
        "headless",
        "no-sandbox",  # The tests run as root.
        "disable-gpu",
        "disable-dev-shm-usage",
        "disable-component-update",
        "no-proxy-server",
        "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        "window-size=1400,1000",
        f"user-data-dir={cluster.DATA.parent}/chromium",
    ]:
        options.add_argument(f"--{flag}")
    return webdriver.Chrome(options, webdriver.ChromeService(driver))


def main():
    # A second failure would mostly follow from the first, and each takes all the patience.
    unittest.main(verbosity=2, failfast=True)


class Story(unittest.TestCase):
    """Tests that share a cluster and a browser. Each fails if the browser logs an error."""

    settings = ()

    @classmethod
    def setUpClass(cls):
        cls.browser = chromium()
        cls.addClassCleanup(cls.browser.quit)
        cls.dev = cluster.start(*cls.settings)
        cls.addClassCleanup(cls.dev.stop)
        cls.origin = cls.dev.links()[0].split("/#")[0]
        cls.browser.get(cls.dev.links()[0])
        until(lambda: cls.browser.execute_script(TEXTS, "h1"))

    def tearDown(self):
        self.assertEqual(self.errors(), [])

    def errors(self):
        """Since the last call."""
        return [it["message"] for it in self.browser.get_log("browser") if it["level"] == "SEVERE"]

    def script(self, *words):
        return self.browser.execute_script(*words)

    def wait(self, probe):
        return until(probe, lambda: self.script("return `${location}\\n${document.body.innerText.slice(-6000)}`"))

    def texts(self, selector):
        return [it.replace("\xa0", " ").strip() for it in self.script(TEXTS, selector)]

    def see(self, *texts, within="main"):
        """Waits until one visible element has all texts."""
        self.wait(lambda: any(all(text in it for text in texts) for it in self.texts(within)))

    def complete(self):
        self.wait(lambda: self.texts("main[aria-busy=false]"))

    def load(self, path):
        """As someone who was sent the address."""
        self.browser.get(self.origin + path)
        self.complete()

    def open(self, path):
        """As the browser's button Forward does, which costs less than a new document."""
        self.script("history.pushState(null, '', arguments[0]); dispatchEvent(new PopStateEvent('popstate'))", path)
        self.complete()

    def find(self, selector, text=None):
        return self.wait(lambda: self.script(FIND, selector, text))

    def click(self, text, selector="main a, main button"):
        def clicked():
            try:
                self.find(selector, text).click()
                return True
            except (StaleElementReferenceException, ElementClickInterceptedException, ElementNotInteractableException):
                return False  # The page is live, and has moved.

        self.wait(clicked)

    def follow(self, text, selector="main a"):
        """Finds and opens a link in one step: a live page can replace it in between."""
        self.wait(lambda: self.script(FOLLOW, selector, text))
        self.complete()

    def press(self, *keys):
        self.browser.switch_to.active_element.send_keys(*keys)

    def fill(self, selector, text):
        """Pastes over what a field holds."""
        self.script("arguments[0].focus(); arguments[0].select()", self.find(selector))
        self.browser.execute_cdp_cmd("Input.insertText", {"text": text})

    def confirm(self, *shown):
        self.see(*shown, within="dialog")
        self.click(None, "[data-confirm]")
        self.wait(lambda: not self.texts("dialog"))

    def act(self, button, *shown):
        self.click(button, "main button")
        self.confirm(*shown)

    def token(self):
        return self.script("return JSON.parse(localStorage.session).token")

    def tab(self, token=None, **options):
        tab = Tab(self.origin, token or self.token(), **options)
        self.addCleanup(tab.socket.shutdown)
        return tab


class Tab:
    """Sends what the script would not. The console's front page describes the messages."""

    def __init__(self, url, token, **options):
        token = base64.urlsafe_b64encode(token.encode()).decode().rstrip("=")
        options = {"origin": url, "sslopt": {"cert_reqs": ssl.CERT_NONE}, "subprotocols": ["pontoon", f"token.{token}"], **options}
        self.socket = websocket.create_connection(f"ws{url[4:]}/socket", PATIENCE, skip_utf8_validation=True, **options)
        self.visit, self.parts = 0, []

    def send(self, kind, **fields):
        self.socket.send(json.dumps({"type": kind, **fields}))

    def next(self, *kinds):
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            message = json.loads(self.socket.recv())
            if message["type"] == "page":
                self.parts = [self.parts[part] if isinstance(part, int) else part for part in message["parts"]]
            if message["type"] in kinds and message.get("visit", self.visit) == self.visit and message.get("complete", True):
                return message
        raise AssertionError(f"no {kinds} came")

    def open(self, url):
        self.visit += 1
        self.send("open", url=url, visit=self.visit)
        self.next("page")
        return "".join(self.parts)
