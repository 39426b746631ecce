"""An edit in the console changes what the user has changed, in the row that the user has opened, once."""

import pytest
from bson import Int64, encode

from tests.support.server.console import SETUP, click, double_click
from tests.support.server.grid import (
    confirm,
    edit,
    facts,
    names,
    open_cell,
    open_row,
    save,
    visit,
    write_document,
)
from tests.support.server.served import served

pytestmark = [pytest.mark.slow, pytest.mark.variants("firefox")]
DELETE = "Delete", "Delete it"
# Holds back the answers to reads that have the other client's change, until release() is called.
HOLD_READS = """const original = window.fetch.bind(window), gate = new Promise(resolve => { window.release = resolve })
    window.held = window.passed = 0
    window.fetch = async (address, options) => {
        const response = await original(address, options)
        if (!/read$/.test(address)) return response
        const text = await response.text()
        if (text.includes("theirs")) {
            window.held++
            await gate
            setTimeout(() => { window.passed++ })
        }
        return {ok: true, status: 200, text: async () => text}
    }"""


@pytest.fixture(scope="module")
def client():
    with served(SETUP) as found:
        yield found


def collection(client, name):
    return client.service.database.collection(name)


@pytest.mark.heavy
def test_an_edit_during_a_live_reload_changes_the_row_that_was_opened(browser, client):
    client.sql("""CREATE TABLE score (id integer PRIMARY KEY, points integer, note text);
                  INSERT INTO score SELECT g, g, 'old' FROM generate_series(1, 100000) g""")
    visit(browser, "score?sort=points&order=desc", is_live=True)
    browser.run(HOLD_READS)
    client.sql("INSERT INTO score VALUES (0, 200000, 'old'); UPDATE score SET note = 'theirs' WHERE id = 99999")
    browser.wait("a reload", lambda: browser.run("return window.held"))
    assert open_cell(browser, 1, "note") == "old"
    browser.run("window.release()")
    browser.wait("its answer", lambda: browser.run("return window.passed"))
    assert browser.cells()[1][0] == "99999", "Live moves no row from under an opened cell"
    click(browser, "↻")
    browser.wait("other rows in these places", lambda: browser.cells()[1][0] == "100000")
    assert "Somebody else has changed it, to theirs" in save(browser, "mine")
    assert client.rows("SELECT id, note FROM score WHERE note <> 'old'") == [[99999, "theirs"]]
    assert not save(browser)
    assert client.rows("SELECT id, note FROM score WHERE note <> 'old'") == [[99999, "mine"]]
    browser.wait(
        "the new row",
        lambda: [row[::2] for row in browser.cells()[:3]] == [["0", "old"], ["100000", "old"], ["99999", "mine"]],
    )


def test_a_double_click_adds_one_row_and_deletes_none(browser, client):
    client.sql("CREATE TABLE visit (id serial PRIMARY KEY, who text)")
    visit(browser, "visit")
    click(browser, "New")
    double_click(browser, "Add", "dialog")
    browser.wait("the row", lambda: browser.cells() == [["1", "null"]])
    open_row(browser, 0)
    double_click(browser, "Delete", "dialog")
    browser.wait("the question", lambda: "Delete it?" in browser.text())
    assert client.rows("TABLE visit") == [[1, None]]
    double_click(browser, "Delete it", "dialog")
    browser.wait("no rows", lambda: facts(browser) == "No rows")
    assert client.rows("SELECT count(*), nextval('visit_id_seq') FROM visit") == [[0, 2]]


def test_a_cell_is_converted_as_an_assignment_to_the_column_as_it_is_now(browser, client):
    client.sql("""CREATE TABLE part (id integer PRIMARY KEY, code varchar(5), weight numeric(8,2));
                  INSERT INTO part VALUES (1, 'AB', 1.5)""")
    visit(browser, "part")
    assert "too long" in edit(browser, 0, "code", "ABCDEFGHIJ")
    client.sql("ALTER TABLE part ALTER weight TYPE numeric(10,4)")
    assert not edit(browser, 0, "weight", "1.2345")
    assert browser.cells() == client.rows("SELECT id::text, code, weight::text FROM part") == [["1", "AB", "1.2345"]]
    click(browser, "New")
    browser.press("2", browser.keys.TAB, "ABCDEFGHIJ")
    assert "too long" in confirm(browser, "Add")


def test_line_ends_stay_and_an_empty_text_is_not_null(browser, client):
    client.sql(r"""CREATE TABLE memo (id integer PRIMARY KEY, body text, n integer);
                   INSERT INTO memo VALUES (1, E'a\r\nb\nc\r', NULL), (2, E'a\r\nb', NULL), (3, NULL, NULL)""")
    visit(browser, "memo")
    assert not edit(browser, 0, "body") + edit(browser, 1, "body", "a\nB\nc")
    assert not edit(browser, 2, "body") + edit(browser, 2, "n")
    assert client.rows("SELECT body, n FROM memo ORDER BY id") == [
        ["a\r\nb\nc\r", None],
        ["a\r\nB\r\nc", None],
        ["", None],
    ]


def test_longs_stay_longs_when_another_field_changes(browser, client):
    stored = {"_id": 1, "name": "a", "n": Int64(5), "in": {"n": Int64(6), "list": [Int64(7), 1.0], "x": 1}}
    collection(client, "longs").insert_one(stored)
    visit(browser, "longs")
    assert browser.cells()[0][names(browser).index("n")] == "5"
    assert not save(browser, open_cell(browser, 0, "in").replace('"x": 1', '"x": 2').replace("[", "[0,"))
    open_row(browser, 0)
    write_document(browser, '"a"', '"b"')
    assert not confirm(browser, "Replace")
    wanted = stored | {"name": "b", "in": {"n": Int64(6), "list": [0, Int64(7), 1.0], "x": 2}}
    assert encode(collection(client, "longs").find_one()) == encode(wanted)


def test_a_document_with_numbers_as_keys_is_replaced_found_and_deleted(browser, client):
    years = collection(client, "years")
    years.insert_many([{"_id": 1, "name": "a", "2024": 1, "by": {"z": 1, "7": 2}}, {"_id": 2}])
    visit(browser, "years")
    open_row(browser, 0)
    write_document(browser, '"a"', '"b"')
    assert not confirm(browser, "Replace")
    assert repr(years.find_one()) == repr({"_id": 1, "name": "b", "2024": 1, "by": {"z": 1, "7": 2}})
    browser.wait("the change", lambda: "b" in browser.cells()[0])
    open_cell(browser, 0, "by")
    click(browser, "Only these")
    browser.wait("one document", lambda: len(browser.cells()) == 1)
    open_row(browser, 0)
    assert not confirm(browser, *DELETE)
    assert list(years.find()) == [{"_id": 2}]


def test_a_missing_field_is_empty_whatever_its_name(browser, client):
    odd = collection(client, "odd")
    odd.insert_many([{"_id": 1, "constructor": "x", "__proto__": 1}, {"_id": 2}])
    visit(browser, "odd")
    assert sorted(browser.cells()[0]) == ["1", "1", "x"] and browser.cells()[1] == ["2", "", ""]
    assert browser.run("return [...document.querySelectorAll('.grid col')].every(one => parseInt(one.style.width) > 0)")
    assert not edit(browser, 1, "constructor", "7") + edit(browser, 1, "__proto__", "null")
    assert odd.find_one({"_id": 2}) == {"_id": 2, "constructor": 7, "__proto__": None}
    as_answer = "return import('/console/results.js').then(({asRows}) => asRows([{constructor: 1}, {}]).rows.join())"
    assert browser.run(as_answer) == "1,"


def test_rows_with_jsonb_strings_nulls_and_infinities_are_changed_and_deleted(browser, client):
    client.sql("""CREATE TABLE edge (until timestamptz PRIMARY KEY, data jsonb, day date);
                  INSERT INTO edge VALUES ('-infinity', '"text"', '-infinity'), ('infinity', 'null', 'infinity')""")
    visit(browser, "edge")
    assert browser.cells() == [["-infinity", '"text"', "-infinity"], ["infinity", "null", "infinity"]]
    assert not edit(browser, 0, "data", "null") + edit(browser, 1, "data", '"12"')
    assert client.rows("SELECT data::text FROM edge ORDER BY until") == [["null"], ['"12"']]
    for left in (1, 0):
        open_row(browser, 0)
        assert not confirm(browser, *DELETE)
        browser.wait("fewer rows", lambda left=left: len(browser.cells()) == left)
    assert client.rows("TABLE edge") == []


def test_a_row_that_somebody_else_has_changed_is_deleted_only_at_the_second_try(browser, client):
    client.sql("""CREATE TABLE seat (line text, place bigint, price numeric(8,2), PRIMARY KEY (line, place));
                  INSERT INTO seat VALUES ('A', 9007199254740992, 1), ('A', 9007199254740993, 1)""")
    visit(browser, "seat")
    assert not edit(browser, 1, "line", "B") + edit(browser, 1, "price", "2")
    client.sql("UPDATE seat SET price = 5 WHERE line = 'B'")
    open_row(browser, 1)
    assert "Now it has\nprice: 5.00" in confirm(browser, *DELETE)
    browser.wait("one dialog", lambda: browser.run("return document.querySelectorAll('dialog[open]').length") == 1)
    assert not confirm(browser, *DELETE)
    assert client.rows("TABLE seat") == [["A", 9007199254740992, 1]]


def test_a_conflict_in_a_document_shows_both_versions(browser, client):
    note = collection(client, "note")
    note.insert_one({"_id": 1, "text": "one", "a.b": 1})
    visit(browser, "note")
    note.update_one({}, {"$set": {"text": "theirs"}})
    assert "Somebody else has changed it, to theirs" in edit(browser, 0, "text", '"mine"')
    assert "theirs" in browser.cells()[0] and note.find_one()["text"] == "theirs"
    assert not save(browser) + edit(browser, 0, "a.b", str(2**60 + 3))
    assert "JSON" in edit(browser, 0, "text", "no quotes")
    assert note.find_one() == {"_id": 1, "text": "mine", "a.b": 2**60 + 3}

    note.replace_one({}, {"text": "theirs"})
    open_row(browser, 0)
    assert 'Now it is\n{\n  "_id": 1,\n  "text": "theirs"\n}' in confirm(browser, "Replace")
    write_document(browser, '"mine"', '"again"')
    assert not confirm(browser, "Replace")
    assert note.find_one()["text"] == "again"
    browser.wait("the new document", lambda: "again" in browser.cells()[0])
    open_cell(browser, 0, "text")
    note.delete_one({})
    assert "Somebody else has removed it" in save(browser, "1")


@pytest.mark.parametrize(
    ("name", "definition", "reason"),
    [
        ("keyless", "TABLE keyless AS SELECT 1 AS n", "no key"),
        ("derived", "VIEW derived AS SELECT name AS n FROM airline", "view"),
        (
            "twice",
            "TABLE twice (id int PRIMARY KEY, n int GENERATED ALWAYS AS (id * 2) STORED); INSERT INTO twice VALUES (1)",
            "computed",
        ),
    ],
)
def test_a_cell_that_cannot_be_changed_says_why(browser, client, name, definition, reason):
    client.sql(f"CREATE {definition}")
    visit(browser, name)
    open_cell(browser, 0, "n")
    opened = browser.run("return document.querySelector('.opened').innerText")
    assert reason in opened and "Save" not in opened


def test_an_enter_that_is_held_down_saves_nothing(browser, client):
    client.sql("CREATE TABLE held (id integer PRIMARY KEY, note text); INSERT INTO held VALUES (1, 'old')")
    visit(browser, "held")
    open_cell(browser, 0, "note")
    client.sql("UPDATE held SET note = 'theirs'")
    assert "Somebody else has changed it" in save(browser, "mine")
    is_saving = browser.run("""const box = document.querySelector(".opened textarea")
        return new Promise(resolve => setTimeout(() => {
            box.dispatchEvent(new KeyboardEvent("keydown", {key: "Enter", repeat: true, bubbles: true}))
            resolve(box.readOnly)
        }))""")
    assert not is_saving and client.rows("SELECT note FROM held") == [["theirs"]]


def test_live_follows_a_changed_definition(browser, client):
    client.sql("CREATE TABLE base AS SELECT 1 AS n; CREATE VIEW above AS SELECT n FROM base")
    visit(browser, "above", is_live=True)
    client.sql("UPDATE base SET n = 2")
    browser.wait("the change", lambda: browser.cells() == [["2"]])
    client.sql("CREATE OR REPLACE VIEW above AS SELECT n + 1 AS n, 7 AS m FROM base")
    browser.wait("the new view", lambda: browser.cells() == [["3", "7"]])
