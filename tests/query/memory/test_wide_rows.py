"""Pipelines, loads, samples and locks keep to a small budget, however wide the rows are."""

from __future__ import annotations

import json
import sqlite3
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from pyarrow import parquet

import phantomdb
from phantomdb.files.formats import columnar
from phantomdb.files.formats import json as json_files
from phantomdb.files.sqlite import tables as sqlite_tables
from phantomdb.frontends.document.scores import TEXT_SCORE, scored
from phantomdb.query import memory_account as account
from phantomdb.query._ext.rows.spilling import size_of, spooled
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.loading import load
from phantomdb.query.memory.portions import STEP_ROWS
from phantomdb.query.memory_account import Claim
from phantomdb.query.planning import statistics
from phantomdb.query.planning.sampling import SAMPLED_BYTES
from phantomdb.server.routes.pages import Pages
from tests.support.query.memory import little_memory
from tests.support.spies import calls_of

pytestmark = [pytest.mark.slow, pytest.mark.one_worker("looks at the account of one process")]

MIB, COUNT = 1 << 20, 250
ROWS = [{"id": number, "text": f"{number:05}" * 20_000} for number in range(COUNT)]  # 25 MB


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    """What cannot spill may take 16 MiB."""
    with phantomdb.open(tmp_path_factory.mktemp("wide") / "db", durability="none", memory_bytes=64 * MIB) as db:
        for row in ROWS:
            db.collection("wide").insert_one({"_id": row["id"], "one": 1, "text": row["text"]})
        yield db


@pytest.fixture
def db(filled: phantomdb.Database) -> phantomdb.Database:
    account.assume(filled.store)  # another test may have opened a database since
    return filled


def peak_of(work: Callable[[], object]) -> int:
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def window(function: dict[str, object]) -> dict[str, object]:
    return {"$setWindowFields": {"sortBy": {"_id": 1}, "output": {"text": function}}}


def group(accumulator: dict[str, object], key: object = None) -> dict[str, object]:
    return {"$group": {"_id": key, "all": accumulator}}


ALL = {"all": {"$push": "$text"}}
GRAPH = {"from": "wide", "startWith": 1, "connectFromField": "one", "connectToField": "one", "as": "all"}


@pytest.mark.parametrize(
    "pipeline",
    [
        [group({"$push": "$text"})],
        [group({"$addToSet": "$text"})],
        [group({"$lastN": {"input": "$text", "n": COUNT}})],
        [group({"$mergeObjects": {"$arrayToObject": [[[{"$toString": "$_id"}, "$text"]]]}})],
        [{"$bucket": {"groupBy": "$_id", "boundaries": [0, 100, COUNT], "output": ALL}}],
        [{"$bucketAuto": {"groupBy": "$_id", "buckets": 1, "output": ALL}}],
        [window({"$push": "$text"})],
        [{"$lookup": {"from": "wide", "localField": "one", "foreignField": "one", "as": "all"}}],
        [{"$graphLookup": GRAPH}],
        [{"$facet": {"all": [{"$skip": 1}]}}],
        [{"$skip": 1}, {"$facet": {"all": [{"$skip": 1}]}}],
    ],
    ids=lambda pipeline: str(pipeline)[:50],
)
def test_what_a_stage_gathers_beyond_the_budget_is_refused(db: phantomdb.Database, pipeline: list[Any]) -> None:
    with pytest.raises(OutOfQueryMemory, match="memory_bytes"):
        db.collection("wide").aggregate([*pipeline, {"$limit": 1}, {"$project": {"_id": 1}}], hint="_id_")


@pytest.mark.parametrize(
    ("pipeline", "count"),
    [
        ([], COUNT),
        ([{"$sample": {"size": COUNT - 1}}], COUNT - 1),
        ([{"$sort": {"one": 1}}, {"$limit": COUNT - 1}], COUNT - 1),
        ([{"$skip": 1}, {"$sort": {"_id": -1}}, {"$limit": COUNT - 2}], COUNT - 2),
        ([window({"$shift": {"output": "$text", "by": 1}})], COUNT),
        ([window({"$max": "$text", "window": {"range": [-1, 0]}})], COUNT),
        ([{"$fill": {"output": {"text": {"method": "locf"}}}}], COUNT),
        ([{"$bucketAuto": {"groupBy": "$_id", "buckets": 50, "output": ALL}}], 50),
        ([group({"$addToSet": {"$substrBytes": ["$text", 0, 3]}}), {"$unwind": "$all"}], 3),
        ([group({"$last": "$text"})], 1),
        ([group({"$firstN": {"input": "$text", "n": 4}}, {"$mod": ["$_id", 50]})], 50),
        ([{"$limit": 5}, {"$lookup": {"from": "wide", "localField": "text", "foreignField": "text", "as": "a"}}], 5),
    ],
    ids=lambda value: str(value)[:50],
)
def test_other_stages_keep_to_the_budget(db: phantomdb.Database, pipeline: list[Any], count: int) -> None:
    def run() -> None:
        assert sum(1 for _ in db.collection("wide").aggregate(pipeline, hint="_id_")) == count

    assert peak_of(run) < 12 * MIB


def test_a_sort_with_a_small_limit_opens_no_file(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Claim, "open_file", None)
    found = db.collection("wide").aggregate([{"$skip": 1}, {"$sort": {"_id": -1}}, {"$limit": 7}])
    assert [document["_id"] for document in found] == [*range(COUNT - 1, COUNT - 8, -1)]


def test_a_document_with_a_score_counts_and_spills_like_another() -> None:
    document = scored(ROWS[0], TEXT_SCORE, 0.5)
    assert size_of(document) >= size_of(ROWS[0])
    with little_memory(200):
        copy: Any = spooled([document], "window")[0]
    assert copy is not document and (copy, copy.kind, copy.score) == (ROWS[0], TEXT_SCORE, 0.5)


@pytest.mark.parametrize("kind", ["arrow", "parquet", "json", "sqlite"])
def test_a_load_reads_wide_rows_in_short_batches(tmp_path: Path, kind: str) -> None:
    path, names, table = str(tmp_path / "rows"), ["id", "text"], pa.Table.from_pylist(ROWS)
    if kind == "arrow":
        batches = load._arrow_batches(table.to_reader(), names, names)
    elif kind == "parquet":
        parquet.write_table(table, path)
        batches = columnar.batches(path, kind, names, True)[1]
    elif kind == "json":
        Path(path).write_text("\n".join(map(json.dumps, ROWS)))
        batches = json_files.batches(path, names)
    else:
        with closing(sqlite3.connect(path)) as file, file:
            file.execute("CREATE TABLE t (id, text)")
            file.executemany("INSERT INTO t VALUES (:id, :text)", ROWS)
        batches = sqlite_tables.batches(path, "t", names)
    counts = [batch.row_count for batch in batches]
    assert sum(counts) == COUNT > max(counts)


def test_a_load_into_a_collection_holds_few_wide_documents(db: phantomdb.Database) -> None:
    db.sql("CREATE COLLECTION loaded")
    rows = pa.Table.from_pylist(ROWS).to_reader(5)
    assert peak_of(lambda: db.load("loaded", rows)) < 18 * MIB
    assert db.collection("loaded").count_documents({}) == COUNT


def test_a_page_of_http_fetches_few_wide_rows_after_narrow_ones() -> None:
    rest = iter([(number, "" if number < 700 else ROWS[0]["text"]) for number in range(2000)])
    pages = Pages.__new__(Pages)
    pages._limit, pages._bytes_max = 2000, MIB
    _, count, ahead = pages.fill(
        lambda most: list(islice(rest, most)), [next(rest)], lambda rows: json.dumps(rows).encode()
    )
    assert 700 < count <= 700 + 2 * STEP_ROWS and ahead[0][0] == count


def test_a_result_that_duckdb_has_widened_comes_in_short_batches() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("SET phantomdb.executor = 'vector'")
        result = db.sql("SELECT n, repeat('x', (n > 9000)::int * 2000) FROM generate_series(1, 15000) n ORDER BY n")
        batches = list(pa.RecordBatchReader.from_stream(result))
    assert pa.Table.from_batches(batches)["n"].to_pylist() == [*range(1, 15001)]
    assert max(batch.nbytes for batch in batches) < 6 * MIB and batches[0].num_rows > 9000


def test_a_large_sample_of_fields_claims_its_room(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """It is taken even though this budget can never give that."""
    required = calls_of(monkeypatch, Claim, "require")
    db.collection("wide").update_one({"_id": 0}, {"$set": {"rare": 1}})
    assert "rare" in db.sql("SELECT * FROM wide LIMIT 0").names
    assert len(required) == 1


def test_a_sample_stays_small_if_later_rows_are_wide(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statistics, "COUNTED_ROWS", 50)
    db.sql("CREATE TABLE late (id int PRIMARY KEY, body text)")
    db.sql("INSERT INTO late SELECT n, repeat('x', (n > 50)::int * 100000) FROM generate_series(1, 300) n")
    table = next(one for one in db.queries.tables.catalogs.as_of(0).objects.values() if one.name == "late")
    _, sample = statistics.sample_of(db.queries.tables, table, [column.id for column in table.columns])
    assert SAMPLED_BYTES < sum(map(size_of, sample)) < 2.5 * SAMPLED_BYTES


@pytest.mark.parametrize(("count", "has_room"), [(400, True), (2000, False)])
def test_locks_on_deleted_parents_count_until_the_commit(db: phantomdb.Database, count: int, has_room: bool) -> None:
    def claimed() -> int:
        return sum(claim.memory_bytes for claim in account.claims() if claim.purpose == "locks")

    db.sql("DROP TABLE IF EXISTS child, parent")
    db.sql("CREATE TABLE parent (id text PRIMARY KEY); CREATE TABLE child (parent text REFERENCES parent)")
    db.sql("INSERT INTO parent SELECT lpad(n::text, 1500) FROM generate_series(1, $1::int) n", [count])
    with db.transaction(isolation="read committed") as transaction:
        transaction.sql("DELETE FROM parent")
        assert (claimed() > MIB) is has_room
    assert not claimed()
    assert db.sql("SELECT count(*) FROM parent").fetchall() == [(0,)]
