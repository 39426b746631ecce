"""The console searches an indexed table by words, and for the rows near a row."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.server.console import BAD, SETUP, Browser, click, ready
from tests.support.server.served import Client, served

pytestmark = pytest.mark.long
NOTES = f"""
CREATE EXTENSION vector;
CREATE TABLE note (id integer PRIMARY KEY, body text, "{BAD}" text, embedding vector(100));
CREATE INDEX ON note USING bm25 (body) WITH (text_config = 'english');
CREATE INDEX ON note USING gin (to_tsvector('german', "{BAD}"));
CREATE INDEX ON note USING hnsw (embedding vector_l2_ops);
INSERT INTO note VALUES (1, 'a cup of green tea', 'Häuser', array_fill(0.12345, '{{100}}')),
    (2, 'tea', NULL, array_fill(5, '{{100}}')), (3, 'tea pots', NULL, array_fill(4, '{{100}}')),
    (4, $$it's {BAD}$$, NULL, NULL);
CREATE TABLE keyless AS SELECT id, embedding FROM note;
CREATE INDEX ON keyless USING hnsw ((embedding::halfvec(100)) halfvec_l2_ops);
"""


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(SETUP + NOTES) as found:
        yield found


@pytest.fixture(scope="module")
def browser(client: Client, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    found = Browser(str(client.base_url).rstrip("/"), tmp_path_factory.mktemp("chromium"))
    yield found
    found.driver.quit()


def shows(browser: Browser, *keys: int) -> None:
    browser.wait(f"rows {keys}", lambda: tuple(int(row[0]) for row in browser.cells()) == keys)


def enter(browser: Browser, box: str, text: str) -> None:
    browser.run("const box = document.getElementById(arguments[0]); box.value = ''; box.focus()", box)
    browser.press(text, browser.keys.ENTER)


def test_words_find_the_best_rows_and_stay_text(browser: Browser, client: Client) -> None:
    shows(ready(browser, "/#/data/main/public/note"), 1, 2, 3, 4)
    enter(browser, "words", "teas -pot")
    shows(browser, 2, 1)
    assert float(browser.cells()[0][-1]) > float(browser.cells()[1][-1]) > 0
    browser.driver.refresh()
    shows(browser, 2, 1)
    client.sql("INSERT INTO note VALUES (5, 'tea, tea, tea')")
    shows(browser, 5, 2, 1)
    client.sql("DELETE FROM note WHERE id = 5")
    enter(browser, "where", """id <> 2 AND '{"a": 1}'::jsonb ? 'a'""")
    shows(browser, 1)
    enter(browser, "words", f"pot or '); {BAD} $1 \\")
    shows(browser, 3)
    browser.run("document.querySelector('.search select').selectedIndex = 1")
    enter(browser, "words", "Haus")
    shows(browser, 1)
    enter(browser, "words", "")
    shows(browser, 1, 3, 4)
    assert not browser.run("return document.querySelector('.data img')") and not browser.problems()


@pytest.mark.parametrize("table", ["note", "keyless"])
def test_a_vector_is_shown_short_and_leads_to_the_nearest_rows(browser: Browser, table: str) -> None:
    shows(ready(browser, f"/#/data/main/public/{table}?sort=id"), 1, 2, 3, 4)
    assert browser.cells()[0][-1] == "[0.123,0.123,0.123,… 97 more]"
    browser.run("document.querySelector('tbody tr td:last-child').focus()")
    browser.press(browser.keys.ENTER)
    assert browser.run("return document.querySelector('.opened textarea').value").count("0.12345") == 100
    click(browser, "Nearest rows")
    shows(browser, 1, 3, 2)
    assert [round(float(row[-1])) for row in browser.cells()] == [0, 39, 49]
    browser.driver.refresh()
    shows(browser, 1, 3, 2)
    browser.run("document.querySelector('.near').click()")
    browser.wait("all rows", lambda: len(browser.cells()) == 4)
    assert not browser.problems()


def test_a_table_without_an_index_has_no_search(browser: Browser) -> None:
    ready(browser, "/#/data/main/public/airline?search=name&words=delta")
    browser.wait("refusal", lambda: "no index to search name" in browser.text())
    assert not browser.run("return document.querySelector('.search').checkVisibility()")
