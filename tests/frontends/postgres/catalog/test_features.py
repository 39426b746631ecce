"""information_schema.sql_features says only what is so."""

from __future__ import annotations

import phantomdb
from tests.support.postgresql.both_servers import Both

USES = {
    "F032": "CREATE VIEW v AS TABLE t; DROP TABLE t CASCADE",
    "F033": "ALTER TABLE t DROP b",
    "F053": "SELECT (current_date, current_date) OVERLAPS (current_date, current_date)",
    "F191": "CREATE TABLE u (a int REFERENCES t ON DELETE CASCADE)",
    "F200": "TRUNCATE TABLE t",
    "F202": "TRUNCATE TABLE t RESTART IDENTITY",
    "F222": "INSERT INTO t DEFAULT VALUES",
    "F292": "ALTER TABLE t ADD UNIQUE NULLS NOT DISTINCT (b)",
    "F302": "TABLE t INTERSECT ALL TABLE t",
    "F304": "TABLE t EXCEPT ALL TABLE t",
    "F312": "MERGE INTO t USING t s ON t.a = s.a WHEN MATCHED THEN UPDATE SET b = 1",
    "F382": "ALTER TABLE t ALTER b SET DATA TYPE bigint",
    "F521": "CREATE ASSERTION s CHECK (true)",
    "F591": "SELECT * FROM (TABLE t) s",
    "F701": "CREATE TABLE u (a int REFERENCES t ON UPDATE CASCADE)",
    "F867": "TABLE t ORDER BY b FETCH FIRST 1 ROW WITH TIES",
    "S098": "SELECT array_agg(a ORDER BY b) FROM t",
    "T031": "SELECT CAST('true' AS boolean)",
    "T071": "SELECT CAST(1 AS bigint)",
    "T131": "WITH RECURSIVE r (n) AS (SELECT 1 UNION SELECT n FROM r) TABLE r",
    "T141": "SELECT 'a' SIMILAR TO 'a+'",
    "T151": "SELECT 1 IS DISTINCT FROM NULL",
    "T171": "CREATE TABLE u (LIKE t)",
    "T174": "CREATE TABLE u (a int GENERATED ALWAYS AS IDENTITY)",
    "T271": "SAVEPOINT s; ROLLBACK TO SAVEPOINT s; RELEASE SAVEPOINT s",
    "T431": "SELECT grouping(a) FROM t GROUP BY ROLLUP (a), CUBE (b)",
    "T491": "SELECT * FROM t, LATERAL (SELECT t.a) s",
    "T613": "SELECT * FROM t TABLESAMPLE BERNOULLI (50)",
    "X010": "CREATE TABLE u (a xml)",
}


def test_a_feature_is_listed_as_supported_if_its_statement_runs() -> None:
    found = {}
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (a serial PRIMARY KEY, b int)")
        for code, text in USES.items():
            try:
                db.sql(f"BEGIN; {text}")
                found[code] = "YES"
            except phantomdb.PhantomError:
                found[code] = "NO"
            db.sql("ROLLBACK")
        listed = db.sql("SELECT feature_id, is_supported FROM information_schema.sql_features").fetchall()
    assert listed == list(found.items())


def test_features_have_the_names_of_the_standard(both: Both) -> None:
    columns = "feature_id, feature_name, sub_feature_name, is_verified_by"
    chosen = f"feature_id IN {tuple(USES)} AND sub_feature_id = ''"
    both.compare("postgres", f"SELECT {columns} FROM information_schema.sql_features WHERE {chosen}")
