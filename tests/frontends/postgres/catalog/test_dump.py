"""pg_dump both ways. Two databases count as equal if PostgreSQL's dumps of them are, and their views show the same."""

from __future__ import annotations

import re
import tarfile
from difflib import unified_diff
from pathlib import Path

import pytest

import phantomdb
from tests.support.paths import TESTS
from tests.support.postgresql.both_servers import Both, Server, script
from tests.support.postgresql.wire import served

pytestmark = pytest.mark.slow


def statements(dump: str) -> list[str]:
    """Without comments and the queries of views, which each server spells in its own way; rows in any order. The
    schema public has another owner here."""
    text = re.sub(r"(?ms)^(CREATE (?:MATERIALIZED |OR REPLACE )?VIEW \S+) .*?;$", r"\1", dump)
    text = re.sub(r"(?ms)(?<=FROM stdin;\n).*?^(?=\\\.)", lambda rows: "".join(sorted(rows[0].splitlines(True))), text)
    return [
        line
        for line in text.splitlines()
        if line and not line.startswith(("--", "\\restrict", "\\unrestrict", "ALTER SCHEMA public OWNER"))
    ]


def views(server: Server, database: str) -> object:
    with server.connect(database) as connection:
        names = connection.execute("""SELECT oid::regclass::text FROM pg_class WHERE relkind IN ('v', 'm')
            AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) ORDER BY 1""")
        return server.answers(database, [f"SELECT to_jsonb(v) FROM {name} v" for (name,) in names])


def loaded(both: Both, dump: str) -> tuple[list[str], object]:
    """What PostgreSQL makes of a dump."""
    name = both.database()
    both.theirs.psql(name, dump)
    return statements(both.theirs.run("pg_dump", name)), views(both.theirs, name)


@pytest.mark.heavy
@pytest.mark.parametrize(
    "name",
    ["shop", "partitions", "changed", "rights", "composites", "extensions", "collations", "routines", "text_search"],
)
def test_dumps_load_into_the_other_server(both: Both, name: str) -> None:
    first, second = both.database(script(name)), both.database()
    theirs = both.theirs.run("pg_dump", first)
    both.ours.psql(second, theirs)
    wanted = loaded(both, theirs)
    for database in (first, second):
        lines, rows = loaded(both, both.ours.run("pg_dump", database))
        assert lines == wanted[0], "\n".join(unified_diff(wanted[0], lines, n=0))
        assert rows == wanted[1]
    assert views(both.ours, first) == views(both.ours, second) == wanted[1]


def test_a_table_that_is_only_spread_is_dumped_with_its_rows(both: Both) -> None:
    name = both.database()
    both.ours.psql(
        name,
        """CREATE TABLE t (a int, b int, PRIMARY KEY (a, b)) PARTITION BY HASH (a);
                            INSERT INTO t VALUES (1, 2), (3, 4)""",
    )
    both.theirs.psql(name, both.ours.run("pg_dump", name))
    both.compare(name, "TABLE t\nINSERT INTO t VALUES (1, 2)")


def test_a_dump_keeps_the_clause_of_sharded_tables(both: Both) -> None:
    first, second = both.database(), both.database()
    both.ours.psql(
        first,
        """CREATE TABLE task (id bigserial PRIMARY KEY, "Ten""ant" int) PARTITION BY HASH ("Ten""ant");
        CREATE TABLE log (tenant int, task bigint REFERENCES task) PARTITION BY HASH (tenant, task);
        COMMENT ON TABLE task IS 'to do'; ALTER SEQUENCE task_id_seq CACHE 100;
        INSERT INTO task VALUES (1, 2); INSERT INTO log VALUES (3, 1)""",
    )
    dump = both.ours.run("pg_dump", first)
    assert 'PARTITION BY HASH ("Ten""ant")' in dump and 'PARTITION BY HASH ("tenant", "task")' in dump
    both.ours.psql(second, dump)
    assert statements(both.ours.run("pg_dump", second)) == statements(dump)
    assert "Options: shard_key=(tenant, task)" in both.ours.psql(second, r"\d+ log")
    with both.ours.connect(second) as connection:
        assert connection.execute("SELECT reloptions FROM pg_class WHERE relname = 'log'").fetchall() == [(None,)]
        comments = "SELECT obj_description('task'::regclass), obj_description('log'::regclass)"
        assert connection.execute(comments).fetchall() == [("to do", None)]
        assert "shard key" in str(connection.execute('EXPLAIN SELECT * FROM task WHERE "Ten""ant" = 2').fetchall())
    both.theirs.psql(second, dump)


@pytest.mark.parametrize("sample", ["format-1", "routines-799e944"])
def test_what_a_release_has_stored_loads_into_postgresql(both: Both, tmp_path: Path, sample: str) -> None:
    with tarfile.open(TESTS / "samples" / f"{sample}.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(next(tmp_path.rglob("FORMAT")).parent) as database, served(database) as port:
        ours, name = both.ours._replace(port=port), both.database()
        both.theirs.psql(name, ours.run("pg_dump", "main"))
        for (view,) in database.sql("SELECT matviewname FROM pg_matviews").fetchall():  # as loading has done
            database.sql(f"REFRESH MATERIALIZED VIEW {view}")
        assert views(ours, "main") == views(both.theirs, name)


def test_an_archive_is_restored_over_what_is_there(both: Both, tmp_path: Path) -> None:
    name = both.database(script("shop"))
    before = both.ours.run("pg_dump", name)
    both.ours.run("pg_dump", name, "--format=custom", f"--file={tmp_path}/archive")
    both.ours.run(
        "pg_restore", f"{tmp_path}/archive", "--clean", "--if-exists", "--single-transaction", "--dbname", name
    )
    assert statements(both.ours.run("pg_dump", name)) == statements(before)
