"""currval() knows the numbers that rows get by other ways than INSERT, and only in their own session."""

import pytest

from phantomdb.query.errors import NotInThatState
from phantomdb.query.loading import load as loading


@pytest.mark.parametrize("few_rows", [1, 100], ids=["ingested", "inserted"])
@pytest.mark.parametrize("more", ["", ", g int GENERATED ALWAYS AS (n + 1) STORED", ", CHECK (id = lastval())"])
def test_a_copied_row_sees_its_own_number(load, monkeypatch, few_rows, more):
    monkeypatch.setattr(loading, "FEW_ROWS", few_rows)
    db, path = load.db, load.file("1\n2\n3\n")
    db.sql(f"CREATE TABLE t (id serial, same int DEFAULT currval('t_id_seq'), n int {more})")
    db.sql(f"COPY t (n) FROM '{path}'")
    assert db.sql("SELECT id, same, lastval() FROM t ORDER BY n").fetchall() == [(1, 1, 3), (2, 2, 3), (3, 3, 3)]


@pytest.mark.parametrize(
    "write",
    [lambda load: load("n\n1\n"), lambda load: load.db.sql("ALTER TABLE other ADD id serial")],
    ids=["load", "definition"],
)
def test_the_next_session_of_the_thread_does_not_get_the_numbers(load, write):
    load.db.sql("CREATE TABLE t (id serial PRIMARY KEY, n int); CREATE TABLE other AS SELECT 1 AS n")
    write(load)
    with load.db.session() as session:
        session.sql("DELETE FROM other WHERE n IN (SELECT random())")
        with pytest.raises(NotInThatState):
            session.sql("SELECT lastval()")


def test_a_new_column_does_not_take_the_last_rows_number_for_all(load):
    load.db.sql("CREATE SEQUENCE s; CREATE TABLE t AS VALUES (1), (2)")
    with pytest.raises(NotInThatState):
        load.db.sql("ALTER TABLE t ADD a int DEFAULT nextval('s'), ADD b int DEFAULT currval('s')")
