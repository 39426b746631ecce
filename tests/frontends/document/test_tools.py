"""MongoDB's own tools and its driver for Java."""

from __future__ import annotations

import datetime
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pymongo
import pytest
from bson import Binary, Code, Decimal128, Int64, MaxKey, ObjectId, Regex, Timestamp

from tests.support.documents.comparison import are_same
from tests.support.documents.programs import mongodb, program

DRIVER = [Path("/usr/share/java", f"{name}.jar") for name in ("bson", "mongodb-driver-core", "mongodb-driver")]
VALIDATOR = {"$jsonSchema": {"properties": {"cents": {"bsonType": "long"}}}}
DOCUMENTS = [
    {
        "_id": Int64(number),
        "code": f"c{number}",
        "cents": Int64(number),
        "large": Int64(1 << 40),
        "real": 2.0,
        "at": datetime.datetime(2200, 1, 2, 3, 4, 5, 6000),
        "price": Decimal128("1.50"),
        "ref": ObjectId(),
        "others": [
            None,
            True,
            b"ab",
            Binary(uuid.uuid4().bytes, 4),
            Regex("^a", "i"),
            Timestamp(5, 1),
            MaxKey(),
            Code("f()"),
            {"n": 1},
        ],
    }
    for number in range(2500)
]


def tool(name: str, *arguments: Any) -> None:
    done = subprocess.run(
        [program(name, "mongo-tools"), *map(str, arguments)], capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, done.stderr


def fill(shop: Any) -> None:
    shop.create_collection("item", validator=VALIDATOR).insert_many(DOCUMENTS)
    shop.item.create_index("code", unique=True)
    shop.item.create_index([("cents", -1), ("real", 1)], name="few", partialFilterExpression={"real": {"$gt": 1}})
    shop.item.create_index("at", expireAfterSeconds=60)
    shop.create_collection("empty")


def contents(shop: Any) -> dict[str, Any]:
    return {
        name: [
            list(shop[name].find(sort={"_id": 1})),
            shop[name].options().get("validator"),
            [
                dict(sorted(index.items()), key=list(index["key"].items()))
                for index in sorted(shop[name].list_indexes(), key=lambda index: index["name"])
            ],
        ]
        for name in sorted(shop.list_collection_names())
    }


@pytest.fixture
def url(served: Any) -> str:
    return f"mongodb://127.0.0.1:{served.port}"


@pytest.fixture
def real_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with mongodb(tmp_path_factory.mktemp("mongodb")) as address:
        yield address


def test_options_that_the_tools_send_are_accepted(client: Any) -> None:
    shop, index = client.shop, {"key": {"code": 1}, "name": "code_1", "ns": "shop.item"}
    shop.command("create", "item", idIndex={"key": {"_id": 1}, "name": "_id_"})
    shop.command("insert", "item", documents=[{"at": Timestamp(0, 0)}], bypassEmptyTsReplacement=True)
    shop.command("createIndexes", "item", indexes=[index], ignoreUnknownIndexOptions=True)
    assert shop.item.find_one()["at"] == Timestamp(0, 0) and "code_1" in shop.item.index_information()


@pytest.mark.long
def test_a_database_moves_from_mongodb_and_back(client: Any, url: str, real_url: str, tmp_path: Path) -> None:
    with pymongo.MongoClient(real_url) as real:
        fill(real.shop)
        expected = contents(real.shop)
        tool("mongodump", real_url, "--out", tmp_path / "theirs")
        for _ in range(2):
            tool("mongorestore", url, "--drop", "--stopOnError", tmp_path / "theirs")
        assert are_same(contents(client.shop), expected) and client.list_database_names() == ["shop"]
        real.drop_database("shop")
        tool("mongodump", url, "--gzip", f"--archive={tmp_path}/ours")
        tool("mongorestore", real_url, "--gzip", "--stopOnError", f"--archive={tmp_path}/ours")
        assert are_same(contents(real.shop), expected)


@pytest.mark.long
def test_mongodump_takes_queries_and_sql_tables(client: Any, served: Any, url: str, tmp_path: Path) -> None:
    served.database.sql(
        "CREATE TABLE city (id int PRIMARY KEY, name text UNIQUE); CREATE TABLE log (what text);"
        "INSERT INTO city VALUES (1, 'Ulm'), (2, 'Rome'); INSERT INTO log VALUES ('a')"
    )
    tool("mongodump", url, "--db", "main", "--out", tmp_path / "all")
    tool("mongodump", url, "--db", "main", "-c", "city", "--query", '{"name": "Ulm"}', "--out", tmp_path / "some")
    for name in ("all", "some"):
        tool("mongorestore", url, "--stopOnError", "--nsFrom", "main.*", "--nsTo", f"{name}.*", tmp_path / name)
    assert list(client.all.city.find()) == list(client.main.city.find()) and client.all.log.find_one()["what"] == "a"
    assert client.some.city.distinct("name") == ["Ulm"]


@pytest.mark.long
def test_mongoimport_reads_what_mongoexport_wrote(client: Any, url: str, tmp_path: Path) -> None:
    fill(client.shop)
    lines, table = tmp_path / "item.json", tmp_path / "item.csv"
    tool("mongoexport", url, "-d", "shop", "-c", "item", "--jsonFormat", "canonical", "-o", lines)
    for mode in ("insert", "upsert", "merge"):
        tool("mongoimport", url, "-d", "shop", "-c", "copy", "--stopOnError", "--mode", mode, lines)
        assert are_same(list(client.shop.copy.find()), DOCUMENTS)
    tool("mongoimport", url, "-d", "shop", "-c", "copy", "--mode", "delete", lines)
    assert client.shop.copy.find_one() is None
    tool(
        "mongoexport",
        url,
        "-d",
        "shop",
        "-c",
        "item",
        "--type",
        "csv",
        "-f",
        "code,cents",
        "--sort",
        "{cents: -1}",
        "--limit",
        1,
        "-o",
        table,
    )
    tool("mongoimport", url, "-d", "shop", "-c", "copy", "--drop", "--type", "csv", "--headerline", table)
    assert list(client.shop.copy.find({}, {"_id": 0})) == [{"code": "c2499", "cents": 2499}]


@pytest.mark.long
@pytest.mark.needs("java", "mongodb-java")
def test_javas_driver_runs_its_program(client: Any, url: str) -> None:
    done = subprocess.run(
        ["java", "-cp", ":".join(map(str, DRIVER)), Path(__file__).with_name("Shop.java"), f"{url}/?retryWrites=true"],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stderr
