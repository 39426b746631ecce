"""The grid of a table's page in the console, as its tests use it."""

from __future__ import annotations

from tests.support import type_samples
from tests.support.server.console import Browser, ready, stop_live

# What a database needs for a column of each type in type_samples.SAMPLES.
ALL_TYPES = type_samples.SETUP + "".join(
    f"; CREATE EXTENSION {name}" for name in ("citext", "cube", "hstore", "ltree", "unaccent", "vector")
)


def visit(browser: Browser, table: str, *, is_live: bool = False) -> None:
    """Opens a table of `main`, which may be followed by a query string, and waits for its rows."""
    ready(browser, f"/#/data/main/public/{table}")
    if is_live:
        browser.wait(
            "subscription", lambda: browser.run("return document.querySelector('.live')?.ariaPressed") == "true"
        )
    else:
        stop_live(browser)
    browser.wait("rows", lambda: facts(browser))


def facts(browser: Browser) -> str:
    return str(browser.run("return document.querySelector('.foot .facts').textContent"))


def names(browser: Browser) -> list[str]:
    return list(browser.run("return [...document.querySelectorAll('.grid .name')].map(one => one.textContent)"))


def open_cell(browser: Browser, row: int, name: str) -> str:
    """Returns the text that is offered for editing. Rows count from 0."""
    script = """const [row, name] = arguments
        const at = [...document.querySelectorAll(".grid .name")].findIndex(one => one.textContent === name)
        document.querySelectorAll(".grid tbody tr")[row].querySelectorAll("td")[at]
            .dispatchEvent(new MouseEvent("dblclick", {bubbles: true}))
        return document.querySelector(".opened textarea").value"""
    return str(browser.run(script, row, name))


def save(browser: Browser, text: str | None = None) -> str:
    """Presses Enter in the opened cell, after putting `text` there. Returns the refusal, if there is one."""
    script = """const [text] = arguments, opened = document.querySelector(".opened")
        const box = opened.querySelector("textarea")
        if (text !== null) box.value = text
        box.dispatchEvent(new KeyboardEvent("keydown", {key: "Enter", bubbles: true}))
        return new Promise(function look(resolve) {
            const refusal = opened.querySelector("[role=alert]").textContent
            if (refusal || !opened.isConnected) resolve(refusal)
            else setTimeout(look, 2, resolve)
        })"""
    return str(browser.run(script, text))


def edit(browser: Browser, row: int, name: str, text: str | None = None) -> str:
    open_cell(browser, row, name)
    return save(browser, text)


def open_row(browser: Browser, row: int) -> None:
    browser.run("document.querySelectorAll('.grid tbody .number button')[arguments[0]].click()", row)


def write_document(browser: Browser, old: str, new: str) -> None:
    """Replaces a part of the text in the dialog of a document."""
    script = """const [old, fresh] = arguments
        return import("/console/vendor/codemirror.js").then(({EditorView}) => {
            const {shadowRoot} = document.querySelector("dialog .editor")
            const view = EditorView.findFromDOM(shadowRoot.querySelector(".cm-editor"))
            const from = view.state.doc.toString().indexOf(old)
            view.dispatch({changes: {from, to: from + old.length, insert: fresh}})
        })"""
    browser.run(script, old, new)


def confirm(browser: Browser, *labels: str) -> str:
    """Presses buttons, each of the topmost dialog. Returns the refusal, or nothing once all dialogs have closed."""
    top = "[...document.querySelectorAll('dialog[open]')].at(-1)"
    browser.run("document.querySelectorAll('dialog .problem').forEach(one => one.replaceChildren())")
    for label in labels:
        browser.run(
            f"[...{top}.querySelectorAll('button')].find(one => one.textContent === arguments[0]).click()", label
        )
    problem = f"return {top}?.querySelector('.problem').textContent"
    browser.wait("an end", lambda: browser.run(problem) != "")
    return browser.run(problem) or ""


class Rows:
    """The routes behind the grid, for one table. Each method returns the answer, or its error."""

    def __init__(self, client, table, headers=None, **source):
        self._client, self._headers, self._source = client, headers, {"table": table, **source}

    def send(self, route, **body):
        answer = self._client.post(f"/rows/{route}", json=self._source | body, headers=self._headers)
        assert answer.status_code < 500, answer.text
        return answer.json().get("error", answer.json())

    def read(self, **body):
        return self.send("read", **body)

    def update(self, row, column, before, cell):
        return self.send("update", key=row["key"], column=column, before=before, cell=cell)

    def delete(self, row):
        return self.send("delete", key=row["key"], version=row["version"])
