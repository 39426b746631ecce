"""The application in docs/examples/notes, started by the commands of its README: over HTTP, and in Chromium."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple

import httpx
import pytest

from tests.support.paths import ROOT
from tests.support.server.console import Browser
from tests.support.waiting import PATIENCE_S

pytestmark = [pytest.mark.long, pytest.mark.variants("sharded")]
FOLDER = ROOT / "docs" / "examples" / "notes"


class Application(NamedTuple):
    page: str
    graphql: str


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture(scope="module")
def application(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Application]:
    home = tmp_path_factory.mktemp("notes")
    (home / "site").mkdir()
    commands = (FOLDER / "README.md").read_text("utf-8").split("```sh\n")[1].split("\n```")[0]
    *setup, serve, _ = commands.replace("\\\n", "").splitlines()
    shell = {
        "shell": True,
        "cwd": FOLDER,
        "env": os.environ
        | {"HOME": str(home), "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"},
    }
    for command in setup:
        subprocess.run(command, check=True, timeout=PATIENCE_S, **shell)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Quiet, directory=home / "site")) as site:
        page = f"http://localhost:{site.server_port}"
        command = f"exec {serve.removesuffix('&').replace('http://localhost:8000', page)} --port 0 --log-level error"
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **shell) as server:
            threading.Thread(target=site.serve_forever, args=(0.05,)).start()
            try:
                url = server.stdout.readline().split()[-1] + "/graphql"
                (home / "site" / "index.html").write_text(
                    (FOLDER / "index.html").read_text("utf-8").replace("http://localhost:8642/graphql", url), "utf-8"
                )
                yield Application(page, url)
            finally:
                site.shutdown()
                server.terminate()


class Person:
    """A tab of the browser."""

    def __init__(self, browser: Browser, name: str) -> None:
        self._browser = browser
        browser.driver.switch_to.new_window("tab")
        browser.driver.set_window_size(900, 860)
        browser.driver.get(browser.base)
        self._tab = browser.driver.current_window_handle
        self.enter(name, "long enough", "signUp")

    @property
    def browser(self) -> Browser:
        self._browser.driver.switch_to.window(self._tab)
        return self._browser

    def find(self, selector: str) -> Any:
        return self.browser.wait(
            selector,
            lambda: next(
                (one for one in self._browser.driver.find_elements("css selector", selector) if one.is_displayed()),
                None,
            ),
        )

    def type(self, selector: str, text: str) -> None:
        self.find(selector).send_keys(self._browser.keys.CONTROL, "a", self._browser.keys.NULL, text)

    def enter(self, name: str, password: str, action: str) -> None:
        self.type("#entrance [name=name]", name)
        self.type("#entrance [name=password]", password)
        self.find(f"#entrance [value={action}]").click()

    def add(self, title: str, colour: str, body: str) -> None:
        self.find("#new select").send_keys(colour)
        self.type("#new input", title + "\n")
        self.browser.wait("empty form", lambda: not self.find("#new input").get_property("value"))
        self.type(f"#own .{colour} textarea", body + "\t")

    def share(self, colour: str, name: str, *, may_edit: bool = False) -> None:
        if may_edit:
            self.find(f"#own .{colour} [name=mayEdit]").click()
        self.type(f"#own .{colour} [name=name]", name + "\n")

    def sees(self, list_: str, *cards: tuple[str, str, bool]) -> None:
        """Waits for these notes: title, text, and whether it can be edited."""
        self.browser.wait(
            str(cards),
            lambda: (
                [*map(list, cards)]
                == self._browser.run(
                    f"return [...document.querySelectorAll('#{list_} article')].map(card => [card.querySelector('h3')"
                    ".textContent, card.querySelector('textarea').value, !card.querySelector('textarea').readOnly])"
                )
            ),
        )

    def reads(self, text: str) -> None:
        self.browser.wait(text, lambda: text in self._browser.text())


def test_notes_shared_in_the_browser_reach_only_their_recipient(application: Application, tmp_path: Path) -> None:
    browser = Browser(application.page, tmp_path / "chromium")
    try:
        ada, bob = Person(browser, "Ada"), Person(browser, "Bob")
        ada.add("Diary", "pink", "Nobody else sees this.")
        ada.add("Shopping", "green", "Tea")
        bob.add("Trip to Ulm", "blue", "The train leaves at 9:15.")
        ada.sees("own", ("Shopping", "Tea", True), ("Diary", "Nobody else sees this.", True))
        bob.sees("shared")
        ada.share("green", "Carl")
        ada.reads("There is nobody else called Carl.")
        ada.share("green", "Bob")
        bob.sees("shared", ("Shopping", "Tea", False))
        ada.reads("Bob may read")
        ada.share("green", "Bob", may_edit=True)
        bob.sees("shared", ("Shopping", "Tea", True))
        bob.type("#shared textarea", "Tea, jam\t")
        bob.share("blue", "Ada")
        ada.sees("own", ("Shopping", "Tea, jam", True), ("Diary", "Nobody else sees this.", True))
        ada.sees("shared", ("Trip to Ulm", "The train leaves at 9:15.", False))
        ada.browser.driver.save_screenshot(tmp_path / "notes.png")
        ada.find("#own .green li button").click()
        bob.sees("shared")
        bob.find("#own .remove").click()
        ada.sees("shared")
        bob.add("<b>text</b>", "yellow", "<i>")
        bob.sees("own", ("<b>text</b>", "<i>", True))
        ada.find("#leave").click()
        ada.enter("Ada", "a wrong one", "logIn")
        ada.reads("The name or the password is wrong.")
        assert "Diary" not in ada.browser.driver.page_source
        ada.enter("Ada", "long enough", "logIn")
        ada.reads("Diary")
        ada.browser.driver.refresh()
        ada.reads("Diary")
    finally:
        browser.driver.quit()


def test_direct_graphql_requests_cannot_reach_the_notes_of_others(application: Application) -> None:
    def ask(token: str | None, query: str, **variables: Any) -> Any:
        answer = httpx.post(
            application.graphql,
            json={"query": query, "variables": variables},
            timeout=PATIENCE_S,
            headers={"authorization": f"Bearer {token}"} if token else {},
        ).json()
        return answer["errors"][0]["extensions"]["code"] if "errors" in answer else next(iter(answer["data"].values()))

    cleo, dan = (ask(None, f'mutation {{ signUp(name: "{name}", password: "12345678") }}') for name in ("Cleo", "Dan"))
    [note] = ask(cleo, 'mutation { insertNote(rows: {title: "mine"}) { id } }')
    assert ask(dan, "{ note { id } }") == ask(dan, "mutation { deleteNote(where: {}) { id } }") == []
    assert (
        ask(
            dan,
            "mutation ($id: UUID!, $me: UUID!) { insertShare(rows: {noteId: $id, personId: $me}) { noteId } }",
            id=note["id"],
            me=ask(dan, "{ me }"),
        )
        == "check_violation"
    )
    assert ask(dan, 'mutation ($id: UUID!) { shareNote(note: $id, withName: "Cleo") }', **note) == (
        "foreign_key_violation"
    )
    for token, query in (
        (dan, "{ person { passwordHash } }"),
        (None, "{ note { id } }"),
        (None, "{ person { name } }"),
        (dan, "{ privateSigningKey { k } }"),
        (dan, "{ privateSecret { key } }"),
    ):
        assert ask(token, query) == "GRAPHQL_VALIDATION_FAILED"
    assert ask(cleo, "{ note { title } }") == [{"title": "mine"}]
