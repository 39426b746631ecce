"""DROP refuses, and CASCADE takes along, what it does in PostgreSQL."""

from __future__ import annotations

import pytest

from tests.support.postgresql.both_servers import Both

SETUP = """
CREATE SCHEMA s; CREATE SCHEMA tools; CREATE EXTENSION citext SCHEMA tools; CREATE EXTENSION pg_trgm;
CREATE TYPE s.mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS (a int, b int); CREATE DOMAIN feeling AS s.mood;
CREATE FUNCTION s.twice(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 2 * n; END';
CREATE FUNCTION s.touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE DOMAIN small AS int CHECK (s.twice(VALUE) < 100); CREATE SEQUENCE s.ticket;
CREATE TABLE s.parent (id serial PRIMARY KEY, mood s.mood, name tools.citext UNIQUE);
CREATE TABLE child (id int GENERATED ALWAYS AS IDENTITY, parent int REFERENCES s.parent, feeling feeling, size small,
    pair pair, ticket bigint DEFAULT nextval('s.ticket'), copied int DEFAULT nextval('s.parent_id_seq'),
    doubled int GENERATED ALWAYS AS (s.twice(parent)) STORED, note text CHECK (similarity(note, 'x') < 1));
CREATE INDEX ON child (s.twice(parent)); CREATE INDEX ON child USING gin (note gin_trgm_ops);
CREATE INDEX ON child (size);
CREATE TRIGGER touches BEFORE INSERT ON child FOR EACH ROW EXECUTE FUNCTION s.touch();
CREATE POLICY known ON child USING (parent IN (SELECT id FROM s.parent));
CREATE VIEW ids AS SELECT id FROM s.parent; CREATE VIEW names AS SELECT name FROM s.parent;
CREATE VIEW over_names AS SELECT count(*) FROM names; CREATE VIEW tickets AS SELECT nextval('s.ticket');
CREATE MATERIALIZED VIEW glad AS SELECT id FROM s.parent WHERE mood = 'glad';
CREATE FUNCTION parents() RETURNS SETOF s.parent LANGUAGE plpgsql AS 'BEGIN END';
CREATE FUNCTION sized(small, OUT pair) LANGUAGE plpgsql AS 'BEGIN END';
CREATE TABLE event (kind s.mood, year int) PARTITION BY LIST (year);
CREATE TABLE old PARTITION OF event FOR VALUES IN (1);
"""
OWN = "IN (SELECT oid FROM pg_namespace WHERE nspname IN ('public', 's'))"
REMAINING = f"""
SELECT relname, relkind FROM pg_class WHERE relnamespace {OWN}
SELECT relname, attname, atthasdef FROM pg_attribute JOIN pg_class ON oid = attrelid
    WHERE relnamespace {OWN} AND relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped
SELECT typname FROM pg_type WHERE typnamespace {OWN} AND typtype IN ('e', 'd', 'c')
SELECT proname FROM pg_proc WHERE proname IN ('twice', 'touch', 'parents', 'sized', 'show_trgm')
SELECT conname FROM pg_constraint WHERE connamespace {OWN}
SELECT tgname FROM pg_trigger WHERE NOT tgisinternal UNION ALL SELECT polname FROM pg_policy
SELECT extname FROM pg_extension
"""
DROPPED = (
    "SCHEMA s",
    "SCHEMA tools",
    "EXTENSION citext",
    "EXTENSION pg_trgm",
    "TYPE s.mood",
    "TYPE pair",
    "TYPE small, feeling",
    "FUNCTION s.twice",
    "FUNCTION s.touch",
    "SEQUENCE s.ticket",
    "SEQUENCE child_id_seq",
    "TABLE s.parent",
    "TABLE child, event",
    "VIEW names",
)


@pytest.fixture(scope="module")
def database(both: Both) -> str:
    return both.database(SETUP)


@pytest.mark.slow
@pytest.mark.parametrize("dropped", DROPPED)
def test_drop_leaves_the_same_objects(both: Both, database: str, dropped: str) -> None:
    both.compare(database, f"BEGIN\nDROP {dropped}\nROLLBACK\nBEGIN\nDROP {dropped} CASCADE{REMAINING}ROLLBACK")
