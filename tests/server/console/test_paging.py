"""The pages of a table give each row once, and follow what happens to the table."""

import pytest

from tests.support.server.console import SETUP, click
from tests.support.server.grid import confirm, facts, names, open_row, visit
from tests.support.server.served import served

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def client():
    with served(SETUP) as found:
        yield found


def first_cells(browser, pages):
    """The first column of so many pages, or of all."""
    cells = []
    for _ in range(pages):
        cells += browser.run(
            "return [...document.querySelectorAll('tbody td:first-of-type')].map(one => +one.textContent)"
        )
        before = facts(browser)
        if before.endswith(f" of {len(cells)}"):
            break
        click(browser, "Next")
        browser.wait("the next page", lambda before=before: facts(browser) != before)
    return cells


def test_an_imported_table_without_a_key_is_paged_in_one_order(browser, client):
    lines = "n,city\n" + "".join(f"{n},city {n % 5}\n" for n in range(100_000))
    headers = {"content-type": "application/octet-stream"}
    assert client.post("/import?table=trip&file=trip.csv", content=lines, headers=headers).is_success
    visit(browser, "trip?sort=city&from=19801")
    assert first_cells(browser, 4) == [*range(99_000, 100_000, 5), *range(1, 1000, 5)]


@pytest.mark.parametrize("kind", ["view", "collection"])
def test_ties_are_broken_in_views_and_collections_too(browser, client, kind):
    tied = "SELECT 250 - id AS n, id % 2 AS tie FROM flight WHERE id <= 250"
    if kind == "view":
        client.sql(f"CREATE VIEW in_view AS {tied}")
    else:
        client.sql(f"CREATE COLLECTION in_collection; INSERT INTO in_collection (_id, tie) {tied}")
    visit(browser, f"in_{kind}?sort=tie&order=desc")
    assert first_cells(browser, 3) == [*range(1, 250, 2), *range(0, 250, 2)]


def test_large_rows_come_on_shorter_pages(browser, client):
    client.sql("""CREATE TABLE scan (id integer PRIMARY KEY, body text);
                  INSERT INTO scan SELECT g, repeat('x', 300000) FROM generate_series(1, 120) g""")
    visit(browser, "scan")
    assert facts(browser).startswith("1–56 of about")
    assert first_cells(browser, 5) == list(range(1, 121))
    click(browser, "Previous")
    browser.wait("the page before", lambda: facts(browser).startswith("57–112"))


@pytest.mark.variants("firefox")
def test_the_page_and_the_side_bar_follow_a_delete_without_live(browser, client):
    client.sql("CREATE TABLE task (id integer PRIMARY KEY); INSERT INTO task VALUES (1), (2), (3)")
    visit(browser, "task")
    open_row(browser, 1)
    assert not confirm(browser, "Delete", "Delete it")
    browser.wait("two rows", lambda: browser.cells() == [["1"], ["3"]] and facts(browser) == "1–2 of 2")
    browser.wait(
        "their count", lambda: browser.run("return document.querySelector('[title=task] .count').textContent") == "2"
    )


def test_the_reload_button_shows_what_was_defined_elsewhere(browser, client):
    client.sql("CREATE TABLE box (id integer PRIMARY KEY, old text); INSERT INTO box VALUES (1, 'a')")
    visit(browser, "box?sort=old")
    client.sql("ALTER TABLE box DROP old, ADD fresh integer DEFAULT 7")
    click(browser, "↻")
    browser.wait("the new column", lambda: names(browser) == ["id", "fresh"] and browser.cells() == [["1", "7"]])
    click(browser, "Structure")
    client.sql("ALTER TABLE box ADD later text")
    click(browser, "↻")
    browser.wait("the new structure", lambda: "later" in browser.text())
    click(browser, "Rows")
    client.sql("DROP TABLE box")
    click(browser, "↻")
    browser.wait("the truth", lambda: "there is no table" in browser.text() and not browser.cells())
