"""A browser on the console, for its tests: what stands on the page, and keys to press."""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.support.installing import program
from tests.support.needs import need

BAD = "<img src=x onerror=document.title='hit'>"
SETUP = f"""
CREATE TABLE airline (carrier text PRIMARY KEY, name text NOT NULL);
CREATE TABLE flight (id bigint PRIMARY KEY, day date NOT NULL, carrier text REFERENCES airline, delay double precision,
                     price numeric(8,2));
INSERT INTO airline VALUES ('AA', 'American'), ('DL', 'Delta'), ('UA', 'United');
INSERT INTO flight SELECT g, date '2013-01-01' + g / 10, (ARRAY['AA', 'DL', 'UA'])[1 + g % 3], g % 50, 1.50
    FROM generate_series(1, 250) g;
INSERT INTO flight VALUES (9007199254740993, '2013-12-31', NULL, NULL, NULL);
CREATE TABLE "{BAD}" ("{BAD}1" integer PRIMARY KEY, "{BAD}2" text);
INSERT INTO "{BAD}" VALUES (1, '{BAD.replace("'", "''")}');
"""
PATIENCE_S = 30


def _chromium(folder: Path, width: int, height: int, is_dark: bool) -> Any:
    from selenium import webdriver

    need("chromium")
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    for flag in (
        "headless",
        "disable-gpu",
        "disable-quic",
        "no-first-run",
        "disable-background-networking",
        "disable-component-update",
        "disable-sync",
        "disable-dev-shm-usage",
        f"user-data-dir={folder}",
        *(["no-sandbox"] if os.geteuid() == 0 else []),
    ):
        options.add_argument(f"--{flag}")
    driver = webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver")))
    driver.execute_cdp_cmd(
        "Emulation.setDeviceMetricsOverride",
        {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False},
    )
    driver.execute_cdp_cmd(
        "Emulation.setEmulatedMedia",
        {"features": [{"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}]},
    )
    return driver


def _firefox(folder: Path, width: int, height: int, is_dark: bool) -> Any:
    from selenium import webdriver

    need("firefox")
    folder.mkdir(exist_ok=True)
    options = webdriver.FirefoxOptions()
    options.binary_location = shutil.which("firefox-esr") or shutil.which("firefox")
    for argument in ("--headless", f"--width={width}", f"--height={height}", "--profile", str(folder)):
        options.add_argument(argument)
    options.set_preference("layout.css.prefers-color-scheme.content-override", 0 if is_dark else 1)
    return webdriver.Firefox(options, webdriver.FirefoxService(program("geckodriver", "geckodriver")))


class Browser:
    """Chromium at one size and colour scheme, on the console; in the soak's variant `firefox`, Firefox."""

    def __init__(self, base: str, folder: Path, width: int = 1280, height: int = 800, *, is_dark: bool = False) -> None:
        from selenium.webdriver.common.keys import Keys

        start = _firefox if os.environ.get("TEST_BROWSER") == "firefox" else _chromium
        self.keys, self.base, self.driver = Keys, base, start(folder, width, height, is_dark)

    def open(self, path: str = "/") -> None:
        """As on the first visit."""
        self.driver.get(f"{self.base}/console/icon.svg")  # has the console's storage, and runs none of its scripts
        self.run("localStorage.clear(); sessionStorage.clear()")
        self.driver.get(self.base + path)

    def run(self, script: str, *arguments: Any) -> Any:
        return self.driver.execute_script(script, *arguments)

    def wait(self, what: str, found: Callable[[], Any]) -> Any:
        deadline = time.monotonic() + PATIENCE_S
        while not (value := found()):
            assert time.monotonic() < deadline, f"no {what}\n{self.text()[:2000]}"
            time.sleep(0.03)
        return value

    def text(self) -> str:
        return str(self.run("return document.body.innerText"))

    def press(self, *keys: str) -> None:
        from selenium.webdriver.common.action_chains import ActionChains

        ActionChains(self.driver, 0).send_keys(*keys).perform()

    def with_control(self, key: str) -> None:
        from selenium.webdriver.common.action_chains import ActionChains

        ActionChains(self.driver, 0).key_down(self.keys.CONTROL).send_keys(key).key_up(self.keys.CONTROL).perform()

    def query(self, text: str) -> None:
        """Writes a statement in the editor, which has the focus, and runs it."""
        self.with_control("a")
        self.press(text, self.keys.ESCAPE)
        self.with_control(self.keys.ENTER)

    def write(self, text: str, cursor: int | None = None) -> None:
        """Pastes a text over that of the editor, and puts the cursor there; by default all is selected."""
        self.wait("editor", lambda: self.run("return document.querySelector('.query .editor')"))
        self.run(
            """const [text, cursor] = arguments
            return import("./console/vendor/codemirror.js").then(({EditorView}) => {
                const {shadowRoot} = document.querySelector(".query .editor")
                const view = EditorView.findFromDOM(shadowRoot.querySelector(".cm-editor"))
                view.dispatch({changes: {from: 0, to: view.state.doc.length, insert: text},
                    selection: {anchor: cursor ?? 0, head: cursor ?? text.length}})
                view.focus()
            })""",
            text,
            cursor,
        )

    def shows(self, *texts: str) -> None:
        self.wait(" and ".join(texts), lambda: all(text in self.text() for text in texts))

    def cells(self) -> list[list[str]]:
        return list(
            self.run(
                "return [...document.querySelectorAll('.grid tbody tr')].map(row => "
                "[...row.querySelectorAll('td')].map(cell => cell.textContent))"
            )
        )

    def problems(self) -> list[str]:
        """What the browser complained about, without answers that are errors on purpose."""
        return [
            entry["message"]
            for entry in self.driver.get_log("browser")
            # Typing over coloured text, Chromium itself tries to keep the colour by a style attribute.
            if "status of 4" not in entry["message"] and "Applying inline style" not in entry["message"]
        ]


def ready(browser: Browser, path: str = "/") -> Browser:
    browser.open(path)
    browser.wait(
        "catalog", lambda: "airline" in browser.run("return document.getElementById('catalog')?.textContent ?? ''")
    )
    return browser


def click(browser: Browser, label: str, within: str = "body") -> None:
    """A button, a link or an entry of a menu, once it is there."""
    browser.wait(
        label,
        lambda: browser.run(
            """
        const found = [...document.querySelectorAll(`${arguments[1]} :is(button, a, label)`)].find(one =>
            one.textContent.trim() === arguments[0] || one.querySelector("span")?.textContent === arguments[0])
        found?.click()
        return Boolean(found)""",
            label,
            within,
        ),
    )


def double_click(browser: Browser, label: str, within: str = "body", between: Callable[[], Any] | None = None) -> None:
    """Presses the mouse twice on a button. The second press is at the same place, whatever is there by then; in
    Chromium it waits until `between()` is true, as a slow hand would on a fast server."""
    from selenium.webdriver.common.action_chains import ActionChains

    script = """return [...document.querySelectorAll(`${arguments[1]} button`)].find(one =>
        one.textContent.trim() === arguments[0] && one.checkVisibility())"""
    button = browser.wait(label, lambda: browser.run(script, label, within))
    browser.run("arguments[0].scrollIntoView({block: 'nearest'})", button)
    if browser.driver.name == "firefox":
        ActionChains(browser.driver, 0).double_click(button).perform()
        return
    box = browser.run("return arguments[0].getBoundingClientRect()", button)
    place = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2, "button": "left"}
    for count in (1, 2):
        if count == 2 and between is not None:
            browser.wait("effect of the first click", between)
        for kind in ("mousePressed", "mouseReleased"):
            browser.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": kind, "clickCount": count, **place})


def stop_live(browser: Browser) -> None:
    """From now on rows are not read again when somebody changes them."""
    pressed = "return document.querySelector('.live').ariaPressed"
    browser.wait("subscription", lambda: browser.run(pressed) == "true")
    browser.run("document.querySelector('.live').click()")
