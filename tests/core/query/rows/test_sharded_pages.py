"""A page of sharded tables looks its partners up, however many groups that asks."""

import pytest

import phantomdb
from tests.support import shard_everything


@pytest.mark.slow
def test_a_page_with_children_does_not_read_all_children(monkeypatch, request):
    monkeypatch.setattr(shard_everything, "GROUPS", 8)
    if not request.config.getoption("--spread"):
        shard_everything.shard_everything(monkeypatch)
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE post (id int PRIMARY KEY); CREATE TABLE comment (id int PRIMARY KEY, post int)")
        db.sql("CREATE INDEX ON comment (post); INSERT INTO post SELECT generate_series(1, 10000)")
        db.sql("INSERT INTO comment SELECT n, n / 2 FROM generate_series(1, 20000) n")
        db.sql("ANALYZE")
        query = "SELECT p.id, c.id FROM post p LEFT JOIN comment c ON c.post = p.id ORDER BY p.id LIMIT 4"
        assert sorted(db.sql(query).fetchall()) == [(1, 2), (1, 3), (2, 4), (2, 5)]
        assert "comment_post_idx of comment: 1 equal" in str(db.sql(f"EXPLAIN {query}").fetchall())
