"""Work on more rows than memory is to hold."""

from __future__ import annotations

import os
import tracemalloc
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import phantomdb
from phantomdb.query._ext.rows.spilling import set_free_bytes
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.memory.workspace import Workspace

pytestmark = pytest.mark.slow

ITEMS = st.lists(st.tuples(st.integers(0, 3), st.binary(max_size=9)))


@contextmanager
def nothing_free() -> Iterator[None]:
    before = set_free_bytes(0)
    try:
        yield
    finally:
        set_free_bytes(before)


def pack(item: tuple[int, bytes]) -> bytes:
    return bytes((item[0],)) + item[1]


def unpack(data: bytes) -> tuple[int, bytes]:
    return data[0], data[1:]


@given(ITEMS, st.sampled_from([0, 500, 2000, 1 << 20]), st.sampled_from([0, 2, 10_001]))
def test_an_external_sort_equals_pythons(items: list[tuple[int, bytes]], memory_bytes: int, limit: int) -> None:
    """With runs of any length; equal ones stay in their order."""
    with nothing_free():
        found = list(Workspace(memory_bytes).sort(items, lambda item: item[0], pack, unpack, limit))
    assert found == sorted(items, key=lambda item: item[0])[: limit or None]


@nothing_free()
def test_spill_files_are_unlisted_and_refused_beyond_their_limit(tmp_path: Path) -> None:
    workspace = Workspace(5000, 50_000, str(tmp_path))
    found = workspace.sort([(number % 7, b"x" * 100) for number in range(300)], lambda item: item[0], pack, unpack)
    assert next(found)[0] == 0
    assert not os.listdir(tmp_path)
    with pytest.raises(OutOfQueryMemory, match="query_temporary_bytes"):
        list(workspace.sort([(1, b"x" * 100)] * 600, lambda item: item[0], pack, unpack))


@pytest.fixture
def many(tmp_path: Path) -> Any:
    """30 MB of documents, of which 2 MiB may be in memory."""
    with phantomdb.open(tmp_path / "db", durability="none", query_memory_bytes=16 << 20) as db:
        many = db.collection("many")
        for start in range(0, 6000, 1000):
            many.insert_many(
                [
                    {"_id": number, "place": number * 7919 % 6000, "text": f"{number:05}" * 1000}
                    for number in range(start, start + 1000)
                ]
            )
        yield many


@pytest.mark.parametrize("way", ["find", "find by long keys", "aggregate"])
def test_documents_are_sorted_in_bounded_memory(many: Any, way: str) -> None:
    tracemalloc.start()
    try:
        found = (
            many.find().sort([("place", -1)] if way == "find" else [("place", -1), ("text", -1)])
            if way != "aggregate"
            else many.aggregate([{"$set": {"more": 1}}, {"$sort": {"place": -1}}])
        )
        assert [document["place"] for document in found if len(document["text"]) == 5000] == [*range(5999, -1, -1)]
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 12 << 20


@pytest.mark.parametrize("accumulator", ["$push", "$first"])
def test_groups_are_made_in_bounded_memory(many: Any, accumulator: str) -> None:
    """In the order of their first documents, however many of them spill."""
    tracemalloc.start()
    try:
        key = {"$toLower": {"$concat": ["$text", {"$toString": {"$rand": {}}}]}}  # keeps it from the vector executor
        found = many.aggregate([{"$group": {"_id": key, "ids": {accumulator: "$_id"}}}])
        expected = [[number] if accumulator == "$push" else number for number in range(6000)]
        assert [document["ids"] for document in found] == expected
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 12 << 20
