"""The console's pages: what the server sends, and that they work in a browser, by keyboard alone.

The tests that need Chromium look for chromium and chromedriver on the PATH.
"""

from __future__ import annotations

import itertools
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb.server.console as console
from tests.support.server.console import BAD, SETUP, Browser, ready
from tests.support.server.served import Client, served

needs_libraries = pytest.mark.skipif(
    not console.VENDOR.exists() and not os.environ.get("CI"), reason="python -m phantomdb.server.console.libraries"
)


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(SETUP) as found:
        yield found


def test_pages_allow_nothing_but_our_own_files(client: Client) -> None:
    for path in ("/", "/graphiql", "/console/main.js"):
        answer = client.get(path)
        policy = answer.headers["content-security-policy"]
        assert answer.status_code == 200 and "unsafe" not in policy and "default-src 'none'" in policy
        assert answer.headers["x-content-type-options"] == "nosniff"
    assert "require-trusted-types-for 'script'" in client.get("/").headers["content-security-policy"]


@pytest.mark.slow
@needs_libraries
def test_pages_name_only_files_that_are_there(client: Client) -> None:
    for page in console.STATIC.glob("*.html"):
        text = page.read_text("utf-8")
        assert not re.search(r"<script(?![^>]* src=)|<style| on\w+=|style=", text)
        named = [*re.findall(r'(?:src|href)="(console/[^"]+)"', text)]
        assert named and all(client.get(f"/{name}").status_code == 200 for name in named)
    own = [path for path in console.STATIC.rglob("*.*") if path.suffix in {".js", ".css", ".html"}]
    own = [path for path in own if console.VENDOR not in path.parents]
    for path in own:
        text = path.read_text("utf-8")
        assert "://" not in text, f"{path.name} names another host"
        for name in re.findall(r'(?:from |import\(|import )"(\.\.?/[^"]+)"', text):
            assert (path.parent / name).exists(), f"{path.name} imports {name}"


@needs_libraries
def test_the_page_preloads_every_module_that_main_imports(client: Client) -> None:
    """So the browser asks for all at once, and not for one after the other."""
    page = (console.STATIC / "index.html").read_text("utf-8")
    named = set(re.findall(r'modulepreload" href="console/([^"]+)"', page))
    waiting, needed = ["main.js"], set[str]()
    while waiting:
        name = waiting.pop()
        for found in re.findall(r'(?:from|^import) ?"\./([^"]+)"', (console.STATIC / name).read_text("utf-8"), re.M):
            path = str(Path(name).parent / found)
            if path not in needed:
                needed.add(path)
                waiting.append(path)
    assert named == needed


@needs_libraries
def test_libraries_come_with_their_licences() -> None:
    licences = (console.STATIC / "vendor" / "LICENCES.txt").read_text("utf-8")
    for name in ("codemirror", "graphiql", "graphql", "react", "react-dom", "uplot"):
        assert re.search(rf"^{name} \d+\.\d+\.\d+\n\n.*(MIT|Copyright)", licences, re.MULTILINE), name


def test_without_npm_the_installer_leaves_nothing_and_names_its_command(tmp_path: Path) -> None:
    program = shutil.copytree(console.STATIC.with_name("libraries"), tmp_path / "libraries")
    (tmp_path / "static").mkdir()
    done = subprocess.run([sys.executable, program], env={"PATH": ""}, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and done.stderr.endswith("python -m phantomdb.server.console.libraries\n")
    assert not any((tmp_path / "static").iterdir())


# ---------------------------------------------------------------- in Chromium


@pytest.mark.slow
def test_a_query_is_run_and_charted_by_keyboard_alone(browser: Browser) -> None:
    ready(browser).query("SELECT carrier, count(*) FROM flight WHERE id < 100 GROUP BY 1 ORDER BY 1")
    browser.wait("answer", lambda: browser.cells() == [["AA", "33"], ["DL", "33"], ["UA", "33"]])
    for _ in range(6):  # out of the editor, over the line below it, to the tabs
        browser.press(browser.keys.TAB)
        if browser.run("return document.activeElement.role") == "tab":
            break
    browser.press(browser.keys.ARROW_RIGHT)
    shown = "return document.querySelector('.plot [role=img]')?.getAttribute('aria-label')"
    assert browser.wait("chart", lambda: browser.run(shown)) == "Bars by carrier, 3 places: count from 33 to 33"


@pytest.mark.slow
def test_without_libraries_queries_run_from_a_plain_field(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(console, "VENDOR", console.STATIC / "missing")
    browser.open()
    assert "python -m phantomdb.server.console.libraries" in browser.text()
    for language, text, shown in [
        ("SQL", f'SELECT *, NULL FROM "{BAD}"', f"1\t{BAD}\tNULL"),
        ("SQL", "SELECT generate_series(1, 2000)", "The first 1000 rows"),
        ("SQL", "DELETE FROM flight WHERE false", "DELETE 0"),
        ("SQL", "SELECT nam", 'column "nam" does not exist'),
        ("GraphQL", "{ airline { name } }", '"name": "Delta"'),
    ]:
        browser.run("const [form] = document.forms; form.language.value = arguments[0]; form.text.focus()", language)
        browser.query(text)
        browser.wait("answer", lambda shown=shown: shown in browser.text())
    assert not browser.run("return performance.getEntriesByType('resource').some(({name}) => name.includes('vendor'))")


@pytest.mark.slow
def test_an_error_is_marked_where_it_is(browser: Browser) -> None:
    ready(browser).query("SELECT '🦊', name\nFROM airline WHERE nam = 'x'")
    browser.wait("error", lambda: 'column "nam" does not exist' in browser.text())
    marked = "[...document.querySelector('.editor').shadowRoot.querySelectorAll('.cm-lintRange-error')]"
    assert browser.run(f"return {marked}.map(mark => mark.textContent)") == ["nam"]


@pytest.mark.slow
def test_the_plan_button_shows_the_plan_as_a_tree(browser: Browser) -> None:
    ready(browser).press(
        "SELECT a.name FROM flight JOIN airline a USING (carrier) WHERE id < 9", browser.keys.ESCAPE, browser.keys.TAB
    )
    browser.run("[...document.querySelectorAll('button')].find(button => button.textContent === 'Plan').click()")
    nodes = browser.wait(
        "plan",
        lambda: browser.run(
            "return [...document.querySelectorAll('[role=treeitem]')].map(node => [node.ariaLevel, node.innerText])"
        ),
    )
    assert nodes[0][0] == "1" and "8 rows" in nodes[0][1]
    assert any("Scan on airline" in text for _, text in nodes)


@pytest.mark.slow
def test_names_are_completed(browser: Browser) -> None:
    """The editor asks for completions once after typing, and on a busy machine may get none, so this types again."""
    ready(browser)
    listed = "return document.querySelector('.editor').shadowRoot.querySelector('[role=option]')?.textContent"
    polls = itertools.count()

    def is_completed() -> bool:
        if next(polls) % 50 == 0:
            browser.with_control("a")
            browser.press("SELECT * FROM fli")
        return "flight" in (browser.run(listed) or "")

    browser.wait("completion", is_completed)


@pytest.mark.slow
@pytest.mark.variants("firefox")
def test_rows_are_read_page_by_page_and_changed_in_place(browser: Browser, client: Client) -> None:
    ready(browser, "/#/data/main/public/flight")
    browser.wait("rows", lambda: len(browser.cells()) == 100)
    browser.run("[...document.querySelectorAll('button')].find(button => button.textContent === 'Next').click()")
    browser.wait("second page", lambda: browser.cells()[0][0] == "101")

    ready(browser, "/#/data/main/public/flight?filter=id+%3E+249")
    browser.wait("filtered rows", lambda: [row[0] for row in browser.cells()] == ["250", "9007199254740993"])
    keys = browser.keys
    browser.press(keys.ARROW_DOWN, keys.END, keys.ENTER, "12.50", keys.ENTER)
    browser.wait("changed row", lambda: browser.cells()[1][4] == "12.50")
    assert client.rows("SELECT price::text FROM flight WHERE id = 9007199254740993") == [["12.50"]]

    browser.run("[...document.querySelectorAll('button')].find(button => button.textContent === 'New').click()")
    browser.press("0", keys.TAB, "2020-01-01")
    browser.run("document.querySelector('dialog .main').click()")
    browser.wait("new row", lambda: client.rows("SELECT id, price FROM flight WHERE day = '2020-01-01'") == [[0, None]])
    client.sql("DELETE FROM flight WHERE id = 0")

    browser.run("document.querySelector('td a').click()")  # a reference leads to its row
    browser.wait("airline", lambda: browser.cells() == [["DL", "Delta"]])


@pytest.mark.slow
def test_changes_are_seen_as_they_happen(browser: Browser, client: Client) -> None:
    ready(browser, "/#/data/main/public/airline")
    browser.wait("subscription", lambda: browser.run("return document.querySelector('.live').ariaPressed") == "true")
    # It says so before the server has answered, so a change may come too early for it: then the next one is seen.
    browser.wait(
        "change",
        lambda: (
            client.sql("UPDATE airline SET name = name || '!' WHERE carrier = 'DL'")
            and any("Delta!" in row[1] for row in browser.cells())
        ),
    )
    assert browser.run("return document.activeElement.textContent") == "AA"  # where it was
    client.sql("UPDATE airline SET name = 'Delta' WHERE carrier = 'DL'")


@pytest.mark.slow
@pytest.mark.variants("firefox")
def test_documents_are_shown_and_edited(browser: Browser, client: Client) -> None:
    client.post(
        "/collections/city/insert_many",
        json={
            "documents": [
                {"_id": 1, "name": "Ulm", "size": {"people": 126000}, BAD: BAD},
                {"_id": 2, "name": "Köln", "big": 2**60 + 1},
            ]
        },
    )
    ready(browser).press(browser.keys.ESCAPE)
    browser.run("document.querySelector('[value=documents]').click()")
    browser.run("document.querySelector('.editor').shadowRoot.querySelector('.cm-content').focus()")
    browser.query("city.find({$or: [{'size.people': {$gt: 1e5}}, {name: /^k/i}]}).sort({_id: -1})")
    browser.wait("documents", lambda: [row[:2] for row in browser.cells()] == [["2", "Köln"], ["1", "Ulm"]])
    browser.query("city.find({name: })")
    browser.wait("error", lambda: "Something is missing here" in browser.text())

    ready(browser, "/#/data/main/public/city")
    browser.wait("documents", lambda: len(browser.cells()) == 2)
    keys = browser.keys
    browser.press(keys.ARROW_RIGHT, keys.ENTER, '"Neu-Ulm"', keys.ENTER)
    browser.wait("changed document", lambda: browser.cells()[0][1] == "Neu-Ulm")
    browser.press(keys.ARROW_DOWN, keys.HOME, keys.ARROW_LEFT, keys.ENTER)
    browser.wait("document", lambda: browser.run("return document.querySelector('dialog .editor')"))
    browser.run("document.querySelector('dialog .main').click()")  # unchanged: all digits are still there
    browser.wait("end", lambda: not browser.run("return document.querySelector('dialog')"))
    found = client.post("/collections/city/find", json={"sort": {"_id": 1}}).json()["documents"]
    assert found[0]["name"] == "Neu-Ulm" and found[1] == {"_id": 2, "name": "Köln", "big": 2**60 + 1}


@pytest.mark.slow
def test_dates_of_documents_are_written_as_in_mongodbs_shell(browser: Browser) -> None:
    ready(browser)
    given = ['ISODate("2020-01-01")', 'new Date("2020-01-01T01:02")', 'ISODate("2020-01-01T00:00:00+02:00")', "Date(5)"]
    found = browser.run(
        "return import('/console/documents.js').then(({readQuery}) => arguments[0].map(text => "
        "readQuery(`c.find({at: ${text}})`).body.filter.at.$date))",
        given,
    )
    assert found == [
        "2020-01-01T00:00:00.000Z",
        "2020-01-01T01:02:00.000Z",
        "2019-12-31T22:00:00.000Z",
        "1970-01-01T00:00:00.005Z",
    ]


@pytest.mark.slow
def test_calls_of_mongodbs_shell_are_translated(browser: Browser) -> None:
    ready(browser)
    given = [
        'db.getCollection("a b").find({n: NumberInt(2)}).limit(1).count()',
        "db.a.b.find({n: MinKey}).pretty()",
        'c.count({n: Long(9007199254740993), at: ISODate("2020-01-01 01:02")})',
    ]
    found = browser.run(
        "return import('/console/documents.js').then(({readQuery}) => arguments[0].map(readQuery).map("
        "({collection, method, body}) => [collection, method, body]))",
        given,
    )
    assert found == [
        ["a b", "count_documents", {"filter": {"n": {"$numberInt": "2"}}}],
        ["a.b", "find", {"filter": {"n": {"$minKey": 1}}}],
        [
            "c",
            "count_documents",
            {"filter": {"n": {"$numberLong": "9007199254740993"}, "at": {"$date": "2020-01-01T01:02:00.000Z"}}},
        ],
    ]


@pytest.mark.slow
def test_graphql_queries_and_subscriptions_run_in_the_page(browser: Browser, client: Client) -> None:
    ready(browser)
    browser.run("document.querySelector('[value=graphql]').click()")
    browser.run("document.querySelector('.editor').shadowRoot.querySelector('.cm-content').focus()")
    browser.press("subscription { airline { name ")  # the editor closes what is opened
    browser.with_control(browser.keys.ENTER)
    browser.wait("first result", lambda: len(browser.cells()) == 3)
    client.sql("INSERT INTO airline VALUES ('ZZ', 'Zed')")
    browser.wait("second result", lambda: len(browser.cells()) == 4)
    client.sql("DELETE FROM airline WHERE carrier = 'ZZ'")


@pytest.mark.slow
def test_html_in_names_and_values_is_shown_as_text(browser: Browser) -> None:
    ready(browser)
    browser.run("[...document.querySelectorAll('#catalog a')].find(link => link.textContent.includes('img')).click()")
    browser.wait("rows", lambda: browser.cells() == [["1", BAD]])
    browser.press(browser.keys.HOME, browser.keys.ARROW_LEFT, browser.keys.ENTER)
    browser.wait("record", lambda: browser.run("return document.querySelector('dialog dd')?.textContent") == "1")
    browser.press(browser.keys.ESCAPE)
    browser.run("document.querySelector('[data-name=made]').click()")
    assert browser.text().count(BAD) >= 3
    ready(browser).query(f'SELECT "{BAD}2", 1 AS x FROM "{BAD}" UNION ALL SELECT \'b\', 2')
    browser.wait("answer", lambda: len(browser.cells()) == 2)
    browser.run("document.querySelector('[data-name=chart]').click()")
    assert browser.run("return [document.images.length, document.title]") == [1, "Query · PhantomDB"]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("width", "is_dark"), [(1280, False), (320, True)])
def test_the_console_is_accessible_and_loads_nothing_foreign(
    client: Client, tmp_path: Path, width: int, is_dark: bool
) -> None:
    """No fault that axe finds, nothing that moves by itself, nothing wider than the page, nothing from elsewhere."""
    from axe_core_python.selenium import Axe

    browser = Browser(str(client.base_url).rstrip("/"), tmp_path / "profile", width, 700, is_dark=is_dark)
    try:

        def check(what: str) -> None:
            found = Axe().run(browser.driver)["violations"]
            assert not found, f"{what}: {[(fault['id'], fault['nodes'][0]['html'][:200]) for fault in found]}"
            moved, wide = browser.run("""
                const moves = new PerformanceObserver(() => {})
                moves.observe({type: "layout-shift", buffered: true})
                return [moves.takeRecords().reduce((sum, entry) => sum + entry.value, 0),
                        document.documentElement.scrollWidth - innerWidth]""")
            assert moved < 0.02 and wide <= 0, (what, moved, wide)

        ready(browser).query("SELECT day, avg(delay) FROM flight GROUP BY 1 ORDER BY 1")
        browser.wait("answer", lambda: len(browser.cells()) == 27)
        check("table")
        browser.run("document.querySelector('[data-name=chart]').click()")
        browser.wait("chart", lambda: browser.run("return document.querySelector('.plot canvas')"))
        check("chart")
        browser.run("[...document.querySelectorAll('button')].find(button => button.textContent === 'Plan').click()")
        browser.wait("plan", lambda: browser.run("return document.querySelector('[role=treeitem]')"))
        check("plan")
        ready(browser, "/#/data/main/public/flight?filter=id+<+20")
        browser.wait("rows", browser.cells)
        check("rows")
        browser.run("document.querySelector('.grid .more').click()")
        browser.wait("values", lambda: browser.run("return document.querySelectorAll('.menu .note').length > 4"))
        check("menu")
        browser.run("document.querySelector('[data-name=made]').click()")
        check("structure")
        for label in ("Edit column delay", "New index", "New policy"):
            browser.run("document.querySelector(`[aria-label='${arguments[0]}']`).click()", label)
            browser.wait(label, lambda: browser.run("return document.querySelector('dialog[open]')"))
            check(label)
            browser.press(browser.keys.ESCAPE)
        ready(browser, "/#/new").run("document.querySelector('[data-name=hand]').click()")
        check("new table")
        hosts = browser.run("return performance.getEntriesByType('resource').map(entry => new URL(entry.name).origin)")
        assert set(hosts) == {browser.base}
        assert not browser.problems()
    finally:
        browser.driver.quit()


@pytest.mark.slow
@pytest.mark.heavy
def test_graphiql_works_under_its_policy(browser: Browser) -> None:
    browser.open("/graphiql")
    browser.wait("editor", lambda: browser.run("return document.querySelector('.graphiql-editor .CodeMirror')"))
    browser.run("document.querySelector('.graphiql-editor .CodeMirror').CodeMirror.setValue('{ airline { name } }')")
    browser.run("document.querySelector('.graphiql-execute-button').click()")
    answer = "return document.querySelector('.result-window .CodeMirror').CodeMirror.getValue()"
    browser.wait("answer", lambda: "American" in browser.run(answer))
    assert not browser.problems()
