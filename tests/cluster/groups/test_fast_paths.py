"""A request that the server's loop would answer itself gets a thread when it needs another node."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import psycopg
import pymongo
import pytest

from tests.support.cluster.servers import spread, status
from tests.support.cluster.sharded_nodes import Cluster

KEYS = range(20)  # some lie in each group


@pytest.mark.slow
def test_repeated_reads_of_all_protocols_reach_groups_on_other_nodes(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path)) as cluster:
        leader = status(cluster.begin(3).any)["leader"]
        address = cluster.nodes[leader].address
        with (
            cluster.connect(leader) as db,
            pymongo.MongoClient(f"mongodb://{address}/?retryReads=false&directConnection=true") as mongo,
            psycopg.connect(f"postgresql://{address}/main", autocommit=True, prepare_threshold=0) as postgres,
        ):
            db.sql("CREATE TABLE item (id int PRIMARY KEY) PARTITION BY HASH (id)")
            db.sql("CREATE COLLECTION person PARTITION BY HASH (_id)")
            db.sql("INSERT INTO item SELECT generate_series(0, ?)", [KEYS[-1]])
            people = db.collection("person")
            people.insert_many([{"_id": key} for key in KEYS])

            def read_all() -> None:
                for key in KEYS:
                    assert mongo.main.person.find_one({"_id": key}) == people.find_one({"_id": key}) == {"_id": key}
                    assert postgres.execute("SELECT id FROM item WHERE id = %s", [key]).fetchall() == [(key,)]
                    assert db.sql("SELECT id FROM item WHERE id = ?", [key]).scalar() == key

            read_all()  # the connections learn these reads while all rows are near
            spread(cluster.any)
            read_all()
