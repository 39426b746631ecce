"""AS OF SYSTEM TIME in the row executor: joins find past rows by key or index."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("""
            CREATE TABLE shop (id int PRIMARY KEY, name text);
            CREATE TABLE sale (id int PRIMARY KEY, shop int, amount int);
            CREATE INDEX sale_shop ON sale (shop);
            INSERT INTO shop SELECT n, 'shop ' || n FROM generate_series(1, 5000) AS g(n);
            INSERT INTO sale SELECT n, (n + 1) / 2, n FROM generate_series(1, 10000) AS g(n)""")
        yield database


def changed(db: phantomdb.Database) -> str:
    """Changes shop 4 and its sales, 7 and 8. Returns the clause for the moment before."""
    then = f"AS OF SYSTEM TIME {db.timestamp}"
    db.sql(
        "UPDATE shop SET name = 'new' WHERE id = 4; DELETE FROM sale WHERE id = 7;"
        "UPDATE sale SET amount = 0 WHERE id = 8; INSERT INTO sale VALUES (0, 4, -1)"
    )
    return then


@pytest.mark.parametrize(
    ("text", "rows"),
    [
        (
            "SELECT name, amount FROM shop {0} JOIN sale {0} ON shop = shop.id WHERE shop.id = 4",
            [("shop 4", 7), ("shop 4", 8)],
        ),
        ("SELECT name, amount FROM sale {0} JOIN shop {0} ON shop = shop.id WHERE sale.id = 7", [("shop 4", 7)]),
        ("SELECT name, amount FROM sale {0} JOIN shop ON shop = shop.id WHERE sale.id = 7", [("new", 7)]),
        ("SELECT name, amount FROM sale JOIN shop {0} ON shop = shop.id WHERE sale.id = 0", [("shop 4", -1)]),
        ("SELECT (SELECT sum(amount) FROM sale {0} WHERE shop = shop.id) FROM shop WHERE id = 4", [(15,)]),
        ("SELECT id FROM sale {0} WHERE shop = 4 AND amount > (SELECT amount FROM sale WHERE id = 8)", [(7,), (8,)]),
    ],
)
def test_joins_read_the_past_by_key_or_index(db: phantomdb.Database, text: str, rows: list[object]) -> None:
    text = text.format(changed(db))
    assert sorted(db.sql(text).fetchall()) == rows
    accesses = [line for (line,) in db.sql(f"EXPLAIN ANALYZE {text}") if "Access" in line]
    assert len(accesses) == 2 and all("1 equal" in line for line in accesses), accesses


def test_own_writes_are_not_in_the_past(db: phantomdb.Database) -> None:
    then = changed(db)
    with db.transaction() as transaction:
        transaction.sql("UPDATE sale SET amount = 99 WHERE id = 8")
        assert transaction.sql(
            f"SELECT a.amount, b.amount FROM sale AS a JOIN sale {then} AS b USING (id) WHERE id = 8"
        ).fetchall() == [(99, 8)]
        transaction.sql(f"INSERT INTO sale SELECT * FROM sale {then} WHERE id = 7")
    assert db.sql("SELECT amount FROM sale WHERE id = 7").fetchall() == [(7,)]


@pytest.mark.parametrize(
    "change",
    [
        "CREATE INDEX ON sale (amount)",
        "ALTER TABLE sale DROP amount",
        "ALTER TABLE sale ALTER amount TYPE text",
        "ALTER TABLE sale DROP CONSTRAINT sale_pkey; ALTER TABLE sale ADD PRIMARY KEY (amount)",
        "TRUNCATE sale",
        "DROP TABLE sale",
    ],
)
def test_a_table_is_read_as_it_was_defined(db: phantomdb.Database, change: str) -> None:
    then = changed(db)
    db.sql(change)
    assert db.sql(f"SELECT id FROM sale {then} WHERE amount = 7").fetchall() == [(7,)]


@pytest.mark.parametrize("condition", ["true", "id = 1", "id < 5"])
def test_the_timestamp_just_before_a_commit_does_not_have_it(db: phantomdb.Database, condition: str) -> None:
    db.sql("CREATE TABLE counter (id integer PRIMARY KEY, n integer); INSERT INTO counter VALUES (1, 1)")
    with db.changes(["counter"]) as changes:
        db.sql("UPDATE counter SET n = 2")
        committed = next(iter(changes)).timestamp
    read = f"SELECT n FROM counter AS OF SYSTEM TIME {{}} WHERE {condition}"
    assert [db.sql(read.format(committed - before)).scalar() for before in (2, 1, 0)] == [1, 1, 2]
