"""After any DDL and under any settings, the printed text of each kind of definition binds to its stored plan."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import suppress

import pytest
from msgspec import Struct
from msgspec.structs import asdict, replace

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.parse import split
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Domain, Function, StoredExpression, Table, View
from phantomdb.query.catalog.resolved.holders import holders, with_holders
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DuplicateColumn,
    DuplicateFunction,
    DuplicateObject,
    DuplicateSchema,
    DuplicateTable,
    UndefinedSchema,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

OBJECTS = """
CREATE SCHEMA one; CREATE SCHEMA two; CREATE SCHEMA kept;
SET search_path = one, two; SET TimeZone = 'America/New_York'; SET DateStyle = 'ISO, DMY';
CREATE TYPE mood AS ENUM ('ok', 'sad'); CREATE COLLATION german (provider = icu, locale = 'de');
CREATE TABLE a (id int PRIMARY KEY, x int, at timestamptz, m mood, word text);
CREATE TABLE b (id int, y int); CREATE TABLE two.b (id int, x int); CREATE TABLE log (id int PRIMARY KEY, y int);
INSERT INTO a VALUES (1, 10, '2024-02-01 02:00+00', 'ok', 'p'), (2, 20, '2024-03-01', 'sad', 'q');
INSERT INTO b VALUES (1, 5), (2, 6); INSERT INTO two.b VALUES (2, 7); INSERT INTO log VALUES (1, 1);
CREATE VIEW short AS SELECT id, x FROM a;
CREATE FUNCTION f(n bigint) RETURNS bigint LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n + 1; END';
CREATE FUNCTION g(int, bool) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1 * 2; END';
CREATE OPERATOR * (leftarg = int, rightarg = bool, function = g)
"""
QUERIES = [
    "SELECT * FROM b",
    "SELECT x, y FROM a JOIN b USING (id) WHERE at >= '1/2/2024' AND m = ANY ('{ok,sad}')",
    "SELECT id, y FROM short FULL JOIN b USING (id)",
    "SELECT one.b.id, x FROM b, two.b WHERE one.b.id = two.b.id",
    "SELECT x AS y, count(*) FROM a GROUP BY y ORDER BY y",
    "SELECT id AS z FROM a ORDER BY x DESC, word COLLATE german",
    "SELECT f(x), 1 + x * true * false AS p, 'ok'::mood IS NULL AS q, abs(id) FROM a",
    "SELECT f, x FROM (SELECT f(id), x::bigint FROM short) AS b",
    "SELECT f FROM f(1)",
    "WITH c AS (SELECT x FROM a) SELECT x FROM c UNION SELECT y FROM b ORDER BY x",
    "SELECT first, (SELECT max(y) FROM b WHERE y < x) FROM a AS t(first)",
]
CONDITION = "f(x) > 0 AND at > '1/2/2020' AND m <= 'sad' AND x * true > 0"
DEFINITIONS = f"""
CREATE MATERIALIZED VIEW kept.filled AS {QUERIES[1]};
CREATE POLICY hidden ON a USING (id NOT IN (SELECT id FROM b) AND EXISTS (SELECT FROM two.b WHERE b.id = a.id)
    OR EXISTS (SELECT FROM (SELECT y FROM b) c WHERE y = x AND at < '1/2/2024'));
ALTER TABLE a ADD CONSTRAINT plain CHECK ({CONDITION}),
    ADD CONSTRAINT sorted CHECK ({CONDITION} AND word COLLATE german > '');
CREATE INDEX partial ON a (f(x), (lower(word) COLLATE german)) WHERE {CONDITION};
CREATE TABLE kept.made (n int, since timestamptz DEFAULT '1/2/2024', twice bigint GENERATED ALWAYS AS (f(n)) STORED);
CREATE DOMAIN kept.late AS timestamptz DEFAULT '3/2/2024' CHECK (VALUE > '1/2/2024');
CREATE FUNCTION kept.fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER watch BEFORE UPDATE ON a FOR EACH ROW WHEN (f(new.x) > old.id AND new.word COLLATE german > '')
    EXECUTE FUNCTION kept.fired();
CREATE FUNCTION kept.returned(z bigint DEFAULT f(1)) RETURNS bigint
    RETURN z + (SELECT sum(f(x) + z + abs(id)) FROM a WHERE at >= '1/2/2024' AND m = 'sad');
CREATE FUNCTION kept.atomic(z int) RETURNS bigint BEGIN ATOMIC
    INSERT INTO log VALUES (1, z), (2, z) ON CONFLICT (id) DO UPDATE SET y = log.y + excluded.y;
    UPDATE log SET y = y + x + z FROM two.b WHERE b.id = log.id;
    MERGE INTO log USING a ON a.id = log.id WHEN MATCHED THEN UPDATE SET y = y + x;
    WITH gone AS (DELETE FROM log RETURNING *) SELECT sum(id * y) FROM gone;
END
"""
OURS = "(SELECT oid FROM pg_namespace WHERE nspname IN ('one', 'two', 'three'))"
RELATIONS = f"FROM pg_class c WHERE relkind IN ('r', 'v') AND relnamespace IN {OURS}"
COLUMNS = f"FROM pg_attribute WHERE attnum > 0 AND attrelid IN (SELECT oid {RELATIONS})"
OUTPUTS = "FROM information_schema.columns WHERE table_schema = 'kept' AND table_name LIKE 'v%'"
FUNCTIONS = f"FROM pg_proc WHERE pronamespace IN {OURS}"
# Each lists the statements of one kind that may change the schema.
CHANGES = [
    f"SELECT format('ALTER TABLE %s RENAME TO @table', oid::regclass) {RELATIONS}",
    f"SELECT format('ALTER TABLE %s SET SCHEMA @schema', oid::regclass) {RELATIONS}",
    f"SELECT format('ALTER TABLE %s ADD @column int', oid::regclass) {RELATIONS}",
    *[f"SELECT format('ALTER TABLE %s RENAME %I TO @column', attrelid::regclass, attname) {COLUMNS}"] * 3,
    f"SELECT format('ALTER VIEW kept.%I RENAME %I TO @column', table_name, column_name) {OUTPUTS}",
    f"SELECT format('ALTER FUNCTION %s RENAME TO @function', oid::regprocedure) {FUNCTIONS}",
    f"SELECT format('ALTER FUNCTION %s SET SCHEMA @schema', oid::regprocedure) {FUNCTIONS}",
    "SELECT format('ALTER TYPE %s RENAME VALUE %L TO ''@table''', enumtypid::regtype, enumlabel) FROM pg_enum",
    "SELECT format('ALTER TYPE %s RENAME TO @table', enumtypid::regtype) FROM pg_enum",
    "SELECT 'CREATE FUNCTION @schema.@function(int) RETURNS int IMMUTABLE RETURN -1'",
    "VALUES ('CREATE TABLE @schema.@table (id int, x int, y int)'), ('ALTER SCHEMA @schema RENAME TO three')",
]
WORDS = {"@table": "a b c t", "@schema": "one two", "@column": "id x y z f first", "@function": "f g abs"}
SETTINGS = {"search_path": ["''", "one", "two, one", "three, two"], "TimeZone": ["UTC", "'Asia/Tokyo'"]}
# The statements that make each definition again from its printed text.
AGAIN = """
SELECT format('CREATE OR REPLACE VIEW kept.%I AS %s', viewname, definition) FROM pg_views WHERE schemaname = 'kept'
UNION ALL SELECT 'DROP MATERIALIZED VIEW kept.filled; CREATE MATERIALIZED VIEW kept.filled AS '
    || pg_get_viewdef('kept.filled')
UNION ALL SELECT format('ALTER POLICY hidden ON %I.%I USING (%s)', schemaname, tablename, qual) FROM pg_policies
UNION ALL SELECT format('ALTER %1$s DROP CONSTRAINT %2$I; ALTER %1$s ADD CONSTRAINT %2$I %3$s',
    CASE contypid WHEN 0 THEN 'TABLE ' || conrelid::regclass ELSE 'DOMAIN kept.late' END, conname,
    pg_get_constraintdef(oid)) FROM pg_constraint WHERE conname IN ('plain', 'sorted', 'late_check')
UNION ALL SELECT format('DROP INDEX %s; %s', oid::regclass, pg_get_indexdef(oid)) FROM pg_class
    WHERE relname = 'partial'
UNION ALL SELECT format('DROP TABLE kept.made; CREATE TABLE kept.made (n int, since timestamptz DEFAULT %s,
    twice bigint GENERATED ALWAYS AS (%s) STORED)', max(column_default), max(generation_expression))
    FROM information_schema.columns WHERE table_name = 'made'
UNION ALL SELECT 'ALTER DOMAIN kept.late SET DEFAULT ' || typdefault FROM pg_type WHERE typname = 'late'
UNION ALL SELECT replace(pg_get_triggerdef(oid), 'CREATE', 'CREATE OR REPLACE') FROM pg_trigger WHERE tgname = 'watch'
UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE proname IN ('returned', 'atomic')
"""


def run(sql: SqlSession, script: str) -> None:
    for statement in split(script):
        sql.execute(statement.text)


def canonical(tree: object) -> object:
    """Returns a plan without names, without the columns that nothing reads, and with the others numbered anew."""
    numbers: dict[int, int] = {}
    scans: list[plan.ScanColumn] = []

    def plain(part: object) -> object:
        if isinstance(part, tuple):
            scans.extend(one for one in part if isinstance(one, plan.ScanColumn))
            return [plain(one) for one in part if not isinstance(one, plan.ScanColumn)]
        if isinstance(part, plan.Column):
            is_stored = not isinstance(tree, plan.Query) and part.id % (1 << 40) < 1 << 24
            return part.id if is_stored else numbers.setdefault(part.id, -len(numbers) - 1)
        if isinstance(part, plan.Cast) and isinstance(part.argument, plan.Literal):
            return plain(plan.Literal(part.type, part.argument.value))
        if isinstance(part, Type) or not isinstance(part, Struct):
            return str(part)
        return {name: plain(value) for name, value in asdict(part).items() if name not in ("names", "is_explicit")}

    return plain(tree), [(numbers[one.column.id], one.stored) for one in scans if one.column.id in numbers]


def plans(sql: SqlSession) -> Iterator[tuple[object, list[str]]]:
    for item in sql.session.run_statement(lambda rows: rows.catalog).objects.values():
        if isinstance(item, Table | View | Domain | Function):
            trees = [one.query for one in holders(item) if isinstance(one, View)]
            trees += [one.with_calls or one.bound for one in holders(item) if isinstance(one, StoredExpression)]
            yield (item.schema, item.name, type(item)), sorted(str(canonical(tree)) for tree in trees)


def as_released(catalog: Catalog) -> Change:
    """Leaves of each definition what earlier releases have stored: its text and its plan."""
    for item in list(catalog.objects.values()):
        catalog = catalog.with_object(
            with_holders(item, lambda one: one if isinstance(one, Function) else replace(one, resolved=None))
        )
    return Change(catalog)


def results_of_bodies(sql: SqlSession) -> object:
    """A body has no stored plan, so what it does is compared."""
    sql.execute("BEGIN")
    rows = sql.execute("SELECT kept.returned(), kept.atomic(3)").fetchall()
    sql.execute("ROLLBACK")
    return rows


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.seeds(4)
def test_the_printed_text_binds_to_the_stored_plan(seed: int) -> None:
    chance = random.Random(seed)
    with phantomdb.open(":memory:") as db:
        sql = SqlSession(db.session())
        run(sql, f"{OBJECTS}; {DEFINITIONS}")
        for number, query in enumerate(QUERIES):
            sql.execute(f"CREATE VIEW kept.v{number} AS {query}")
        if seed % 2:
            sql.session.run_statement(lambda rows: sql.session.define(rows, as_released))
        results = results_of_bodies(sql)
        for _ in range(2):
            run(sql, "SET search_path = ''; RESET DateStyle")
            for listing in chance.choices(CHANGES, k=12):
                (change,) = chance.choice(sorted(sql.execute(listing).fetchall()))
                for mark, words in WORDS.items():
                    change = change.replace(mark, chance.choice(words.split()))
                with suppress(
                    DuplicateColumn,
                    DuplicateFunction,
                    DuplicateObject,
                    DuplicateSchema,
                    DuplicateTable,
                    UndefinedSchema,
                    WrongObjectType,
                ):
                    sql.execute(change)
            for name, values in SETTINGS.items():
                sql.execute(f"SET {name} = {chance.choice(values)}")
            assert results_of_bodies(sql) == results
            stored, scripts = dict(plans(sql)), [script for (script,) in sql.execute(AGAIN).fetchall()]
            assert len(scripts) == len(QUERIES) + 11
            for script in scripts:
                run(sql, script)
            for key, again in plans(sql):
                assert again == stored[key], (key, scripts)
            assert results_of_bodies(sql) == results
