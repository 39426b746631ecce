"""The indexes for search agree with the rows after each way in which a database comes back."""

from __future__ import annotations

import subprocess
import sys
import tarfile
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.errors import QueryError
from phantomdb.query.indexes.registry import method_named
from tests.support.backups import back_up, restored
from tests.support.indexes import by_index
from tests.support.paths import TESTS
from tests.support.searches import RARE, ROWS, SEARCHES, assert_searches, change, create, watch_methods, write

pytestmark = pytest.mark.slow

WRITER = """
import random, sys, phantomdb
from tests.support.searches import change
db, rng = phantomdb.open(sys.argv[1], memtable_bytes=1 << 20), random.Random(sys.argv[2])
while True:
    change(db, rng)
    print(flush=True)
"""


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    return watch_methods(monkeypatch)


def assert_whole(db: phantomdb.Database, rng: Random, calls: list[str]) -> None:
    """Also after a further write. It closes the database."""
    with closing(db):
        calls.clear()
        assert_searches(db, rng)
        change(db, rng)
        assert_searches(db, rng)
        assert set(calls) == set(SEARCHES)
        db.verify()


@pytest.mark.heavy
@pytest.mark.parametrize("durability", ["commit", "none"])
def test_power_cuts(calls: list[str], durability: str) -> None:
    rng, disk, images = Random(durability), MemoryFileSystem(), []
    with phantomdb.open("/db", file_system=disk, durability=durability, log_segment_bytes=64 << 10) as db:
        create(db, rng)
        db.store.flush()
        disk.before_operation = lambda number, *_: images.append(
            disk.crash_image(("lost", "torn", "kept")[number % 3], number)
        )
        for step in (db.store.flush, lambda: db.sql("REINDEX TABLE doc"), db.store.compact):
            for _ in range(4):
                change(db, rng)
            step()
        disk.before_operation = None
    for image in rng.sample(images, 12):
        assert_whole(phantomdb.open("/db", file_system=image), rng, calls)


@pytest.mark.long
def test_kill_9(tmp_path: Path, calls: list[str]) -> None:
    rng = Random(0)
    with phantomdb.open(tmp_path) as db:
        create(db, rng)
    for seed in "123":
        command = [sys.executable, "-c", WRITER, tmp_path, seed]
        with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=TESTS.parent) as writer:
            try:
                assert all(writer.stdout.readline() for _ in range(rng.randrange(10, 100)))
            finally:
                writer.kill()
        assert_whole(phantomdb.open(tmp_path), rng, calls)


def test_backups_and_copies(tmp_path: Path, calls: list[str]) -> None:
    rng, place = Random(0), Folder(str(tmp_path / "archive"))
    with phantomdb.open(tmp_path / "db", retention_s=600) as db:
        create(db, rng)
        back_up(db, place)
        change(db, rng)
        moment = db.timestamp
        for _ in range(5):
            assert_searches(db, rng)
            change(db, rng)
        back_up(db, place)
        db.checkpoint(tmp_path / "checkpoint")
        assert_whole(phantomdb.open(tmp_path / "checkpoint"), rng, calls)
        for as_of in (None, moment):
            assert_whole(restored(place, as_of), rng, calls)
            assert_whole(db.copy(as_of=as_of), rng, calls)
        assert_searches(db, rng)


def test_a_table_is_searched_without_indexes_that_are_outdated(
    tmp_path: Path, calls: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with phantomdb.open(tmp_path) as db:
        create(db, Random(0), count=200)
        db.sql(RARE)
    for name in SEARCHES:
        monkeypatch.setattr(method_named(name), "version", 99)
    with phantomdb.open(tmp_path, read_only=True) as db:
        for rest in (
            SEARCHES["text"],
            SEARCHES["vectors"],
            f"{SEARCHES['text']} ORDER BY ts_rank(words, 'rare') DESC LIMIT 1",
        ):
            assert db.sql(f"SELECT id FROM doc {rest}").fetchall() == [(-1,)]
        with pytest.raises(QueryError) as caught:
            db.sql(f"SELECT id FROM doc {SEARCHES['bm25']}")
        assert caught.value.sqlstate == "42704"
    assert not calls


def test_an_index_of_vectors_of_the_first_version_is_built_again(tmp_path: Path, calls: list[str]) -> None:
    with tarfile.open(TESTS / "samples" / "search-format-5-vectors-1.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    nearest = "SELECT id FROM item ORDER BY h <=> (SELECT h FROM item WHERE id = 100) LIMIT 1"
    with phantomdb.open(tmp_path / "db", read_only=True) as db:
        assert db.sql(nearest).scalar() == 100
    with phantomdb.open(tmp_path / "db") as db:
        assert by_index(db, "by_angle", nearest) == [100]
        write(db, Random(1), range(150, ROWS))
        assert_whole(db, Random(1), calls)


def test_the_stored_sample(tmp_path: Path, calls: list[str]) -> None:
    """Its indexes of texts have another stemmer's lexemes, and are built again."""
    with tarfile.open(TESTS / "samples" / "search-format-5.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(tmp_path / "db") as db:
        assert db.sql("SELECT v::text, h::text, words::text, query::text, language::text FROM value").fetchall() == [
            ("[1.5,-2,0.1]", "[0.5,65504]", "'cup' 'tea':1A,3", "'te':*B <2> !'cup' | 'pot'", "german")
        ]
        for key in (3, 100, 199):
            nearest = f"SELECT id FROM item ORDER BY h <=> (SELECT h FROM item WHERE id = {key}) LIMIT 1"
            assert by_index(db, "by_angle", nearest) == [key]
        assert_searches(db, Random(0))
        assert set(calls) == set(SEARCHES)
        db.verify()
    with phantomdb.open(tmp_path / "db") as db:
        write(db, Random(1), range(150, ROWS))
        assert_whole(db, Random(1), calls)
