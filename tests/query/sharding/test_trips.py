"""No loop asks groups row by row, and EXPLAIN says which groups a statement asks."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.sharding import fetching
from phantomdb.query.errors import ForeignKeyViolation, UniqueViolation
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.blocks import outside
from tests.support.tables.placement import requests_of

Both = tuple[phantomdb.Database, phantomdb.Database, LocalGroups]
TABLES = """
    CREATE TABLE customer (id int PRIMARY KEY, email text UNIQUE, town int) PARTITION BY HASH (id);
    CREATE INDEX ON customer (town);
    CREATE TABLE orders (customer int REFERENCES customer ON DELETE CASCADE, id int, total int,
                         PRIMARY KEY (customer, id)) PARTITION BY HASH (customer);
    CREATE INDEX ON orders (total);
    CREATE TABLE wanted (id int PRIMARY KEY, email text);
    INSERT INTO customer SELECT i, 'e' || i, i % 20 FROM generate_series(1, 20000) i;
    INSERT INTO orders SELECT i % 10000 + 1, i, i FROM generate_series(1, 20000) i;
    INSERT INTO wanted SELECT i * 7 % 1009 * 21, 'e' || i * 3 FROM generate_series(1, 1000) i"""
NEXT_TOWN = "(SELECT town FROM customer d WHERE d.id = c.id + 1)"
KEYS = ", ".join(str(i * 7 % 1009) for i in range(1000))


@pytest.fixture(scope="module")
def both() -> Iterator[Both]:
    """The same rows in a database that is sharded and in one that is not."""
    with (
        phantomdb.open("/a", file_system=MemoryFileSystem()) as spread,
        phantomdb.open("/b", file_system=MemoryFileSystem()) as whole,
    ):
        groups = LocalGroups(spread.store, 4)
        shard_tables(spread.queries.tables)
        for database in (spread, whole):
            database.sql(TABLES)
            database.sql("ANALYZE")
        yield spread, whole, groups
        groups.close()


def run_undone(database: phantomdb.Database, text: str, isolation: str = "serializable") -> list[tuple[object, ...]]:
    transaction = database.transaction(isolation=isolation)
    try:
        transaction.frontend("sql").session.settings.only_executor = "row"
        return sorted(transaction.sql(text).fetchall(), key=repr)
    finally:
        transaction.rollback()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("text", "most"),
    [
        ("SELECT * FROM customer WHERE town = 3", 12),
        (
            """WITH RECURSIVE r AS (SELECT id, 1 AS level FROM wanted WHERE id < 2000 UNION ALL
               SELECT c.id, level + 1 FROM r JOIN customer c ON c.id = r.id + 1 WHERE level < 4) TABLE r""",
            12,
        ),
        (f"SELECT * FROM customer WHERE id IN ({KEYS})", 4),
        ("SELECT * FROM wanted w JOIN customer c ON c.id = w.id", 4),
        ("SELECT * FROM wanted w LEFT JOIN customer c ON c.email = w.email", 8),
        ("SELECT * FROM wanted w JOIN orders o ON o.customer = w.id WHERE w.id < 9000", 4),
        ("SELECT * FROM wanted w JOIN orders o ON o.total = w.id WHERE w.id < 2000", 8),
        ("SELECT * FROM wanted w LEFT JOIN customer c USING (id) LEFT JOIN customer d ON d.id = c.town * 1000", 8),
        ("SELECT id FROM wanted w WHERE NOT EXISTS (SELECT FROM orders WHERE customer = w.id)", 4),
        ("SELECT id, (SELECT sum(total) FROM orders WHERE customer = w.id) FROM wanted w", 4),
        (
            (
                "SELECT id, CASE WHEN id > 21 THEN (SELECT town FROM customer "
                "WHERE id = 99999 / (w.id - 21)) END FROM wanted w"
            ),
            4,
        ),
        ("SELECT sum((SELECT town FROM customer WHERE id = w.id)) FROM wanted w", 4),
        ("SELECT (SELECT count(*) FROM customer WHERE id = w.id OR email = w.email) FROM wanted w", 12),
        ("SELECT ARRAY(SELECT DISTINCT total FROM orders WHERE customer = w.id ORDER BY 1) FROM wanted w", 4),
        (f"SELECT (SELECT {NEXT_TOWN} FROM customer c WHERE id = w.id) FROM wanted w", 8),
        (
            (
                "SELECT w.id, x.* FROM wanted w, LATERAL (SELECT max(c.email) FROM orders o "
                "LEFT JOIN customer c ON c.id = o.total WHERE o.customer = w.id) x"
            ),
            8,
        ),
        ("SELECT * FROM customer WHERE id <= 1000 FOR UPDATE", 20),
        (
            (
                "WITH next AS (SELECT id FROM customer ORDER BY id LIMIT 100 FOR UPDATE SKIP LOCKED) "
                "UPDATE orders SET total = 0 FROM next WHERE customer = next.id RETURNING orders.id"
            ),
            24,
        ),
        (
            (
                "INSERT INTO customer SELECT -id - 1, email FROM wanted "
                "ON CONFLICT (email) DO UPDATE SET town = 0 RETURNING *"
            ),
            8,
        ),
        (
            (
                "MERGE INTO customer c USING wanted w ON c.id = w.id WHEN MATCHED AND town < 9 THEN DELETE "
                "WHEN MATCHED THEN UPDATE SET email = 'x' || w.id WHEN NOT MATCHED THEN INSERT VALUES (w.id, w.id); "
                "SELECT * FROM customer WHERE id IN (21, 210, 21000)"
            ),
            32,
        ),
        ("INSERT INTO customer SELECT 50000 - id, 'n' || id FROM wanted RETURNING id", 4),
        ("INSERT INTO customer SELECT id + 1, id FROM wanted ON CONFLICT (id) DO UPDATE SET town = 0 RETURNING *", 4),
        ("INSERT INTO orders SELECT id, -1 FROM wanted WHERE id BETWEEN 1 AND 20000 RETURNING *", 4),
        ("INSERT INTO customer VALUES (-1, 'new') RETURNING id", 2),
        ("UPDATE customer SET email = 'x' || id WHERE id <= 1000 RETURNING id", 12),
        ("DELETE FROM customer WHERE id <= 1000 RETURNING id", 16),
    ],
)
def test_a_thousand_rows_take_few_requests(both: Both, monkeypatch: pytest.MonkeyPatch, text: str, most: int) -> None:
    spread, whole, groups = both
    monkeypatch.setattr(fetching, "SINGLE_TRIPS", 10**9)
    expected = run_undone(whole, text)
    assert run_undone(spread, text) == expected != []
    groups.participants[0].adopt(groups._grant())  # another snapshot: nothing is at hand
    assert 0 < requests_of(groups, lambda: run_undone(spread, text))["read"] <= most


@pytest.mark.parametrize("nested", [NEXT_TOWN, "(SELECT town FROM customer WHERE id = 211) + c.id"])
def test_a_subquery_that_has_run_ahead_is_validated(both: Both, nested: str) -> None:
    spread, _, _ = both
    with pytest.raises(RetryableConflict), spread.transaction() as transaction:
        transaction.sql(f"SELECT (SELECT {nested} FROM customer c WHERE id = w.id) FROM wanted w WHERE id < 400")
        transaction.kv.put(b"seen", b"")
        outside(spread.sql, "UPDATE customer SET town = town + 1 WHERE id = 211")
        outside(spread.sql, "UPDATE customer SET town = town - 1 WHERE id = 211")


def test_bulk_writes_still_find_their_violations(both: Both) -> None:
    spread, _, _ = both
    with pytest.raises(UniqueViolation, match="email"):
        run_undone(spread, "INSERT INTO customer SELECT -i, 'e' || i FROM generate_series(20300, 20000, -1) i")
    with pytest.raises(ForeignKeyViolation):
        run_undone(spread, "INSERT INTO orders SELECT i, -1 FROM generate_series(19900, 20001) i")


@pytest.mark.slow
def test_loads_and_documents_check_their_keys_in_batches(
    db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetching, "SINGLE_TRIPS", 10**9)
    db.sql("CREATE TABLE t (id text PRIMARY KEY) PARTITION BY HASH (id)")
    names = [str(i * 7919 % 1000) for i in range(1000)]
    assert requests_of(groups, lambda: db.load("t", pa.table({"id": names})))["read"] == 4
    collection = db.create_collection("c", shard_key={"_id": "hashed"})
    assert requests_of(groups, lambda: collection.insert_many([{"_id": name} for name in names]))["read"] == 4


def test_a_loop_that_cannot_look_ahead_fetches_a_small_table_whole(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql("""CREATE TABLE t (a int, b int, PRIMARY KEY (a, b)) PARTITION BY HASH (a);
              INSERT INTO t SELECT i / 2, i FROM generate_series(0, 999) i""")

    def loop() -> None:
        with db.transaction() as txn:
            txn.sql("DELETE FROM t WHERE a = 400 AND b = 801")
            for a in range(510):
                expected = [(2 * a + 1,), (2 * a,)][a == 400 :] if a < 500 else []
                assert txn.sql("SELECT b FROM t WHERE a = ? ORDER BY b DESC", [a]).fetchall() == expected
                assert txn.sql("SELECT b FROM t WHERE a = ? AND b = ?", [a, 2 * a]).fetchall() == expected[-1:]

    assert requests_of(groups, loop)["read"] < 50


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("SELECT * FROM orders WHERE customer = 7", r"Groups: 1 of 4 \(group \d+\)$"),
        ("SELECT * FROM orders WHERE customer = 7::smallint", r"Groups: 1 of 4 \(group \d+\)$"),
        ("SELECT * FROM orders WHERE customer IN (1, 2)", "Groups: 1 of 4 for each value$"),
        ("SELECT * FROM customer WHERE email = 'e1'", r"Groups: 1 of 4 \(group \d+\), then that of each row$"),
        ("SELECT * FROM orders WHERE total = 7", "Groups: all 4$"),
        ("SELECT town, count(*) FROM customer GROUP BY 1", "Groups: all 4$"),
        ("UPDATE customer SET town = 1 WHERE id = 1", "Groups: 1 of 4"),
        ("INSERT INTO customer VALUES (0)", "Groups: that of each row, of all 4$"),
    ],
)
def test_explain_names_the_groups(both: Both, text: str, shown: str) -> None:
    spread, whole, _ = both
    assert any(re.search(shown, line) for (line,) in spread.sql(f"EXPLAIN {text}").fetchall())
    assert "Groups" not in str(whole.sql(f"EXPLAIN {text}").fetchall())


LOGGED = """
    CREATE TABLE item (id bigint PRIMARY KEY, tenant bigint);
    CREATE TABLE log (id bigint PRIMARY KEY, tenant bigint) PARTITION BY HASH (tenant);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO log VALUES (new.id, new.tenant) ON CONFLICT DO NOTHING; RETURN new; END';
    CREATE TRIGGER note AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION note()"""
ITEMS = "INSERT INTO item SELECT {}, i % 5 FROM generate_series(1, 1000) i"


@pytest.mark.slow
@pytest.mark.parametrize(("key", "step", "most"), [("i", 333, 150), ("i * 7919 % 1009", 3, 1150), ("-i", 333, 1150)])
def test_a_trigger_that_inserts_skips_trips_only_for_keys_that_are_free(
    db: phantomdb.Database, groups: LocalGroups, key: str, step: int, most: int
) -> None:
    db.sql(f"{LOGGED}; INSERT INTO log SELECT {key}, -1 FROM generate_series({step}, 1000, {step}) i")
    assert requests_of(groups, lambda: db.sql(ITEMS.format(key)))["trip"] < most
    assert db.sql("SELECT count(*), count(*) FILTER (WHERE tenant = -1) FROM log").fetchone() == (1000, 1000 // step)


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_a_key_that_was_free_without_a_trip_is_validated(db: phantomdb.Database, isolation: str) -> None:
    db.sql(LOGGED)
    with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as transaction:
        transaction.sql(ITEMS.format("i"))
        outside(db.sql, "INSERT INTO log VALUES (900, -1)")
