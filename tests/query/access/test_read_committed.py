"""At READ COMMITTED each read has the newest rows and rights, in every language."""

import pytest

import phantomdb
from phantomdb.query.errors import InsufficientPrivilege

COUNTS = {
    "sql": lambda session: session.sql("SELECT count(*) FROM c").scalar(),
    "find_one": lambda session: int(session["c"].find_one({"_id": 1}) is not None),
    "find": lambda session: len(list(session["c"].find({"n": 1}))),
    "count": lambda session: session["c"].count_documents({}),
    "distinct": lambda session: len(session["c"].distinct("n")),
    "aggregate": lambda session: len(list(session["c"].aggregate([], collation={"locale": "simple"}))),
}
each_read = pytest.mark.parametrize("count", COUNTS.values(), ids=COUNTS)


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as db:
        db.collection("c").insert_one({"_id": 1, "n": 1})
        db.sql("CREATE ROLE guest; GRANT SELECT ON c TO guest")
        yield db


@each_read
@pytest.mark.parametrize(("isolation", "expected"), [("read committed", 0), ("snapshot", 1)])
def test_a_read_follows_a_delete_only_at_read_committed(db, count, isolation, expected):
    with db.session() as session, session.transaction(isolation=isolation):
        assert [count(session) for _ in range(3)] == [1] * 3
        db.sql("DELETE FROM c")
        assert count(session) == expected


@each_read
def test_a_read_follows_a_revoke(db, count):
    with db.session(role="guest") as session:
        session.begin("read committed")
        assert [count(session) for _ in range(3)] == [1] * 3
        db.sql("REVOKE SELECT ON c FROM guest")
        with pytest.raises(InsufficientPrivilege):
            count(session)


@each_read
def test_a_read_follows_new_row_security(db, count):
    with db.session(role="guest") as session:
        assert [count(session) for _ in range(3)] == [1] * 3
        session.begin("read committed")
        db.sql("ALTER TABLE c ENABLE ROW LEVEL SECURITY")
        assert count(session) == 0


def test_graphqls_schema_follows_a_grant(db):
    db.sql("CREATE TABLE item (id int PRIMARY KEY)")
    with db.session(role="guest") as session:
        session.begin("read committed")
        assert session.graphql("{ item { id } }").errors
        db.sql("GRANT SELECT ON item TO guest")
        assert not session.graphql("{ item { id } }").errors


def test_a_read_leaves_an_open_cursor_its_snapshot(db):
    db.collection("c").insert_many([{"n": n} for n in range(2, 1001)])
    db.collection("c").create_index("n")
    with db.session() as session, session.transaction(isolation="read committed"):
        cursor = session["c"].find({"n": {"$gt": 0}}).sort("n")
        next(cursor)
        db.sql("DELETE FROM c")
        session["c"].find_one({"_id": 1})
        assert len(list(cursor)) == 999
        assert session["c"].find_one({"_id": 1}) is None
