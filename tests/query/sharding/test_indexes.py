"""Keys of types and inverted indexes in sharded tables."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.errors import UniqueViolation
from tests.simulator.local_groups import LocalGroups
from tests.support.indexes import by_index, column
from tests.support.old_formats import keys_of_format

pytestmark = pytest.mark.slow


def test_equal_values_meet_in_one_group(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE pair AS (a int, b numeric)")
    db.sql("CREATE TABLE t (at pair PRIMARY KEY, other pair UNIQUE) PARTITION BY HASH (at)")
    db.sql("INSERT INTO t SELECT (n, 1.0)::pair, (n, 2.0)::pair FROM generate_series(1, 20) n")
    for n in range(1, 21):
        for row in (f"'({n},1.00)', NULL", f"'(0,0)', '({n},2.00)'"):
            with pytest.raises(UniqueViolation):
                db.sql(f"INSERT INTO t VALUES ({row})")
        assert column(db, f"SELECT at::text FROM t WHERE at = '({n},1)'::pair") == [f"({n},1.0)"]


def test_outdated_keys_are_built_again_in_the_groups(db: phantomdb.Database, groups: LocalGroups) -> None:
    with keys_of_format(3):
        db.sql("CREATE TABLE t (ip inet PRIMARY KEY, other inet UNIQUE, tags int[]) PARTITION BY HASH (ip)")
        db.sql("CREATE TABLE u (id int PRIMARY KEY, other inet UNIQUE, tags int[]) PARTITION BY HASH (id)")
        db.sql("CREATE INDEX t_tags ON t USING gin (tags); CREATE INDEX u_tags ON u USING gin (tags)")
        for table, key in (("t", "('1.1.1.' || n)::inet"), ("u", "n")):
            db.sql(f"""INSERT INTO {table} SELECT {key}, ('2.2.2.' || n)::inet, ARRAY[n, -n % 5]
                       FROM generate_series(1, 250) n""")
    db._instance.rebuild_outdated()
    for table in "tu":
        db.sql(f"INSERT INTO {table} SELECT {'other' if table == 't' else 0}, NULL, '{{7,-2}}' FROM {table} LIMIT 1")
        query = f"SELECT count(*) FROM {table} WHERE "
        assert column(db, query + "other BETWEEN '2.2.2.9' AND '2.2.2.10'") == [2]
        assert column(db, query + "tags @> '{-2,7}'") == [2]
    db.verify()


def test_an_inverted_index_asks_all_groups(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, tags int[]) PARTITION BY HASH (id)")
    db.sql("CREATE INDEX by_tags ON t USING gin (tags)")
    db.sql("INSERT INTO t SELECT n, ARRAY[n % 2, 10 + n % 500] FROM generate_series(1, 2000) n")
    assert by_index(db, "by_tags", "SELECT id FROM t WHERE tags @> '{1,17}' ORDER BY id") == [7, 507, 1007, 1507]
    db.sql("UPDATE t SET tags = '{}' WHERE tags && '{17,18}'")
    assert column(db, "SELECT count(*) FROM t WHERE tags <@ '{}'") == [8]
    db.verify()
