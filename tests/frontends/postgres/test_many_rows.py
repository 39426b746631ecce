"""An INSERT of many rows of parameters runs by the plan of one row, and answers as PostgreSQL does."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import pgparse
import pytest

from tests.support.postgresql.server import PostgresServer
from tests.support.postgresql.wire import SYNC, Wire, bind, describe, execute, letters, parse, query

COUNT = 120
SETUP = """
DROP TABLE IF EXISTS line; DROP TYPE IF EXISTS state; CREATE TYPE state AS ENUM ('new', 'done');
CREATE TABLE line (id serial PRIMARY KEY, code integer UNIQUE, parent integer REFERENCES line (code), state state,
    tags text[], note text DEFAULT 'none');
INSERT INTO line (code) VALUES (3)"""
CODES = range(10, 10 + COUNT)
UPSERT = "ON CONFLICT (code) DO UPDATE SET tags = excluded.tags"


def insert(end: str = "", row: str = "(DEFAULT, ${}, ${}::integer, ${}, ${}, DEFAULT)") -> str:
    rows = [row.format(*range(first, first + 4)) for first in range(1, 4 * COUNT, 4)]
    return f"INSERT INTO line VALUES {', '.join(rows)} {end}"


def values(codes: Sequence[int], state: bytes = b"done") -> bytes:
    """Each row refers to the last one."""
    return bind(
        *[value for code in codes for value in (b"%d" % code, b"%d" % codes[-1], state, b"{a}" if code % 2 else None)]
    )


@pytest.fixture
def judge(postgresql: PostgresServer) -> Iterator[Wire]:
    with closing(Wire(str(next(Path(postgresql.folder).glob(".s.PGSQL.*[0-9]"))))) as theirs:
        theirs.start(user="judge", database="postgres")
        yield theirs
        theirs.ask(query("DROP TABLE line; DROP TYPE state"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "given"),
    [
        (insert(), values(CODES)),
        (insert("RETURNING id, state, tags, note"), values(CODES)),
        (insert("RETURNING id"), values(range(COUNT))),
        (insert("RETURNING lost"), values(CODES)),
        (insert("RETURNING $1::integer"), values(CODES)),
        (insert("ON CONFLICT DO NOTHING RETURNING code"), values(range(COUNT))),
        (insert(UPSERT), values(range(COUNT))),
        (insert(UPSERT), values([*CODES[1:], 11])),
        (insert(), values(CODES, b"other")),
        (insert(row="(DEFAULT, ${1}, ${0}, ${2}, ${3}, NULL)"), values(CODES)),
        (insert(row="(DEFAULT, ${}, ${}, ${}, ${}, NULL)"), values(CODES)),
    ],
    ids=range(11),
)
def test_many_rows_are_inserted_as_by_postgresql(wire: Wire, judge: Wire, text: str, given: bytes) -> None:
    def answers(client: Wire) -> list[tuple[object, ...]]:
        client.ask(query(SETUP))
        found = []
        for _ in range(3):  # the later runs find the statement again
            client.ask(query("DELETE FROM line WHERE code <> 3; SELECT setval('line_id_seq', 1)"))
            found += client.ask(parse(text), given, execute(), SYNC)
            found += client.ask(query("SELECT line::text FROM line ORDER BY id"))[1:]
        return [answer.essence() for answer in found]

    assert answers(wire) == answers(judge)


@pytest.mark.parametrize("declared", [(), (23, 23, 0, 1009) * COUNT], ids=["asked", "declared"])
def test_many_rows_are_not_parsed(wire: Wire, declared: Sequence[int], monkeypatch: pytest.MonkeyPatch) -> None:
    wire.ask(query(SETUP))
    texts, original = [], pgparse.parse
    monkeypatch.setattr(pgparse, "parse", lambda text: texts.append(text) or original(text))
    answers = wire.ask(parse(insert("RETURNING id"), "", declared), describe("S"), values(CODES), execute(), SYNC)
    assert letters(answers) == "1tT2" + "D" * COUNT + "CZ"
    assert texts and not any("$5" in text for text in texts)


def test_a_prepared_insert_of_many_rows_follows_its_table(wire: Wire) -> None:
    wire.ask(query(SETUP))
    wire.ask(parse(insert(), "many"), SYNC)
    for first, change in ((100, "SELECT"), (300, "SELECT"), (500, "ALTER TABLE line ALTER note SET DEFAULT 'later'")):
        wire.ask(query(change))
        given = [value for code in range(first, first + COUNT) for value in (b"%d" % code, None, b"new", None)]
        assert letters(wire.ask(bind(*given, name="many"), execute(), SYNC)) == "2CZ"
    assert wire.ask(query("SELECT count(*) FROM line WHERE note = 'later'"))[1].values == [b"%d" % COUNT]
