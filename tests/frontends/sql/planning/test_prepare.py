"""The parameters of PREPARE have the types that it declares."""

import pytest

import phantomdb


@pytest.mark.slow
@pytest.mark.parametrize(
    ("types", "value", "arguments", "expected"),
    [
        ("jsonb", "jsonb_typeof($1)", """'"123"'""", "string"),
        ("jsonb", "jsonb_typeof($1)", """'"123"'::jsonb""", "string"),
        ("citext", "$1 = 'A'", "'a'", True),
        ("size", "$1 < 'large'", "'small'", True),
        ("bigint", "$1 * 2000000000", "2", 4_000_000_000),
        ("real", "$1::text", "0.1", "0.1"),
        ("int, int", "$1", "1, 2", 1),
        ("int[], date", "$1[1] + 1 || ' ' || pg_typeof($2)::text", "'{4}', NULL", "5 date"),
    ],
)
def test_a_parameter_has_its_declared_type(
    db: phantomdb.Database, types: str, value: str, arguments: str, expected: object
) -> None:
    with db.session() as session:
        session.sql("CREATE EXTENSION citext; CREATE TYPE size AS ENUM ('small', 'large')")
        session.sql(f"BEGIN; PREPARE p({types}) AS SELECT {value} AS v")
        session.sql(f"EXPLAIN EXECUTE p({arguments}); CREATE TABLE kept AS EXECUTE p({arguments})")
        assert (
            session.sql(f"EXECUTE p({arguments})").fetchall() == session.sql("TABLE kept").fetchall() == [(expected,)]
        )
