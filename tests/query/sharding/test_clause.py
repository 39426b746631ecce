"""PARTITION BY HASH: what is recorded, and where rows and index entries go."""

from __future__ import annotations

import threading
from functools import partial

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.storage.sharding.router import ROOT
from phantomdb.frontends.document.errors import BadValue, ShardKeyNotFound
from phantomdb.query.errors import QueryError, UniqueViolation
from phantomdb.query.tables import work
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.placement import counts, is_sharded, keys_by_place, requests_of, table_of

ORDERS = """CREATE TABLE orders (customer bigint, id int, code text UNIQUE, total int, PRIMARY KEY (customer, id))
            PARTITION BY HASH (customer)"""
FILL = "INSERT INTO orders SELECT i % 50, i, 'c' || i, i % 7 FROM generate_series(1, 400) i"
ALL = "SELECT * FROM orders ORDER BY id"
ROWS = [(i % 50, i, f"c{i}", i % 7) for i in range(1, 401)]


def test_a_database_without_groups_only_records_the_clause(plain: phantomdb.Database) -> None:
    plain.sql(ORDERS)
    plain.sql(FILL)
    assert table_of(plain, "orders").spread_by == (1,)
    plain.sql("ALTER TABLE orders PARTITION BY HASH (id, customer)")
    assert table_of(plain, "orders").spread_by == (2, 1)
    plain.sql("alter table orders remove /* it */ partitioning")
    assert table_of(plain, "orders").spread_by == ()
    assert plain.sql(ALL).fetchall() == ROWS and not plain.store.engine.has_rules


@pytest.mark.parametrize(
    ("text", "sqlstate"),
    [
        ('CREATE COLLECTION t PARTITION BY HASH ("a..b")', "42P16"),
        ("CREATE TABLE t (a int PRIMARY KEY) PARTITION BY HASH (c)", "42703"),
        ("CREATE TABLE t (a int PRIMARY KEY) PARTITION BY HASH (a, a)", "42701"),
        ("CREATE TABLE t (a int PRIMARY KEY) PARTITION BY HASH ((a + 1))", "0A000"),
        ("ALTER TABLE orders PARTITION BY HASH ()", "42601"),
        ("ALTER TABLE orders DROP COLUMN customer", "42P16"),
    ],
)
def test_wrong_clauses_have_their_sqlstates(plain: phantomdb.Database, text: str, sqlstate: str) -> None:
    plain.sql(ORDERS)
    with pytest.raises(QueryError) as caught:
        plain.sql(text)
    assert caught.value.sqlstate == sqlstate and "\x01" not in str(caught.value)


@pytest.mark.parametrize("action", ["PARTITION BY HASH (a)", "REMOVE PARTITIONING"])
def test_the_clause_for_a_partition_says_that_it_has_no_effect(plain: phantomdb.Database, action: str) -> None:
    plain.sql("CREATE TABLE whole (a int) PARTITION BY LIST (a); CREATE TABLE part PARTITION OF whole DEFAULT")
    session = plain.session()
    session.frontend("sql").execute(f"ALTER TABLE part {action}")
    assert ["alter that table" in str(notice) for notice in session.notices] == [True]


def test_entries_lie_with_their_rows_unless_they_are_unique(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql(ORDERS)
    db.sql("CREATE INDEX by_total ON orders (total DESC); CREATE UNIQUE INDEX with_it ON orders (id, customer DESC)")
    db.sql(FILL)
    rows = counts(db, groups, "orders")
    assert is_sharded(rows, 400)
    assert counts(db, groups, "orders", "by_total") == counts(db, groups, "orders", "with_it") == rows
    unique = counts(db, groups, "orders", "orders_code_key")
    assert is_sharded(unique, 400) and unique != rows
    for customer in range(8):
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO orders VALUES (?, 1000, 'c7')", [customer])


def test_tables_partitioned_by_equal_keys_share_their_groups(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql(ORDERS + "; CREATE TABLE customer (id smallint PRIMARY KEY) PARTITION BY HASH (id)")
    db.sql(FILL + "; INSERT INTO customer SELECT generate_series(0, 49)")
    customers, orders = (keys_by_place(groups, table_of(db, name).id) for name in ("customer", "orders"))
    assert {group: {key[:1] for key in keys} for group, keys in orders.items()} == {
        group: set(keys) for group, keys in customers.items()
    }
    one = partial(db.sql, "SELECT id FROM orders WHERE customer = 7 AND id > 100 ORDER BY id DESC LIMIT 2")
    assert one().fetchall() == [(357,), (307,)]
    assert requests_of(groups, lambda: one().fetchall()) == {"trip": 1, "read": 1}


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_a_table_is_sharded_and_gathered_within_transactions(
    db: phantomdb.Database, groups: LocalGroups, isolation: str
) -> None:
    db.sql(ORDERS.partition("PARTITION")[0])
    db.sql(FILL)
    moments = [db.timestamp]
    for number, action in enumerate(["PARTITION BY HASH (customer)", "PARTITION BY HASH (id)", "REMOVE PARTITIONING"]):
        with db.transaction(isolation=isolation) as txn:
            txn.sql("UPDATE orders SET total = total + 1; DELETE FROM orders WHERE id = 1")
            txn.sql(f"ALTER TABLE orders {action}")
            txn.sql("UPDATE orders SET total = total - 1; INSERT INTO orders VALUES (1, 1, 'c1', 1)")
            assert txn.sql(ALL).fetchall() == ROWS
        assert db.sql(ALL).fetchall() == ROWS
        for index in ("", "orders_code_key"):
            places = counts(db, groups, "orders", index)
            assert is_sharded(places, 400) if number < 2 else places == {ROOT: 400}
        moments.append(db.timestamp)
    for moment in moments:
        assert db.sql(f"SELECT * FROM orders AS OF SYSTEM TIME {moment} ORDER BY id").fetchall() == ROWS


def test_a_table_stays_sharded_if_its_alteration_is_rolled_back(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql(ORDERS)
    with db.transaction() as txn:
        with pytest.raises(ZeroDivisionError), txn.savepoint():
            txn.sql("ALTER TABLE orders REMOVE PARTITIONING")
            raise ZeroDivisionError
        txn.sql(FILL)
    assert is_sharded(counts(db, groups, "orders"), 400)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "change",
    [
        "ALTER COLUMN customer TYPE text",
        "DROP CONSTRAINT orders_pkey",
        "ALTER COLUMN id TYPE numeric",
        "DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (id, customer)",
        "DROP CONSTRAINT orders_pkey, ADD PRIMARY KEY (id)",
        "PARTITION BY HASH (code)",
        "ADD COLUMN extra serial",
    ],
)
def test_changes_of_the_key_keep_rows_and_rule_together(
    db: phantomdb.Database, groups: LocalGroups, change: str
) -> None:
    db.sql(ORDERS + "; CREATE INDEX by_total ON orders (total); " + FILL)
    db.sql(f"ALTER TABLE orders {change}")
    assert is_sharded(counts(db, groups, "orders"), 400)
    assert counts(db, groups, "orders", "by_total") == counts(db, groups, "orders")
    assert db.sql("SELECT id FROM orders WHERE code = 'c77'").fetchall() == [(77,)]
    assert db.sql("SELECT sum(length(code)) FROM orders WHERE total = 3").fetchall() == [
        (sum(len(row[2]) for row in ROWS if row[3] == 3),)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("text", ["TRUNCATE orders", "DROP TABLE orders", "DROP SCHEMA public CASCADE"])
def test_removed_rows_leave_the_groups(db: phantomdb.Database, groups: LocalGroups, text: str) -> None:
    db.sql(ORDERS + "; " + FILL)
    table = table_of(db, "orders")
    db.sql(text)
    assert keys_by_place(groups, table.id) == keys_by_place(groups, table.indexes[0].id) == {}


def test_an_index_is_built_while_others_write(
    db: phantomdb.Database, groups: LocalGroups, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 10)
    monkeypatch.setattr(work, "BATCH_ROWS", 50)
    db.sql(ORDERS + "; " + FILL)
    writer = threading.Thread(
        target=lambda: [
            db.sql("UPDATE orders SET total = 100 + id WHERE id = ? AND customer = ?", [i, i % 50])
            for i in range(1, 60)
        ]
    )
    writer.start()
    db.sql("CREATE INDEX by_total ON orders (total)")
    writer.join()
    assert counts(db, groups, "orders", "by_total") == counts(db, groups, "orders")
    assert db.sql("SELECT id FROM orders WHERE total > 100 ORDER BY total").fetchall() == [(i,) for i in range(1, 60)]


def test_cluster_spread_moves_the_declared_tables_while_they_are_written(
    plain: phantomdb.Database, groups: LocalGroups
) -> None:
    plain.sql(ORDERS + "; " + FILL + "; CREATE TABLE other (a int); INSERT INTO other VALUES (1)")
    plain.sql("CREATE TABLE log (a int) PARTITION BY HASH (a); INSERT INTO log SELECT generate_series(1, 99)")
    assert counts(plain, groups, "orders") == {ROOT: 400}
    writer = threading.Thread(target=lambda: [plain.sql("INSERT INTO log VALUES (1)") for _ in range(101)])
    notes: list[tuple[object, ...]] = []
    writer.start()
    for _ in range(2):
        shard_tables(plain.queries.tables, lambda *note: notes.append(note))
    writer.join()
    assert notes == [("orders", 0, 2), ("log", 1, 2)]
    assert is_sharded(counts(plain, groups, "orders"), 400) and is_sharded(counts(plain, groups, "log"), 200)
    assert counts(plain, groups, "other") == {ROOT: 1} and plain.sql(ALL).fetchall() == ROWS


@pytest.mark.slow
def test_loaded_rows_are_sharded_over_the_groups(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY HASH (id)")
    db.load("t", pa.table({"id": range(25_000)}))
    assert is_sharded(counts(db, groups, "t"), 25_000)


@pytest.mark.slow
def test_collections_are_placed_as_their_sharding_says(db: phantomdb.Database, groups: LocalGroups) -> None:
    documents = db.frontend("document")
    db.create_collection("a", shard_key={"_id": "hashed"})
    db.sql("CREATE COLLECTION b PARTITION BY HASH (_id)")
    for name in "abc":
        db.collection(name).create_index("tags")
        db.collection(name).insert_many([{"_id": i if i % 2 else {"n": i}, "tags": [i, -i]} for i in range(1, 101)])
    assert counts(db, groups, "c") == {ROOT: 100}
    documents.command({"shardCollection": "main.c", "key": {"_id": "hashed"}})
    for name in "abc":
        assert is_sharded(counts(db, groups, name), 100)
        assert db.collection(name).find_one({"_id": 7.0}) == db.collection(name).find_one({"tags": -7}) is not None
    documents.command("unshardCollection", "main.a")
    assert counts(db, groups, "a") == {ROOT: 100}
    with pytest.raises(ShardKeyNotFound, match="array"):
        documents.command({"shardCollection": "main.a", "key": {"tags": "hashed"}})
    with pytest.raises(BadValue):
        db.create_collection("d", shard_key="_id")
    assert "d" not in documents.list_collection_names()


def test_an_operator_class_is_said_to_have_no_effect(plain: phantomdb.Database) -> None:
    sql = plain.session().frontend("sql")
    sql.execute("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY HASH (id int4_ops)")
    assert list(map(str, sql.notices)) == ["an operator class has no effect in PARTITION BY HASH"]
