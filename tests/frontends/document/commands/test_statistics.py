"""The commands that measure and check."""

from __future__ import annotations

from typing import Any

import bson
import pytest

import phantomdb
from phantomdb.errors import InsufficientPrivilege
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.collections import sizes as stored_sizes
from tests.support.documents.answers import code_of

ITEMS = [{"_id": n, "k": n % 7, "text": "x" * (n % 10), "tags": [1, 2]} for n in range(50)]
SIZE = sum(len(bson.encode(item)) for item in ITEMS)


@pytest.fixture
def item(documents: Any) -> Any:
    documents["item"].insert_many(ITEMS)
    documents["item"].create_index("tags")
    return documents["item"]


def test_a_collection_is_measured(documents: Any, item: Any) -> None:
    figures = documents.command("collStats", "item")
    wanted = {"ns": "main.item", "count": 50, "size": SIZE, "avgObjSize": SIZE // 50, "nindexes": 2, "capped": False}
    assert {name: figures[name] for name in wanted} == wanted
    assert list(figures["indexSizes"]) == ["_id_", "tags_1"] and figures["indexSizes"]["tags_1"] > 0
    assert figures["totalSize"] == figures["storageSize"] + sum(figures["indexSizes"].values())
    assert documents.command("collStats", "item", scale=10)["size"] == SIZE // 10
    assert documents.command("collStats", "nothing")["count"] == 0
    assert code_of(documents.command, "collStats", "item", scale=0) == 2


def test_a_capped_collection_tells_its_limits(documents: Any) -> None:
    documents.create_collection("log", capped=True, size=5000, max=2).insert_many([{"_id": n} for n in range(3)])
    figures = documents.command("collStats", "log")
    assert [figures[name] for name in ("capped", "max", "maxSize", "count", "size")] == [True, 2, 5000, 2, 28]


def test_a_pipeline_begins_with_the_figures(documents: Any, item: Any) -> None:
    stage = {"$collStats": {"storageStats": {}, "count": {}}}
    shown = item.aggregate([stage, {"$project": {"ns": 1, "count": 1, "size": "$storageStats.size"}}])
    assert list(shown) == [{"ns": "main.item", "count": 50, "size": SIZE}]
    assert list(item.aggregate([stage, {"$match": {"count": 0}}])) == []
    assert code_of(item.aggregate, [{"$match": {}}, stage]) == 40602
    assert code_of(documents["nothing"].aggregate, [stage]) == 26


def test_a_database_is_measured(documents: Any, item: Any) -> None:
    figures = documents.command("dbStats")
    wanted = {"db": "main", "collections": 1, "views": 0, "objects": 50, "dataSize": SIZE, "indexes": 2}
    assert {name: figures[name] for name in wanted} == wanted
    documents.create_collection("view", viewOn="item")
    assert documents.command("dbStats")["views"] == 1


def test_a_range_of_documents_is_measured(documents: Any, item: Any) -> None:
    assert documents.command("dataSize", "main.item")["size"] == SIZE
    figures = documents.command("dataSize", "main.item", keyPattern={"_id": 1}, min={"_id": 3}, max={"_id": 5})
    assert (figures["numObjects"], figures["size"]) == (2, sum(len(bson.encode(one)) for one in ITEMS[3:5]))


def test_a_collection_is_validated(documents: Any, item: Any) -> None:
    answer = documents.command("validate", "item", full=True)
    assert (answer["valid"], answer["nrecords"], answer["keysPerIndex"]["_id_"]) == (True, 50, 50)
    documents.command("collMod", "item", validator={"k": {"$gt": 0}})
    assert documents.command("validate", "item")["nNonCompliantDocuments"] == 8
    assert code_of(documents.command, "validate", "nothing") == 26


def test_validate_finds_a_damaged_index(db: phantomdb.Database) -> None:
    db.collection("item").insert_many(ITEMS)
    db.collection("item").create_index("k")
    engine = db.session().engine
    table = engine.tables.catalogs.local().find_table("main", "public", "item")
    engine.tables.committed_keys().delete_range(*id_range(table.indexes[0].id))
    answer = db.documents.command("validate", "item")
    assert not answer["valid"] and "item.k_1" in answer["errors"][0]


def test_a_large_collection_is_counted_and_sampled(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    db.collection("item").insert_many([{"_id": n, "text": "x" * (n % 97)} for n in range(12_000)])
    db.collection("item").create_index("text")
    exact = db.documents.command("collStats", "item")
    monkeypatch.setattr(stored_sizes, "MEASURED_ROWS", 100)
    db.collection("item").delete_one({})
    sampled = db.documents.command("collStats", "item")
    assert sampled["count"] == 11_999
    for name in ("size", "storageSize", "totalIndexSize"):
        assert sampled[name] == pytest.approx(exact[name], rel=0.05)


def test_figures_leave_out_what_a_role_cannot_read(db: phantomdb.Database) -> None:
    db.collection("item").insert_many(ITEMS)
    db.sql("CREATE TABLE open (n int); INSERT INTO open VALUES (1); CREATE ROLE ada")
    db.sql("GRANT SELECT ON item, open TO ada; ALTER TABLE item ENABLE ROW LEVEL SECURITY; SET ROLE ada")
    for command in ({"collStats": "item"}, {"dataSize": "main.item"}, {"validate": "item"}):
        with pytest.raises(InsufficientPrivilege):
            db.documents.command(command)
    assert db.documents.command("dbStats")["objects"] == 1
    assert db.documents.command("listDatabases")["totalSize"] == db.documents.command("collStats", "open")["totalSize"]
    assert "host" not in db.documents.command("serverStatus")


def test_the_server_counts_its_commands_and_databases(client: Any) -> None:
    before = client.admin.command("serverStatus")
    client.shop.item.insert_many(ITEMS)
    for _ in range(3):
        client.shop.item.find_one({"_id": 1})
    after = client.admin.command("serverStatus", metrics=0)
    assert [after["opcounters"][kind] - before["opcounters"][kind] for kind in ("insert", "query")] == [50, 3]
    assert after["connections"]["current"] >= 1 and "metrics" not in after
    (entry,) = client.list_databases()
    assert entry == {"name": "shop", "sizeOnDisk": client.shop.command("dbStats")["totalSize"], "empty": False}
    assert client.admin.command("connectionStatus")["authInfo"]["authenticatedUsers"] == []
