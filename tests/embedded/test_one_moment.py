"""What a transaction sees is of one moment, in every language; what AS OF shows, of the moment asked for."""

from __future__ import annotations

import datetime

import pytest

import phantomdb
from tests.support.blocks import outside
from tests.support.waiting import until


def test_documents_expire_by_the_clock_of_the_transaction() -> None:
    with phantomdb.open(":memory:") as db:
        login = db.collection("login")
        login.create_index("seen", expireAfterSeconds=1)
        while True:
            login.replace_one({"_id": 1}, {"seen": datetime.datetime.now(datetime.UTC)}, upsert=True)
            with db.transaction() as transaction:
                inside = transaction.collection("login")
                found = inside.count_documents({})
                if outside(login.count_documents, {}) == 0:  # the machine has paused for that second
                    continue
                until(lambda: outside(login.count_documents, {}) == 0)
                assert found == inside.count_documents({}) == 1 and inside.find_one({"_id": 1}) is not None
                assert transaction.sql("SELECT count(*) FROM login").fetchone() == (1,)
                return


def test_rows_that_have_expired_since_are_there_in_the_past() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE login (id integer PRIMARY KEY, seen timestamptz)")
        db.sql("CREATE INDEX login_seen ON login (seen) WITH (expire_after = '1 second')")
        while not db.sql("SELECT id FROM login").fetchall():  # again if the machine has paused for that second
            db.sql("TRUNCATE login; INSERT INTO login VALUES (1, now()), (2, now() - interval '1 minute')")
            moment = db.timestamp
        until(lambda: db.sql("SELECT id FROM login").fetchall() == [])
        assert db.sql(f"SELECT id FROM login AS OF SYSTEM TIME '{moment}'").fetchall() == [(1,)]


@pytest.mark.parametrize("look", ["count_documents", "find_one", "update_one", "aggregate"])
def test_reading_a_missing_collection_conflicts_with_its_creation(look: str) -> None:
    arguments = {"update_one": ({}, {"$set": {"a": 1}}), "aggregate": ([{"$match": {}}],)}.get(look, ({},))
    with phantomdb.open(":memory:") as db:
        one, other = db.transaction(), db.transaction()
        found = getattr(one.collection("hold"), look)(*arguments)
        assert look != "aggregate" or list(found) == []
        other.collection("hold").insert_one({"_id": 1})
        one.kv.put(b"paid", b"1")
        other.commit()
        with pytest.raises(phantomdb.RetryableConflict):
            one.commit()


def test_as_of_reads_use_the_definitions_of_that_time() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer)")
        db.sql("CREATE TABLE old (id integer PRIMARY KEY, name text)")
        db.sql("CREATE VIEW cheap AS SELECT price FROM item WHERE price < 15")
        db.sql("INSERT INTO item VALUES (1, 10), (2, 20)")
        db.sql("INSERT INTO old VALUES (1, 'cup')")
        moments = [db.timestamp]
        db.sql("DROP TABLE old")
        db.sql("ALTER TABLE item ADD COLUMN size integer DEFAULT 7")
        moments.append(db.timestamp)
        db.sql("DROP VIEW cheap")
        db.sql("ALTER TABLE item ALTER COLUMN price TYPE text")
        db.sql("ALTER TABLE item RENAME COLUMN price TO cost")
        moments.append(db.timestamp)
        text = "SELECT * FROM item AS OF SYSTEM TIME ? ORDER BY id"
        expected = [[(1, 10), (2, 20)], [(1, 10, 7), (2, 20, 7)], [(1, "10", 7), (2, "20", 7)]]
        for _ in range(2):
            for moment, rows in zip(moments, expected, strict=True):
                assert db.sql(text, [moment]).fetchall() == rows
                assert db.sql(text.replace("?", f"'{moment}'")).fetchall() == rows
        rows = db.sql(
            f"SELECT i.cost, o.name, v.price FROM item i, old AS OF SYSTEM TIME '{moments[0]}' AS o, "
            f"cheap AS OF SYSTEM TIME '{moments[1]}' AS v WHERE i.id = o.id"
        ).fetchall()
        assert rows == [("10", "cup", 10)]
        db.sql(f"CREATE TABLE old AS SELECT * FROM old AS OF SYSTEM TIME '{moments[0]}'")
        assert db.sql("SELECT * FROM old").fetchall() == [(1, "cup")]
        db.sql(f"INSERT INTO old SELECT id + 1, name FROM old AS OF SYSTEM TIME '{moments[0]}' AS o")
        assert db.sql("SELECT count(*) FROM old").fetchone() == (2,)
        with pytest.raises(phantomdb.PhantomError, match='"cheap" does not exist'):
            db.sql(f"SELECT * FROM cheap AS OF SYSTEM TIME '{moments[2]}'")


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("CREATE TABLE copy AS SELECT id FROM item AS OF SYSTEM TIME '{}'", "copy"),
        ("SELECT id INTO copy FROM item AS OF SYSTEM TIME '{}'", "copy"),
        ("CREATE VIEW past AS SELECT id FROM item AS OF SYSTEM TIME '{}'", "past"),
    ],
)
def test_create_table_as_and_views_obey_as_of_system_time(text: str, shown: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id integer)")
        db.sql("INSERT INTO item VALUES (1)")
        moment = db.timestamp
        db.sql("INSERT INTO item VALUES (2)")
        db.sql(text.format(moment))
        assert db.sql(f"SELECT * FROM {shown}").fetchall() == [(1,)]
        with pytest.raises(phantomdb.PhantomError, match="stands behind the name of a table that is read"):
            db.sql(f"DROP TABLE item AS OF SYSTEM TIME '{moment}'")


@pytest.mark.parametrize("type_name", ["timestamptz", "timestamp", "date"])
def test_infinity_never_expires_and_minus_infinity_expires_at_once(type_name: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE login (id integer PRIMARY KEY, seen {type_name})")
        db.sql("CREATE INDEX ON login (seen) WITH (expire_after = '1 hour')")
        db.sql("INSERT INTO login VALUES (1, 'infinity'), (2, '-infinity')")
        for executor in ("row", "vector"):
            db.sql(f"SET phantomdb.executor = '{executor}'")
            assert db.sql("SELECT id FROM login").fetchall() == [(1,)]
        db.sql("INSERT INTO login VALUES (2, NULL)")
