"""Copies of a cluster's database, and the URL of a node's folder."""

from __future__ import annotations

from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.query.errors import FeatureNotSupported
from tests.support.cluster.sharded_nodes import Cluster


@pytest.mark.slow
def test_a_copy_of_a_cluster_is_an_ordinary_database_and_a_node_has_no_url(tmp_path: Path) -> None:
    with closing(Cluster(tmp_path / "nodes", retention_s=3600)) as cluster:
        with cluster.begin(3).connect() as db:
            db.sql("CREATE TABLE item (id serial PRIMARY KEY, note text); INSERT INTO item VALUES (DEFAULT, 'old')")
            before = datetime.now(UTC).isoformat()
            db.sql("UPDATE item SET note = 'new'")
        command = ["copy", f"phantomdb://{cluster.any.address}", str(tmp_path / "then"), "--at", before]
        assert CliRunner().invoke(app, command, catch_exceptions=False).exit_code == 0
        in_memory = cluster.any.host.database.copy()
        with pytest.raises(FeatureNotSupported, match="node port"):
            phantomdb.url(cluster.any.host.database)
    for copy, note in [(phantomdb.open(tmp_path / "then"), "old"), (in_memory, "new")]:
        with copy:
            copy.sql("INSERT INTO item VALUES (DEFAULT, 'own')")
            assert copy.sql("SELECT note FROM item ORDER BY id").fetchall() == [(note,), ("own",)]
            copy.verify()
