"""A row meets only the rules of its own partition, with the same outcome as if it met all."""

from __future__ import annotations

import random
from itertools import pairwise
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import CorruptionError
from phantomdb.query.errors import QueryError, UniqueViolation
from phantomdb.query.tables import rules
from phantomdb.query.tables.constraints import Reference
from phantomdb.query.tables.work import partitions

SCHEMA = """
CREATE EXTENSION btree_gist;
CREATE TABLE parent AS SELECT generate_series(0, 17) AS n; ALTER TABLE parent ADD PRIMARY KEY (n);
CREATE TABLE log (line text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO log VALUES (concat(TG_NAME, TG_OP, OLD, NEW)); RETURN NULL; END $$;
CREATE TABLE t (id int, k int, side int, n int) PARTITION BY {}"""
OWN_RULES = [
    "CREATE UNIQUE INDEX ON {0} (n); CREATE INDEX ON {0} ((n + id)) WHERE n > 2",
    "ALTER TABLE {0} ADD CHECK (n <> {1}), ADD FOREIGN KEY (n) REFERENCES parent; CREATE INDEX ON {0} (n)",
    "ALTER TABLE {0} ADD EXCLUDE USING gist (n WITH =), ADD CHECK (n <> {1})",
]
TRIGGER = "CREATE TRIGGER {0} AFTER INSERT OR UPDATE OR DELETE ON {0} FOR EACH ROW EXECUTE FUNCTION note()"
BOUNDS = {
    "RANGE (k)": ["FROM (6) TO (8)", "FROM (MINVALUE) TO (1)", "FROM (9) TO (MAXVALUE)", "FROM (2) TO (4)", None],
    "RANGE (k, side)": [f"FROM ({a}) TO ({b})" for a, b in pairwise(["1, 1", "3, MINVALUE", "3, 2", "5, 1", "9, 0"])],
    "LIST ((k::text))": ["IN ('3', '9')", "IN ('1', NULL)", None, "IN ('0')", "IN ('7', '2')"],
    "LIST ((12 / k))": ["IN (1)", "IN (2)", "IN (3, 4)", "IN (12)"],
    "HASH (k)": [f"WITH (MODULUS {m}, REMAINDER {r})" for m, r in [(4, 0), (8, 1), (4, 2), (8, 3), (8, 5)]],
}
CHANGES = [
    *["INSERT INTO t VALUES ({id}, {k}, {side}, {n})"] * 3,
    "INSERT INTO t VALUES ({id}, {k}, {side}, {n}) ON CONFLICT DO NOTHING",
    "UPDATE t SET n = {n} WHERE id = {old}",
    "UPDATE t SET k = {k} WHERE id = {old}",
    "UPDATE t SET side = {side}, n = {n} WHERE id = {old}",
    "DELETE FROM t WHERE n = {n}",
]


def history(folder: Path, key: str, has_triggers: bool) -> list[object]:
    """The outcomes of random changes. The first partition is divided again, and has rules for both of its parts."""
    chance, outcomes = random.Random(key), list[object]()
    with phantomdb.open(folder, durability="none") as db:
        db.sql(SCHEMA.format(key))
        for number, bound in enumerate(BOUNDS[key]):
            values = "DEFAULT" if bound is None else f"FOR VALUES {bound}"
            db.sql(f"CREATE TABLE p{number} PARTITION OF t {values} {'' if number else 'PARTITION BY LIST (side)'}")
        db.sql("CREATE TABLE a PARTITION OF p0 FOR VALUES IN (0); CREATE TABLE b PARTITION OF p0 FOR VALUES IN (1, 2)")
        db.sql(OWN_RULES[1].format("p0", 9))
        for number, name in enumerate(["a", "b", *[f"p{number}" for number in range(1, len(BOUNDS[key]))]]):
            db.sql(OWN_RULES[number % 3].format(name, number))
            if has_triggers:
                db.sql(TRIGGER.format(name))
        for step in range(300):
            old = chance.choice(db.sql("SELECT id FROM t ORDER BY id").fetchall() or [(0,)])[0]
            k, side, n = chance.choice([*range(11), "NULL"]), chance.randrange(4), chance.randrange(20)
            try:
                outcomes.append(db.sql(chance.choice(CHANGES).format(id=step, old=old, k=k, side=side, n=n)).row_count)
            except QueryError as error:
                outcomes.append(str(error))
        return [*outcomes, db.sql("TABLE t ORDER BY id").fetchall(), db.sql("TABLE log").fetchall(), db.verify()]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("has_triggers", [False, True])
@pytest.mark.parametrize("key", BOUNDS)
def test_routed_rows_fare_as_those_that_meet_all_rules(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, key: str, has_triggers: bool
) -> None:
    routed = history(tmp_path / "routed", key, has_triggers)
    monkeypatch.setattr(rules, "ROUTED_PARTITIONS", 1000)
    assert routed == history(tmp_path / "plain", key, has_triggers)
    assert routed.count(1) > 50


def test_a_row_meets_no_foreign_key_of_another_partition(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(SCHEMA.format("LIST (k)"))
    for k in range(7):
        db.sql(f"CREATE TABLE p{k} PARTITION OF t (FOREIGN KEY (n) REFERENCES parent) FOR VALUES IN ({k})")
    met, parent_key = [], Reference.parent_key
    monkeypatch.setattr(Reference, "parent_key", lambda key, row: met.append(key) or parent_key(key, row))
    db.sql("INSERT INTO t SELECT k, k, 0, 1 FROM generate_series(0, 6) k")
    assert len(met) == len(set(met)) == 7


@pytest.mark.parametrize("statement", ["DROP TABLE p1", "DROP TABLE p2, p1", "ALTER TABLE t DETACH PARTITION p1"])
def test_rows_that_leave_do_not_touch_the_indexes_of_the_default(db: phantomdb.Database, statement: str) -> None:
    db.sql(SCHEMA.format("LIST (k)"))
    for k in range(5):
        db.sql(f"CREATE TABLE p{k} PARTITION OF t (UNIQUE (n)) FOR VALUES IN ({k})")
    db.sql("""CREATE TABLE others PARTITION OF t (UNIQUE (n)) DEFAULT; CREATE INDEX ON others ((10 / side));
        CREATE INDEX ON t (n); INSERT INTO t (k, side, n) VALUES (1, 1, 5), (2, 1, 5), (2, 0, 6), (9, 1, 5)""")
    db.sql(statement)
    with pytest.raises(UniqueViolation):
        db.sql("INSERT INTO t (k, n) VALUES (1, 5)")
    assert db.verify()


def test_reindex_mends_a_default_that_has_lost_entries(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    db.sql(SCHEMA.format("LIST (k)"))
    db.sql("""CREATE TABLE p1 PARTITION OF t FOR VALUES IN (1);
        CREATE TABLE rest PARTITION OF t (PRIMARY KEY (n)) DEFAULT; INSERT INTO t (k, n) VALUES (1, 5), (9, 5)""")
    monkeypatch.setattr(partitions, "_with_old_bounds", lambda catalog, _: catalog)  # as in 0.2.0
    db.sql("DROP TABLE p1")
    with pytest.raises(CorruptionError):
        db.verify()
    db.sql("REINDEX TABLE t")
    assert db.verify()["index_entries"] == 1
