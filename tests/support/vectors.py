"""Vectors for tests of their index, and searches to compare with NumPy's."""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa

from phantomdb.query.indexes.keys import after
from phantomdb.query.library.indexes.vectors.centres import SETS, CentreSet

OPERATORS = {"l2": "<->", "cosine": "<=>", "ip": "<#>", "l1": "<+>"}


def clustered(count: int, dimensions: int, seed: int = 0, topics: int = 30) -> np.ndarray:
    """Topics that overlap, around a mean that is not zero."""
    random = np.random.default_rng(seed)
    centres = random.standard_normal((topics, dimensions)) + 1
    return (centres[random.integers(topics, size=count)] + random.standard_normal((count, dimensions))).astype("f4")


def create(db: Any, dimensions: int, kind: str = "l2", type_: str = "vector", clause: str = "") -> str:
    """Makes the table `item`, and returns the statement that indexes it."""
    db.sql("CREATE EXTENSION IF NOT EXISTS vector")
    db.sql(f"CREATE TABLE item (id int PRIMARY KEY, kind int, v {type_}({dimensions})) {clause}")
    return f"CREATE INDEX near ON item USING hnsw (v {type_}_{kind}_ops)"


def insert(db: Any, vectors: np.ndarray, first: int = 0) -> None:
    ids, elements = np.arange(first, first + len(vectors)), pa.array(vectors.astype("f4").ravel())
    db.load(
        "item",
        pa.table({"id": ids, "kind": ids % 100, "v": pa.FixedSizeListArray.from_arrays(elements, vectors.shape[1])}),
    )


def distances(vectors: np.ndarray, query: np.ndarray, kind: str = "l2") -> np.ndarray:
    vectors = vectors.astype("f8")
    if kind in ("l2", "l1"):
        return np.linalg.norm(vectors - query, int(kind[1]), axis=1)
    return -(vectors @ query) / (np.linalg.norm(vectors, axis=1) if kind == "cosine" else 1)


def recall(db: Any, vectors: np.ndarray, queries: np.ndarray, kind: str = "l2", below: int = 100) -> float:
    """The share of the true ten among the rows whose kind is below a number, by a search of the index."""
    text = f"SELECT id FROM item {f'WHERE kind + 0 < {below}' * (below < 100)} ORDER BY v {OPERATORS[kind]} ? LIMIT 10"
    assert is_ranked(db, text, queries[0])
    found = 0
    for query in queries:
        true = np.where(np.arange(len(vectors)) % 100 < below, distances(vectors, query, kind), np.inf)
        ids = [row[0] for row in db.sql(text, [query])]
        assert len(set(ids)) == 10
        found += int((true[ids] <= np.sort(true)[9]).sum())
    return found / 10 / len(queries)


def is_ranked(db: Any, text: str, *parameters: object) -> bool:
    return any("approximate" in line for (line,) in db.sql(f"EXPLAIN {text}", parameters))


def sets_of(db: Any) -> list[CentreSet]:
    """The sets of centres of the first index of `item`."""
    session = db.session()

    def read(rows: Any) -> list[CentreSet]:
        table = next(item for item in rows.catalog.objects.values() if getattr(item, "name", "") == "item")
        prefix = rows.layout(table.id).indexes[0].keys.prefix_of([SETS])
        return [CentreSet.read(key[len(prefix) :], value) for key, value in rows.space.scan(prefix, after(prefix))]

    with session:
        return session.run_statement(read, writes=False)
