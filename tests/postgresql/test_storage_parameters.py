"""Storage parameters show in the system tables as in PostgreSQL, and come back from pg_dump."""

from __future__ import annotations

import itertools
import subprocess
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest

import phantomdb
from tests.support.postgresql.server import PostgresServer
from tests.support.postgresql.wire import served

SCRIPT = """CREATE SCHEMA kept; SET search_path = kept;
    CREATE TABLE t (a int PRIMARY KEY WITH (fillfactor = 61), b int UNIQUE WITH (fillfactor = 62), c int[], r int4range,
        EXCLUDE USING gist (r WITH &&) WITH (fillfactor = 63) WHERE (a > 0))
        WITH (fillfactor = 70, autovacuum_enabled = off, toast.autovacuum_enabled = on, oids = false, vacuum_truncate);
    CREATE INDEX i ON t (b) WITH (fillfactor = '64', deduplicate_items = false) WHERE b > 0;
    CREATE INDEX ON t USING gin (c) WITH (fastupdate = off);
    CREATE TABLE alike (LIKE t INCLUDING ALL);
    CREATE TABLE twice (a int PRIMARY KEY, UNIQUE (a) WITH (fillfactor = 50));
    ALTER TABLE t SET (fillfactor = 71, autovacuum_vacuum_scale_factor = 0.01), RESET (autovacuum_enabled);
    ALTER INDEX i RESET (fillfactor); ALTER INDEX t_pkey SET (fillfactor = 65);
    ALTER INDEX t_b_key SET (fillfactor = 66);
    ALTER TABLE t ALTER b TYPE bigint; TRUNCATE t;
    ALTER TABLE alike DROP CONSTRAINT alike_pkey, ADD PRIMARY KEY (a, b);
    CREATE TABLE made WITH (fillfactor = 72) AS SELECT 1 AS a;
    CREATE UNIQUE INDEX u ON made (a) WITH (fillfactor = 67); ALTER TABLE made ADD PRIMARY KEY USING INDEX u;
    CREATE MATERIALIZED VIEW m WITH (fillfactor = 73) AS SELECT 1 AS a;
    ALTER MATERIALIZED VIEW m SET (parallel_workers = 0); REFRESH MATERIALIZED VIEW m;
    CREATE TABLE p (a int NOT NULL) PARTITION BY LIST (a); CREATE INDEX ON p (a DESC) WITH (fillfactor = 68);
    CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2) WITH (fillfactor = 74); ALTER TABLE p2 SET (parallel_workers = 1);
    ALTER TABLE p2 ADD PRIMARY KEY (a) WITH (fillfactor = 69); ALTER INDEX p2_pkey SET (deduplicate_items = on);
    ALTER TABLE p ATTACH PARTITION made FOR VALUES IN (1); ALTER TABLE p DETACH PARTITION made;
    CREATE TABLE h (a int PRIMARY KEY WITH (fillfactor = 60)) PARTITION BY RANGE (a);
    CREATE TABLE h1 PARTITION OF h DEFAULT;
    ALTER TABLE i SET (fillfactor = 51); ALTER TABLE i RENAME TO j; ALTER TABLE p2_pkey RESET (fillfactor);
    CREATE INDEX ON h (a DESC); CREATE INDEX ON h (a) WHERE a > 0; COMMENT ON INDEX h_a_idx1 IS 'above';
    ALTER INDEX h1_a_idx RENAME TO own; ALTER TABLE own SET (fillfactor = 52); COMMENT ON INDEX own IS 'below';
    ALTER INDEX h1_pkey SET (fillfactor = 53); ALTER TABLE h1 RENAME CONSTRAINT h1_pkey TO own_key;
    ALTER INDEX p2_a_idx RESET (fillfactor); REINDEX INDEX own; ALTER INDEX own OWNER TO CURRENT_USER; TRUNCATE h;
    ALTER TABLE h ADD b float DEFAULT random();
    RESET search_path"""
SHOWN = """SELECT relname, reloptions, pg_get_indexdef(c.oid), pg_get_constraintdef(k.oid), obj_description(c.oid)
    FROM pg_class c LEFT JOIN pg_constraint k ON conindid = c.oid WHERE relnamespace = 'kept'::regnamespace"""


@pytest.mark.slow
def test_storage_parameters_equal_postgresqls_also_after_a_dump(postgresql: PostgresServer, tmp_path: Path) -> None:
    with postgresql.connect() as connection, connection.transaction(force_rollback=True):
        connection.execute(SCRIPT)
        wanted = sorted(connection.execute(SHOWN))
    with phantomdb.open(tmp_path) as db:
        db.sql(SCRIPT)
    with phantomdb.open(tmp_path) as db, served(db) as port:
        assert sorted(db.sql(SHOWN).fetchall()) == wanted
        dump = subprocess.check_output([postgresql.programs / "pg_dump", f"postgresql://127.0.0.1:{port}/main"])
    with phantomdb.open(":memory:") as db, served(db) as port:
        url = f"postgresql://127.0.0.1:{port}/main"
        subprocess.run([postgresql.programs / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", url], input=dump, check=True)
        assert sorted(db.sql(SHOWN).fetchall()) == wanted


@pytest.mark.slow
@pytest.mark.parametrize(
    "definition",
    ["TABLE o (a int)", "TABLE o (a int) PARTITION BY LIST (a)", "INDEX o ON t (a)", "INDEX o ON t USING brin (a)"],
)
def test_only_parameters_that_postgresql_takes_are_shown(postgresql: PostgresServer, definition: str) -> None:
    names = ["fillfactor", "autovacuum_enabled", "autovacuum_vacuum_scale_factor", "autovacuum_x", "pages_per_range"]
    shown = "SELECT reloptions FROM pg_class WHERE oid = 'o'::regclass"
    with postgresql.connect() as connection, phantomdb.open(":memory:") as db:
        for name, value in itertools.product(names, ["5", "50", "101", "0.1", "off", "many"]):
            script = f"CREATE TEMP TABLE t (a int); CREATE {definition} WITH ({name} = {value})"
            wanted = [(None,)]
            with (
                suppress(psycopg.errors.InvalidParameterValue, psycopg.errors.WrongObjectType),
                connection.transaction(force_rollback=True),
            ):
                wanted = connection.execute(script).execute(shown).fetchall()
            assert db.sql(f"BEGIN; {script}; {shown}").fetchall() == wanted, script
            db.sql("ROLLBACK")
