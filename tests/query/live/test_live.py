"""Live queries and change streams: the first result and what was pushed since are the query run anew; each commit once
and in order, whatever the subscriber does."""

from __future__ import annotations

import asyncio
import contextlib
import random
import threading
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import phantomdb
from phantomdb import aio
from phantomdb.core.errors import DatabaseClosed, FeedLost
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import FeatureNotSupported, UndefinedTable, UniqueViolation
from phantomdb.query.feeds import hub as live
from phantomdb.query.live import queries as live_queries
from phantomdb.query.live.queries import LiveQuery, LiveResult, LiveResults, difference
from phantomdb.query.planning.dependencies import dependencies_of
from tests.support.waiting import until

pytestmark = pytest.mark.variants("sharded", "workers")

QUERIES = {
    "by key": "SELECT * FROM item WHERE id = 3",
    "all": "SELECT id, a FROM item ORDER BY id",
    "first": "SELECT id, a, b FROM item WHERE a > 2 ORDER BY a DESC, id LIMIT 3 OFFSET 1",
    "by value": "SELECT id FROM item WHERE b = 'x' AND a IS NOT NULL ORDER BY id",
    "joined": "SELECT i.id, p.n FROM item i JOIN part p ON p.item = i.id WHERE i.id = 2 ORDER BY p.id",
    "outer": "SELECT i.id, p.id, p.n FROM item i LEFT JOIN part p ON p.item = i.id AND p.n > 1 ORDER BY 1, 2",
    "absent": "SELECT i.id FROM item i LEFT JOIN part p ON p.item = i.id WHERE p.id IS NULL ORDER BY 1",
    "nested": "SELECT id, ARRAY(SELECT n FROM part WHERE item = i.id ORDER BY n) FROM item i WHERE id IN (1, 2)",
    "exists": "SELECT id FROM item i WHERE NOT EXISTS (SELECT 1 FROM part WHERE item = i.id AND n = 2) ORDER BY id",
    "groups": "SELECT a, count(*) FROM item GROUP BY a ORDER BY a",
    "total": "SELECT count(*), sum(n) FROM part",
    "equal rows": "SELECT b FROM item UNION ALL SELECT 'x' FROM part ORDER BY 1",
    "with": "WITH few AS (SELECT * FROM item ORDER BY id LIMIT 2) SELECT few.id, n FROM few, part ORDER BY 1, part.id",
}


@pytest.fixture
def kept(opened: Any) -> phantomdb.Database:
    db: phantomdb.Database = opened(retention_s=3600, sweep_interval_s=0)
    db.sql("CREATE TABLE item (id int PRIMARY KEY, a int, b text)")
    db.sql("CREATE TABLE part (id int PRIMARY KEY, item int, n int)")
    return db


def applied(rows: list[Any], steps: Any) -> list[Any]:
    """What a client does with an update."""
    made = list(rows)
    for kind, index, was, row in steps:
        if kind == "changed":
            assert was == index
            made[index] = row
            continue
        if was is not None:
            del made[was]
        if kind != "removed":
            made.insert(index, row)
    return made


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_first_result_and_steps_are_the_query_run_anew(kept: phantomdb.Database, seed: int) -> None:
    choose = random.Random(seed)
    queries = {name: kept.live(text) for name, text in QUERIES.items()}
    shown: dict[str, list[Any]] = {}

    def follow(name: str, query: LiveQuery) -> None:
        while (update := query.next(0)) is not None:
            shown[name] = applied(shown.get(name, []), update.steps) if update.rows is None else update.rows

    def change(db: Any) -> None:
        number, value = choose.randrange(5), choose.choice([None, 1, 2, 3, 4])
        match choose.randrange(8):
            case 0 | 1:
                db.sql(
                    "INSERT INTO item VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET a = excluded.a",
                    (number, value, choose.choice("xyz")),
                )
            case 2 | 3:
                db.sql("INSERT INTO part VALUES (?, ?, ?) ON CONFLICT DO NOTHING", (choose.randrange(9), number, value))
            case 4:
                db.sql("UPDATE item SET b = ?, id = id + 5 WHERE id = ?", (choose.choice("xyz"), number))
            case 5:
                db.sql("UPDATE part SET item = ?, n = ? WHERE id = ?", (number, value, choose.randrange(9)))
            case 6:
                db.sql(f"DELETE FROM {choose.choice(['item', 'part'])} WHERE id = ?", (number,))
            case 7 if choose.random() < 0.1:
                db.sql("TRUNCATE part")

    for step in range(60):
        with kept.transaction() as txn:
            for _ in range(choose.randrange(1, 4)):
                with contextlib.suppress(UniqueViolation):  # the statement is undone, the transaction goes on
                    change(txn)
        if step == 30:
            kept.sql("ALTER TABLE item DROP COLUMN b, ADD COLUMN b text DEFAULT 'x'")
        for name, query in queries.items():
            if choose.random() < 0.2:
                follow(name, query)
    for name, query in queries.items():
        follow(name, query)
        assert shown[name] == kept.sql(QUERIES[name]).fetchall(), name


@pytest.mark.slow
@settings(max_examples=100, suppress_health_check=[HealthCheck.too_slow], deadline=None)
@given(st.lists(st.integers(0, 9), unique=True), st.lists(st.integers(0, 9), unique=True), st.sets(st.integers(0, 9)))
def test_applied_steps_turn_the_old_rows_into_the_new(before: list[int], after: list[int], changed: set[int]) -> None:
    old = {key: (key, 0) for key in before}
    new = {key: (key, int(key in changed)) for key in after}
    steps = difference(old, new, lambda a, b: a == b)
    assert applied(list(old.values()), steps) == list(new.values())
    if not changed and len(before) == len(after) and before[1:] + before[:1] == after:
        assert len(steps) <= 1  # one row moved, not all others


def test_a_commit_reruns_only_the_queries_that_it_concerns(kept: phantomdb.Database) -> None:
    """A commit costs a look at its rows, not a query for each subscription."""
    kept.sql("INSERT INTO item SELECT i, i, 'x' FROM generate_series(0, 99) AS g(i)")
    queries = [kept.live("SELECT a FROM item WHERE id = ?", (number,)) for number in range(100)]
    queries += [kept.live("SELECT id FROM item WHERE a BETWEEN ? AND ?", (n, n + 5)) for n in range(0, 100, 10)]
    queries.append(kept.live("SELECT n FROM item JOIN part ON item = item.id WHERE item.id = 4"))
    woken: set[int] = set()
    for number, query in enumerate(queries):
        query._take()
        query._on_ready = lambda number=number: woken.add(number)
    last = kept.live("SELECT count(*) FROM part")
    last._take()

    def concerned() -> set[int]:
        found = set(woken)
        woken.clear()
        return found

    kept.sql("UPDATE item SET a = 52 WHERE id = 7")  # leaves [0, 5] alone, was in none, comes to [50, 55]
    kept.sql("INSERT INTO part VALUES (1, 9, 9)")
    assert last.next(30) is not None
    assert concerned() == {7, 105}
    kept.sql("INSERT INTO part VALUES (2, 4, 9)")
    assert last.next(30) is not None
    assert concerned() == {110}


ACTIONS = st.lists(
    st.tuples(
        st.sampled_from(["write", "take", "take", "open", "close", "define"]), st.integers(0, 5), st.integers(0, 3)
    ),
    max_size=25,
)


@pytest.mark.slow
@settings(max_examples=60, suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None)
@given(ACTIONS)
def test_all_subscribers_of_one_query_end_with_its_rows(
    kept: phantomdb.Database, actions: list[tuple[str, int, int]]
) -> None:
    """However slow each is, and whoever comes and goes, each has what the query gives in the end."""
    text = "SELECT id, a FROM item WHERE a > ? ORDER BY a, id"
    kept.sql("DELETE FROM item")
    shown: dict[LiveQuery, list[Any]] = {kept.live(text, (0,)): [] for _ in range(2)}

    def take(query: LiveQuery) -> None:
        if (update := query._take()) is not None:
            shown[query] = applied(shown[query], update.steps) if update.rows is None else update.rows

    for action, number, value in actions:
        queries = list(shown)
        match action:
            case "write":
                kept.sql(
                    "INSERT INTO item VALUES (?, ?, '') ON CONFLICT (id) DO UPDATE SET a = excluded.a", (number, value)
                )
            case "take":
                take(queries[number % len(queries)])
            case "open":
                shown[kept.live(text, (0,))] = []
            case "close" if len(queries) > 1:
                queries[number % len(queries)].close()
                del shown[queries[number % len(queries)]]
            case "define":
                kept.sql(f"ALTER TABLE item ALTER COLUMN b SET DEFAULT '{number}'")
    kept.queries.live.catch_up()
    for query in shown:
        take(query)
        query.close()
    assert all(rows == kept.sql(text, (0,)).fetchall() for rows in shown.values())
    assert not kept.queries.shared(LiveResults)


def test_equal_queries_run_once(kept: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    runs: list[LiveResult] = []
    run = LiveResult._run
    monkeypatch.setattr(LiveResult, "_run", lambda result: runs.append(result) or run(result))
    text = "SELECT id, a FROM item WHERE a > ? ORDER BY id"
    kept.sql(text, (1,))  # one that has run by itself is as good
    equal = [kept.live(text, (1,)) for _ in range(20)]
    assert len({id(query._take()) for query in equal}) == len(runs) == 1
    for number in range(3):
        kept.sql("INSERT INTO item VALUES (?, 2, '')", (number,))
        kept.queries.live.catch_up()
        updates = [query._take() for query in equal]
        assert updates[0].steps == (("added", number, None, (number, 2)),)
        assert len({id(update) for update in updates}) == 1 and len(runs) == number + 2
    equal[0].close()
    kept.sql("DELETE FROM item WHERE id = 0")
    assert all(query.next(30).size == 2 for query in equal[1:])

    runs.clear()
    others = [kept.live(text, (value,)) for value in (2, 1.0, Decimal(1), Decimal("1.0"), 1 << 40)]
    others.append(SqlSession(kept.session(user="somebody")).live(text, (1,)))
    for query in others:
        query._take()
    assert len(runs) == len(others)
    kept.sql("DROP TABLE item")
    for query in equal[1:]:  # an error is everybody's
        with pytest.raises(UndefinedTable):
            query.next(30)
        assert query.is_closed
    kept.sql("CREATE TABLE item (id int PRIMARY KEY, a int)")
    with kept.live(text, (1,)) as anew:
        assert anew.next(30).rows == []


def test_dependencies_name_tables_and_keys(kept: phantomdb.Database) -> None:
    session = kept.frontend("sql")

    def found(text: str, *parameters: Any) -> list[Any]:
        """(table, columns that have a value, the values, whether there is more to test) of each dependency."""
        bound = session.bind(session._plans.statements(text)[0], parameters)
        shown = []
        for table, columns, values, condition in dependencies_of(bound.statement, parameters):
            stored = session.session.catalog.table(table)
            shown.append(
                (stored.name, [stored.column_by_id(one).name for one in columns], values, condition is not None)
            )
        return shown

    assert found("SELECT * FROM item WHERE id = $1 AND a > 1", 7) == [("item", ["id"], (7,), True)]
    assert found("SELECT * FROM item i JOIN part p ON p.item = i.id WHERE i.id = 7 AND p.n = $1", 2) == [
        ("item", ["id"], (7,), False),
        ("part", ["item", "n"], (7, 2), False),
    ]
    assert found("SELECT (SELECT count(*) FROM part WHERE item = i.id) FROM item i WHERE i.id = 7") == [
        ("item", ["id"], (7,), False),
        ("part", ["item"], (7,), False),
    ]
    assert found("SELECT * FROM (SELECT * FROM item LIMIT 1) AS one WHERE id = 7") == [("item", [], (), False)]
    assert found("SELECT * FROM item WHERE a > random()") == [("item", [], (), False)]


def test_a_stream_has_each_commit_once(kept: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also for those who come late, and those who are too slow for their queue."""
    monkeypatch.setattr(live, "QUEUED_CHANGES", 5)
    start = kept.timestamp
    streams = [kept.changes(["item"]), kept.changes()]

    def write(first: int) -> None:
        for number in range(first, first + 40):
            with kept.transaction() as txn:
                txn.sql("INSERT INTO item VALUES (?, 1, 'x')", (number,))
                txn.sql("INSERT INTO part VALUES (?, 1, 1)", (number,))

    threads = [threading.Thread(target=write, args=(n * 100,)) for n in range(2)]
    for thread in threads:
        thread.start()
    streams += [kept.changes(["item"], start), kept.changes(["part"], start)]
    seen: list[list[int]] = [[] for _ in streams]
    choose = random.Random(1)
    while any(len(one) < 80 for one in seen):
        number = choose.randrange(len(streams))
        for _ in range(choose.randrange(12)):
            if len(seen[number]) < 80:
                batch = next(streams[number])
                seen[number].append(batch.timestamp)
                assert len(batch.changes) == (2 if number == 1 else 1)
    for thread in threads:
        thread.join()
    assert seen[0] == seen[1] == seen[2] == seen[3] == sorted(set(seen[0]))
    for stream in streams:
        assert stream.next(0) is None
        stream.close()


def test_wrong_subscriptions_are_refused(kept: phantomdb.Database) -> None:
    with pytest.raises(FeatureNotSupported):
        kept.live("DELETE FROM item")
    with pytest.raises(FeatureNotSupported):
        kept.live("SELECT * FROM item FOR UPDATE")
    with pytest.raises(FeatureNotSupported, match="pg_class"):
        kept.live("SELECT * FROM pg_class")
    query = kept.live("SELECT * FROM part")
    assert query._take() is not None and query._take() is None
    kept.sql("DROP TABLE part")
    with pytest.raises(UndefinedTable):
        query.next(30)
    assert query.is_closed and query.next(30) is None
    with pytest.raises(FeedLost):
        kept.changes(since=kept.timestamp + (1 << 40))


def test_closing_ends_those_who_wait(kept: phantomdb.Database) -> None:
    query, stream, closed = kept.live("SELECT * FROM item"), kept.changes(), kept.live("SELECT * FROM item")
    query._take()
    closed.close()
    assert list(closed) == []
    closing = threading.Timer(0.05, kept.close)
    closing.start()
    for waiting in (query, stream):
        with pytest.raises(DatabaseClosed):
            waiting.next(30)
    closing.join()


def test_collecting_a_subscription_does_not_deadlock(kept: phantomdb.Database) -> None:
    """It may be collected, and so closed, while its thread has the locks."""

    def forgotten() -> Iterator[Any]:
        with kept.live("SELECT * FROM item") as query, kept.changes() as stream:
            yield query._take()
            yield stream._take()

    def collect() -> None:
        started = forgotten()
        next(started)
        with live_queries._mutex, kept.queries.live._mutex:
            del started

    thread = threading.Thread(target=collect, daemon=True)
    thread.start()
    thread.join(120)
    assert not thread.is_alive() and not kept.queries.shared(LiveResults)


def test_a_live_query_can_be_followed_by_asyncio(kept: phantomdb.Database) -> None:
    async def follow() -> list[Any]:
        found: list[Any] = []
        async for update in aio.each(kept.live("SELECT a FROM item ORDER BY a")):
            found.append(update.rows or update.steps)
            if len(found) == 1:
                threading.Thread(target=kept.sql, args=("INSERT INTO item VALUES (1, 2, 'x')",)).start()
            else:
                break
        async for batch in aio.each(kept.changes(since=start)):
            return [*found, batch.changes[0].new]
        return []

    start = kept.timestamp
    assert asyncio.run(follow()) == [(), (("added", 0, None, (2,)),), (1, 2, "x")]


def test_many_subscriptions_share_one_event_loop(kept: phantomdb.Database) -> None:
    """A few threads read for all; an error reaches each."""

    sizes: dict[int, int] = {}
    expected = {number: 5 - number % 3 for number in range(50)}

    async def follow(number: int, readers: aio.Readers) -> None:
        with pytest.raises(UndefinedTable):
            async for update in aio.each(kept.live("SELECT id FROM item WHERE id > ?", (number % 3,)), readers):
                sizes[number] = update.size

    def write() -> None:
        try:
            until(lambda: sizes)
            kept.sql("INSERT INTO item SELECT i, i, 'x' FROM generate_series(1, 5) AS g(i)")
            until(lambda: sizes == expected)
        finally:
            kept.sql("DROP TABLE item")

    async def all_of_them() -> None:
        readers = aio.Readers(None, 2)
        await asyncio.gather(asyncio.to_thread(write), *(follow(number, readers) for number in expected))

    asyncio.run(all_of_them())
    assert sizes == expected


@pytest.fixture(autouse=True)
def nothing_is_left() -> Iterator[None]:
    """The hub's thread ends with the last subscriber, or with the database."""
    yield
    until(lambda: all(thread.name != "phantomdb-live" for thread in threading.enumerate()))


def test_subscribing_while_the_thread_ends_starts_only_one(
    kept: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A second thread would read the feed beside the new one, and hand out batches twice or out of order."""
    has_subscribers = live.ChangeHub._has_subscribers
    came: list[live.ChangeStream] = []
    is_reading = threading.Event()

    def then_somebody_comes(hub: live.ChangeHub) -> bool:
        found = has_subscribers(hub)
        if found and came:
            is_reading.set()
        elif not found and not came:
            came.append(kept.changes())
            assert is_reading.wait(120)
        return found

    others = threading.enumerate()

    def threads() -> list[threading.Thread]:
        return [thread for thread in threading.enumerate() if thread.name == "phantomdb-live" and thread not in others]

    monkeypatch.setattr(live.ChangeHub, "_has_subscribers", then_somebody_comes)
    stream = kept.changes()
    (ending,) = threads()
    stream.close()
    kept.sql("INSERT INTO item VALUES (1, 1, 'x')")  # it wakes
    ending.join(120)
    with came[0], kept.changes():
        assert len(threads()) == 1
