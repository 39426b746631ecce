"""Partitioned tables answer as PostgreSQL's do, and keep their rules whichever way a row comes."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import CheckViolation, FeatureNotSupported
from tests.support.postgresql.both_servers import Both, script

pytestmark = pytest.mark.slow

WHERE = """
SELECT tableoid::regclass, id, day FROM reading
SELECT tableoid::regclass, * FROM sale
SELECT tableoid::regclass, * FROM words
SELECT tableoid::regclass, what FROM event
TABLE other_sum
TABLE seen"""
CASES = {
    "rows": """
INSERT INTO reading (day) VALUES ('2021-06-06')
INSERT INTO reading_2020 (id, day, label) VALUES (20, '2021-01-01', 'z')
INSERT INTO reading_2020 (id, day, label) VALUES (21, '2020-12-31', 'z') RETURNING degrees
INSERT INTO reading (id, day, label) VALUES (22, '2020-12-31', 'Z')
INSERT INTO reading (id, day) VALUES (23, '2020-12-31')
INSERT INTO reading (id, day, label, degrees) VALUES (24, '2020-12-31', 'q', -70)
INSERT INTO reading (id, day, city) VALUES (25, '2022-03-03', 7)
INSERT INTO reading (id, day, city) VALUES (26, '2001-03-03', 7) RETURNING tableoid::regclass
INSERT INTO reading_2020 (id, day, label) VALUES (27, '2020-02-02', 'Z') ON CONFLICT (lower(label)) DO NOTHING
INSERT INTO reading (id, day) VALUES (26, '2001-03-03') ON CONFLICT (id, day) DO UPDATE SET degrees = 1
UPDATE reading SET day = '2022-05-05' WHERE id = 26
UPDATE reading SET day = '2020-05-05', label = 'moved' WHERE id = 26
UPDATE reading_2020 SET day = '2019-01-01' WHERE id = 26
UPDATE reading_2020 SET degrees = degrees + 1
UPDATE ONLY reading SET degrees = 0
DELETE FROM reading_old
DELETE FROM city WHERE id = 2
INSERT INTO sale VALUES ('no', NULL, 1)
INSERT INTO sale VALUES ('it', 'small', 1)
INSERT INTO sale VALUES ('it', 'small', NULL)
INSERT INTO sale VALUES ('no', 'small', 50)
INSERT INTO sale_other VALUES ('se', 'small', 2)
INSERT INTO word VALUES ('a', 3)
INSERT INTO name VALUES ('Bob')
SELECT * FROM ONLY sale
SELECT * FROM ONLY sale_north
SELECT * FROM ONLY a_small
SELECT relid, parentrelid, isleaf, level, pg_partition_root(relid) FROM pg_partition_tree('sale')""",
    "bounds": """
CREATE TABLE x PARTITION OF reading FOR VALUES FROM ('2020-12-31') TO ('2022-01-01')
CREATE TABLE x PARTITION OF reading FOR VALUES FROM ('2021-06-06') TO ('2021-06-06')
CREATE TABLE x PARTITION OF reading FOR VALUES FROM (NULL) TO ('2021-06-06')
CREATE TABLE x PARTITION OF reading FOR VALUES IN ('2021-06-06')
CREATE TABLE x PARTITION OF city DEFAULT
CREATE TABLE x PARTITION OF sale DEFAULT
CREATE TABLE x PARTITION OF sale FOR VALUES IN ('fi', NULL)
CREATE TABLE x PARTITION OF sale FOR VALUES IN ('it')
CREATE TABLE x PARTITION OF words FOR VALUES WITH (MODULUS 8, REMAINDER 2)
CREATE TABLE x (a int PRIMARY KEY, b int) PARTITION BY RANGE (b)
CREATE TABLE x (a int, b int) PARTITION BY LIST (a, b)
CREATE TABLE x (a int) PARTITION BY LIST (nix)
CREATE UNIQUE INDEX ON reading (id)
CREATE TABLE sale_fi PARTITION OF sale FOR VALUES IN ('fi')
CREATE TABLE rest PARTITION OF reading DEFAULT
INSERT INTO sale VALUES ('fi', 'small', 1000), ('fi', 'small', 1000), ('es', 'small', 100)
INSERT INTO reading (id, day) VALUES (50, '2021-06-06')
TABLE rest""",
    "attaching": """
SELECT set_config('check_function_bodies', 'off', false), set_config('row_security', 'off', false) -- as a dump
CREATE TABLE loose (label text, degrees numeric(4, 1), day date NOT NULL, city int, id int NOT NULL,
    CONSTRAINT reading_degrees_check CHECK (degrees < 100), UNIQUE (label))
INSERT INTO loose VALUES ('l', 1, '2021-02-02', 1, 60), ('m', 1, '2023-02-02', 1, 61)
CREATE VIEW over_loose AS SELECT label FROM loose
ALTER TABLE reading ATTACH PARTITION loose FOR VALUES FROM ('2021-01-01') TO ('2022-01-01')
ALTER TABLE reading ATTACH PARTITION city FOR VALUES FROM ('2021-01-01') TO ('2022-01-01')
DELETE FROM loose WHERE id = 61
ALTER TABLE reading ATTACH PARTITION loose FOR VALUES FROM ('2021-01-01') TO ('2022-01-01')
INSERT INTO reading (id, day, label) VALUES (62, '2021-03-03', 'l')
INSERT INTO reading (id, day, label) VALUES (63, '2021-03-03', 'n')
TABLE over_loose
ALTER TABLE reading DETACH PARTITION reading_2020
INSERT INTO reading_2020 (id, day, label) VALUES (64, '2030-01-01', 'A')
INSERT INTO reading_2020 (id, day, label) VALUES (64, '2030-01-01', 'b')
INSERT INTO reading_2020 (id, day, label) VALUES (64, '2030-01-01', 'c')
INSERT INTO reading (id, day, label) VALUES (65, '2020-01-01', 'd')
TABLE reading_2020
ALTER TABLE sale DETACH PARTITION sale_north
INSERT INTO sale VALUES ('no', 'large', 5)
INSERT INTO sale_north VALUES ('xx', 'large', 5)
SELECT tableoid::regclass, * FROM sale_north
SELECT tablename, indexname FROM pg_indexes WHERE schemaname = 'public'""",
    "altering": """
ALTER TABLE reading ADD COLUMN more int DEFAULT 3
ALTER TABLE reading RENAME day TO date
ALTER TABLE reading RENAME date TO day
ALTER TABLE reading ALTER city TYPE bigint
ALTER TABLE reading DROP COLUMN degrees
ALTER TABLE reading DROP COLUMN day
ALTER TABLE reading ALTER day TYPE timestamp
ALTER TABLE reading_old ADD COLUMN own int
ALTER TABLE reading_old RENAME TO oldest
ALTER TABLE oldest ADD CONSTRAINT low CHECK (id > 1)
ALTER TABLE oldest ADD CONSTRAINT low CHECK (id < 2)
ALTER TABLE reading_2020 ADD CONSTRAINT low CHECK (id < 3)
ALTER TABLE oldest ALTER label SET NOT NULL
ALTER TABLE oldest ADD FOREIGN KEY (city) REFERENCES city
ALTER TABLE reading_2020 ALTER label DROP NOT NULL, DROP CONSTRAINT low
CREATE UNIQUE INDEX ON reading_2022 (lower(label))
DROP INDEX reading_2020_label
DROP TRIGGER note ON reading_2022
INSERT INTO reading (id, day, label) VALUES (70, '2020-03-03', 'a'), (71, '2020-03-03', NULL), (72, '2022-03-03', 'a')
TABLE oldest
TRUNCATE reading_2022
DROP VIEW oldest
DROP TABLE oldest
DROP TABLE sale_other
DROP TABLE sale_north
INSERT INTO sale VALUES ('no', 'large', 5)
DROP TABLE name
SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace""",
    "schemas and triggers": """
CREATE SCHEMA archive
ALTER TABLE reading_old SET SCHEMA archive
CREATE INDEX old_label ON archive.reading_old (label)
DROP INDEX archive.old_label
CREATE FUNCTION place() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO seen VALUES (concat_ws(' ', TG_NAME, TG_TABLE_SCHEMA, TG_TABLE_NAME, TG_RELID::regclass)); RETURN NEW;
    END $$
CREATE TRIGGER note AFTER INSERT ON archive.reading_old FOR EACH ROW EXECUTE FUNCTION place()
CREATE TRIGGER place BEFORE INSERT ON reading FOR EACH ROW EXECUTE FUNCTION place()
INSERT INTO reading (id, day) VALUES (90, '2001-01-01'), (91, '2022-01-01')
DROP SCHEMA archive CASCADE
INSERT INTO reading (id, day) VALUES (92, '2001-01-01')
DROP FUNCTION note CASCADE
INSERT INTO reading (id, day) VALUES (93, '2022-01-01')
ALTER TYPE size RENAME VALUE 'small' TO 'tiny'
ALTER TYPE size ADD VALUE 'middling' AFTER 'tiny'
INSERT INTO sale VALUES ('no', 'middling', 77)""",
    "references": """
CREATE TABLE remark (id int, day date, FOREIGN KEY (id, day) REFERENCES reading ON DELETE CASCADE)
INSERT INTO remark VALUES (2, '2020-01-01')
INSERT INTO remark VALUES (2, '2022-01-01')
ALTER TABLE reading DETACH PARTITION reading_2020
ALTER TABLE reading DETACH PARTITION reading_old
TABLE remark
BEGIN
CREATE TABLE x PARTITION OF reading DEFAULT
INSERT INTO reading (id, day) VALUES (80, '2021-06-06')
ALTER TABLE reading DETACH PARTITION reading_2022
ROLLBACK""",
}


@pytest.mark.heavy
@pytest.mark.parametrize("case", CASES)
def test_statements_on_partitioned_tables_give_postgresqls_answers(both: Both, case: str) -> None:
    both.compare(both.database(script("partitions")), CASES[case] + WHERE)


def test_a_partition_of_a_large_table_is_checked_and_dropped_alone(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        db.sql("""CREATE TABLE queue (id int PRIMARY KEY); INSERT INTO queue VALUES (0), (1), (2);
            CREATE TABLE job (id int, kind int, queue int, PRIMARY KEY (id, kind)) PARTITION BY LIST (kind);
            CREATE TABLE even PARTITION OF job FOR VALUES IN (0); CREATE TABLE odd PARTITION OF job FOR VALUES IN (1);
            ALTER TABLE odd ADD FOREIGN KEY (queue) REFERENCES queue;
            INSERT INTO job SELECT n, n % 2, n % 2 FROM generate_series(1, 9000) n""")
        assert db.sql("DELETE FROM queue WHERE id = 0").row_count == 1
        with pytest.raises(phantomdb.PhantomError, match="violates foreign key"):
            db.sql("DELETE FROM queue WHERE id = 1")
        db.sql("DROP TABLE odd")
        assert db.sql("SELECT kind, count(*) FROM job GROUP BY 1").fetchall() == [(0, 4500)]


def test_copy_and_graphql_refuse_rows_that_fit_no_partition(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql(script("partitions"))
    with phantomdb.open(tmp_path, durability="none") as db:
        for table, line, message in (
            ("name", b"Bob\n", 'no partition of relation "name"'),
            ("sale_other", b"no\tsmall\t1\t1\n", "violates partition constraint"),
        ):
            with pytest.raises(CheckViolation, match=message):
                db.sql(f"COPY {table} FROM ?", [io.BytesIO(line)])
        answer = db.graphql('mutation { insertReading(rows: [{day: "2021-06-06"}]) { __typename } }')
        assert "no partition" in str(answer)
        assert db.sql("SELECT count(*) FROM reading_2022").scalar() == 2


@pytest.mark.parametrize(
    "text",
    [
        "CREATE TABLE x (id int, day date, FOREIGN KEY (id, day) REFERENCES reading_old (id, day))",
        "ALTER TABLE reading_old ALTER label SET DEFAULT 'x'",
        "ALTER TABLE a_small ADD FOREIGN KEY (amount) REFERENCES city ON DELETE SET NULL",
        "CREATE TRIGGER once AFTER INSERT ON reading_old EXECUTE FUNCTION note()",
        "ALTER TABLE reading ALTER label TYPE varchar(5)",
        "ALTER TABLE reading_old ENABLE ROW LEVEL SECURITY",
        "CREATE TABLE x (a sparsevec(3))",
        "CREATE TABLE x (a public.sparsevec(3))",
    ],
)
def test_unsupported_operations_on_partitions_are_refused(text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(script("partitions"))
        with pytest.raises(FeatureNotSupported):
            db.sql(text)


def test_an_inherited_index_is_altered_in_its_partition_alone(both: Both) -> None:
    shown = """SELECT relname, reloptions, obj_description(c.oid, 'pg_class'), obj_description(k.oid, 'pg_constraint')
    FROM pg_class c LEFT JOIN pg_constraint k ON conindid = c.oid WHERE relname LIKE 'z%'"""
    database = both.database("""CREATE SCHEMA s;
        CREATE TABLE z (a int PRIMARY KEY, b int, UNIQUE (a, b)) PARTITION BY LIST (a); CREATE INDEX ON z (b);
        CREATE TABLE z1 PARTITION OF z FOR VALUES IN (1); CREATE TABLE z2 PARTITION OF z DEFAULT PARTITION BY LIST (a);
        CREATE INDEX ON z2 (b DESC, a); CREATE TABLE s.z3 PARTITION OF z2 DEFAULT; CREATE INDEX z_own ON s.z3 (b, b)""")
    both.compare(
        database,
        f"""
ALTER INDEX z1_b_idx RENAME TO z2_b_idx
ALTER INDEX z1_b_idx RENAME TO z2
ALTER TABLE z1_b_idx RENAME TO z_first
ALTER TABLE z_first OWNER TO CURRENT_USER
ALTER TABLE s.z_own OWNER TO CURRENT_USER
ALTER TABLE IF EXISTS nowhere.z_first SET (fillfactor = 50)
ALTER TABLE z_first SET (fillfactor = 50)
ALTER INDEX z2_pkey RENAME TO z_key
ALTER TABLE s.z3_b_a_idx SET (fillfactor = 51)
ALTER TABLE s.z_own SET (fillfactor = 52)
COMMENT ON CONSTRAINT z1_a_b_key ON z1 IS 'pair'
COMMENT ON INDEX z_first IS 'first'
REINDEX INDEX s.z3_pkey
DROP INDEX z_first
{shown}
ALTER TABLE z DROP CONSTRAINT z_pkey
ALTER TABLE z ADD PRIMARY KEY (a)
ALTER TABLE z DETACH PARTITION z1
{shown}
ALTER TABLE z ATTACH PARTITION z1 FOR VALUES IN (1)
{shown}
BEGIN; CREATE ROLE stranger; SET ROLE stranger; ALTER INDEX z_first RENAME TO z_mine
ROLLBACK""",
    )
