"""Savepoints with a new name each, as Django and SQLAlchemy make them."""

from __future__ import annotations

import pytest

import phantomdb
from tests.support.postgresql.wire import Wire, query


def errors(wire: Wire, *texts: str) -> list[str]:
    return [answer.fields["C"] for text in texts for answer in wire.ask(query(text)) if answer.letter == "E"]


@pytest.mark.parametrize("name", ['"s140_x{}"', "sa_savepoint_{}"])
def test_numbered_savepoints_are_one_known_statement(db: phantomdb.Database, wire: Wire, name: str) -> None:
    db.sql("CREATE TABLE step (n integer)")
    save, release, back = (f"{words} {name}".format for words in ("SAVEPOINT", "RELEASE SAVEPOINT", "ROLLBACK TO"))
    steps = [text for number in range(9) for text in (save(number), f"INSERT INTO step VALUES ({number})")]
    assert not errors(wire, "BEGIN", *steps, release(8), release(7), back(5), release(3), "COMMIT")
    assert db.sql("SELECT max(n) FROM step").scalar() == 4
    assert db.sql("SELECT sum(calls) FROM pg_stat_statements WHERE query = 'SAVEPOINT $1'").scalar()
    assert errors(wire, save(20), "BEGIN", release(20), save(20)) == ["25P01", "3B001", "25P02"]
