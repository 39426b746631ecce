"""A page of sharded tables looks its partners up, however many groups that asks."""

from contextlib import closing

import pytest

import phantomdb
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups


@pytest.mark.slow
def test_a_page_with_children_does_not_read_all_children() -> None:
    with phantomdb.open(":memory:") as db, closing(LocalGroups(db.store, 8)):
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE post (id int PRIMARY KEY) PARTITION BY HASH (id)")
        db.sql("CREATE TABLE comment (id int PRIMARY KEY, post int) PARTITION BY HASH (id)")
        db.sql("CREATE INDEX ON comment (post); INSERT INTO post SELECT generate_series(1, 10000)")
        db.sql("INSERT INTO comment SELECT n, n / 2 FROM generate_series(1, 20000) n")
        db.sql("ANALYZE")
        query = "SELECT p.id, c.id FROM post p LEFT JOIN comment c ON c.post = p.id ORDER BY p.id LIMIT 4"
        assert sorted(db.sql(query).fetchall()) == [(1, 2), (1, 3), (2, 4), (2, 5)]
        assert "comment_post_idx of comment: 1 equal" in str(db.sql(f"EXPLAIN {query}").fetchall())
