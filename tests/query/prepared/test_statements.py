"""Fast statements: used where they should be, with the results and errors of the general path, and no other trace."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from decimal import Decimal
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.plan_cache import BoundStatement, PlanCache
from phantomdb.query.errors import (
    CheckViolation,
    NotNullViolation,
    QueryError,
    ReadOnlyTransaction,
    TransactionAborted,
    UniqueViolation,
)
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction
from tests.support.query.fast import direct_of, fill, opened, runs_of


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


class UsualWay(SqlSession):
    """Never takes a fast statement."""

    def _bind(self, *given: Any) -> BoundStatement:
        return replace(super()._bind(*given), prepared=None)


@pytest.fixture
def runs(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    return runs_of(monkeypatch)


# -------------------------------------------------------------------- which statements

FAST: list[tuple[str, Any]] = [
    ("SELECT id, name FROM item WHERE id = ?", (1,)),
    ("SELECT * FROM item WHERE id = 1", ()),
    ("SELECT name, name AS again FROM item i WHERE ? = i.id", (1,)),
    ("SELECT c FROM pair WHERE b = ? AND a = ?", ("x", 1)),
    ("SELECT id FROM item WHERE id = ? LIMIT 1", (1,)),
    ("SELECT name FROM item WHERE code = ?", (1,)),
    ("SELECT id, name FROM item WHERE grp = ?", (1,)),
    ("SELECT name FROM item WHERE grp = ? ORDER BY id LIMIT ?", (1, 2)),
    ("SELECT name FROM item WHERE grp = ? ORDER BY id DESC", (1,)),
    ("SELECT id FROM item WHERE grp = ? AND id > ? AND id <= ?", (1, 0, 5)),
    ("SELECT id FROM item WHERE id >= ? ORDER BY id LIMIT 100", (1,)),
    ("SELECT id FROM item WHERE id < ? ORDER BY id DESC", (9,)),
    ("SELECT c FROM pair WHERE a = ? ORDER BY b", (1,)),
    ("SELECT b FROM heap WHERE a = ?", (1,)),
    ("SELECT name FROM item WHERE name = ? ORDER BY id", ("a",)),
    ("SELECT line.qty, item.name FROM line JOIN item ON item.id = line.item_id WHERE line.id = ?", (1,)),
    ("SELECT item.name, line.* FROM item, line WHERE item.id = line.item_id AND line.id = ?", (1,)),
    ("INSERT INTO line VALUES (?, ?, ?)", (50, 1, 2)),
    ("INSERT INTO line (item_id, id) VALUES (?, ?)", (1, 51)),
    ("INSERT INTO item VALUES (?, 3, ?, 'x', 2.5, NULL, NULL)", (50, 50)),
    ("INSERT INTO heap VALUES (?, ?)", (1, "x")),
    ("UPDATE item SET name = ?, grp = 5 WHERE id = ?", ("b", 1)),
    ("UPDATE item SET price = ? WHERE id = ?", (None, 1)),
    ("UPDATE pair SET c = ? WHERE a = ? AND b = ?", (1, 1, "x")),
    ("DELETE FROM item WHERE id = ?", (1,)),
    ("DELETE FROM line WHERE id = ?", (77,)),
    ("INSERT INTO line VALUES (?, ?, ?) RETURNING id, qty + 1 AS more", (50, 1, 2)),
    ("INSERT INTO line VALUES (?, 1, ?) RETURNING ?", (50, 2, 3)),
    ("INSERT INTO line VALUES (?, 1, 1) ON CONFLICT DO NOTHING", (1,)),
    ("INSERT INTO line VALUES (?, 1, 1) ON CONFLICT DO NOTHING RETURNING id", (1,)),
    ("INSERT INTO line VALUES (?, 1, 1) ON CONFLICT (id) DO NOTHING", (1,)),
    ("INSERT INTO line VALUES (?, 1, ?) ON CONFLICT (id) DO UPDATE SET qty = line.qty + excluded.qty + ?", (1, 3, 1)),
    ("INSERT INTO line VALUES (?, 1, 3) ON CONFLICT (id) DO UPDATE SET qty = 0 WHERE line.qty < ? RETURNING *", (1, 5)),
    ("INSERT INTO line VALUES (?, 1, 3) ON CONFLICT (id) DO UPDATE SET qty = 0 RETURNING item_id, qty", (1,)),
    ("INSERT INTO line VALUES (?, 1, 3) ON CONFLICT (id) DO UPDATE SET qty = 0 RETURNING item_id, qty", (60,)),
    ("INSERT INTO given (v) VALUES (?)", (1,)),
    ("INSERT INTO given (v, w) VALUES (?, DEFAULT) RETURNING *", (1,)),
    ("UPDATE item SET grp = grp + ?, price = ? WHERE id = 1", (3, 1.5)),
    ("UPDATE item SET name = name || ?, price = price * 2 WHERE id = ? RETURNING id, name, price, ?", ("b", 1, 2.5)),
    ("DELETE FROM line WHERE id = ? RETURNING id, qty * ?", (1, 2)),
    ("DELETE FROM line WHERE id = ? RETURNING id", (77,)),
    ("INSERT INTO doc (_id, n, u) VALUES (?, ?, 5)", (50, "x")),
    ("INSERT INTO doc (n, _id) VALUES (?, ?) RETURNING _id, n", (15, 60)),
    ("INSERT INTO doc (_id, n) VALUES (?, ?) ON CONFLICT (_id) DO UPDATE SET n = excluded.n", (1, 7)),
    ("UPDATE doc SET n = ?, a.b = ? WHERE _id = ?", (2, 3, 1)),
    ("UPDATE doc SET n = n + 1, u = ? WHERE _id = ? RETURNING n", (None, 1)),
    ("UPDATE doc SET n = ? WHERE _id = 77", (2,)),
    ("DELETE FROM doc WHERE _id = ?", (1,)),
    ("DELETE FROM doc WHERE _id = ? RETURNING _id, n", (2,)),
]


@pytest.mark.slow
@pytest.mark.parametrize("text, parameters", FAST, ids=[text for text, _ in FAST])
@pytest.mark.parametrize("is_inside", [False, True])
def test_a_fast_statement_gives_the_result_of_the_general_path(
    db: phantomdb.Database, runs: list[bool], text: str, parameters: Any, is_inside: bool
) -> None:
    outcomes = []
    for class_ in (SqlSession, UsualWay):
        sql = class_(opened(db).session)
        for table in ("item", "line", "pair", "heap", "given", "doc"):
            sql.execute(f"TRUNCATE {table} RESTART IDENTITY")
        fill(sql)
        if is_inside:
            sql.execute("BEGIN")
        sql._learn((text, *map(type, parameters)), sql.bind(sql._plans.statements(text)[0], parameters), parameters)
        runs.clear()
        result = sql.execute(text, parameters)
        assert runs == ([True] if class_ is SqlSession else [])
        outcomes.append(
            (
                result.names,
                result.types,
                result.tag,
                result.row_count,
                result.fetchall(),
                [
                    sorted(sql.execute(f"SELECT * FROM {table}").fetchall(), key=repr)
                    for table in ("item", "line", "pair", "heap", "given", "doc")
                ],
            )
        )
        if is_inside:
            sql.execute("COMMIT")
        sql._fast.clear()
    assert outcomes[0] == outcomes[1]


def test_only_functions_with_effects_need_a_session(db: phantomdb.Database) -> None:
    sql = opened(db)
    sql.execute("""
        CREATE TABLE parent (id integer PRIMARY KEY, x integer);
        CREATE TABLE child (id integer PRIMARY KEY, parent integer REFERENCES parent);
        CREATE TABLE made (id integer PRIMARY KEY, x integer, y integer GENERATED ALWAYS AS (x + 1) STORED);
        CREATE TABLE serial (id serial PRIMARY KEY, x integer);
        CREATE TABLE moment (id integer PRIMARY KEY, x timestamp DEFAULT now());
        CREATE TABLE lower (id integer PRIMARY KEY, x text);
        CREATE INDEX lower_x ON lower (lower(x))""")
    for text in (
        "INSERT INTO parent VALUES (?, 1)",
        "DELETE FROM parent WHERE id = ?",
        "UPDATE parent SET id = 1 WHERE id = ?",
        "INSERT INTO child VALUES (?, 1) ON CONFLICT DO NOTHING",
        "INSERT INTO serial (x) VALUES (?)",
        "INSERT INTO lower VALUES (?, 'x')",
        "INSERT INTO made VALUES (?, 1)",
        "INSERT INTO moment VALUES (?)",
        "DELETE FROM moment WHERE id = ?",
    ):
        assert direct_of(sql, text, (1,)) is not None, text
    text = "INSERT INTO parent VALUES (?, pg_try_advisory_lock(1)::integer)"
    assert direct_of(sql, text, (1,)) is None


# -------------------------------------------------------------------- the same as the general path

INTS = st.none() | st.integers(-2, 6) | st.sampled_from([2**15, 2**31 - 1, 2**31, -(2**63), 2**63 - 1, 2**63, True])
ODD = st.sampled_from(
    [
        1.0,
        2.5,
        float("nan"),
        "1",
        "x",
        "",
        Decimal("1"),
        Decimal("2.505"),
        b"x",
        datetime.date(2020, 1, 1),
        datetime.datetime(2020, 1, 1),
        datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC),
        datetime.time(1),
        datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=9))),
    ]
)
ANYTHING = INTS | ODD
IDS = ANYTHING.filter(lambda value: value is not None)  # else they are new object ids
NAMES = st.none() | st.sampled_from(["", "a", "b", "abcde", "abcdef", "abc     ", "é\0"])
PRICES = st.none() | st.floats() | st.sampled_from([1, 999.5, 1000.0])
STEPS: st.SearchStrategy[tuple[str, tuple[Any, ...]]] = st.one_of(
    st.tuples(
        st.just("INSERT INTO item VALUES (?, ?, ?, ?, ?, ?, ?)"),
        st.tuples(INTS, INTS, INTS, NAMES, PRICES, st.none() | st.just(Decimal("1.255")), st.none() | st.datetimes()),
    ),
    st.tuples(st.just("INSERT INTO item VALUES (?, ?, ?, ?, ?, ?, ?)"), st.tuples(*[ANYTHING] * 7)),
    st.tuples(st.just("INSERT INTO line VALUES (?, ?, ?)"), st.tuples(INTS, INTS, INTS)),
    st.tuples(st.just("INSERT INTO heap (b, a) VALUES (?, ?)"), st.tuples(NAMES, INTS)),
    st.tuples(st.just("UPDATE item SET grp = ?, name = ? WHERE id = ?"), st.tuples(INTS, NAMES, INTS)),
    st.tuples(st.just("UPDATE item SET price = ?, code = ? WHERE id = ?"), st.tuples(PRICES, INTS, INTS)),
    st.tuples(st.just("UPDATE item SET price = ?, amount = ? WHERE id = ?"), st.tuples(ANYTHING, ANYTHING, INTS)),
    st.tuples(st.just("DELETE FROM item WHERE id = ?"), st.tuples(INTS)),
    st.tuples(st.just("SELECT * FROM item WHERE id = ?"), st.tuples(ANYTHING)),
    st.tuples(
        st.just("SELECT id, name FROM item WHERE grp = ? ORDER BY id DESC LIMIT ?"), st.tuples(ANYTHING, ANYTHING)
    ),
    st.tuples(st.just("SELECT id, grp FROM item WHERE name = ? ORDER BY id"), st.tuples(NAMES | ODD)),
    st.tuples(st.just("SELECT * FROM item WHERE code = ?"), st.tuples(INTS)),
    st.tuples(
        st.just("SELECT id, price FROM item WHERE id > ? AND id <= ? ORDER BY id LIMIT 2"), st.tuples(INTS, INTS)
    ),
    st.tuples(st.just("INSERT INTO kind VALUES (?, ?, ?, ?, ?, ?::varchar(3), ?, ?)"), st.tuples(*[ANYTHING] * 8)),
    st.tuples(st.just("UPDATE kind SET d = ?, v = ?, r = ?, c = ?, n = ? WHERE id = ?"), st.tuples(*[ANYTHING] * 6)),
    st.tuples(
        st.sampled_from(
            [f"SELECT * FROM kind WHERE {name} = ?" for name in ("id", "d", "r", "n")]
            + [
                "SELECT id FROM kind WHERE n >= ? ORDER BY n DESC, id",
                "DELETE FROM kind WHERE id = ?",
                "SELECT id FROM kind WHERE n::numeric(4,0) = ? ORDER BY id",
            ]
        ),
        st.tuples(ANYTHING),
    ),
    st.tuples(
        st.just("UPDATE item SET grp = grp + ?, price = price * ? WHERE id = ? RETURNING grp, price + 1"),
        st.tuples(INTS, PRICES, INTS),
    ),
    st.tuples(
        st.just("UPDATE item SET grp = (grp << ?) % 7, name = name || ? WHERE id = ?"), st.tuples(INTS, NAMES, INTS)
    ),
    st.tuples(
        st.just("UPDATE item SET code = code + ?, amount = amount / ? WHERE id = ?"), st.tuples(INTS, ANYTHING, INTS)
    ),
    st.tuples(
        st.sampled_from(
            ["INSERT INTO line VALUES (?, ?, ?) RETURNING *, qty + 1"]
            + [
                f"INSERT INTO line VALUES (?, ?, ?) ON CONFLICT {rest}"
                for rest in (
                    "DO NOTHING",
                    "(id) DO NOTHING RETURNING id",
                    "(id) DO UPDATE SET qty = excluded.qty + line.qty RETURNING *",
                    "(id) DO UPDATE SET id = excluded.qty, item_id = 1 WHERE line.qty < 5",
                )
            ]
        ),
        st.tuples(INTS, INTS, INTS),
    ),
    st.tuples(
        st.sampled_from(
            [
                f"INSERT INTO item (id, code, grp) VALUES (?, ?, ?) ON CONFLICT {rest}"
                for rest in (
                    "DO NOTHING RETURNING code",
                    "(id) DO UPDATE SET code = excluded.code, grp = item.grp + 1",
                    "(id) DO UPDATE SET grp = excluded.grp",
                    "(code) DO UPDATE SET grp = 3",
                )
            ]
        ),
        st.tuples(INTS, INTS, INTS),
    ),
    st.tuples(st.just("DELETE FROM line WHERE id = ? RETURNING qty + ?, id"), st.tuples(INTS, INTS)),
    st.tuples(st.just("SELECT qty, name FROM line JOIN item ON item.id = item_id WHERE line.id = ?"), st.tuples(INTS)),
    st.tuples(st.just("INSERT INTO doc (_id, n, u) VALUES (?, ?, ?)"), st.tuples(IDS, ANYTHING, INTS)),
    st.tuples(
        st.just("INSERT INTO doc (_id, checked, a) VALUES (?, ?, ?)"),
        st.tuples(IDS, INTS, ANYTHING | st.dictionaries(st.sampled_from("bc"), st.lists(INTS, max_size=3))),
    ),
    st.tuples(
        st.sampled_from(
            [f"UPDATE doc SET {what} = ? WHERE _id = ?" for what in ("n", "a.b", "u", "checked")]
            + ["UPDATE doc SET n = n + ? WHERE _id = ? RETURNING n"]
        ),
        st.tuples(ANYTHING, IDS),
    ),
    st.tuples(
        st.sampled_from(
            [
                "DELETE FROM doc WHERE _id = ? RETURNING _id",
                "SELECT n, u FROM doc WHERE _id = ?",
                "UPDATE doc SET u = 1 WHERE u = ?",
            ]
        ),
        st.tuples(ANYTHING),
    ),
    st.tuples(st.sampled_from(["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s"]), st.just(())),
)


NOTHING = (None, None)
RANGE = "SELECT id, price FROM item WHERE id > ? AND id <= ? ORDER BY id LIMIT 2"
LIMITED = "SELECT id, name FROM item WHERE grp = ? ORDER BY id DESC LIMIT ?"
KIND = "INSERT INTO kind (id, d, t, v) VALUES (?, ?, ?, ?::varchar(3))"
NINE = datetime.timezone(datetime.timedelta(hours=9))


@pytest.mark.slow
@pytest.mark.heavy
@settings(max_examples=60, deadline=None)
@given(steps=st.lists(STEPS, max_size=25))
# every value is looked at
@example(steps=[(RANGE, NOTHING), (RANGE, (None, True))])
@example(steps=[(LIMITED, NOTHING), (LIMITED, (None, 2**63))])
# a class does not tell the time zone
@example(
    steps=[
        (KIND, (1, *[datetime.datetime(2020, 1, 1)] * 2, "x")),
        (KIND, (2, *[datetime.datetime(2020, 1, 1, tzinfo=NINE)] * 2, "x")),
    ]
)
# cut by its cast, not by its column
@example(steps=[(KIND, (number, None, None, "abcd")) for number in range(2)])
# bound before the _id had a type
@example(
    steps=[
        ("UPDATE doc SET n = ? WHERE _id = ?", (0, "x")),
        ("INSERT INTO doc (_id, n) VALUES (?, ?)", (0, 1)),
        ("UPDATE doc SET n = ? WHERE _id = ?", (0, "x")),
    ]
)
# bound as a numeric, though an int
@example(
    steps=[("INSERT INTO line VALUES (?, ?, ?)", (1, 1, 1))]
    + [("UPDATE line SET qty = ? WHERE id = ?", (value, 1)) for value in (2**63, 1)]
)
def test_random_statements_give_the_results_of_the_general_path(
    both: Both, steps: list[tuple[str, tuple[Any, ...]]]
) -> None:
    """Each twice in a row, so that the second time it is a fast one where there is one."""
    outcomes = []
    for sql in both():
        seen = [outcome_of(sql, text, parameters) for text, parameters in steps for _ in range(2)]
        outcome_of(sql, "ROLLBACK", ())
        outcomes.append((seen, stored(sql)))
    assert outcomes[0] == outcomes[1]


Both = Callable[[], list[SqlSession]]


@pytest.fixture(scope="module")
def both() -> Iterator[Both]:
    """A session that takes fast statements and one that does not, each with empty tables and no plans."""
    with ExitStack() as stack:
        sessions = [
            class_(
                opened(
                    stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
                ).session
            )
            for class_ in (SqlSession, UsualWay)
        ]

        def renewed() -> list[SqlSession]:
            for sql in sessions:
                sql.session.rollback()
                sql.session.run_statement(cleared)
                sql._plans, sql._path = PlanCache(True), None
            return sessions

        yield renewed


def cleared(rows: RowTransaction) -> None:
    for layout in layouts(rows):
        rows.clear(layout)


def layouts(rows: RowTransaction) -> list[TableLayout]:
    """Of the tables that random statements write."""
    tables = [rows.catalog.find_table("main", "public", name) for name in ("item", "line", "heap", "kind", "doc")]
    return [rows.layout(table.id) for table in tables if table is not None]


def stored(sql: SqlSession) -> list[list[tuple[bytes, bytes]]]:
    """Keys and records of their rows. Every index is as they say."""

    def work(rows: RowTransaction) -> list[list[tuple[bytes, bytes]]]:
        found = []
        for layout in layouts(rows):
            pairs = list(rows.space.scan(*layout.range()))
            for index in layout.indexes:
                wanted: dict[bytes, bytes] = {}
                for key, record in pairs:
                    wanted |= index.entries(rows.decode(layout, key, record), key[len(layout.keys.prefix) :])
                assert dict(rows.space.scan(index.keys.start, index.keys.stop)) == wanted, index.index.name
            found.append(sorted((b"" if layout.has_hidden_key else key, record) for key, record in pairs))
        return found

    return sql.session.run_statement(work, writes=False)


def outcome_of(sql: SqlSession, text: str, parameters: tuple[Any, ...]) -> Any:
    try:
        result = sql.execute(text, parameters)
    except QueryError as error:
        return error.sqlstate, str(error), error.constraint, error.column
    except PhantomError as error:
        return error.code
    return result.tag, result.row_count, result.names, [list(map(repr, row)) for row in result.fetchall()]


MANY = st.lists(st.tuples(INTS, INTS, NAMES, PRICES), min_size=1, max_size=6)


@pytest.mark.slow
@settings(max_examples=30, deadline=None)
@given(batches=st.lists(MANY, max_size=4), is_inside=st.booleans())
@example(batches=[[(-(2**63), None, None, None), (2**63, None, None, None)]], is_inside=False)
@example(batches=[[(None, 1, None, None), (None, 2**63, None, None)]], is_inside=False)
@example(batches=[[(-(2**31), 1, None, None), (2**31, 1, None, None)]], is_inside=False)
def test_random_batches_give_the_results_of_the_general_path(
    both: Both, batches: list[list[Any]], is_inside: bool
) -> None:
    outcomes = []
    for sql in both():
        seen: list[Any] = []
        if is_inside:
            sql.execute("BEGIN")
        for rows in batches:
            for text in (
                "INSERT INTO item (id, grp, name, price) VALUES (?, ?, ?, ?)",
                "UPDATE item SET grp = ?, name = ? WHERE id = ?",
                "INSERT INTO heap VALUES (?, ?)",
                "INSERT INTO line VALUES (?, 1, ?) ON CONFLICT (id) DO UPDATE SET qty = line.qty + 1",
                "UPDATE line SET qty = qty + ? WHERE id = ?",
                "UPDATE item SET grp = grp % ? WHERE id = ?",
            ):
                given_rows = {
                    4: rows,
                    3: [(row[1], row[2], row[0]) for row in rows],
                    2: [(row[0], row[2 if "heap" in text else 1]) for row in rows],
                }[text.count("?")]
                try:
                    seen.append(sql.execute_many(text, given_rows))
                except QueryError as error:
                    seen.append((error.sqlstate, str(error)))
        if is_inside:
            sql.execute("COMMIT")
        outcomes.append((seen, stored(sql)))
    assert outcomes[0] == outcomes[1]


def test_batches_take_the_fast_path(db: phantomdb.Database, runs: list[bool]) -> None:
    sql = opened(db)
    text = "INSERT INTO line VALUES (?, ?, ?)"
    sql.execute_many(text, [(0, 1, None)])
    assert runs == []
    assert sql.execute_many(text, [(n, n, None if n % 2 else n) for n in range(1, 500)]) == 499
    assert sql.execute_many("UPDATE line SET qty = ? WHERE id = ?", [(1, 1)]) == 1
    assert sql.execute_many("UPDATE line SET qty = ? WHERE id = ?", [(7, n) for n in range(600)]) == 500
    assert runs == [True, True]
    with pytest.raises(UniqueViolation):
        sql.execute_many(text, [(1000, 1, 1), (3, 1, 1)])
    assert runs == [True, True, False]
    assert sql.execute("SELECT count(*), sum(qty) FROM line").fetchall() == [(500, 3500)]


# -------------------------------------------------------------------- errors


def test_constraint_errors_of_fast_statements_change_no_row(db: phantomdb.Database) -> None:
    sql = opened(db)
    fill(sql)
    insert = "INSERT INTO item (id, code, price) VALUES (?, ?, ?)"
    for _ in range(2):
        sql.execute("DELETE FROM item WHERE id = ?", (50,))
        sql.execute(insert, (50, 50, 1.5))
    for parameters, error in [
        ((1, 90, 1.0), UniqueViolation),
        ((90, 1, 1.0), UniqueViolation),
        ((None, 90, 1.0), NotNullViolation),
        ((90, 90, 1000.0), CheckViolation),
    ]:
        with pytest.raises(error):
            sql.execute(insert, parameters)
    update = "UPDATE item SET price = ? WHERE id = ?"
    assert [sql.execute(update, (2.5, number)).row_count for number in (1, 1, 90)] == [1, 1, 0]
    with pytest.raises(CheckViolation):
        sql.execute(update, (2000.0, 1))
    found = sql.execute("SELECT id, price FROM item ORDER BY id").fetchall()
    assert found == [(1, 2.5), (2, None), (3, 2.5), (50, 1.5)]


def test_a_failed_transaction_refuses_fast_statements(db: phantomdb.Database) -> None:
    sql = opened(db)
    fill(sql)
    read, write = "SELECT name FROM item WHERE id = ?", "UPDATE item SET name = ? WHERE id = ?"
    for _ in range(2):
        sql.execute(read, (1,))
        sql.execute(write, ("a", 1))
    sql.execute("BEGIN")
    with pytest.raises(UniqueViolation):
        sql.execute("INSERT INTO line VALUES (1, 1, 1)")
    for text, parameters in [(read, (1,)), (write, ("b", 1))]:
        with pytest.raises(TransactionAborted):
            sql.execute(text, parameters)
    sql.execute("ROLLBACK")
    assert sql.execute(read, (1,)).fetchall() == [("a",)]


def test_read_only_sessions_refuse_fast_changes(db: phantomdb.Database) -> None:
    sql = opened(db)
    fill(sql)
    write = "UPDATE item SET name = ? WHERE id = ?"
    for _ in range(2):
        sql.execute(write, ("a", 1))
    sql.execute("BEGIN READ ONLY")
    with pytest.raises(ReadOnlyTransaction):
        sql.execute(write, ("b", 1))
    sql.execute("ROLLBACK")
    sql.execute("SET default_transaction_read_only = on")
    with pytest.raises(ReadOnlyTransaction):
        sql.execute(write, ("b", 1))
    with pytest.raises(ReadOnlyTransaction):
        sql.execute_many(write, [("b", 1)])


# -------------------------------------------------------------------- the catalog changes


def test_cached_statements_follow_ddl_of_another_session(db: phantomdb.Database, runs: list[bool]) -> None:
    sql, other = opened(db), opened(db)
    fill(sql)
    texts = {
        "SELECT * FROM item WHERE id = ?": (1,),
        "SELECT name FROM item WHERE grp = ?": (1,),
        "UPDATE line SET qty = ? WHERE id = ?": (1, 1),
        "INSERT INTO pair VALUES (?, ?, ?)": (7, "z", 1),
    }
    for _ in range(2):
        for text, parameters in texts.items():
            sql.execute(text, parameters)
            sql.execute("DELETE FROM pair WHERE a = 7")
    other.execute(
        "ALTER TABLE item ADD COLUMN extra text DEFAULT 'new'; DROP INDEX item_grp; "
        "ALTER TABLE line DROP COLUMN qty; ALTER TABLE line ADD COLUMN qty text; "
        "ALTER TABLE pair ADD CHECK (b <> 'z')"
    )
    assert sql.execute("SELECT * FROM item WHERE id = ?", (1,)).names[-1] == "extra"
    assert sorted(sql.execute("SELECT name FROM item WHERE grp = ?", (1,)).fetchall()) == [("a",), ("b",)]
    sql.execute("UPDATE line SET qty = ? WHERE id = ?", (12, 1))
    assert sql.execute("SELECT qty FROM line WHERE id = 1").fetchall() == [("12",)]
    with pytest.raises(CheckViolation):
        sql.execute("INSERT INTO pair VALUES (?, ?, ?)", (7, "z", 1))
    other.execute("ALTER TABLE item RENAME TO gone; CREATE TABLE item (id integer PRIMARY KEY)")
    assert sql.execute("SELECT * FROM item WHERE id = ?", (1,)).fetchall() == []
    runs.clear()
    sql.execute("SELECT * FROM item WHERE id = ?", (1,))
    assert runs == [True]


def test_cached_statements_follow_ddl_of_their_own_transaction(db: phantomdb.Database) -> None:
    sql = opened(db)
    fill(sql)
    text = "SELECT * FROM pair WHERE a = ? AND b = ?"
    for _ in range(2):
        assert sql.execute(text, (1, "x")).fetchall() == [(1, "x", 5)]
    sql.execute("BEGIN")
    sql.execute("ALTER TABLE pair DROP COLUMN c")
    for _ in range(2):
        assert sql.execute(text, (1, "x")).fetchall() == [(1, "x")]
        assert opened(db).execute(text, (1, "x")).fetchall() == [(1, "x", 5)]  # another session, the same plans
    sql.execute("ROLLBACK")
    for _ in range(2):
        assert sql.execute(text, (1, "x")).fetchall() == [(1, "x", 5)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM pair",
        "INSERT INTO pair (a, b, c) VALUES (7, 'z', 1) RETURNING *",
        "INSERT INTO pair AS p (a, b, c) VALUES (7, 'z', 1) ON CONFLICT (a, b) DO UPDATE SET c = p.c + 1 RETURNING *",
    ],
)
def test_a_statement_follows_ddl_between_binding_and_running(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, text: str
) -> None:
    sql, other = opened(db), opened(db)
    bind, changes = sql._bind, ["ALTER TABLE pair DROP COLUMN c", "ALTER TABLE pair ADD COLUMN c integer DEFAULT 5"]

    def interrupted(*arguments: Any) -> BoundStatement:
        bound = bind(*arguments)
        while changes:
            other.execute(changes.pop(0))
        return bound

    monkeypatch.setattr(sql, "_bind", interrupted)
    result = sql.execute(text)
    assert result.names == ("a", "b", "c") and changes == []
    assert result.fetchall() == ([] if text.startswith("SELECT") else [(7, "z", 1)])


def test_an_old_transaction_sees_its_catalog(db: phantomdb.Database) -> None:
    sql, other = opened(db), opened(db)
    fill(sql)
    text = "SELECT * FROM heap WHERE a = ?"
    sql.execute("BEGIN")
    assert len(sql.execute(text, (1,)).names) == 2
    other.execute("ALTER TABLE heap ADD COLUMN c integer DEFAULT 3")
    assert len(other.execute(text, (1,)).names) == 3
    assert len(sql.execute(text, (1,)).names) == 2
    with pytest.raises(PhantomError):  # its definition is no more when it commits
        sql.execute("INSERT INTO heap VALUES (?, ?)", (1, "x"))
        sql.execute("INSERT INTO heap VALUES (?, ?)", (1, "x"))
        sql.execute("COMMIT")
    sql.execute("ROLLBACK")


def test_a_cached_statement_follows_the_search_path(db: phantomdb.Database) -> None:
    sql = opened(db)
    fill(sql)
    sql.execute(
        "CREATE SCHEMA other; CREATE TABLE other.item (id integer PRIMARY KEY, name text); "
        "INSERT INTO other.item VALUES (1, 'other')"
    )
    text = "SELECT name FROM item WHERE id = ?"
    for _ in range(2):
        assert sql.execute(text, (1,)).fetchall() == [("a",)]
    sql.execute("SET search_path = other")
    for _ in range(2):
        assert sql.execute(text, (1,)).fetchall() == [("other",)]
    sql.execute("SET search_path = public")
    assert sql.execute(text, (1,)).fetchall() == [("a",)]


@pytest.mark.parametrize("column", ["id", "n"])
def test_nan_and_infinity_give_the_same_result_on_both_paths(db: phantomdb.Database, column: str) -> None:
    found = []
    for sql in (opened(db), UsualWay(db.session())):
        for value in ("1.5", "1.5", "NaN", "-NaN", "sNaN", "Infinity", "-Infinity"):
            number = Decimal(value)
            try:
                sql.execute(
                    f"INSERT INTO kind ({column}) VALUES (?) "
                    if column == "id"
                    else "INSERT INTO kind (id, n) VALUES (7, ?)",
                    (number,),
                )
                found.append(str(sql.execute(f"SELECT {column} FROM kind").fetchall()))
            except QueryError as error:
                found.append(str(error))
            sql.execute("DELETE FROM kind")
    assert found[:7] == found[7:] and "NaN" in found[2]
