"""The console changes columns, indexes and policies by the SQL that it shows, and lists functions and memory."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.server.console import BAD, SETUP, Browser, click, ready
from tests.support.server.served import Client, served

ODD = f"""Zoë's "x"; -- \\ $1 ? {BAD[:20]}"""  # as a name and as a text
QUOTED = '"' + ODD.replace('"', '""') + '"'


class Structure:
    """The tab Structure of a table, and its dialogs. Each that runs leaves a screenshot in `folder`."""

    def __init__(self, browser: Browser, folder: Path) -> None:
        self.browser, self._folder = browser, folder

    def visit(self, path: str) -> None:
        ready(self.browser, f"/#/data/{path}{'&' if '?' in path else '?'}tab=made")

    def open(self, label: str) -> None:
        script = """const found = [...document.querySelectorAll("button")].find(one => one.ariaLabel === arguments[0])
            found?.focus(); found?.click(); return Boolean(found)"""
        self.browser.wait(label, lambda: self.browser.run(script, label))
        self.browser.wait("dialog", self._is_open)

    def fill(self, values: dict[str, str]) -> str:
        """Sets fields by their labels, a choice by the start of its text. Returns what stands in place of the SQL."""
        for label, value in values.items():
            self.browser.run(
                """const [label, value] = arguments
                const box = [...document.querySelectorAll("dialog :is(input, select, textarea)")].find(one =>
                    one.ariaLabel === label || one.labels[0]?.textContent === label)
                if (!box.checkVisibility()) throw new Error(`${label} is hidden`)
                box.value = box.options ? [...box.options].find(one => one.textContent.startsWith(value)).value : value
                box.dispatchEvent(new Event("input", {bubbles: true}))""",
                label,
                value,
            )
        return str(self.browser.run("return document.querySelector('dialog pre').textContent"))

    @property
    def can_run(self) -> bool:
        return not self.browser.run("return document.querySelector('dialog .main').disabled")

    def run(self) -> str:
        """Returns the server's refusal, or nothing once the dialog has closed."""
        self.look(f"{len(list(self._folder.iterdir()))}")
        assert self.can_run
        self.browser.run("document.querySelector('dialog .main').click()")
        problem = "return document.querySelector('dialog[open] .problem')?.textContent"
        self.browser.wait("an end", lambda: self.browser.run(problem) != "")
        return self.browser.run(problem) or ""

    def look(self, name: str) -> None:
        self.browser.driver.save_screenshot(str(self._folder / f"{name}.png"))

    def _is_open(self) -> bool:
        return bool(self.browser.run("return document.querySelector('dialog[open]') !== null"))


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(SETUP) as found:
        yield found


@pytest.fixture(scope="module")
def browser(client: Client, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    found = Browser(str(client.base_url).rstrip("/"), tmp_path_factory.mktemp("chromium"))
    yield found
    found.driver.quit()


@pytest.fixture
def page(browser: Browser, tmp_path: Path) -> Iterator[Structure]:
    yield Structure(browser, tmp_path)
    assert not browser.problems()


def columns(client: Client, table: str) -> list[list[object]]:
    return client.rows(f"""SELECT column_name, data_type, is_nullable FROM information_schema.columns
                           WHERE table_name = '{table}' ORDER BY ordinal_position""")


@pytest.mark.slow
@pytest.mark.heavy
def test_a_column_is_added_changed_and_dropped(page: Structure, client: Client) -> None:
    client.sql("CREATE TABLE crate (id serial PRIMARY KEY, size text DEFAULT '1'); INSERT INTO crate VALUES (0, '12')")
    page.visit("main/public/crate?sort=size")
    page.open("New column")
    assert not page.can_run
    page.browser.press(ODD)
    click(page.browser, "Required: refuse null", "dialog")
    assert "null" in page.run()  # the row that is there needs a default
    literal = "'" + ODD.replace("'", "''") + "'"
    assert page.fill({"Default": "This value", "The default": ODD}) == (
        f"ALTER TABLE crate\n    ADD COLUMN {QUOTED} text DEFAULT {literal} NOT NULL;"
    )
    assert not page.run()
    assert client.rows(f"SELECT {QUOTED} FROM crate") == [[ODD]]
    assert ODD in page.browser.text() and page.browser.run("return document.activeElement.ariaLabel") == "New column"

    page.open("Edit column size")
    assert not page.can_run
    click(page.browser, "Required: refuse null", "dialog")
    page.fill({"Type": "varchar(1)"})
    assert "too long" in page.run()  # and not cut
    page.fill({"Name": "order", "Type": "integer"})
    assert not page.run()
    assert client.rows('INSERT INTO crate DEFAULT VALUES RETURNING id, "order"') == [[1, 1]]
    page.look("structure")

    page.open(f"Edit column {ODD}")
    click(page.browser, "Required: refuse null", "dialog")
    page.fill({"Default": "None", "Name": "id"})
    assert "already exists" in page.run()
    assert columns(client, "crate")[1:] == [["order", "integer", "NO"], [ODD, "text", "NO"]]  # all or nothing
    page.fill({"Name": ODD})
    assert not page.run()
    page.open("Edit column id")
    page.fill({"Type": "bigint"})
    assert not page.run()
    assert client.rows("INSERT INTO crate DEFAULT VALUES RETURNING *") == [[2, 1, None]]

    page.open(f"Drop column {ODD}")
    assert page.browser.run("return document.activeElement.textContent") == "Cancel"
    assert not page.run()
    assert columns(client, "crate") == [["id", "bigint", "NO"], ["order", "integer", "NO"]]
    click(page.browser, "Rows")
    page.browser.wait("rows", lambda: page.browser.cells() == [["0", "12"], ["1", "1"], ["2", "1"]])


@pytest.mark.slow
@pytest.mark.heavy
def test_a_field_holds_one_piece_of_sql_and_untouched_ones_change_nothing(page: Structure, client: Client) -> None:
    client.sql("""CREATE TABLE lined ("a\nb" text DEFAULT 'one\r\ntwo')""")
    page.visit("main/public/lined")
    page.open("Edit column a\nb")
    assert page.fill({}) == "Nothing is changed yet."
    for text in ("text; DROP TABLE lined", "text, DROP COLUMN a"):
        assert "outside of quotes" in page.fill({"Type": text}) and not page.can_run
    page.fill({"Type": "text", "Default": "An SQL"})
    for text in ("1), DROP COLUMN (a", "1; SELECT 2", "(1", "'a", "E'a\\'", "E'a''", '"a', "$x$ $y$", "1 /* /* */"):
        assert page.fill({"The default": text}).startswith("The default has") and not page.can_run
    text = "concat(';', E'\\')', $x$ ' $$ $x$, name'\\', (ARRAY[1, 2])[1]) /* ' /* ) */ */ -- ';"
    page.fill({"The default": text})
    assert not page.run()
    assert client.rows("INSERT INTO lined DEFAULT VALUES RETURNING *") == [[";') ' $$ \\1"]]


@pytest.mark.long
def test_indexes_are_created_renamed_and_dropped_in_the_tables_database(page: Structure, client: Client) -> None:
    def sql(text: str) -> list[list[object]]:
        return list(client.post("/databases/shop/sql", json={"sql": text}).raise_for_status().json()["rows"])

    def indexes() -> list[object]:
        return [row[0] for row in sql("SELECT indexdef FROM pg_indexes WHERE tablename = 'item' ORDER BY indexname")]

    client.sql("CREATE DATABASE shop")
    sql("""CREATE EXTENSION vector; CREATE SCHEMA "Old";
           CREATE TABLE "Old".item (code text UNIQUE, "Name" text, near vector(2), tags text[], stay daterange)""")
    page.visit("shop/Old/item")
    page.open("Drop index item_code_key")
    assert not page.run() and not indexes()
    page.open("New index")
    click(page.browser, "Another column", "dialog")
    click(page.browser, "Refuse two rows with the same values", "dialog")
    page.fill({"Part 1": "Name", "Order of part 1": "desc", "Part 2": "An expr", "Expression of part 2": "lower(code)"})
    page.fill({"Only where": "code <> ''", "Name": ODD})
    assert not page.run()
    parts = """("Name" DESC, lower(code)) WHERE (code <> ''::text)"""
    assert indexes() == [f'CREATE UNIQUE INDEX {QUOTED} ON "Old".item USING btree {parts}']
    page.open(f"Rename index {ODD}")
    page.fill({"Name": "by name"})
    assert not page.run()
    page.look("structure")
    page.open("Drop index by name")
    assert not page.run() and not indexes()
    kinds = [
        ("Name", "Parts", 'gin ("Name" gin_trgm_ops)'),
        ("code", "Words", "bm25 (code)"),
        ("near", "Near vectors, by cosine", "hnsw (near vector_cosine_ops)"),
        ("stay", "Ranges", "gist (stay)"),
        ("tags", "Elements", "gin (tags)"),
    ]
    for column, finds, definition in kinds:
        page.open("New index")
        page.fill({"Part 1": column, "Finds": finds})
        assert not page.run() and definition in str(indexes()[-1])


@pytest.mark.slow
@pytest.mark.heavy
def test_policies_are_created_changed_and_dropped(page: Structure, client: Client) -> None:
    def seen() -> list[list[object]]:
        return client.rows(f"SET ROLE {QUOTED}; SELECT id FROM memo ORDER BY id")

    client.sql(f"""CREATE TABLE memo (id integer PRIMARY KEY); INSERT INTO memo VALUES (1), (2), (3);
                   CREATE ROLE {QUOTED}; GRANT SELECT ON memo TO {QUOTED}""")
    page.visit("main/public/memo")
    page.open("New policy")
    assert page.fill({"Name": ODD, "Existing rows": "id < 3", "New rows": "id > 0"}) == "It needs a role."
    click(page.browser, ODD, "dialog")
    assert not page.run() and seen() == [[1], [2]]
    page.look("structure")

    page.open(f"Edit policy {ODD}")
    assert not page.can_run
    page.fill({"Existing rows": "missing = 1"})
    assert "missing" in page.run() and seen() == [[1], [2]]
    assert "cannot be taken away" in page.fill({"Existing rows": ""}) and not page.can_run
    assert "WITH CHECK" not in page.fill({"Name": "first", "Existing rows": "id = 1"})
    assert not page.run() and seen() == [[1]]

    page.open("New policy")
    click(page.browser, "Everybody", "dialog")
    page.fill({"Name": "never", "Existing rows": "false", "New rows": "false", "For": "SELECT", "Kind": "Restrictive"})
    assert not page.run() and seen() == []
    page.open("Edit policy never")
    for role in ("Everybody", "reader"):
        click(page.browser, role, "dialog")
    assert page.fill({}) == "ALTER POLICY never ON memo\n    TO reader;"
    assert not page.run() and seen() == [[1]]
    page.open("Drop policy first")
    assert not page.run() and seen() == []
    page.open("Switch row security off")
    assert not page.run() and len(seen()) == 3


@pytest.mark.long
def test_a_collection_has_indexes_to_change_and_a_view_nothing(page: Structure, client: Client) -> None:
    buttons = "return [...document.querySelectorAll('.structure button')].map(one => one.textContent)"
    client.post("/collections/town/insert_one", json={"document": {"_id": 1, "name": "Ulm"}})
    client.sql("CREATE VIEW late AS SELECT id FROM flight")
    page.visit("main/public/town")
    page.open("New index")
    page.fill({"Part 1": "name"})
    assert not page.run()
    assert page.browser.run(buttons) == ["New index", "Rename", "Drop", "New policy", "Switch row security on"]
    page.visit("main/public/late")
    page.browser.wait("columns", lambda: "bigint" in page.browser.text())
    assert page.browser.run(buttons) == []


@pytest.mark.slow
@pytest.mark.heavy
def test_functions_are_listed_with_their_definitions(page: Structure, client: Client) -> None:
    client.sql(f"""
        CREATE EXTENSION pg_trgm;
        CREATE FUNCTION {QUOTED}(n integer DEFAULT 2) RETURNS SETOF flight LANGUAGE sql STABLE SECURITY DEFINER
            AS $$ SELECT * FROM flight WHERE carrier <> '<b>' LIMIT n $$;
        COMMENT ON FUNCTION {QUOTED} IS 'The first flights';
        CREATE PROCEDURE tidy() LANGUAGE plpgsql AS 'BEGIN END';
        CREATE AGGREGATE total(integer) (sfunc = int4pl, stype = integer)""")
    browser = ready(page.browser, "/#/server/functions")
    lines = "return [...document.querySelectorAll('tbody tr')].map(row => [...row.cells].map(one => one.textContent))"
    assert browser.wait("functions", lambda: browser.run(lines)) == [
        [ODD, "n integer DEFAULT 2", "SETOF flight", "sql", "stable, SECURITY DEFINER", "The first flights"],
        ["tidy", "", "", "plpgsql", "procedure", ""],
        ["total", "integer", "integer", "", "aggregate", ""],
    ]
    page.look("functions")
    click(browser, ODD)
    assert "carrier <> '<b>'" in browser.text()
    page.look("definition")
    click(browser, "Edit it as a query")
    browser.wait("the editor", lambda: "so it waits for Run" in browser.text())


@pytest.mark.slow
@pytest.mark.heavy
def test_the_holders_of_memory_are_listed(page: Structure) -> None:
    browser = ready(page.browser, "/#/server/memory")
    holders = "return [...document.querySelectorAll('tbody tr')].map(row => row.cells[0].textContent)"
    assert set(browser.wait("holders", lambda: browser.run(holders))) >= {"process", "memtables", "rows", "plans"}
    page.look("memory")


@pytest.mark.slow
@pytest.mark.variants("firefox")
def test_forms_make_keys_and_references(browser: Browser, client: Client, tmp_path: Path) -> None:
    client.sql("CREATE TABLE shelf AS SELECT 'A' AS hall, 1 AS place; CREATE TABLE book AS SELECT 'A' AS h, 1 AS p")
    page = Structure(browser, tmp_path)
    page.visit("main/public/shelf")
    page.open("Add a key")
    assert not page.can_run
    click(browser, "hall", "dialog")
    click(browser, "place", "dialog")
    assert not page.run()

    page.visit("main/public/book")
    page.open("Add a key")
    page.fill({"Made of": "A new column"})
    assert not page.run()
    page.open("New reference")
    page.fill({"To": "shelf", "Its hall is in": "h", "Its place is in": "p", "On delete": "Set"})
    assert not page.run()
    client.sql("DELETE FROM shelf")
    assert client.rows("SELECT id, h, p FROM book") == [[1, None, None]]
    page.open("Drop reference book_h_p_fkey")
    assert not page.run()
    assert client.rows("INSERT INTO book (h, p) VALUES ('B', 2) RETURNING id") == [[2]]


@pytest.mark.slow
def test_a_descending_index_is_listed_as_such(page: Structure, client: Client) -> None:
    client.sql("CREATE TABLE post (a integer, b integer); CREATE INDEX ON post (a, b DESC)")
    page.visit("main/public/post")
    page.browser.wait("the index", lambda: "a, b DESC" in page.browser.text())
