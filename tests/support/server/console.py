"""Chromium on the console, for its tests: what stands on the page, and keys to press."""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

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


class Browser:
    """Chromium at one size and colour scheme, on the console."""

    def __init__(self, base: str, folder: Path, width: int = 1280, height: int = 800, *, is_dark: bool = False) -> None:
        from selenium import webdriver
        from selenium.webdriver.common.keys import Keys

        need("chromium")
        chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
        options = webdriver.ChromeOptions()
        options.binary_location = chromium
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
        self.keys, self.base = Keys, base
        self.driver = webdriver.Chrome(options, webdriver.ChromeService(driver))
        self.driver.execute_cdp_cmd(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False},
        )
        self.driver.execute_cdp_cmd(
            "Emulation.setEmulatedMedia",
            {"features": [{"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}]},
        )

    def open(self, path: str = "/") -> None:
        """As on the first visit."""
        self.driver.get("about:blank")  # another part of the same page would load nothing
        self.driver.execute_cdp_cmd(
            "Storage.clearDataForOrigin", {"origin": self.base, "storageTypes": "local_storage"}
        )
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


def stop_live(browser: Browser) -> None:
    """From now on rows are not read again when somebody changes them."""
    pressed = "return document.querySelector('.live').ariaPressed"
    browser.wait("subscription", lambda: browser.run(pressed) == "true")
    browser.run("document.querySelector('.live').click()")
