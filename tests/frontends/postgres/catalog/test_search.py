"""The types and indexes of search by PostgreSQL's protocol: binary forms, COPY, psql, and dumps."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.postgresql.both_servers import Both, script

pytestmark = pytest.mark.slow

RANKED = """
CREATE EXTENSION vector;
CREATE TABLE note (id int PRIMARY KEY, body text, embedding vector(3), half halfvec(2) DEFAULT '[1,2]');
INSERT INTO note SELECT n, repeat('Häuser ', n % 7) || n, ARRAY[n, 1, 0.1] FROM generate_series(1, 500) n;
CREATE INDEX by_words ON note USING bm25 (body) WITH (text_config = 'german', k1 = 1.5, b = 0.5);
CREATE INDEX by_meaning ON note USING hnsw (embedding vector_l2_ops) WITH (m = 8, ef_construction = 32);
CREATE INDEX by_half ON note USING ivfflat ((embedding::halfvec(3)) halfvec_cosine_ops) WITH (lists = 5) WHERE id > 1;
CREATE VIEW best AS SELECT id, body <@> 'Haus 77' AS score FROM note ORDER BY score LIMIT 2;
CREATE MATERIALIZED VIEW kept AS SELECT id, body <@> 'Haus 77' AS score FROM note ORDER BY score LIMIT 2;
CREATE VIEW nearest AS SELECT id, half FROM note ORDER BY embedding <-> '[7.1,1,0]' LIMIT 2;
"""


@pytest.mark.parametrize("form", ["text", "csv", "binary"])
def test_copy_writes_and_reads_postgresqls_bytes(both: Both, form: str) -> None:
    name = both.database(
        r"""CREATE TABLE t (v tsvector, q tsquery, c regconfig, a tsvector[]);
        INSERT INTO t VALUES ($$'it''s':1A,16383 é a\\b:2C$$, 'é:*AB <3> !(b | c) & d', 'simple', '{"a:1 b",NULL}'),
            ('', NULL, NULL, '{}')"""
    )
    written = []
    for server in both:
        with server.connect(name) as connection:
            with connection.cursor().copy(f"COPY t TO STDOUT (FORMAT {form})") as copy:
                written.append(b"".join(copy))
            with connection.cursor().copy(f"COPY t FROM STDIN (FORMAT {form})") as copy:
                copy.write(written[0])
    assert written[0] == written[1]
    both.compare(name, "SELECT *, count(*) FROM t GROUP BY v, q, c, a")


def test_parameters_and_binary_results_have_postgresqls_types(both: Both) -> None:
    text = "SELECT setweight(to_tsvector(%s, %s), 'A'), !! %s::tsquery, ts_rank(%s, %s, %s, %s), 'b'::tsvector @@ %s"
    text += ", ARRAY[%s, %s]::tsquery[]"
    values = ["german", "Die Katzen", "a <-> b", "{1,1,1,1}", "a:1 b:2", "a", "2", "b", "c", None]
    answers = []
    for server in both:
        with server.connect("postgres") as connection:
            result = connection.execute(text, values, binary=True, prepare=True)
            parameters = connection.execute("SELECT parameter_types::text FROM pg_prepared_statements").fetchall()
            answers.append((parameters, [column.type_code for column in result.description], result.fetchall()))
    assert answers[0] == answers[1]


def test_psql_describes_a_configuration(both: Both) -> None:
    name = both.database(script("text_search"))
    assert both.ours.psql(name, r"\dF+ russian") == both.theirs.psql(name, r"\dF+ russian")


def test_indexes_that_rank_are_restored_with_their_options(both: Both, tmp_path: Path) -> None:
    ours, first, second = both.ours, both.database(), both.database()
    ours.psql(first, RANKED)
    ours.run("pg_dump", first, "--format=custom", f"--file={tmp_path}/archive")
    ours.run("pg_restore", f"{tmp_path}/archive", "--exit-on-error", "--dbname", second)
    asked = "SELECT indexdef FROM pg_indexes WHERE tablename = 'note' ORDER BY 1; TABLE best; TABLE kept; TABLE nearest"
    restored = ours.psql(second, asked)
    assert restored == ours.psql(first, asked)
    assert "bm25 (body) WITH (text_config=german, k1='1.5', b='0.5')" in restored
    assert "vector_l2_ops) WITH (m='8', ef_construction='32')" in restored
    assert "by_words" in ours.psql(second, "EXPLAIN TABLE best")
    assert "by_meaning" in ours.psql(second, "EXPLAIN TABLE nearest")
