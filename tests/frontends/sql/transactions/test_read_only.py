"""A read-only transaction may change the rows of temporary tables, and nothing else through them."""

import pytest

import phantomdb
from phantomdb.query.errors import InsufficientPrivilege, QueryError, ReadOnlyTransaction, TransactionAborted

SETUP = """
CREATE TABLE kept (id int PRIMARY KEY);
CREATE SEQUENCE number;
CREATE TEMP TABLE scratch (id serial PRIMARY KEY, n int);
CREATE TEMP TABLE numbered (id bigint DEFAULT nextval('number'));
CREATE TEMP VIEW of_kept AS TABLE kept;
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO kept VALUES (1); RETURN NEW; END';
CREATE TRIGGER keep AFTER INSERT ON scratch FOR EACH ROW WHEN (NEW.n < 0) EXECUTE FUNCTION keep();
CREATE FUNCTION note() RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO scratch (n) VALUES (1); RETURN 1; END';
CREATE FUNCTION look() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN DELETE FROM scratch; RETURN 1; END'
"""


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as database:
        yield database


@pytest.fixture(params=["BEGIN READ ONLY", "SET default_transaction_read_only = on"])
def session(db, request):
    with db.session() as session:
        session.sql(SETUP)
        session.sql(request.param)
        yield session


def test_temporary_rows_may_be_changed(session, tmp_path):
    (path := tmp_path / "n.csv").write_text("1\n")
    for _ in range(3):
        session.sql("INSERT INTO scratch (n) VALUES (1), (1)")
        session.sql("SELECT note()")
        session.sql("WITH new AS (INSERT INTO scratch (n) VALUES (1) RETURNING n) TABLE new")
        session.sql("MERGE INTO scratch USING (SELECT 1) s ON false WHEN NOT MATCHED THEN INSERT (n) VALUES (1)")
        session.sql(f"COPY scratch (n) FROM '{path}'")
        session.sql("UPDATE scratch SET n = n + 1 WHERE id NOT IN (TABLE kept)")
        assert session.sql("DELETE FROM scratch RETURNING n").fetchall() == [(2,)] * 6


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "INSERT INTO kept VALUES (1)",
        "INSERT INTO of_kept VALUES (1)",
        "INSERT INTO scratch (n) VALUES (-1)",
        "INSERT INTO numbered DEFAULT VALUES",
        "WITH gone AS (DELETE FROM kept) DELETE FROM scratch",
        "WITH gone AS (DELETE FROM scratch) DELETE FROM kept",
        "TRUNCATE scratch",
        "SELECT look()",
    ],
)
def test_other_changes_are_refused(session, text):
    with pytest.raises(ReadOnlyTransaction):
        session.sql(text)


@pytest.mark.one_worker("it has a Python function")
def test_a_python_function_may_not_change_temporary_rows(db, session):
    db.create_function("clear", lambda: session.sql("DELETE FROM scratch").row_count)
    with pytest.raises(QueryError, match="not change"):
        session.sql("SELECT clear()")


@pytest.mark.slow
@pytest.mark.parametrize("text", ["INSERT INTO kept VALUES (1)", "TRUNCATE kept", "COPY kept FROM '{}'"])
@pytest.mark.parametrize("limit", ["SET TRANSACTION READ ONLY", "SET ROLE reader", "SET ROLE guest"])
def test_a_refused_change_fails_the_transaction(db, tmp_path, limit, text):
    (path := tmp_path / "n.csv").write_text("1\n")
    db.sql("CREATE TABLE kept (id int); CREATE ROLE guest")
    with db.session() as session:
        session.sql(f"BEGIN; INSERT INTO kept VALUES (7); {limit}; SAVEPOINT s")
        with pytest.raises((ReadOnlyTransaction, InsufficientPrivilege)):
            session.sql(text.format(path))
        with pytest.raises(TransactionAborted):
            session.sql("SELECT 1")
        session.sql("ROLLBACK TO s; COMMIT")
    assert db.sql("TABLE kept").fetchall() == [(7,)]
