"""What a session, its rows and its results keep in compiled fields behaves as attributes do."""

from __future__ import annotations

import copy
import datetime
from collections.abc import Iterator

import pytest

import phantomdb
import phantomdb.dbapi
from phantomdb.core.errors import RetryableConflict
from phantomdb.query._ext.rows import RowsFields
from phantomdb.query.enforcement.rows import GuardedRows
from phantomdb.query.errors import UndefinedColumn

pytestmark = pytest.mark.variants("sharded")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql(
            "CREATE TABLE t (id integer PRIMARY KEY, n integer, at timestamp DEFAULT now());INSERT INTO t VALUES (1, 0)"
        )
        yield opened


def test_guarded_rows_override_every_field_of_their_base() -> None:
    assert {name for name in vars(RowsFields) if not name.startswith("__")} <= set(vars(GuardedRows))


def test_rows_whose_fields_are_empty_refuse_to_lock() -> None:
    empty = RowsFields.__new__(RowsFields)
    for lock in (
        empty.begin_locking_tables,
        empty.share_locks,
        lambda: empty.use_tables([1]),
        lambda: empty.use_for_writing(1),
        lambda: empty.write_to(1, [1]),
        lambda: empty.fence_all([1], writes=False),
    ):
        with pytest.raises(TypeError, match="take no locks"):
            lock()


def test_a_result_can_be_copied(db: phantomdb.Database) -> None:
    for _ in range(2):  # the second one comes from the fast statement
        result = db.sql("SELECT id, n FROM t WHERE id = ?", [1])
        for other in (copy.copy(result), copy.deepcopy(result)):
            assert (other.names, other.tag, other.row_count, other.fetchall()) == (("id", "n"), "SELECT", 1, [(1, 0)])


def test_clearing_a_description_does_not_affect_later_ones(db: phantomdb.Database) -> None:
    connection = phantomdb.dbapi.connect(db)
    for _ in range(4):
        description = connection.execute("SELECT id, n FROM t WHERE id = ?", [1]).description
        assert description is not None and [column[0] for column in description] == ["id", "n"]
        description.clear()
    connection.close()


@pytest.mark.parametrize(("zone", "hours"), [("UTC", 0), ("Asia/Tokyo", 9)])
def test_a_default_of_now_is_the_time_in_the_sessions_zone(db: phantomdb.Database, zone: str, hours: int) -> None:
    with db.session() as session:
        session.sql(f"SET TIME ZONE '{zone}'")
        with session.transaction():
            now = session.sql("SELECT now()").scalar().replace(tzinfo=None)
            for number in (2, 3, 4):
                at = session.sql("INSERT INTO t (id) VALUES (?) RETURNING at", [number]).scalar()
                assert at == now + datetime.timedelta(hours=hours)
            assert session.sql("SELECT localtimestamp, current_date").fetchall() == [(at, at.date())]
        later = session.sql(
            "SELECT ? + interval '1 month 1 day 1 hour'", [datetime.datetime(2024, 1, 30, 20, tzinfo=datetime.UTC)]
        ).scalar()  # January 31 in Tokyo
        assert later == datetime.datetime(2024, *((2, 29) if hours else (3, 1)), 21, tzinfo=datetime.UTC)


def test_a_repeated_statement_at_read_committed_sees_new_rows_and_definitions(db: phantomdb.Database) -> None:
    with db.session() as session:
        session.begin("read committed", is_optimistic=True)  # or the definition would wait
        for n in (1, 2, 3):
            db.sql("UPDATE t SET n = ?", [n])
            assert session.sql("SELECT n FROM t WHERE id = ?", [1]).scalar() == n
        db.sql("ALTER TABLE t RENAME n TO m")
        with pytest.raises(UndefinedColumn):
            session.sql("SELECT n FROM t WHERE id = ?", [1])


def test_a_repeated_change_at_read_committed_holds_its_tables_definition(db: phantomdb.Database) -> None:
    with db.session() as session, db.session() as other:
        for number in (2, 3):
            session.sql("INSERT INTO t (id) VALUES (?)", [number])
        session.begin("read committed")
        session.sql("INSERT INTO t (id) VALUES (?)", [4])
        other.sql("SET lock_timeout = '10ms'")
        with pytest.raises(RetryableConflict):
            other.sql("ALTER TABLE t RENAME n TO m")
        session.commit()
        other.sql("ALTER TABLE t RENAME n TO m")
