"""POST /sql/inspect says where statements are, and whether one only reads."""

import pytest

from tests.support.server.served import ITEMS, served

SETUP = f"""{ITEMS}
CREATE SEQUENCE numbers;
CREATE FUNCTION pay(n integer) RETURNS integer LANGUAGE sql AS 'UPDATE item SET price = price - n RETURNING id';
CREATE FUNCTION twice(n integer) RETURNS integer IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n';
CREATE VIEW paying AS SELECT pay(1)"""
ROUTINE = "CREATE PROCEDURE p() BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; DELETE FROM item; END"


@pytest.fixture(scope="module")
def client():
    with served(SETUP) as found:
        yield found


def inspect(client, text, **more):
    answer = client.post("/sql/inspect", json={"sql": text, **more})
    assert answer.status_code == 200, answer.text
    return answer.json()


@pytest.mark.parametrize(
    "text",
    [
        "/* DELETE; */ -- UPDATE\nSELECT 'insert; update' AS delete FROM item;",
        "(VALUES (twice(1), random(), now()))",
        "WITH one AS (TABLE item) TABLE one",
        "SELECT pid FROM pg_stat_activity",
        "SHOW timezone",
    ],
)
def test_a_query_only_reads_whatever_its_words(client, text):
    assert inspect(client, text)["only_reads"]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT pay(10)",
        "TABLE paying",
        "SELECT nextval('numbers')",
        "SELECT pg_terminate_backend(1)",
        "SELECT * FROM pg_cancel_backend(1)",
        "SELECT 1 WHERE EXISTS (SELECT pg_cancel_backend(1))",
        "SELECT pg_stat_statements_reset()",
        "SELECT (SELECT count(*) FROM ts_stat('SELECT to_tsvector(pay(1)::text)'))",
        "SELECT * FROM item FOR UPDATE",
        "SELECT * INTO copied FROM item",
        "WITH gone AS (DELETE FROM item RETURNING id) TABLE gone",
        "EXPLAIN ANALYZE DELETE FROM item",
        "DELETE FROM item",
        "SELECT 1; SELECT 2",
        "SELECT FROM WHERE",
        "TABLE missing",
        "SELECT $1",
        "-- nothing",
    ],
)
def test_anything_else_may_write_and_is_not_run(client, text):
    assert not inspect(client, text)["only_reads"]
    assert client.rows("SELECT count(*), sum(price)::text FROM item") == [[3, "3.30"]]


@pytest.mark.parametrize(
    ("marked", "statement"),
    [
        ("|\nSELECT '🦊'; SELECT 2", "SELECT '🦊'"),
        ("SELECT '🦊';| SELECT 2", "SELECT '🦊'"),
        ("SELECT '🦊'; |SELECT 2", "SELECT 2"),
        ("SELECT 1; -- one|\nSELECT 2", "SELECT 1"),
        ("SELECT 1;\n|\nSELECT 2", "SELECT 1"),
        ("SELECT 1;\n-- tw|o\nSELECT 2", "SELECT 2"),
        ("SELECT 1;\n|  SELECT 2", "SELECT 2"),
        ("SELECT 1;\n-- end|", ""),
        (f"SELECT 1; {ROUTINE.replace('DELETE', 'DEL|ETE')}; SELECT 2", ROUTINE),
    ],
)
def test_the_cursor_chooses_one_statement(client, marked, statement):
    text = marked.replace("|", "")
    found = inspect(client, text, cursor=marked.index("|"))
    assert (text[found["start"] : found["stop"]], found["count"]) == (statement, 1 if statement else 0)
