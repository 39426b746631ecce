"""Names in the body of a function that are both a variable and a column."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.errors import AmbiguousColumn

pytestmark = pytest.mark.variants("sharded")

ACCOUNTS = "CREATE TABLE account (id int PRIMARY KEY, balance int); INSERT INTO account VALUES (1, 10), (2, 30)"


@pytest.mark.parametrize(
    ("body", "rows"),
    [
        ("DELETE FROM account WHERE id = $1", [(1, 10)]),
        ("UPDATE account SET balance = 0 WHERE id = f.id", [(1, 10), (2, 0)]),
        ("DELETE FROM account WHERE balance IN (SELECT balance FROM account WHERE id = $1)", [(1, 10)]),
        ("INSERT INTO account VALUES (id + 1, id)", [(1, 10), (2, 30), (3, 2)]),
    ],
)
def test_a_column_shadows_a_parameter_in_a_sql_function(body: str, rows: list[tuple[int, int]]) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"{ACCOUNTS}; CREATE FUNCTION f(id int) RETURNS void LANGUAGE sql AS $$ {body} $$; SELECT f(2)")
        assert db.sql("SELECT * FROM account ORDER BY id").fetchall() == rows


def test_plpgsql_refuses_an_ambiguous_name() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(
            f"{ACCOUNTS}; CREATE FUNCTION f(id int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN "
            "DELETE FROM account WHERE id = $1; END $$"
        )
        with pytest.raises(AmbiguousColumn):
            db.sql("SELECT f(2)")
        assert db.sql("SELECT count(*) FROM account").scalar() == 2
