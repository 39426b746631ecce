"""A query waits for a lock on a table as one in SQL does, however often it has run."""

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError

SETUP = """CREATE TABLE author (id int PRIMARY KEY);
    CREATE TABLE post (id int PRIMARY KEY, author_id int REFERENCES author);
    SET default_transaction_isolation = 'read committed'; SET lock_timeout = 1"""


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
@pytest.mark.parametrize("text", ["{ author { id } }", "{ post { author { id } } }", "{ post { id } author { id } }"])
def test_a_query_waits_for_the_tables_that_it_reads(begin: str, text: str) -> None:
    with phantomdb.open(":memory:") as db, db.session() as reader, db.session() as other:
        reader.sql(SETUP)
        for _ in range(3):
            assert reader.graphql(text).data
        other.sql("BEGIN ISOLATION LEVEL READ COMMITTED; LOCK author")
        reader.sql(begin)
        assert reader.graphql("{ post { id } }").data == {"post": []}
        with pytest.raises(PhantomError, match="lock timeout"):
            reader.graphql(text).raise_for_errors()
