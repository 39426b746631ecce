"""A cursor goes on after its transaction has lost sight of documents that it has yet to give."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb

COUNT = 1000
SETUPS = {
    "collection": "CREATE COLLECTION item",
    "table": "CREATE TABLE item (id integer PRIMARY KEY, n integer)",
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", SETUPS)
@pytest.mark.parametrize("cause", ["own delete", "rollback to", "new snapshot"])
def test_a_cursor_over_an_index_gives_all_documents_that_are_left(
    db: phantomdb.Database, kind: str, cause: str
) -> None:
    db.sql(SETUPS[kind])
    items, odd = db.collection("item"), {"n": {"$mod": [2, 1]}}
    items.create_index("n")
    documents = [{"_id": n, "n": n} for n in range(COUNT)]
    items.insert_many(documents[::2] if cause == "rollback to" else documents)
    with db.transaction(isolation="read committed" if cause == "new snapshot" else "serializable") as txn:
        if cause == "rollback to":
            txn.sql("SAVEPOINT even")
            txn.collection("item").insert_many(documents[1::2])
        cursor = txn.collection("item").find({"n": {"$gte": 0}}).hint("n_1")
        first = next(cursor)
        if cause == "own delete":
            txn.collection("item").delete_many(odd)
        elif cause == "rollback to":
            txn.sql("ROLLBACK TO even")
        else:
            with ThreadPoolExecutor(1) as other:
                other.submit(items.delete_many, odd).result()
        assert txn.sql("SELECT count(*) FROM item").scalar() == COUNT / 2
        assert [one["n"] for one in (first, *cursor) if one["n"] % 2 == 0] == list(range(0, COUNT, 2))
