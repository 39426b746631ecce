"""Columns whose moments have seconds of some digits: whatever writes a value, it is rounded."""

from __future__ import annotations

import datetime
import io
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem

MOMENT = datetime.datetime(2024, 1, 2, 3, 4, 5, 678900)
ROUNDED = MOMENT.replace(microsecond=679000)


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.sql("CREATE TABLE t (id integer PRIMARY KEY, at timestamp(3), clock time(0), z timestamptz(6))")
        database.sql("CREATE INDEX ON t (at)")
        yield database


def test_each_way_of_writing_rounds_a_timestamp_to_its_declared_precision(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO t (id, at) VALUES (1, '2024-01-02 03:04:05.6789')")
    db.sql("INSERT INTO t (id, at) VALUES (?, ?)", [2, MOMENT])
    db.sql("INSERT INTO t (id, at) SELECT id + 2, at + interval '0.0001 s' FROM t")
    db.sql("INSERT INTO t (id, at) VALUES (1, NULL) ON CONFLICT (id) DO UPDATE SET at = ?", [MOMENT])
    assert not db.graphql('mutation { insertT(rows: [{id: 5, at: "2024-01-02T03:04:05.6789"}]) { id } }').errors
    db.sql("COPY t (id, at) FROM ?", [io.BytesIO(f"6\t{MOMENT}\n".encode())])
    assert db.sql("SELECT id, at FROM t ORDER BY id").fetchall() == [(key, ROUNDED) for key in range(1, 7)]
    assert db.sql("SELECT count(*) FROM t WHERE at = ?", [ROUNDED]).scalar() == 6  # by the index


def test_catalogs_tell_the_digits(db: phantomdb.Database) -> None:
    assert db.sql("""SELECT format_type(atttypid, atttypmod) FROM pg_attribute
                     WHERE attrelid = 't'::regclass AND attnum > 1 ORDER BY attnum""").fetchall() == [
        ("timestamp(3) without time zone",),
        ("time(0) without time zone",),
        ("timestamp with time zone",),
    ]
    assert db.sql("SELECT datetime_precision FROM information_schema.columns WHERE column_name = 'at'").scalar() == 3


def test_fewer_digits_round_the_rows_that_are_there(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO t (id, at, clock) VALUES (1, ?, '12:00:00.5')", [MOMENT])
    db.sql("ALTER TABLE t ALTER at TYPE timestamp(0), ALTER clock TYPE time")
    assert db.sql("SELECT at, clock FROM t").fetchall() == [
        (MOMENT.replace(second=6, microsecond=0), datetime.time(12, 0, 1))
    ]
