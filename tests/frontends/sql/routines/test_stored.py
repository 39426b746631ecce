"""The functions and triggers that release 799e944 stored (tests/samples/make_routines.py) open and run."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import CheckViolation
from tests.support.paths import TESTS

pytestmark = pytest.mark.variants("sharded")

SAMPLE = TESTS / "samples" / "routines-799e944.tar.xz"


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with tarfile.open(SAMPLE) as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(tmp_path / "db") as opened:
        yield opened


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "rows"),
    [
        ("SELECT tax(300), larger(-1), larger(b => 2, a => 3), digits(3)", [(57, 0, 3, "123")]),
        ("INSERT INTO sale (id, net) VALUES (3, 300) RETURNING tax, fee", [(57, 19)]),
        ("SELECT id FROM sale WHERE larger(net, 150) = 200", [(2,)]),
        ("SELECT * FROM sales(150)", [(2, 200, 38, 19)]),
        ("SELECT * FROM squares(2)", [(1, 1), (2, 4)]),
        ("TABLE computed", [("1", 1), ("12", 4)]),
        ("CALL add_fee(5, 2)", [(7,)]),
        ("SELECT cancel(2)", [(200,)]),
        ("SELECT cancel(2); SELECT what, (SELECT count(*) FROM sale) FROM log", [("DELETE of 2", 1)]),
        ("DELETE FROM sale; SELECT clear(); TABLE log", []),
    ],
)
def test_released_functions_give_their_results(
    db: phantomdb.Database, text: str, rows: list[tuple[object, ...]]
) -> None:
    assert db.sql(text).fetchall() == rows


def test_a_replaced_function_is_replaced_where_it_was_inlined(db: phantomdb.Database) -> None:
    with pytest.raises(CheckViolation):
        db.sql("INSERT INTO sale (id, net) VALUES (3, 1000)")
    db.sql("CREATE OR REPLACE FUNCTION tax(n int) RETURNS int LANGUAGE sql IMMUTABLE AS $$ SELECT n * 7 / 100 $$")
    assert db.sql("INSERT INTO sale (id, net) VALUES (3, 1000) RETURNING tax, fee").fetchall() == [(70, 7)]
    assert db.sql("SELECT tax FROM taxed ORDER BY id").fetchall() == [(7,), (14,), (70,)]
    assert db.sql("REFRESH MATERIALIZED VIEW total; TABLE total").scalar() == 91
    assert db.sql("SELECT id FROM sale WHERE larger(net, 150) = 200").fetchall() == [(2,)]


def test_released_definitions_can_be_repeated(db: phantomdb.Database) -> None:
    db.sql("CREATE OR REPLACE FUNCTION sales(least_net int) RETURNS SETOF sale LANGUAGE sql AS 'TABLE sale'")
    db.sql(
        "CREATE OR REPLACE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.tax := 0; RETURN NEW; END'"
    )
    assert db.sql("UPDATE sale SET net = 1 RETURNING tax").fetchall() == [(0,), (0,)]
    assert db.sql("SELECT count(*) FROM sales(1000)").scalar() == 2
