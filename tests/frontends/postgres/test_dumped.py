"""What dumps of PostgreSQL and the tools around them bring."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import psycopg
import pytest

Connect = Callable[..., psycopg.Connection[Any]]


@pytest.mark.parametrize("type_", ["timestamp(0)", "timestamptz(3)"])
def test_infinity_has_no_digits_to_round(connect: Connect, type_: str) -> None:
    client = connect()
    client.execute(f"CREATE TABLE t (at {type_}); INSERT INTO t VALUES ('infinity')")
    with client.cursor().copy("COPY t FROM STDIN") as copy:
        copy.write("-infinity\n")
    assert client.execute("SELECT at::text FROM t ORDER BY t.at").fetchall() == [("-infinity",), ("infinity",)]


@pytest.mark.parametrize("options", ["", "(FORMAT binary)"])
@pytest.mark.parametrize("count", [0, 2])
def test_a_table_without_columns_is_copied(connect: Connect, options: str, count: int) -> None:
    client = connect()
    client.execute("CREATE TABLE a (); CREATE TABLE b ()" + "; INSERT INTO a DEFAULT VALUES" * count)
    with client.cursor().copy(f"COPY a TO STDOUT {options}") as copy:
        data = b"".join(copy)
    with client.cursor().copy(f"COPY b FROM STDIN {options}") as copy:
        copy.write(data)
    assert client.execute("SELECT count(*) FROM b").fetchone() == (count,)


def test_csv_without_columns_is_not_dropped_in_silence(connect: Connect) -> None:
    client = connect()
    client.execute("CREATE TABLE a ()")
    with pytest.raises(psycopg.errors.FeatureNotSupported), client.cursor().copy("COPY a FROM STDIN CSV") as copy:
        copy.write("\n")


@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO t VALUES (2, '{1,\"null\"}')",
        "UPDATE t SET items = items || 'null'::jsonb WHERE id = 1",
        "INSERT INTO t SELECT 3, array_agg(item) FROM jsonb_array_elements('[null]') item",
        "CREATE TABLE u AS SELECT ARRAY[['null'::jsonb]]",
    ],
)
def test_json_null_in_an_array_column_is_refused_by_name(connect: Connect, statement: str) -> None:
    client = connect()
    client.execute("CREATE TABLE t (id int PRIMARY KEY, items jsonb[]); INSERT INTO t VALUES (1, '{NULL,[null]}')")
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="JSON's null"):
        client.execute(statement)
    assert client.execute("SELECT items::text FROM t").fetchall() == [("{NULL,[null]}",)]


def test_a_database_gets_an_owner_and_is_dropped_by_force(connect: Connect) -> None:
    client = connect()
    client.execute("CREATE DATABASE shop")
    client.execute("ALTER DATABASE shop OWNER TO postgres")
    connect(dbname="shop")
    client.execute("DROP DATABASE shop WITH (FORCE)")
    with pytest.raises(psycopg.Error, match='database "shop" does not exist'):
        client.execute("ALTER DATABASE shop OWNER TO somebody")


def test_a_dumped_call_means_the_function_for_its_type_of_text(connect: Connect) -> None:
    client = connect()
    for type_ in ("text", "varchar"):
        client.execute(f"CREATE FUNCTION f({type_}) RETURNS text IMMUTABLE RETURN '{type_[0]}'")
    client.execute("CREATE TABLE t (t text, v varchar(5), CHECK (f(v) || f(v::text) || f(t::varchar) = 'vtv'))")
    [(check,)] = client.execute("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 't'::regclass")
    client.execute(f"ALTER TABLE t ADD {check}; INSERT INTO t VALUES ('a', 'a')")


@pytest.mark.parametrize("bad", ["3\tx", "3", "1\t1", "3\t-1", "3\t\\N"])
@pytest.mark.parametrize("options", ["", "(FORMAT csv, DELIMITER E'\\t', NULL '\\N')"])
def test_an_error_of_copy_has_its_line_as_context(connect: Connect, bad: str, options: str) -> None:
    client = connect()
    client.execute("CREATE TABLE reading (id int PRIMARY KEY, n int NOT NULL CHECK (n > 0))")
    with pytest.raises(psycopg.Error) as caught, client.cursor().copy(f"COPY reading FROM STDIN {options}") as copy:
        copy.write(f"1\t1\n2\t2\n{bad}\n4\t4\n")
    assert caught.value.diag.context == "COPY reading, line 3" + ', column n: "x"' * bad.endswith("x")


@pytest.mark.parametrize(
    ("bad", "place"),
    [("11\t1", "line 2"), ("2\t" + "é" * 51, f'line 2, column n: "{"é" * 50}..."')],
    ids=["row", "text"],
)
def test_an_error_of_copy_into_a_partition_has_a_context(connect: Connect, bad: str, place: str) -> None:
    client = connect()
    client.execute("CREATE TABLE reading (id int, n int) PARTITION BY RANGE (id)")
    client.execute("CREATE TABLE early PARTITION OF reading FOR VALUES FROM (0) TO (10)")
    with pytest.raises(psycopg.Error) as caught, client.cursor().copy("COPY early FROM STDIN") as copy:
        copy.write(f"1\t1\n{bad}\n")
    assert caught.value.diag.context == f"COPY early, {place}"
