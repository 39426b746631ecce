"""Entries that carry a value, and the cache that packs them: it shows what a scan of the store shows."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.errors import RetryableConflict
from phantomdb.query._ext.rows import EntryBatch, EntryReader, pieces_of
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.keys import after
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.method import IndexMethod, Part
from phantomdb.query.indexes.operator_classes import OperatorClass, register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.values import TEXT, Kind, Type

Opener = Callable[..., phantomdb.Database]
PREFIX = b"\x7f\0\0\0list"


class Piece(NamedTuple):
    pairs: list[tuple[bytes, bytes]]
    nbytes: int


def pack(batch: EntryBatch) -> Piece:
    return Piece(list(zip(batch.keys(), batch.values(), strict=True)), 100 * batch.count)


def engine_of(db: phantomdb.Database) -> Any:
    return db.kv.engine


def begin(db: phantomdb.Database, as_of: int = 0) -> TransactionCore:
    return TransactionCore(engine_of(db), True, as_of, 1 << 26)


def cached(core: TransactionCore, prefix: bytes = PREFIX, is_validated: bool = True) -> list[tuple[bytes, bytes]]:
    return [pair for piece in pieces_of(EntryReader(core), prefix, pack, is_validated) for pair in piece.pairs]


def scanned(core: TransactionCore) -> list[tuple[bytes, bytes]]:
    pairs = TransactionKeySpace(core, ROWS_PREFIX).scan(PREFIX, after(PREFIX))
    return [(key[len(PREFIX) :], value) for key, value in pairs]


def key(number: int, prefix: bytes = PREFIX) -> bytes:
    return prefix + number.to_bytes(3)


def fill(db: phantomdb.Database, count: int, prefix: bytes = PREFIX) -> KeySpace:
    space = KeySpace(engine_of(db), ROWS_PREFIX)
    space.write({key(2 * number, prefix): b"v" for number in range(count)})
    return space


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_the_pieces_equal_a_scan(opened: Opener, seed: int) -> None:
    db, rng, moments = opened(retention_s=600, block_cache_bytes=8 << 20), random.Random(seed), []
    fill(db, 4000)
    for _ in range(25):
        core = begin(db)
        space, marks = TransactionKeySpace(core, ROWS_PREFIX), [core.mark()]
        for _ in range(rng.randrange(5)):
            first, count, action = rng.randrange(9000), rng.choice([1, 1, 30, 2500]), rng.randrange(6)
            if action == 0:
                space.delete_range(key(first), key(first + count))
            elif action == 1:
                del marks[rng.randrange(len(marks)) + 1 :]
                core.rollback_to(marks[-1])
            else:
                space.write({key(at): None if action == 2 else rng.randbytes(2) for at in range(first, first + count)})
            marks.append(core.mark())
            assert cached(core) == scanned(core)
        if rng.random() < 0.7:
            moments.append(core.commit())
        core.rollback()
        for as_of in (rng.choice(moments or [0]), 0):
            reading = begin(db, as_of)
            assert cached(reading) == scanned(reading)
            reading.rollback()


def test_only_changed_pieces_are_packed_again(opened: Opener) -> None:
    db = opened(retention_s=600, block_cache_bytes=8 << 20)
    space = fill(db, 10_000)
    cached(begin(db))
    cache = engine_of(db).piece_cache
    before = cache.packed_count
    space.write({key(1): b"new", key(15_001): b"new", after(PREFIX): b"another list"})
    assert len(cached(begin(db))) == 10_002
    assert cache.packed_count == before + 2


@pytest.mark.parametrize("is_validated", [True, False])
def test_a_serializable_transaction_has_read_the_list(db: phantomdb.Database, is_validated: bool) -> None:
    space = fill(db, 10)
    cached(begin(db))
    core = begin(db)
    TransactionKeySpace(core, ROWS_PREFIX).put(key(3), b"own")
    cached(core, is_validated=is_validated)
    space.put(key(99), b"other")
    if is_validated:
        with pytest.raises(RetryableConflict):
            core.commit()
    else:
        core.commit()


def test_the_cache_takes_at_most_half_of_the_block_cache(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", block_cache_bytes=1 << 20, durability="none") as db:
        for number, count in enumerate([2000] * 6 + [6000]):
            prefix = PREFIX + bytes((number,))
            fill(db, count, prefix)
            assert len(cached(begin(db), prefix)) == count
            assert 0 < engine_of(db).piece_cache.used_bytes <= 1 << 19


class Initials(IndexMethod):
    """Keeps each text under its first letter."""

    name = "initials"

    def key_types(self, parts: Sequence[Part]) -> list[Type]:
        return [TEXT]

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        layout = super().layout(index, table, positions)
        (at,) = layout.inputs
        layout.entries = lambda row, row_key: {
            layout.keys.prefix_of([str(row[at])[0]]) + row_key: str(row[at]).encode()
        }
        return layout


class TextInitials(OperatorClass):
    name, structure = "text_initials_ops", "initials"

    def takes(self, type_: Type) -> bool:
        return type_.kind is Kind.TEXT


register_index_method(Initials())
register_operator_class(TextInitials())


def test_every_way_of_writing_keeps_the_values(db: phantomdb.Database, tmp_path: Path) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, word text); CREATE TABLE loaded (LIKE t INCLUDING ALL)")
    db.sql("INSERT INTO t VALUES (1, 'tea'), (2, 'cup'), (3, repeat('long', 5000))")
    db.sql("CREATE INDEX ON t USING initials (word); CREATE INDEX ON loaded USING initials (word)")
    (tmp_path / "words.csv").write_text("id,word\n7,pot\n8,lid\n")
    for statement in (
        "INSERT INTO t VALUES (4, 'milk')",
        "UPDATE t SET word = 'teapot' WHERE id = 1",
        "UPDATE t SET id = id + 1",
        "INSERT INTO t VALUES (3, 'cups') ON CONFLICT (id) DO UPDATE SET word = excluded.word",
        "DELETE FROM t WHERE id = 4",
        "ALTER TABLE t ALTER id TYPE bigint",
        f"COPY loaded FROM '{tmp_path / 'words.csv'}' (FORMAT csv, HEADER)",
    ):
        db.sql(statement)
        counts = db.verify()
        assert counts["index_entries"] == counts["rows"], statement
