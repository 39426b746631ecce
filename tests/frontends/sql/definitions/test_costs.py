"""The work of a definition follows what it changes, and what it skips does not alter its result."""

from __future__ import annotations

from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.frontends.sql.routines import replacing
from phantomdb.query._ext.rows import RowProgram
from phantomdb.query.catalog import catalog, storage
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.catalog.kinds import dependencies, renaming
from phantomdb.query.catalog.storage import CatalogCache
from phantomdb.query.catalog.types import enumerations
from phantomdb.query.catalog.work import DropStatistics
from phantomdb.query.errors import CheckViolation, DependentObjects, UniqueViolation
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.tables import work
from phantomdb.query.tables.constraints import Reference
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.reader import TableReader
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.work import reading
from tests.support.blocks import outside
from tests.support.spies import calls_of

ON_EMPTY_TABLES = [
    "CREATE UNIQUE INDEX ON t (a)",
    "ALTER TABLE t ADD PRIMARY KEY (a)",
    "ALTER TABLE t ADD CHECK (a > 1)",
    "ALTER TABLE t ALTER b SET NOT NULL",
    "ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES parent",
    "ALTER TABLE whole ATTACH PARTITION t FOR VALUES IN (2)",
]
TABLES = """CREATE TABLE t (a int, b int); CREATE TABLE parent (a int PRIMARY KEY);
    CREATE TABLE whole (a int, b int) PARTITION BY LIST (a)"""


def scans(monkeypatch: pytest.MonkeyPatch) -> list[RowProgram]:
    """The programs by which definitions read rows from now on."""
    programs = list[RowProgram]()

    def noted(*arguments: Any) -> RowProgram:
        programs.append(RowProgram(*arguments))
        return programs[-1]

    monkeypatch.setattr(reading, "RowProgram", noted)
    return programs


@pytest.mark.parametrize("statement", ON_EMPTY_TABLES)
def test_a_definition_on_an_empty_table_saves_the_catalog_once_and_needs_no_layout(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, statement: str
) -> None:
    db.sql(TABLES)
    saves, layouts = calls_of(monkeypatch, CatalogCache, "change"), calls_of(monkeypatch, TableLayout, "__init__")
    db.sql(statement)
    assert (len(saves), layouts) == (1, [])


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
@pytest.mark.parametrize("statement", ON_EMPTY_TABLES)
def test_a_definition_that_has_seen_an_empty_table_does_not_commit_after_rows_have_come(
    db: phantomdb.Database, statement: str, isolation: Any
) -> None:
    db.sql(TABLES)
    with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as transaction:
        transaction.sql("SELECT * FROM parent")
        outside(db.sql, "INSERT INTO t VALUES (1, NULL), (1, NULL)")
        transaction.sql(statement)


def test_a_table_is_not_empty_for_the_transaction_that_has_filled_it(db: phantomdb.Database) -> None:
    db.sql(TABLES)
    for statement, error in ((ON_EMPTY_TABLES[0], UniqueViolation), (ON_EMPTY_TABLES[-1], CheckViolation)):
        with pytest.raises(error), db.transaction() as transaction:
            transaction.sql("INSERT INTO t VALUES (1, 1), (1, 2)")
            transaction.sql(statement)


def test_a_change_of_one_partition_does_not_lay_out_the_indexes_of_the_others(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(TABLES)
    for number in range(3):
        db.sql(f"CREATE TABLE p{number} PARTITION OF whole FOR VALUES IN ({number})")
        db.sql(f"CREATE UNIQUE INDEX ON p{number} (b); INSERT INTO whole VALUES ({number}, 1)")
    layouts = calls_of(monkeypatch, IndexLayout, "__init__")
    db.sql("DROP TABLE p0; CREATE INDEX new ON p1 (a); INSERT INTO whole VALUES (1, 2)")
    assert {index.name for _, index, *_ in layouts} <= {"new", "p1_b_idx"}
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO whole VALUES (2, 1)")


def test_an_index_follows_its_column_to_another_position(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (a int, b int UNIQUE, c int); INSERT INTO t VALUES (1, 2, 3); ALTER TABLE t DROP a")
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO t VALUES (2, 4)")


def test_objects_that_have_not_changed_are_not_searched_again(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    function = "CREATE OR REPLACE FUNCTION {}() RETURNS int LANGUAGE sql AS 'SELECT 1'"
    db.sql("CREATE TABLE t (a int CHECK (a > 0)); CREATE VIEW v AS TABLE t; CREATE TYPE mood AS ENUM ('a')")
    db.sql(f"{function.format('f')}; {function.format('g')}; DROP FUNCTION g")
    searches = [
        calls_of(monkeypatch, dependencies, "_parts"),
        calls_of(monkeypatch, renaming, "with_parts_replaced"),
        calls_of(monkeypatch, replacing, "_with_expressions"),
    ]
    db.sql(f"{function.format('f')}; ALTER TYPE mood ADD VALUE 'b'; DROP FUNCTION f; DROP TYPE mood")
    assert {item.name for calls in searches for item, *_ in calls} == {"f", "mood"}


def test_what_a_search_has_found_outlasts_a_rollback_and_follows_the_object(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('a'); CREATE VIEW v AS SELECT 'a'::mood IS NULL AS n; CREATE VIEW w AS SELECT 1")
    with db.session() as session:
        sql = session.frontend("sql")
        sql.execute("BEGIN; CREATE OR REPLACE VIEW v AS SELECT true AS n; DROP TYPE mood; ROLLBACK")
        searches = calls_of(monkeypatch, dependencies, "mentioned_in")
        with pytest.raises(DependentObjects):
            sql.execute("DROP TYPE mood")
    assert [item.name for (item,) in searches if item.name in "vw"] == ["v"]


def test_a_replaced_function_and_a_renamed_label_leave_alone_what_does_not_use_them(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    function = "CREATE OR REPLACE FUNCTION {}() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'"
    db.sql(f"{function.format('f')}; {function.format('g')}; CREATE TABLE t (a int DEFAULT g())")
    db.sql("CREATE TYPE mood AS ENUM ('a')")
    searches = (
        calls_of(monkeypatch, replacing, "_with_expressions"),
        calls_of(monkeypatch, enumerations, "with_parts_replaced"),
    )
    db.sql(f"{function.format('f')}; ALTER TYPE mood RENAME VALUE 'a' TO 'b'")
    assert "t" not in {getattr(item, "name", "") for calls in searches for item, *_ in calls}


@pytest.mark.one_worker("each loads the catalog for itself")
def test_a_catalog_that_is_loaded_again_decodes_only_what_has_changed(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def define_at_once(one: str, other: str) -> None:
        with db.session() as session:
            session.sql(f"BEGIN ISOLATION LEVEL READ COMMITTED; CREATE TABLE {one} (a int)")
            db.sql(f"CREATE TABLE {other} (a int)")
            session.sql(f"TABLE {other}; COMMIT")
        db.sql(f"SELECT FROM {one}, {other}")

    db.sql("CREATE TABLE unchanged (a int)")
    define_at_once("a", "b")
    decoded = calls_of(monkeypatch, storage, "decode")
    define_at_once("c", "d")
    assert decoded and not any(b"unchanged" in data for data, _ in decoded)


def test_a_session_finds_its_temporary_objects_without_looking_at_the_others(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    with db.session() as session:
        session.sql("CREATE TABLE unchanged (a int); CREATE TEMPORARY TABLE scratch (a int)")
        asked = calls_of(monkeypatch, catalog, "scope_of")
        session.sql("CREATE TABLE t (a int)")
        assert "unchanged" not in {item.name for (item,) in asked}


def test_what_an_object_uses_is_found_again_after_it_has_changed(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (a int); CREATE TYPE mood AS ENUM ('a'); CREATE TYPE other AS ENUM (); DROP TYPE other")
    db.sql("ALTER TABLE t ADD m mood")
    with pytest.raises(DependentObjects):
        db.sql("DROP TYPE mood")


def test_a_new_label_reaches_the_fields_of_composite_columns(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('a'); CREATE TYPE pair AS (m mood); CREATE TABLE t (a int, m mood, p pair)")
    db.sql("CREATE TABLE u (p pair); CREATE VIEW v AS SELECT a FROM t; ALTER TYPE mood ADD VALUE 'b'")
    db.sql("INSERT INTO u VALUES ('(b)'); INSERT INTO t VALUES (1, 'b', '(b)')")
    assert db.sql("SELECT a, (p).m::text FROM v, u").fetchall() == [(1, "b")]


def test_a_replaced_function_reaches_what_calls_it_through_another(db: phantomdb.Database) -> None:
    function = "CREATE OR REPLACE FUNCTION {}() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT {}'"
    db.sql(f"{function.format('f', 1)}; {function.format('g', 'f()')}; CREATE TABLE t (a int DEFAULT g())")
    db.sql(function.format("f", 2))
    assert db.sql("INSERT INTO t DEFAULT VALUES RETURNING a").fetchall() == [(2,)]


@pytest.mark.slow
@pytest.mark.parametrize("removal", ["DROP TABLE part", "TRUNCATE part", "ALTER TABLE whole DETACH PARTITION part"])
@pytest.mark.parametrize(
    ("type_", "key", "strategy", "bound", "gone", "read"),
    [
        ("int", "a, b", "LIST", "IN (5, 2)", [2, 5], 2),
        ("text", "a, b", "LIST", "IN ('1')", [1], 1),
        ("bigint", "a, b", "RANGE", "FROM (3) TO (6)", [3, 4, 5], 3),
        ("smallint", "a", "RANGE", "FROM (MINVALUE) TO (2)", [0, 1], 2),
        ("int", "a", "RANGE", "FROM (10) TO (MAXVALUE)", [10, 11], 2),
        ("int", "b, a", "LIST", "IN (5, 2)", [2, 5], 12),
        ("numeric", "a", "LIST", "IN (2.0)", [2], 12),
    ],
)
def test_the_rows_of_a_partition_are_found_by_the_start_of_the_key(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, removal: str, type_, key, strategy, bound, gone, read
) -> None:
    db.sql(f"""CREATE TABLE whole (a {type_}, b int, PRIMARY KEY ({key})) PARTITION BY {strategy} (a);
        CREATE TABLE part PARTITION OF whole FOR VALUES {bound}; CREATE TABLE rest PARTITION OF whole DEFAULT;
        INSERT INTO whole SELECT n, -n FROM generate_series(0, 11) n""")
    programs = scans(monkeypatch)
    db.sql(removal)
    assert db.sql("SELECT -b FROM whole ORDER BY 1").fetchall() == [(n,) for n in range(12) if n not in gone]
    assert sum(program.read_count for program in programs) == read


FILLED = """CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE parent (id int PRIMARY KEY);
    CREATE TABLE t (id int PRIMARY KEY, a int, b int CHECK (b > 0 AND b IS NOT NULL), at timestamp(3), m mood);
    CREATE INDEX ON t (a); CREATE INDEX ON t (m); INSERT INTO parent VALUES (0), (1);
    INSERT INTO t SELECT n, n % 2, n, '2020-01-01', 'ok' FROM generate_series(1, 20) n"""


@pytest.mark.parametrize(
    "action",
    ["ADD c int REFERENCES parent", "ALTER b SET NOT NULL", "ALTER at TYPE timestamptz", "ALTER at TYPE timestamp(5)"],
)
def test_what_no_row_can_break_or_notice_reads_none(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, action: str
) -> None:
    db.sql(FILLED)
    calls = calls_of(monkeypatch, work, "execute")
    db.sql(f"ALTER TABLE t {action}")
    assert {type(item) for _, items, _ in calls for item in items} <= {DropStatistics}


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "ALTER TABLE t ALTER a SET NOT NULL",
        "ALTER TABLE t ADD CHECK (a < 2)",
        "ALTER TABLE t ADD c serial",
        "ALTER TABLE t ALTER a TYPE text",
        "ALTER TABLE t DROP CONSTRAINT t_pkey",
        "CREATE INDEX ON t ((a + 1))",
    ],
)
def test_python_decodes_no_row(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, statement: str) -> None:
    db.sql(FILLED)
    decoded = calls_of(monkeypatch, TableReader, "decode")
    db.sql(statement)
    assert not decoded


def test_a_new_foreign_key_looks_for_each_parent_once(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    db.sql(FILLED)
    searches = calls_of(monkeypatch, Reference, "parent_exists")
    db.sql("ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES parent")
    assert len(searches) == 2


def test_a_renamed_label_and_a_new_type_leave_other_entries_alone(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(FILLED)
    table = db.session().catalog.find_table("main", "public", "t")
    deletes = calls_of(monkeypatch, RowTransaction, "delete_ranges")
    db.sql("ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'")
    assert not deletes
    db.sql("ALTER TABLE t ALTER a TYPE text")
    rewritten = table.id, table.indexes[0].id, table.large_values_id
    assert [ranges for _, ranges in deletes] == [list(map(id_range, rewritten))]


def test_the_users_of_each_object_follow_definitions_and_rollbacks(db: phantomdb.Database) -> None:
    steps = """CREATE TYPE mood AS ENUM ('a'); CREATE TABLE t (a mood); CREATE FUNCTION f(t) RETURNS mood RETURN $1.a;
        BEGIN; CREATE VIEW v AS SELECT f(t) FROM t; ALTER TABLE t ADD b serial; ROLLBACK; DROP FUNCTION f;
        CREATE DOMAIN d mood; ALTER TABLE t ALTER a TYPE text; DROP TYPE mood CASCADE"""
    with db.session() as session:
        for step in steps.split(";"):
            session.sql(step)
            now = session.catalog
            items = sorted(now.objects.values(), key=lambda item: item.id)
            for number in range(dependencies.BY_NAME, items[-1].id + 9):
                users = [item for item in items if number in dependencies.mentioned_in(item)]
                others = [item for item in users if not isinstance(item, catalog.Relation)]
                assert dependencies.mentioning(now, [number]) == users
                assert dependencies.mentioning(now, [number], with_relations=False) == others
