"""Every way to compare, group, index or carry the values of a data type agrees with the order of its samples."""

from __future__ import annotations

import random
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from itertools import cycle, groupby, islice, product
from typing import Any, NamedTuple

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import QueryError
from phantomdb.query.result import Result
from phantomdb.query.types import registry
from tests.support.postgresql.server import needed_programs
from tests.support.postgresql.wire import SYNC, Wire, bind, describe, execute, parse, query, served
from tests.support.server.served import shared_database
from tests.support.type_samples import SAMPLES, SETUP, STORED_AS_OID

pytestmark = pytest.mark.slow

EXTENSIONS = sorted({definition.extension for definition in registry.all_types()} - {""})
PREPARATION = "".join(f'CREATE EXTENSION "{name}";' for name in EXTENSIONS) + SETUP
OPERATORS = {"=": int.__eq__, "<>": int.__ne__, "<": int.__lt__, "<=": int.__le__, ">": int.__gt__, ">=": int.__ge__}
each_type = pytest.mark.parametrize("name", SAMPLES)


class Sample(NamedTuple):
    id: int
    rank: int  # the place of its value in the order of the type
    text: str


def samples_of(name: str) -> list[Sample]:
    """The samples of a type in an order that is neither theirs nor that of their texts."""
    groups = [(group,) if isinstance(group, str) else group for group in SAMPLES[name]]
    ranked = [(rank, text) for rank, group in enumerate(groups) for text in group]
    random.Random(name).shuffle(ranked)
    return [Sample(number, rank, text) for number, (rank, text) in enumerate(ranked)]


def literal(sample: Sample, name: str) -> str:
    return "'{}'::{}".format(sample.text.replace("'", "''"), name)


def table_of(name: str) -> str:
    return "of_" + re.sub(r"\W", "_", name)


def script_of(name: str, table: str) -> str:
    rows = ", ".join(f"({sample.id}, {sample.rank}, {literal(sample, name)})" for sample in samples_of(name))
    return f"CREATE TABLE {table} (id int PRIMARY KEY, rank int, v {name}); INSERT INTO {table} VALUES {rows}"


SCRIPT = ";".join([PREPARATION, *[script_of(name, table_of(name)) for name in SAMPLES]])


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SCRIPT)
        yield database


def column(sql: SqlSession, query: str) -> list[Any]:
    return [row[0] for row in sql.execute(query).fetchall()]


def test_every_registered_type_has_samples() -> None:
    sampled = {re.sub(r'"|\(.*', "", name) for name in SAMPLES}
    built_in = [each for each in registry.all_types() if each.__module__.startswith("phantomdb.")]
    wanted = {each.name for each in built_in if each.is_declarable and each.is_comparable}
    assert wanted - sampled - STORED_AS_OID == set()


@pytest.mark.heavy
@each_type
@pytest.mark.parametrize("executor", ["row", "vector"])
def test_all_comparisons_agree(db: phantomdb.Database, name: str, executor: str) -> None:
    sql, t, samples = SqlSession(db.session()), table_of(name), samples_of(name)
    sql.execute(f"SET phantomdb.executor = {executor}")
    ranks, count = sorted(sample.rank for sample in samples), len(SAMPLES[name])
    sizes = [len(list(group)) for _, group in groupby(ranks)]
    middle = next(sample for sample in samples if sample.rank == count // 2)
    value = literal(middle, name)
    equal = sorted(sample.id for sample in samples if sample.rank == middle.rank)
    by_rank = {
        **{f"a.v {symbol} b.v": f"a.rank {symbol} b.rank" for symbol in OPERATORS},
        "a.v IS DISTINCT FROM b.v": "a.rank <> b.rank",
        "a.v BETWEEN b.v AND " + value: f"a.rank BETWEEN b.rank AND {middle.rank}",
        "a.v IN (b.v, b.v)": "a.rank = b.rank",
        "nullif(a.v, b.v) IS NOT DISTINCT FROM NULL": "a.rank = b.rank",
        "greatest(a.v, b.v) = a.v": "a.rank >= b.rank",
        "least(a.v, b.v) = a.v": "a.rank <= b.rank",
        "CASE a.v WHEN b.v THEN true ELSE false END": "a.rank = b.rank",
    }
    if not name.endswith("[]"):
        by_rank |= {
            "a.v = ANY (ARRAY[b.v])": "a.rank = b.rank",
            "a.v < ALL (ARRAY[b.v])": "a.rank < b.rank",
            "ARRAY[a.v] @> ARRAY[b.v]": "a.rank = b.rank",
            "ARRAY[a.v] < ARRAY[b.v]": "a.rank < b.rank",
            "array_position(ARRAY[a.v], b.v) IS NOT NULL": "a.rank = b.rank",
            "width_bucket(a.v, ARRAY[b.v]) = 1": "a.rank >= b.rank",
        }
    tests = ", ".join(f"bool_and(({test}) IS NOT DISTINCT FROM ({right}))" for test, right in by_rank.items())
    answers = sql.execute(f"SELECT {tests} FROM {t} a, {t} b").fetchall()[0]
    assert [test for test, is_right in zip(by_rank, answers, strict=True) if not is_right] == []
    expected: dict[str, list[Any]] = {
        f"SELECT rank FROM {t} ORDER BY v": ranks,
        f"SELECT rank FROM {t} ORDER BY v DESC LIMIT 2": ranks[::-1][:2],
        f"SELECT count(*) FROM {t} GROUP BY v ORDER BY v": sizes,
        f"SELECT count(*) FROM (SELECT DISTINCT v FROM {t}) s": [count],
        f"SELECT DISTINCT ON (v) rank FROM {t} ORDER BY v": list(range(count)),
        f"SELECT count(DISTINCT v) FROM {t}": [count],
        f"SELECT count(*) FROM (SELECT v FROM {t} UNION SELECT v FROM {t}) s": [count],
        f"SELECT count(*) FROM (SELECT v FROM {t} EXCEPT SELECT {value}) s": [count - 1],
        f"SELECT count(*) FROM (SELECT v FROM {t} INTERSECT SELECT {value}) s": [1],
        f"SELECT count(*) FROM {t} a JOIN {t} b USING (v)": [sum(size * size for size in sizes)],
        f"SELECT id FROM {t} WHERE v IN (SELECT v FROM {t} WHERE id = {middle.id}) ORDER BY id": equal,
        f"SELECT id FROM {t} WHERE v IN ({value}, {value}) ORDER BY id": equal,
        f"SELECT DISTINCT rank FROM {t} WHERE v = (SELECT min(v) FROM {t})": [0],
        f"SELECT DISTINCT rank FROM {t} WHERE v >= ALL (SELECT v FROM {t})": [count - 1],
        f"SELECT DISTINCT rank FROM {t} WHERE v = (SELECT max(v) OVER () FROM {t} LIMIT 1)": [count - 1],
        f"SELECT dense_rank() OVER (ORDER BY v) - 1 FROM {t} ORDER BY rank": ranks,
        f"SELECT count(*) OVER (PARTITION BY v) FROM {t} ORDER BY rank": [sizes[rank] for rank in ranks],
        f"SELECT array_agg(rank ORDER BY v) FROM {t}": [ranks],
    }
    assert {query: column(sql, query) for query in expected} == expected


@pytest.mark.heavy
@each_type
def test_an_index_agrees(db: phantomdb.Database, name: str) -> None:
    sql, samples = SqlSession(db.session()), samples_of(name)
    sql.execute("BEGIN")
    try:
        sql.execute(f"{script_of(name, 't')}; CREATE INDEX ON t (v); SET LOCAL phantomdb.executor = row")
        for sample, (symbol, holds) in product(samples, OPERATORS.items()):
            found = column(sql, f"SELECT rank FROM t WHERE v {symbol} {literal(sample, name)} ORDER BY v")
            assert found == sorted(other.rank for other in samples if holds(other.rank, sample.rank)), (symbol, sample)
        for constraint in ("UNIQUE", "PRIMARY KEY"):
            sql.execute(f"CREATE TABLE once (v {name} {constraint}, rank int)")
            sql.execute("INSERT INTO once SELECT v, rank FROM t ON CONFLICT DO NOTHING")
            assert column(sql, "SELECT rank FROM once ORDER BY v") == list(range(len(SAMPLES[name]))), constraint
            sql.execute("DROP TABLE once")
    finally:
        sql.execute("ROLLBACK")


@each_type
def test_the_first_and_the_hundredth_run_agree(db: phantomdb.Database, name: str) -> None:
    """Texts that differ in their literals come to share a plan. Each must answer, or fail, as by its own."""

    def outcome(run: Callable[[str], Result], text: str) -> object:
        try:
            result = run(text)
        except QueryError as error:
            return error.sqlstate, error.position
        return result.names, [type_.full_name for type_ in result.types], repr(result.fetchall())

    sql, t = SqlSession(db.session()), table_of(name)
    values = [literal(sample, name) for sample in (*samples_of(name), Sample(0, 0, "?(invalid"))]
    if re.fullmatch(r"\w+(\(\d\))?", name):
        values += [f"{name} {value.removesuffix('::' + name)}" for value in values]
    patterns = (
        f"SELECT id, s.* FROM {t}, (SELECT §) s WHERE v = § ORDER BY id",
        f"SELECT 1 FROM {t} WHERE id < 0 AND v = §",
    )
    for pattern in patterns:
        texts = [pattern.replace("§", value) for value in values]
        first = {text: outcome(lambda own: sql.run(Statement(own)), text) for text in texts}  # run() lifts nothing
        for text in islice(cycle(texts), 100):
            assert outcome(sql.execute_stored, text) == first[text], text


@pytest.fixture(scope="module")
def port(db: phantomdb.Database) -> Iterator[int]:
    with served(db) as number:
        yield number


@pytest.mark.heavy
@each_type
@pytest.mark.parametrize("is_binary", [False, True])
def test_a_value_comes_back_through_postgresqls_protocol(port: int, name: str, is_binary: bool) -> None:
    def first_field(query: str, *parameters: bytes, wants_binary: bool = False) -> bytes:
        formats = [int(is_binary)] * len(parameters)
        answers = client.ask(parse(query), bind(*parameters, formats=formats, results=[wants_binary]), execute(), SYNC)
        row = answers[2].essence()
        assert row[0] == "D", answers
        return bytes(row[1][6:])  # type: ignore[index]

    with closing(Wire(port)) as client:
        client.start()
        for sample in samples_of(name):
            sent = first_field(f"SELECT v FROM {table_of(name)} WHERE id = {sample.id}", wants_binary=is_binary)
            assert int(first_field(f"SELECT rank FROM {table_of(name)} WHERE v = $1::{name}", sent)) == sample.rank


@pytest.mark.parametrize("is_extended", [False, True])
@pytest.mark.parametrize(
    ("pattern", "values"),
    [
        ("SELECT * FROM (SELECT INTERVAL '§' DAY) s", "1 2 3 4 x 5"),
        ("SELECT 1 FROM of_date WHERE id = 99 AND v = DATE '§'", "2024-1-1 2024-1-2 2024-1-3 2024-1-4 2024-1-32"),
        ("SELECT * FROM (SELECT §) s", "1.5 2.5 3.5 4.5 10.25 11.25 0.125 5.5"),
        ("SELECT * FROM (SELECT '§'::int[]) s", "{1} {2} {3} {4} {{5}} {6}"),
    ],
)
def test_lifted_literals_keep_their_types_and_errors_in_postgresqls_protocol(
    port: int, pattern: str, values: str, is_extended: bool
) -> None:
    def answers(text: str) -> object:
        extended = parse(text), bind(), describe("P"), execute(), SYNC
        return client.ask(*extended) if is_extended else client.ask(query(text))

    with closing(Wire(port)) as client:
        client.start()
        for number, text in enumerate([pattern.replace("§", value) for value in values.split()]):
            assert answers(text) == answers(f"{text} FOR READ ONLY{' ;' * number}"), text  # a shape of its own


def test_a_client_gets_the_values_of_an_embedded_program_and_can_send_them(db: phantomdb.Database) -> None:
    with shared_database(SCRIPT) as url, phantomdb.connect(url) as client:
        for name in SAMPLES:
            query = f"SELECT rank, v FROM {table_of(name)} ORDER BY id"
            rows = client.sql(query).fetchall()
            assert repr(rows) == repr(db.sql(query).fetchall())
            if name.startswith("json"):  # a Python text as a parameter is the text of a document
                continue
            for rank, value in rows:
                found = client.sql(f"SELECT rank FROM {table_of(name)} WHERE v = ?::{name}", [value]).scalar()
                assert found == rank, (name, value)


@pytest.mark.long
def test_a_dump_keeps_all_values(db: phantomdb.Database, port: int) -> None:
    programs = needed_programs()
    with ExitStack() as stack:
        copy = stack.enter_context(phantomdb.open(":memory:"))
        source, target = (
            f"postgresql://tester@127.0.0.1:{at}/main" for at in (port, stack.enter_context(served(copy)))
        )
        dump = subprocess.run([programs / "pg_dump", "--no-owner", source], check=True, capture_output=True).stdout
        subprocess.run([programs / "psql", "-Xq", "-vON_ERROR_STOP=1", target], input=dump, check=True)
        for name in SAMPLES:
            query = f"SELECT rank, v::text, pg_typeof(v) FROM {table_of(name)} ORDER BY v, id"
            assert repr(copy.sql(query).fetchall()) == repr(db.sql(query).fetchall())
