"""Each group searches its own entries of an index, and the answers are those of a table that is not sharded."""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial
from random import Random

import pytest
from msgspec import msgpack

import phantomdb
from phantomdb.cluster.searches import answering, asking
from phantomdb.cluster.searches.messages import Attachment, Request, Task
from phantomdb.core._ext.storage.sharding import encode_range
from phantomdb.core.storage.sharding import pushdown
from phantomdb.core.storage.sharding.messages import Read, encode_request, join
from phantomdb.core.storage.sharding.router import MustWait
from phantomdb.errors import InvalidArgument, RetryableConflict
from tests.simulator.local_groups import LocalGroups
from tests.support import vectors
from tests.support.indexes import by_index, column
from tests.support.searches import IN_GROUPS, RARE, SEARCHES, assert_searches, change, create, watch_methods, write
from tests.support.tables.placement import requests_of

pytestmark = pytest.mark.slow


@pytest.fixture
def calls(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    create(db, Random(0), "PARTITION BY HASH (id)")
    return watch_methods(monkeypatch)


@pytest.mark.heavy
@pytest.mark.parametrize("isolation", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_random_histories(db: phantomdb.Database, calls: list[str], isolation: str) -> None:
    rng, moment = Random(isolation), db.store.now()
    with db.session() as session, db.kv.snapshot_at(moment):
        for _ in range(4):
            session.sql(f"BEGIN ISOLATION LEVEL {isolation}")
            for step in ("SAVEPOINT s", "ROLLBACK TO s", rng.choice(["COMMIT", "COMMIT", "ROLLBACK"])):
                change(session, rng)
                assert_searches(session, rng)
                session.sql(step)
                assert_searches(db, rng)
            assert_searches(db, rng, f"doc AS OF SYSTEM TIME {moment}")
    assert set(calls) == IN_GROUPS
    db.verify()


@pytest.mark.parametrize("most_rows", [10, 1000])
def test_later_rounds_give_the_scores_and_the_order_of_one_store(
    db: phantomdb.Database, calls: list[str], monkeypatch: pytest.MonkeyPatch, most_rows: int
) -> None:
    """With few rows in an answer, the statement's node takes over in the middle."""
    for name, value in {"FIRST_RANKED": 1, "FIRST_SCANNED": 1, "MOST_ROWS": most_rows}.items():
        monkeypatch.setattr(asking, name, value)
    with phantomdb.open(":memory:") as whole:
        create(whole, Random(0))
        for text in (
            "SELECT id FROM doc WHERE words @@ 'te:* & !milk'",
            "SELECT id, body <@> 'tea leaf' AS s FROM doc ORDER BY s LIMIT 100",
            "SELECT id FROM doc WHERE words @@ 'cup' ORDER BY ts_rank('{1,1,1,1}', words, 'cup', 1) DESC, id LIMIT 1",
            "SELECT id FROM doc WHERE words @@ 'te:*' ORDER BY ts_rank_cd(words, 'te:*') DESC, id LIMIT 1",
            "SELECT id, body <@> 'absent' AS s FROM doc ORDER BY s LIMIT 3",
            "SELECT id FROM doc WHERE to_tsvector('simple', body) @@ 'cup' ORDER BY body <@> 'leaf' LIMIT 1 OFFSET 2",
            "SELECT id, body <@> 'tea leaf', body <@> body FROM doc WHERE id < 50 ORDER BY id",
            "SELECT b.id FROM doc a, LATERAL (SELECT id FROM doc ORDER BY v <-> a.v LIMIT 2) b WHERE a.id < 3",
        ):
            assert db.sql(text).fetchall() == whole.sql(text).fetchall()
    assert "bm25 in a group" in calls


@pytest.mark.parametrize(("name", "trips"), [("text", 2), ("bm25", 3), ("vectors", 3)])
def test_a_search_after_a_write_takes_few_trips(
    db: phantomdb.Database, groups: LocalGroups, calls: list[str], name: str, trips: int
) -> None:
    search = partial(column, db, f"SELECT id FROM doc {SEARCHES[name]}")
    search()
    db.sql(RARE)
    assert requests_of(groups, search)["trip"] == trips and search() == [-1]


def test_a_score_outside_a_ranking_fetches_no_list(db: phantomdb.Database, calls: list[str]) -> None:
    db.sql(RARE)
    assert column(db, "SELECT body <@> 'tea' < 0 FROM doc WHERE id = -1") == [True]
    assert db.store.engine.piece_cache is None


@pytest.mark.parametrize("name", SEARCHES)
@pytest.mark.parametrize("word", ["rare", "other"])
def test_what_the_groups_have_read_is_validated(db: phantomdb.Database, calls: list[str], name: str, word: str) -> None:
    db.sql(f"{RARE}; CREATE TABLE log (id int)")
    with db.session() as session:
        session.sql(f"BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT id FROM doc {SEARCHES[name]}")
        db.sql("INSERT INTO doc VALUES (9000, ?, '[1,1,1]')", [word])
        with nullcontext() if (name, word) == ("text", "other") else pytest.raises(RetryableConflict):
            session.sql("INSERT INTO log VALUES (1); COMMIT")


def test_a_search_waits_for_a_prepared_writer(
    db: phantomdb.Database, groups: LocalGroups, calls: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    text = "SELECT id FROM doc WHERE words @@ 'rare'"
    assert column(db, text) == []
    unfinished, call = [], groups._call
    with monkeypatch.context() as patch:
        patch.setattr(groups, "_resolve_intents", lambda *arguments: unfinished.append(arguments))
        db.sql("UPDATE doc SET body = 'rare' WHERE id < 20")

    def finish_for_a_waiter(participant, work):
        try:
            return work()
        except MustWait:
            groups._call = call
            groups._resolve_intents(*unfinished.pop())
            return call(participant, work)

    groups._call = finish_for_a_waiter
    assert column(db, text) == list(range(20)) and not unfinished


@pytest.mark.heavy
@pytest.mark.parametrize(
    "statement",
    ["TRUNCATE doc", "ALTER TABLE doc REMOVE PARTITIONING", "REINDEX TABLE doc", "UPDATE doc SET id = id + 1000"],
)
def test_a_transaction_that_rewrites_the_index(
    db: phantomdb.Database, calls: list[str], monkeypatch: pytest.MonkeyPatch, statement: str
) -> None:
    monkeypatch.setattr(pushdown, "OWN_BYTES", 50_000)
    rng = Random(1)
    with db.session() as session:
        for text in ("BEGIN", statement, "COMMIT", "BEGIN; ALTER TABLE doc PARTITION BY HASH (id)", "COMMIT"):
            session.sql(text)
            write(session, rng, range(30))
            assert_searches(session, rng)
    db.verify()


def test_groups_search_under_the_centres_of_all(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also under those that are not committed yet, and if a node has no room to remember them."""
    monkeypatch.setattr(answering, "KEPT_BYTES", 0)
    points, calls = vectors.clustered(2400, 40), watch_methods(monkeypatch)
    db.sql(vectors.create(db, 40, clause="PARTITION BY HASH (id)"))
    vectors.insert(db, points[:400])
    before = len(vectors.sets_of(db))
    with db.transaction() as transaction:
        for key in range(400, len(points)):
            transaction.sql("INSERT INTO item VALUES (?, ?, ?)", [key, key % 100, points[key]])
        assert vectors.recall(transaction, points, points[:5] + 0.5) >= 0.96
    assert len(vectors.sets_of(db)) > before
    db.sql("ANALYZE")
    assert vectors.recall(db, points, points[:10] + 0.5, below=2) >= 0.97
    assert set(calls) == {"vectors in a group"}


def test_groups_get_the_settings_of_the_session(db: phantomdb.Database, groups: LocalGroups) -> None:
    points = vectors.clustered(2000, 40, topics=1)
    db.sql(vectors.create(db, 40, clause="PARTITION BY HASH (id)"))
    vectors.insert(db, points)
    with db.session() as session:
        search = partial(column, session, "SELECT id FROM item ORDER BY v <-> ? LIMIT 10", [points[0]])
        search()
        usual = requests_of(groups, search)["trip"]
        session.sql("SET hnsw.ef_search = 1000")
        assert requests_of(groups, search)["trip"] > usual


@pytest.mark.parametrize("key", ["", ", PRIMARY KEY (id, name)", ", PRIMARY KEY (name)"])
def test_all_entries_of_a_row_meet_in_one_group(db: phantomdb.Database, key: str) -> None:
    db.sql(f"CREATE TABLE t (id int, name text, words tsvector{key}) PARTITION BY HASH (name)")
    db.sql("INSERT INTO t SELECT n, 'n' || n, E'a \\x01 \\u00ff' FROM generate_series(1, 300) n")
    db.sql("CREATE INDEX i ON t USING gin (words)")
    assert len(by_index(db, "i", "SELECT id FROM t WHERE words @@ ?::tsquery", ["a & \x01 & \xff"])) == 300


def test_parts_of_other_types_beside_a_tsvector(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, tags int[], j jsonb, words tsvector) PARTITION BY HASH (id)")
    db.sql("CREATE INDEX i ON t USING gin (tags, j, words)")
    db.sql("""INSERT INTO t SELECT n, ARRAY[n % 50], jsonb_build_object('k', n % 300), ('w' || n % 7)::tsvector
              FROM generate_series(1, 900) n""")
    assert by_index(db, "i", "SELECT id FROM t WHERE tags @> '{1}' AND words @@ 'w1'") == [1, 351, 701]
    assert by_index(db, "i", """SELECT id FROM t WHERE j @> '{"k": 2}'""") == [2, 302, 602]
    assert column(db, "SELECT count(*) FROM t WHERE tags @> ?::int[]", [[]]) == [900]


@pytest.mark.parametrize(
    "data", [b"", b"\x90", msgpack.encode(Request(Task.SCAN, [Attachment.of(b"x")], b"", {}, False))]
)
def test_a_malformed_search_is_refused(groups: LocalGroups, data: bytes) -> None:
    request = encode_request(Read.SEARCH, 0xFF, groups.now(), 0, join([encode_range(b"t", b"u"), data]))
    with pytest.raises(InvalidArgument, match="malformed"):
        groups.read([(0, request)])
