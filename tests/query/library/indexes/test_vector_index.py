"""USING hnsw and USING ivfflat find the nearest rows of each snapshot, however the table came to be."""

from __future__ import annotations

import math
import random
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import numpy as np
import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.errors import InvalidVector, QueryError, RetryableConflict
from phantomdb.query.library._ext.search import Candidates
from phantomdb.query.library.indexes.vectors import ranking, training
from phantomdb.query.tables import work
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.blocks import outside
from tests.support.vectors import OPERATORS, clustered, create, distances, insert, is_ranked, recall, sets_of

NEAREST = "SELECT id FROM item ORDER BY v <-> ? LIMIT 10"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.fixture
def many_centres(monkeypatch: pytest.MonkeyPatch) -> None:
    """Small tables get what large ones get."""
    monkeypatch.setattr(training, "MANY_ROWS", 1000)
    monkeypatch.setattr(training, "MOST_COST", math.inf)
    monkeypatch.setattr(ranking, "CODES_PER_ROW", 6)


@pytest.fixture
def taken(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """The row keys that searches have given to the executor."""
    row_keys: list[bytes] = []

    def noting(*arguments: Any) -> Iterator[tuple[float, bytes]]:
        for bound, row_key in ranking.nearest(*arguments):
            row_keys.append(row_key)
            yield bound, row_key

    monkeypatch.setattr("phantomdb.query.library.indexes.vectors.method.nearest", noting)
    return row_keys


@pytest.fixture
def scanned(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """For each search, the number of codes that it has scanned."""
    counts: list[int] = []

    class Counting:
        def __init__(self, *arguments: Any) -> None:
            self._real = Candidates(*arguments)
            counts.append(0)

        def add(self, *arguments: Any) -> int:
            counts[-1] += (count := self._real.add(*arguments))
            return count

        def __iter__(self) -> Candidates:
            return self._real

    monkeypatch.setattr(ranking, "Candidates", Counting)
    return counts


def ids(db: Any, text: str, *parameters: object) -> list[int]:
    return [row[0] for row in db.sql(text, parameters)]


# -------------------------------------------------------------------- recall


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("kind", OPERATORS)
@pytest.mark.parametrize(("type_", "dimensions"), [("vector", 3), ("halfvec", 100), ("vector", 384)])
def test_each_class_finds_the_nearest_and_reads_few_rows(
    db: phantomdb.Database, taken: list[bytes], kind: str, type_: str, dimensions: int
) -> None:
    vectors = clustered(2020, dimensions).astype("f2").astype("f4")
    index = create(db, dimensions, kind, type_)
    insert(db, vectors[20:])
    db.sql(index)
    assert recall(db, vectors[20:], vectors[:20], kind) >= (1 if dimensions == 3 else 0.97)
    assert len(taken) < 20 * (250 if kind == "l1" else 100)


@pytest.mark.slow
def test_the_taxicab_distance_finds_the_nearest_among_elements_of_any_size(db: phantomdb.Database) -> None:
    vectors, index = np.random.default_rng(0).standard_t(2, (3030, 64)).astype("f4"), create(db, 64, "l1")
    insert(db, vectors[30:])
    db.sql(index)
    assert recall(db, vectors[30:], vectors[:30], "l1") >= 0.98


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("dimensions", [1, 33, 480, 1536, pytest.param(16000, marks=pytest.mark.long)])
def test_an_index_that_grew_from_empty_is_as_good(db: phantomdb.Database, taken: list[bytes], dimensions: int) -> None:
    vectors = clustered(400 if dimensions > 2000 else 1500, dimensions) + 50  # a narrow cone
    db.sql(create(db, dimensions))
    insert(db, vectors[10:])
    assert recall(db, vectors[10:], vectors[:10]) >= 0.97
    grown = len(taken)
    assert len(sets_of(db)) > 1
    db.sql("REINDEX INDEX near")
    assert len(sets_of(db)) == 1
    assert recall(db, vectors[10:], vectors[:10]) >= 0.97
    assert grown < 1.5 * (len(taken) - grown)
    assert db.verify()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.usefixtures("many_centres")
@pytest.mark.parametrize("kind", ["l2", "cosine", "ip"])
@pytest.mark.parametrize("is_grown", [False, True])
def test_many_centres_find_the_nearest_also_under_a_filter(
    db: phantomdb.Database, scanned: list[int], kind: str, is_grown: bool
) -> None:
    vectors = clustered(6030, 64)
    index = create(db, 64, kind)
    if is_grown:
        db.sql(index)
    insert(db, vectors[30:])
    if not is_grown:
        db.sql(index)
    assert recall(db, vectors[30:], vectors[:30], kind) >= 0.97
    assert sum(scanned) < 30 * 6000 * (0.85 if is_grown else 0.3)
    for below in (10, 1):
        assert recall(db, vectors[30:], vectors[:30], kind, below) >= 0.97, below
    assert len(set(ids(db, f"SELECT id FROM item ORDER BY v {OPERATORS[kind]} ? LIMIT 900", vectors[0]))) == 900
    db.sql("DELETE FROM item WHERE kind > 0")
    assert recall(db, vectors[30:], vectors[:30], kind, 1) >= 0.97
    assert db.verify()


@pytest.mark.slow
@pytest.mark.usefixtures("many_centres")
@pytest.mark.parametrize(("kind", "is_scaled"), [("l2", False), ("cosine", False), ("ip", False), ("ip", True)])
def test_topics_that_drift_are_found(db: phantomdb.Database, kind: str, is_scaled: bool) -> None:
    parts = [clustered(1010, 48, seed, topics=5) + seed for seed in range(6)]
    if is_scaled:
        parts = [part / np.linalg.norm(part, axis=1, keepdims=True) for part in parts]
    db.sql(create(db, 48, kind))
    vectors = np.concatenate([part[10:] for part in parts])
    insert(db, vectors)
    assert recall(db, vectors, np.concatenate([part[:10] for part in parts]), kind) >= 0.97


@pytest.mark.slow
@pytest.mark.usefixtures("many_centres")
@pytest.mark.parametrize("kind", ["l2", "cosine", "ip"])
def test_a_query_that_is_unlike_all_rows_scans_more_lists(
    db: phantomdb.Database, scanned: list[int], kind: str
) -> None:
    vectors, index = clustered(6020, 64) - 1, create(db, 64, kind)
    insert(db, vectors[20:])
    db.sql(index)
    assert recall(db, vectors[20:], vectors[:20], kind) >= 0.97
    assert recall(db, vectors[20:], clustered(20, 64, seed=1) - 1, kind) >= 0.97
    assert sum(scanned[20:]) > 2 * sum(scanned[:20])


@pytest.mark.slow
@pytest.mark.usefixtures("many_centres")
@pytest.mark.parametrize("kind", OPERATORS)
def test_many_centres_among_duplicates_and_extremes_give_the_rows_of_a_sort(db: phantomdb.Database, kind: str) -> None:
    ones, index = np.ones(40), create(db, 40, kind)
    odd = [ones * 0, ones * 3e38, ones * 1e-44, ones, -ones, np.eye(40)[0]]
    insert(db, np.array(odd * 300))
    text = "SELECT (v ? $1)::text FROM item ORDER BY v ? $1 LIMIT 30".replace("?", OPERATORS[kind])
    queries = [odd[0], odd[3], odd[5], ones * 0.9, ones * 1e18]
    expected = [ids(db, text, query) for query in queries]
    db.sql(index)
    assert sets_of(db)[-1].count > 3
    assert [ids(db, text, query) for query in queries] == expected


@pytest.mark.long
def test_new_topics_are_found_under_a_filter_that_excludes_the_nearest(db: phantomdb.Database) -> None:
    """Most rows are under the single centre of a small table, and the others in a set that has not seen their like."""
    random_ = np.random.default_rng(3)
    topics, spreads = random_.standard_normal((300, 32)), np.repeat([0.5, 0.2], [36_000, 14_000])[:, None]
    of_rows = np.concatenate([random_.integers(100, size=36_000), random_.integers(100, 300, size=14_000)])
    vectors = (topics[of_rows] + spreads * random_.standard_normal((50_000, 32))).astype("f4")
    db.sql(create(db, 32, "cosine"))
    db.load("item", [{"id": at, "kind": int(of_rows[at]), "v": vector} for at, vector in enumerate(vectors)])
    assert sets_of(db)[-1].count > 1
    found = 0
    for query in topics[100:200] + 0.3 * random_.standard_normal((100, 32)):
        true = np.where(of_rows % 10 == 9, distances(vectors, query, "cosine"), np.inf)
        rows = ids(db, "SELECT id FROM item WHERE kind % 10 = 9 ORDER BY v <=> ? LIMIT 10", query)
        found += (true[rows] <= np.sort(true)[9]).sum()
    assert found >= 980


@pytest.mark.slow
@pytest.mark.parametrize(("topics", "has_clusters"), [(30, True), (1, False)])
def test_only_rows_that_form_clusters_get_many_centres(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, topics: int, has_clusters: bool
) -> None:
    monkeypatch.setattr(training, "MANY_ROWS", 1000)
    index = create(db, 64)
    insert(db, clustered(4000, 64, topics=topics))
    db.sql(index)
    assert [item.count > 1 for item in sets_of(db)] == [has_clusters]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["l2", "cosine", "ip"])
def test_a_large_index_that_grew_from_empty_is_as_good(db: phantomdb.Database, kind: str) -> None:
    vectors = clustered(150_100, 96, topics=300)
    db.sql(create(db, 96, kind))
    insert(db, vectors[100:])
    assert sets_of(db)[-1].count > 1
    for below in (100, 10):
        assert recall(db, vectors[100:], vectors[:100], kind, below) >= 0.98, below


@pytest.mark.slow
def test_rows_of_another_model_get_another_centre(db: phantomdb.Database, taken: list[bytes]) -> None:
    index, vectors = create(db, 64), clustered(3000, 64, 1) + 100
    insert(db, clustered(600, 64))
    db.sql(index)
    db.sql("DELETE FROM item")
    insert(db, vectors)
    assert len(sets_of(db)) > 1
    assert recall(db, vectors, vectors[:10] + 0.5) >= 0.97
    assert len(taken) < 10 * len(vectors) / 3


def test_ef_search_widens_the_search(db: phantomdb.Database, taken: list[bytes]) -> None:
    vectors = clustered(1000, 64, topics=1)
    db.sql(create(db, 64))
    insert(db, vectors)
    counts = []
    for setting in (40, 40, 40, 1000, 1):
        db.sql(f"SET hnsw.ef_search = {setting}; SET hnsw.iterative_scan = strict_order; SET ivfflat.probes = 10")
        ids(db, NEAREST, vectors[0])
        counts.append(len(taken) - sum(counts))
    assert counts[3] > 2 * counts[0] and counts[4] == counts[0]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "operator"), [("bit_hamming_ops", "<~>"), ("bit_jaccard_ops", "<%>")])
@pytest.mark.parametrize("dimensions", [20, 300])
def test_bit_strings_and_expressions_are_indexed(
    db: phantomdb.Database, name: str, operator: str, dimensions: int
) -> None:
    create(db, dimensions)
    insert(db, clustered(1000, dimensions) - 1)
    bits = f"(binary_quantize(v)::bit({dimensions}))"
    text = f"SELECT {bits} {operator} binary_quantize(?::vector) FROM item ORDER BY 1 LIMIT 5"
    queries = clustered(5, dimensions) - 1
    expected = [ids(db, text, query) for query in queries]
    db.sql(f"CREATE INDEX ON item USING hnsw ({bits} {name}); SET hnsw.ef_search = 200")
    assert is_ranked(db, text, queries[0])
    assert [ids(db, text, query) for query in queries] == expected


# -------------------------------------------------------------------- odd values


@pytest.mark.slow
@pytest.mark.parametrize("kind", OPERATORS)
@pytest.mark.parametrize("dimensions", [2, 40])
def test_duplicates_zeros_nulls_and_extremes_come_as_from_a_sort(
    db: phantomdb.Database, kind: str, dimensions: int
) -> None:
    index = create(db, dimensions, kind)
    ones = np.ones(dimensions)
    odd = [ones * 0, ones * 3e38, ones * -3e38, ones * 1e-44, ones, np.eye(dimensions)[0]]
    insert(db, np.array([*odd * 50, *clustered(300, dimensions)]))
    db.sql("UPDATE item SET v = NULL WHERE id % 7 = 0")
    text = "SELECT (v ? $1)::text FROM item WHERE kind <> $2 ORDER BY v ? $1 LIMIT $3".replace("?", OPERATORS[kind])
    cases = [(query, 3, count) for query in (odd[0], odd[4], odd[5], -ones, None) for count in (30, 700)]
    expected = [ids(db, text, *case) for case in cases]
    db.sql(index + "; SET hnsw.ef_search = 400")
    assert is_ranked(db, text, ones, 3, 30)
    assert [ids(db, text, *case) for case in cases] == expected
    with pytest.raises(InvalidVector, match="different vector dimensions"):
        ids(db, text, [1.0], 3, 30)
    assert db.verify()


def test_duplicates_come_by_row_key_and_few_are_read(db: phantomdb.Database, taken: list[bytes]) -> None:
    db.sql(create(db, 40, "cosine"))
    insert(db, np.ones((1000, 40)))
    assert ids(db, "SELECT id FROM item ORDER BY v <=> ? LIMIT 10", np.ones(40)) == list(range(10))
    assert 0 < len(taken) < 20


@pytest.mark.slow
@pytest.mark.parametrize(
    ("definition", "state"),
    [
        ("hnsw (v vector_cosine_ops) WITH (m = 16, ef_construction = 64) WHERE kind = 1", ""),
        ("ivfflat (v) WITH (lists = 100)", ""),
        ("hnsw ((free::halfvec(3)) public.halfvec_ip_ops)", ""),
        ("hnsw (free vector_l2_ops)", "22023"),
        ("hnsw (v halfvec_l2_ops)", "42804"),
        ("hnsw (v text_ops)", "42704"),
        ("hnsw (kind)", "42704"),
        ("hnsw (v vector_l2_ops, kind)", "0A000"),
        ("hnsw (v vector_l2_ops DESC)", "0A000"),
        ("hnsw (v vector_l2_ops) WITH (m = 1)", "22023"),
        ("hnsw (v vector_l2_ops) WITH (lists = 5)", "22023"),
    ],
)
def test_definitions_are_taken_or_refused_as_by_pgvector(db: phantomdb.Database, definition: str, state: str) -> None:
    create(db, 3)
    db.sql("ALTER TABLE item ADD free vector; INSERT INTO item VALUES (1, 1, '[1,2,3]', '[1,2,3]')")
    if state:
        with pytest.raises(QueryError) as caught:
            db.sql(f"CREATE INDEX near ON item USING {definition}")
        assert caught.value.sqlstate == state
        return
    db.sql(f"CREATE INDEX near ON item USING {definition}")
    shown = db.sql("SELECT pg_get_indexdef('near'::regclass)").scalar()
    db.sql(f"DROP INDEX near; {shown}")
    assert db.sql("SELECT pg_get_indexdef('near'::regclass)").scalar() == shown
    assert db.verify()


@pytest.mark.slow
def test_the_index_follows_changes_of_its_table(db: phantomdb.Database) -> None:
    vectors = clustered(500, 40)
    db.sql(create(db, 40))
    insert(db, vectors)
    for change in (
        "ALTER TABLE item ADD note text DEFAULT 'a'",
        "ALTER TABLE item ALTER id TYPE bigint",
        "UPDATE item SET id = 499 - id; UPDATE item SET id = 499 - id",
        "CREATE TABLE old AS TABLE item; TRUNCATE item; INSERT INTO item TABLE old",
        "INSERT INTO item TABLE old ON CONFLICT (id) DO UPDATE SET v = excluded.v + item.v - item.v",
    ):
        db.sql(change)
        assert recall(db, vectors, vectors[:5]) >= 0.95, change
        assert db.verify()
    with pytest.raises(QueryError, match="does not have dimensions"):
        db.sql("ALTER TABLE item ALTER v TYPE vector")


# -------------------------------------------------------------------- transactions


def sorts(db: Any, query: np.ndarray, source: str = "item") -> list[tuple[int, float]]:
    """The nearest rows, which must be the same by the index and by a sort."""
    text = f"SELECT id, v <-> $1 FROM {source} ORDER BY {{}}, id LIMIT 8"
    assert is_ranked(db, text.format("v <-> $1"), query)
    found = db.sql(text.format("v <-> $1"), [query]).fetchall()
    assert found == db.sql(text.format("0 + (v <-> $1)"), [query]).fetchall()
    return found


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.usefixtures("many_centres")
@pytest.mark.parametrize(("seed", "cache_bytes"), [(0, 8 << 20), (1, 8 << 20), (2, 0)])
def test_random_histories_equal_a_sort(seed: int, cache_bytes: int) -> None:
    choose, vectors = random.Random(seed), clustered(5000, 40, seed)
    disk, options = MemoryFileSystem(), {"retention_s": 600, "block_cache_bytes": cache_bytes}
    db, count, past = phantomdb.open("/db", file_system=disk, **options), 500, []
    db.sql(create(db, 40))
    insert(db, vectors[:count])
    for step in range(30):
        db.sql("SET hnsw.ef_search = 1000")
        db.sql(f"BEGIN ISOLATION LEVEL {choose.choice(['SERIALIZABLE', 'REPEATABLE READ', 'READ COMMITTED'])}")
        db.sql("SAVEPOINT one")
        for _ in range(4):
            query, at = choose.choice(vectors), choose.randrange(count)
            match choose.randrange(7):
                case 0 | 1:
                    insert(db, vectors[count % 4000 :][:60], count)
                    count += 60
                case 2:
                    db.sql("UPDATE item SET v = v + ? - v WHERE id = ?", [query, at])
                case 3:
                    db.sql(f"DELETE FROM item WHERE id IN ({NEAREST})", [query])
                case 4:
                    db.sql("UPDATE item SET v = CASE WHEN v IS NULL THEN ?::vector END WHERE id = ?", [query, at])
                case 5:
                    db.sql("ROLLBACK TO one")
                case 6:
                    db.sql("SAVEPOINT one")
            sorts(db, query)
        db.sql(choose.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
        with db.transaction() as transaction:
            past.append((transaction.snapshot_timestamp, query, outside(sorts, db, query)))
        moment, query, expected = choose.choice(past)
        assert sorts(db, query, f"item AS OF SYSTEM TIME {moment}") == expected
        if step % 10 == 9:  # a power cut
            disk = disk.crash_image("kept")
            db.store.abandon()
            db = phantomdb.open("/db", file_system=disk, **options)
            assert db.verify()
    assert sets_of(db)[-1].count > 1
    db.close()


def test_writers_that_each_add_a_set_do_not_conflict(db: phantomdb.Database) -> None:
    vectors = clustered(600, 40)
    db.sql(create(db, 40))
    with db.session() as one, db.session() as other:
        for first, session in ((0, one), (300, other)):
            session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE")
            for at in range(first, first + 300):
                session.sql("INSERT INTO item VALUES (?, 0, ?)", [at, vectors[at]])
        one.sql("COMMIT")
        other.sql("COMMIT")
    assert len(sets_of(db)) > 4
    assert recall(db, vectors, vectors[::50]) >= 0.97
    assert db.verify()


def test_a_serializable_search_conflicts_with_a_new_row(db: phantomdb.Database) -> None:
    vectors = clustered(500, 40)
    db.sql(create(db, 40) + "; CREATE TABLE note (id int)")
    insert(db, vectors)
    with db.session() as session:
        session.begin("serializable", is_optimistic=True)
        session.sql("INSERT INTO note VALUES (?)", ids(session, NEAREST, vectors[0])[:1])
        db.sql("INSERT INTO item VALUES (-1, 0, ?)", [vectors[0]])
        with pytest.raises(RetryableConflict):
            session.commit()


def test_a_writer_cannot_commit_under_a_set_that_truncate_has_removed(db: phantomdb.Database) -> None:
    vectors = clustered(50, 40)
    db.sql(create(db, 40))
    insert(db, vectors)
    with db.session() as session:
        session.begin("snapshot", is_optimistic=True)
        session.sql("INSERT INTO item VALUES (-1, 0, ?)", [vectors[0]])
        db.sql("TRUNCATE item")
        with pytest.raises(RetryableConflict):
            session.commit()


@pytest.mark.slow
@pytest.mark.usefixtures("many_centres")
def test_rows_that_change_during_the_build_are_entered_once(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    vectors, index, batch, steps = clustered(2000, 40), create(db, 40), work._batch, iter(range(1990, 0, -100))
    insert(db, vectors)

    def among_writes(*arguments: Any) -> tuple[int, bool]:
        """One writer comes before the batch, and one whose rows the batch has read."""
        at = next(steps)
        other.sql("UPDATE item SET v = v + v WHERE id = ?", [at])
        vectors[at] *= 2
        done = batch(*arguments)
        if at > 1800:
            other.sql("UPDATE item SET v = v + v WHERE id = ?", [at - 1800])
            vectors[at - 1800] *= 2
        return done

    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 10)
    monkeypatch.setattr(work, "_batch", among_writes)
    with db.session() as other:
        db.sql(index)
    assert db.verify()
    assert recall(db, vectors, vectors[90::100]) >= 0.97


@pytest.mark.slow
@pytest.mark.usefixtures("many_centres")
def test_a_spread_table_is_searched_in_all_groups() -> None:
    vectors = clustered(1500, 40)
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as db, closing(LocalGroups(db.store, 4)):
        shard_tables(db.queries.tables)
        db.sql(create(db, 40, clause="PARTITION BY HASH (id)"))
        insert(db, vectors)
        assert recall(db, vectors, vectors[:10] + 0.5) >= 0.97
        db.sql("UPDATE item SET v = ? WHERE id = 7", [vectors[0] + 9])
        assert ids(db, NEAREST, vectors[0] + 9)[0] == 7
        assert db.verify()


@pytest.mark.slow
@pytest.mark.parametrize("condition", ["kind < ?", "id < ? * 30"])
def test_each_run_chooses_between_a_narrow_index_and_the_ranking(
    db: phantomdb.Database, taken: list[bytes], condition: str
) -> None:
    vectors = clustered(3000, 8)
    db.sql(create(db, 8))
    insert(db, vectors)
    db.sql("CREATE INDEX ON item (kind); ANALYZE item")
    text = f"SELECT id, kind FROM item WHERE {condition} AND id + 0 <> 1 ORDER BY v <-> ?"
    for below in (2, 60, 0, 3):
        taken.clear()
        found = db.sql(f"{text} LIMIT 10", [below, vectors[1]]).fetchall()
        assert bool(taken) == (below == 60)
        assert found == db.sql(text, [below, vectors[1]]).fetchall()[:10]


def test_the_past_is_not_narrowed_by_an_index_that_came_later(db: phantomdb.Database) -> None:
    vectors = clustered(3000, 8)
    db.sql(create(db, 8))
    insert(db, vectors)
    then = db.sql("SELECT clock_timestamp()").scalar()
    db.sql("CREATE INDEX ON item (kind); ANALYZE item")
    rest = "WHERE kind < ? ORDER BY v <-> ? LIMIT 10"
    past = ids(db, f"SELECT id FROM item AS OF SYSTEM TIME ? {rest}", then, 60, vectors[1])
    assert past == ids(db, f"SELECT id FROM item {rest}", 60, vectors[1])
