"""What the console shows can be found again by its address, saved whole, and made by clicking."""

from __future__ import annotations

import json
import signal
import socket
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

import phantomdb
from tests.support.server.console import SETUP, Browser, click, ready
from tests.support.server.served import Client, served, serving

pytestmark = pytest.mark.long
FLIGHTS = "/#/data/main/public/flight"


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(SETUP) as found:
        found.post(
            "/collections/city/insert_many",
            json={
                "documents": [
                    {"_id": 1, "name": "Ulm", "land": "DE"},
                    {"_id": 2, "name": "Köln", "land": "DE"},
                    {"_id": 3, "name": "Łódź", "land": "PL", "big": 2**60 + 1},
                ]
            },
        )
        yield found


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("files")


@pytest.fixture(scope="module")
def browser(client: Client, files: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    found = Browser(str(client.base_url).rstrip("/"), tmp_path_factory.mktemp("chromium"))
    found.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(files)})
    yield found
    found.driver.quit()


def shown(browser: Browser) -> tuple[list[str], int]:
    """(names of columns, the number of the first row)"""
    names, first = browser.run("""return [[...document.querySelectorAll(".grid .name")].map(one => one.textContent),
        document.querySelector("tbody .number")?.textContent]""")
    return names, int(first or 0)


def test_back_and_reload_give_the_same_view(browser: Browser) -> None:
    ready(browser, FLIGHTS)
    browser.wait("rows", lambda: len(browser.cells()) == 100)
    browser.run("document.querySelectorAll('.grid .more')[2].click()")
    click(browser, "DL", ".menu")  # one of the values that are there
    browser.wait("filtered rows", lambda: {row[2] for row in browser.cells()} == {"DL"})
    browser.run("document.querySelectorAll('.grid .more')[1].click()")
    click(browser, "Hide", ".menu")
    browser.wait("hidden column", lambda: shown(browser)[0] == ["id", "carrier", "delay", "price"])
    browser.run("document.querySelector('.grid thead button').click()")
    browser.run("document.querySelector('.grid thead button').click()")
    browser.wait("order", lambda: browser.cells()[0][0] == "250")
    before = browser.run("return location.href"), browser.cells()
    browser.driver.refresh()
    browser.wait("the same", lambda: (browser.run("return location.href"), browser.cells()) == before)
    browser.run("location.hash = '#/data/main/public/airline'")
    browser.wait("another table", lambda: shown(browser)[0] == ["carrier", "name"])
    browser.driver.back()
    browser.wait("the same", lambda: browser.cells() == before[1])
    assert browser.run("return document.getElementById('where').value") == "carrier = 'DL'"
    click(browser, "1 hidden")
    click(browser, "day", ".menu")
    browser.wait("shown column", lambda: shown(browser)[0] == ["id", "day", "carrier", "delay", "price"])


def test_a_statement_in_the_url_runs_by_itself_only_if_it_reads(browser: Browser, client: Client) -> None:
    ready(browser).query("SELECT name FROM airline WHERE carrier = 'DL'")
    browser.wait("answer", lambda: browser.cells() == [["Delta"]])
    browser.driver.refresh()
    browser.wait("answer", lambda: browser.cells() == [["Delta"]])
    for language, text in (
        ("sql", "DELETE+FROM+flight"),
        ("sql", "SELECT+1%3B+COMMIT%3B+DELETE+FROM+flight"),
        ("documents", "flight.delete_many({})"),
        ("graphql", "mutation{deleteFlight(where:{}){id}}"),
    ):
        ready(browser, f"/#/query?language={language}&text={text}")
        browser.wait("refusal", lambda: "so it waits for Run" in browser.text())
    assert client.rows("SELECT count(*) FROM flight") == [[251]]


def saved(browser: Browser, files: Path, name: str, *, is_exact: bool = True) -> str:
    path = files / name
    click(browser, "Export")
    click(browser, {".csv": "Exact CSV" if is_exact else "CSV", ".json": "JSON"}[path.suffix], ".menu")
    browser.wait(name, lambda: path.exists() and path.stat().st_size)  # Chromium first takes the name by an empty file
    text = path.read_text("utf-8")
    path.unlink()
    return text


def test_the_condition_in_an_address_changes_nothing(browser: Browser, client: Client) -> None:
    client.sql("CREATE FUNCTION clear() RETURNS bool LANGUAGE sql AS 'DELETE FROM flight WHERE id = 1; SELECT true'")
    for condition, answer in (
        ("clear()", "may only read"),
        ("true); COMMIT; SELECT id FROM flight WHERE (clear()", "semicolon"),
        ("true /* ' */); COMMIT; SELECT id FROM flight WHERE (clear() -- '", "semicolon"),
        ("id = 1 AND carrier <> 'one;two'", "1 of 1"),
    ):
        ready(browser, f"{FLIGHTS}?filter={quote(condition)}")
        browser.wait(answer, lambda answer=answer: answer in browser.text())


def test_csv_and_json_downloads_hold_all_rows(browser: Browser, files: Path) -> None:
    ready(browser, f"{FLIGHTS}?filter=id+%3E+1&hide=carrier")
    browser.wait("rows", lambda: len(browser.cells()) == 100)
    lines = saved(browser, files, "flight.csv").splitlines()
    assert lines[:2] == ["id,day,delay,price", "2,2013-01-01,2,1.50"] and len(lines) == 251
    found = json.loads(saved(browser, files, "flight.json"))
    assert len(found) == 250 and found[-1]["id"] == 9007199254740993
    ready(browser, "/#/data/main/public/city?filter=%7Bland%3A+%22DE%22%7D")
    browser.wait("documents", lambda: len(browser.cells()) == 2)
    assert saved(browser, files, "city.csv") == "_id,name,land\n1,Ulm,DE\n2,Köln,DE\n"
    ready(browser).query("SELECT g FROM generate_series(1, 5000) g")
    browser.wait("answer", browser.cells)
    assert saved(browser, files, "answer.csv").splitlines() == ["g", *map(str, range(1, 5001))]


@pytest.mark.parametrize(
    "text",
    [  # asked for again; out of the browser
        "SELECT -1 AS a, '=1+1' AS \"@b\", '- ü' AS c",
        "WITH x AS (DELETE FROM airline WHERE false) " + "TABLE shown",
    ],
)
def test_texts_stay_texts_in_a_spreadsheet(browser: Browser, client: Client, files: Path, text: str) -> None:
    client.sql("""CREATE OR REPLACE VIEW shown AS SELECT -1 AS a, '=1+1' AS "@b", '- ü' AS c""")
    ready(browser).query(text)
    browser.wait("answer", lambda: browser.cells() == [["-1", "=1+1", "- ü"]])
    assert saved(browser, files, "answer.csv", is_exact=False) == "\ufeffa,'@b,c\n-1,'=1+1,'- ü\n"
    assert saved(browser, files, "answer.csv") == "a,@b,c\n-1,=1+1,- ü\n"


def test_chart_settings_survive_reload_and_back(browser: Browser) -> None:
    ready(browser).query("SELECT carrier, min(delay) AS low, max(delay) AS high FROM flight GROUP BY 1 ORDER BY 1")
    browser.wait("answer", browser.cells)
    click(browser, "Chart")
    chosen = "return [...document.querySelectorAll('.choices select')].map(one => one.selectedOptions[0].textContent)"
    assert browser.run(chosen) == ["Bars", "carrier", "low"]
    for label, option in (("Kind", "Points"), ("Across", "low"), ("Up", "high")):
        browser.run(
            """const select = document.querySelector(`select[aria-label=${arguments[0]}]`)
            select.value = [...select.options].find(one => one.textContent === arguments[1]).value
            select.dispatchEvent(new Event("change"))""",
            label,
            option,
        )
    browser.driver.refresh()
    browser.wait("the same", lambda: browser.run(chosen) == ["Points", "low", "high"])
    browser.query("SELECT 1 AS a, 2 AS b UNION SELECT 2, 3")
    browser.wait("another", lambda: browser.run(chosen) == ["Bars", "a", "b"])
    browser.driver.back()
    browser.wait("the first", lambda: browser.run(chosen) == ["Points", "low", "high"])


def test_the_first_column_stays_in_place_when_the_grid_scrolls_sideways(browser: Browser) -> None:
    ready(browser, FLIGHTS)
    browser.wait("rows", browser.cells)
    left = "return document.querySelector('tbody td').getBoundingClientRect().left"
    before = browser.run(left)
    for _ in range(3):
        browser.run("document.querySelectorAll('.grid .more')[3].click()")
        click(browser, "Wider", ".menu")
    assert "width=delay" in browser.run("return location.hash")
    browser.run(
        "document.querySelector('.grid table').style.minWidth = '3000px'; "
        "document.querySelector('.grid').scrollLeft = 700"
    )
    assert browser.run("return document.querySelector('.grid').scrollLeft") > 0 and browser.run(left) == before


def test_tables_are_made_by_form_and_from_a_file(browser: Browser, client: Client, files: Path) -> None:
    ready(browser, "/#/new")
    click(browser, "By hand")
    browser.run("document.getElementById('name').focus()")
    browser.press("planet", browser.keys.ENTER)
    browser.wait("the table", lambda: browser.run("return document.querySelector('h1').textContent") == "planet")
    assert client.rows("SELECT count(*) FROM planet") == [[0]]

    (files / "My Rivers.csv").write_text("Name;Length\nRhine;1233,5\nElbe;1094,0\n", "utf-8")
    ready(browser, "/#/new")
    browser.driver.find_element("css selector", "input[type=file]").send_keys(str(files / "My Rivers.csv"))
    browser.wait("first rows", lambda: [row[0] for row in browser.cells()] == ["Rhine", "Elbe"])
    click(browser, "Load", "form")
    browser.wait("the table", lambda: browser.run("return document.querySelector('h1').textContent") == "my_rivers")
    assert client.rows("SELECT sum(length)::text FROM my_rivers") == [["2327.5"]]


def test_an_ambiguous_file_asks_how_it_is_read(browser: Browser, client: Client, files: Path) -> None:
    (files / "trips.csv").write_text("id,day\n1,01/02/2024\n", "utf-8")
    ready(browser, "/#/new")
    browser.driver.find_element("css selector", "input[type=file]").send_keys(str(files / "trips.csv"))
    click(browser, "dates=mdy", "form")
    browser.wait("first rows", lambda: browser.cells() == [["1", "2024-01-02"]])
    click(browser, "Load", "form")
    browser.wait("the table", lambda: browser.run("return document.querySelector('h1').textContent") == "trips")
    assert client.rows("SELECT day::text FROM trips") == [["2024-01-02"]]


def test_the_start_page_offers_example_queries_that_run(browser: Browser) -> None:
    ready(browser)
    ideas = browser.run("return [...document.querySelectorAll('.ideas button')].map(one => one.textContent)")
    assert len(ideas) == 3
    browser.run("document.querySelectorAll('.ideas button')[1].click()")
    browser.wait("answer", browser.cells)


@pytest.mark.parametrize("name", ["stock", "shown"])
def test_a_live_page_reports_an_outage_and_catches_up(tmp_path: Path, browser: Browser, name: str) -> None:
    """The page says since when it hears nothing, and has the rows again that changed meanwhile."""
    setup = """CREATE TABLE stock (id integer PRIMARY KEY, state text); INSERT INTO stock VALUES (1, 'plenty');
               CREATE VIEW shown AS SELECT * FROM stock WHERE id < 3"""
    with phantomdb.open(tmp_path) as db:
        db.sql(setup)
    with serving(tmp_path) as (process, address):
        browser.driver.get(f"{address}/#/data/main/public/{name}")
        browser.wait("live", lambda: browser.run("return document.querySelector('.live')?.ariaPressed") == "true")
        process.send_signal(signal.SIGSTOP)  # as if the network were gone
        browser.wait("the truth", lambda: "Not live since" in browser.text())
        body = b"""{"sql": "UPDATE stock SET state = 'sold out'"}"""
        with socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2]))) as client:
            client.sendall(
                b"POST /sql HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                b"Content-Length: %d\r\n\r\n%s" % (len(body), body)
            )
            process.send_signal(signal.SIGCONT)
            browser.wait("the new row", lambda: "sold out" in browser.text())
        browser.wait("live", lambda: browser.run("return document.querySelector('.live').textContent") == "Live")


def test_copy_speaks_of_more_rows_only_if_there_are_some(browser: Browser) -> None:
    for count, notice in ((3, "3 rows are copied, for a spreadsheet."), (5000, "The first 1,000 rows are copied")):
        ready(browser)
        browser.run("navigator.clipboard.writeText = () => {}")
        browser.query(f"SELECT n FROM generate_series(1, {count}) AS s(n)")
        browser.wait("rows", browser.cells)
        click(browser, "Copy")
        assert browser.run("return document.getElementById('notice').textContent").startswith(notice)
