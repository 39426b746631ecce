"""A subquery takes the rows of a function in their order, whatever the size of the table around it."""

import pytest

import phantomdb


@pytest.mark.slow
@pytest.mark.parametrize(
    ("subquery", "answer"),
    [
        ("SELECT part FROM unnest(regexp_split_to_array(path, '-')) part LIMIT 1", "notes"),
        (
            """SELECT string_agg(part, '.' ORDER BY n) FROM (SELECT part, row_number() OVER () n
            FROM unnest(regexp_split_to_array(path, '-')) part LIMIT 1) s""",
            "notes",
        ),
        ("SELECT unnest(regexp_split_to_array(path, '-')) OFFSET 2", "all"),
        (
            """SELECT part FROM (SELECT part, row_number() OVER () n
            FROM unnest(regexp_split_to_array(path, '-')) part) s
            WHERE n = 1""",
            "notes",
        ),
    ],
)
def test_the_first_rows_of_a_function_are_its_first(subquery, answer):
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE store AS SELECT 'notes-' || n % 1000 || '-all' AS path FROM generate_series(1, 6000) n")
        assert db.sql(f"SELECT DISTINCT ({subquery}) FROM store").fetchall() == [(answer,)]
