"""The tutorial works as written: its files are saved, its commands run in one Bash, and their output is as shown."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.support.pages import Terminal, blocks, commands, is_as_shown
from tests.support.paths import ROOT
from tests.support.released import NEWEST, unpack
from tests.support.server.console import Browser
from tests.support.waiting import until

pytestmark = pytest.mark.slow

PAGE = (ROOT / "docs" / "start" / "tutorial.md").read_text("utf-8")
# HTTP, the node port and the peer port of each node; and the port of the web page.
PORTS = [(8642, 8643, 8644), (8652, 8653, 8654), (8662, 8663, 8664), (8000,)]
# The products whose buttons the tutorial has the reader click, before each listing of what the page shows.
CLICKS = ["jam", "tea"]


def reserve_in_a_row(count: int, stack: ExitStack) -> range:
    """Reserves consecutive free ports. Only a socket with SO_REUSEADDR, as servers have it, can bind them."""
    while True:
        with ExitStack() as attempt:
            sockets = [attempt.enter_context(socket.socket()) for _ in range(count)]
            sockets[0].bind(("127.0.0.1", 0))
            first = sockets[0].getsockname()[1]
            try:
                for offset, each in enumerate(sockets[1:], 1):
                    each.bind(("127.0.0.1", first + offset))
            except (OSError, OverflowError):
                continue
            for each in sockets:  # only now, or the ports that another test has reserved would have counted as free
                each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            stack.push(attempt.pop_all())
            return range(first, first + count)


def is_same_status(printed: str, shown: str) -> bool:
    """Whether `cluster status` is as shown, with any one node as the leader."""
    return printed.count("leader") == 1 and is_as_shown(*(text.replace("leader", "voter") for text in (printed, shown)))


def run(terminal: Terminal, command: str, shown: str) -> str:
    if command.startswith("phantomdb cluster status"):  # the tutorial says to repeat it
        until(lambda: is_same_status(terminal.run(command), shown))
        return shown
    if command.startswith("grep"):  # in the log of a server that starts or reloads meanwhile
        until(lambda: is_as_shown(terminal.run(command), shown))
        return shown
    printed = terminal.run(command, lines_min=len(shown.splitlines()) if " & " in command else 0)
    assert is_as_shown(printed, shown), f"$ {command}\n{printed}"
    return printed


def click(browser: Browser, title: str, shown: str) -> None:
    button = f"//li[starts-with(., '{title}')]/button"
    browser.wait(title, lambda: browser.driver.find_elements("xpath", button))[0].click()
    browser.wait(shown, lambda: shown.strip() in browser.text())


def follow(page: str, terminal: Terminal, stack: ExitStack) -> int:
    """Does what the text says, and returns the number of commands and clicks whose result it has checked."""
    checked, printed, browser, clicks = 0, "", None, iter(CLICKS)
    for language, text in blocks(page):
        if language == "console":
            for command, shown in commands(text):
                printed = run(terminal, command, shown)
                checked += 1
        elif language == "text":
            if browser is None:
                browser = Browser(printed.strip(), terminal.folder / "chromium")
                stack.callback(browser.driver.quit)
                browser.driver.get(browser.base)
            click(browser, next(clicks), text)
            checked += 1
        elif language != "sh":  # the installation
            terminal.folder = Path(terminal.run("pwd").strip())
            terminal.save(text)
    return checked


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


def on_free_ports(page: str, stack: ExitStack) -> str:
    free = {
        str(port): str(reserved)
        for ports in PORTS
        for port, reserved in zip(ports, reserve_in_a_row(len(ports), stack), strict=True)
    }
    return re.sub(r"\b8\d{3}\b", lambda port: free[port[0]], page)


def test_the_steps_of_development_print_what_is_shown(tmp_path: Path, stack: ExitStack) -> None:
    page = on_free_ports(PAGE[: PAGE.index("## 4. Serve it to a browser")], stack)
    terminal = stack.enter_context(closing(Terminal(tmp_path)))
    assert follow(page, terminal, stack) == page.count("\n$ ") > 10


def test_the_embedded_steps_of_the_last_release_still_print_what_is_shown(tmp_path: Path, stack: ExitStack) -> None:
    unpack(NEWEST, folder := tmp_path / NEWEST, "docs/start/tutorial.md")
    page = (folder / "docs" / "start" / "tutorial.md").read_text("utf-8")
    terminal = stack.enter_context(closing(Terminal(tmp_path)))
    assert follow(page[: page.index("## 4. Start a server")], terminal, stack) == 6


@pytest.mark.long
def test_all_steps_print_what_is_shown(tmp_path: Path, stack: ExitStack) -> None:
    page = on_free_ports(PAGE, stack)
    terminal = stack.enter_context(closing(Terminal(tmp_path)))
    assert follow(page, terminal, stack) == PAGE.count("\n$ ") + len(CLICKS)


def test_another_output_is_noticed(tmp_path: Path, stack: ExitStack) -> None:
    terminal = stack.enter_context(closing(Terminal(tmp_path)))
    assert follow("```console\n$ echo one two\none ...\n```", terminal, stack) == 1
    with pytest.raises(AssertionError, match="echo one"):
        follow("```console\n$ echo one; echo two >&2\none\n```", terminal, stack)
