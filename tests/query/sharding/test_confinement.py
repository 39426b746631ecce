"""Queries from a tenant's rows to their children, by the foreign key alone."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from functools import partial

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.catalog.objects import ShardPrefix
from phantomdb.query.errors import ForeignKeyViolation, QueryError
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.placement import groups_asked
from tests.support.waiting import PATIENCE_S

BY_TENANT = " PARTITION BY HASH (tenant)"
DEFERRED = "DEFERRABLE INITIALLY DEFERRED"
JOIN = "SELECT r.id FROM task t JOIN remark r ON r.task = t.id WHERE t.tenant = {}"
CONFINED = [
    JOIN,
    JOIN + " AND t.id = 1",
    "SELECT t.id, count(r.id) FROM task t LEFT JOIN remark r ON r.task = t.id WHERE t.tenant = {} GROUP BY 1",
    "SELECT id FROM task t WHERE tenant = {} AND EXISTS (SELECT FROM remark WHERE task = t.id)",
    "SELECT id FROM task t WHERE tenant = {} AND NOT EXISTS (SELECT FROM remark WHERE task = t.id)",
    "SELECT id FROM task WHERE tenant = {} AND id IN (SELECT task FROM remark)",
    "SELECT id FROM remark WHERE task IN (SELECT id FROM task WHERE tenant = {})",
    "SELECT id, (SELECT max(id) FROM remark WHERE task = t.id) FROM task t WHERE tenant = {} ORDER BY id LIMIT 3",
    "SELECT * FROM task t, LATERAL (SELECT * FROM remark WHERE task = t.id ORDER BY id LIMIT 2) r WHERE t.tenant = {}",
    "SELECT * FROM (SELECT id FROM task WHERE tenant = {} ORDER BY id LIMIT 3) t LEFT JOIN remark ON task = t.id",
    "SELECT * FROM task LEFT JOIN (SELECT task, count(*) FROM remark GROUP BY 1) r ON task = id WHERE tenant = {}",
    "SELECT * FROM task t LEFT JOIN remark r ON r.task = t.id LEFT JOIN remark a ON a.up = r.id WHERE t.tenant = {}",
    """WITH RECURSIVE tree AS (SELECT id FROM remark WHERE tenant = {} AND up IS NULL
        UNION SELECT r.id FROM remark r JOIN tree ON r.up = tree.id) TABLE tree""",
]
OTHERS = [
    "SELECT * FROM remark r LEFT JOIN task t ON r.task = t.id AND t.tenant = {}",
    "SELECT * FROM remark r FULL JOIN (SELECT * FROM task WHERE tenant = {}) t ON r.task = t.id",
    "SELECT * FROM task t JOIN remark r ON r.up = t.id WHERE t.tenant = {}",
    "SELECT * FROM task t JOIN (SELECT * FROM remark ORDER BY id LIMIT 3) r ON r.task = t.id WHERE t.tenant = {}",
    "SELECT id FROM task WHERE tenant = {} AND id NOT IN (SELECT task FROM remark)",
    "SELECT id FROM remark WHERE task NOT IN (SELECT id FROM task WHERE tenant = {})",
    "UPDATE remark r SET up = up FROM task t WHERE r.task = t.id AND t.tenant = {} RETURNING r.id",
    JOIN + " FOR UPDATE",
    """WITH RECURSIVE tree AS (SELECT id FROM task WHERE tenant = {}
        UNION SELECT r.id FROM remark r JOIN tree ON r.task = tree.id) TABLE tree""",
    """WITH RECURSIVE tree AS (SELECT tenant FROM task WHERE tenant = {}
        UNION SELECT t.id FROM task t JOIN tree USING (tenant)) TABLE tree""",
]


def create(db: phantomdb.Database, action: str = "", index: str = "task", clause: str = BY_TENANT) -> None:
    db.sql(f"""CREATE TABLE task (id bigserial PRIMARY KEY, tenant bigint){clause};
        CREATE TABLE remark (id bigserial PRIMARY KEY, tenant int, task bigint REFERENCES task {action},
                             up bigint REFERENCES remark {action}){clause}""")
    if index:
        db.sql(f"CREATE INDEX ON remark ({index}); CREATE INDEX ON remark (up)")


def fill(db: phantomdb.Database, tasks: int = 200, tenants: int = 20) -> None:
    db.sql(f"""INSERT INTO task SELECT i, i % {tenants} FROM generate_series(1, {tasks}) i;
        INSERT INTO remark SELECT id, tenant, id FROM task;
        INSERT INTO remark SELECT id + {tasks}, tenant, id, id FROM task""")


def count_groups(db: phantomdb.Database, groups: LocalGroups, run: Callable[[], object]) -> int:
    """How many groups two runs ask, after one that may gather statistics."""
    run()
    with groups_asked(groups) as asked:
        for _ in range(2):
            db.kv.put(b"newer", b"")  # so that no fetched rows are of the same snapshot
            run()
    return len(asked)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("index", "tasks"),
    [("task", 200), ("task, up", 200), ("", 200), pytest.param("task", 9000, marks=pytest.mark.slow)],
)
def test_the_children_of_a_tenant_are_read_in_its_group(
    db: phantomdb.Database, groups: LocalGroups, index: str, tasks: int
) -> None:
    create(db, index=index)
    fill(db, tasks, 5)
    db.sql("INSERT INTO remark VALUES (0, 1, 2, 2); ANALYZE")  # tenant 2 is shared, and no other
    for text in CONFINED:
        assert count_groups(db, groups, partial(db.sql, text.format("?"), [1])) == 1, text
    assert (0,) in db.sql(JOIN.format("?"), [2]).fetchall()
    for tenant in (1, 2):
        assert ("all 4" in str(db.sql("EXPLAIN " + JOIN.format(tenant)).fetchall())) == (tenant == 2)


def test_nested_lists_policies_and_writers_stay_in_the_group(db: phantomdb.Database, groups: LocalGroups) -> None:
    create(db, DEFERRED)
    fill(db)
    db.sql("""INSERT INTO remark VALUES (0, 1, 2); CREATE ROLE app; GRANT SELECT ON task TO app;
        GRANT SELECT (id, task) ON remark TO app; ALTER TABLE task ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON task USING (tenant = current_setting('app.tenant')::int)""")
    nested = partial(db.graphql, "{ task(where: {tenant: {eq: 1}}) { remark { id } } }")
    assert [len(task["remark"]) for task in nested().data["task"]] == [2] * 10
    assert count_groups(db, groups, nested) == 1
    with db.transaction() as txn:
        txn.sql("INSERT INTO task VALUES (999, 1); INSERT INTO remark VALUES (999, 1, 999)")
        assert "all 4" not in str(txn.sql("EXPLAIN " + JOIN.format(1)).fetchall())
    with db.session() as session:
        joined = partial(session.sql, "SELECT r.id FROM task t JOIN remark r ON r.task = t.id")
        session.sql("SET ROLE app; SET app.tenant = 1")
        assert count_groups(db, groups, joined) == 1
        session.sql("SET app.tenant = 2")
        assert (0,) in joined().fetchall()


OF_SETTING = """CREATE FUNCTION own() RETURNS int STABLE LANGUAGE plpgsql
        AS $$BEGIN RETURN current_setting('app.tenant'); END$$;
    CREATE FUNCTION switch(id bigint) RETURNS text STABLE LANGUAGE plpgsql
        AS $$BEGIN RETURN set_config('app.tenant', '2', false); END$$;
    SET app.tenant = 1"""


@pytest.mark.slow
@pytest.mark.parametrize("tenant", ["current_setting('app.tenant')::int", "own()"])
@pytest.mark.parametrize("switch", ["switch(id)", "set_config('app.tenant', '2', false)"])
@pytest.mark.parametrize("link", ["task = t.id", "task = t.id AND tenant = t.tenant"])
def test_children_are_found_after_the_query_has_changed_its_tenant(
    db: phantomdb.Database, tenant: str, switch: str, link: str
) -> None:
    create(db)
    fill(db, 1)
    with db.session() as session:
        session.sql(OF_SETTING)
        text = f"SELECT {switch}, (SELECT count(*) FROM remark WHERE {link}) FROM task t WHERE tenant = {tenant}"
        assert session.sql(text).fetchall() == [("2", 2)]


@pytest.mark.slow
@pytest.mark.parametrize("tenant", ["own()", "1 AND switch(t.id) = '2'"])
def test_a_function_that_cannot_change_the_tenant_stays_in_the_group(
    db: phantomdb.Database, groups: LocalGroups, tenant: str
) -> None:
    create(db)
    fill(db)
    with db.session() as session:
        session.sql(OF_SETTING)
        assert count_groups(db, groups, partial(session.sql, JOIN.format(tenant))) == 1


PARENT, CHILD = "INSERT INTO task VALUES (1, 1)", "INSERT INTO remark VALUES (1, 2, 1)"
BOTH, TOGETHER = f"{PARENT}; {CHILD}", f"INSERT INTO task VALUES (1, 2); {CHILD}"
AS_REPLICA = "SET session_replication_role = replica; {}; RESET session_replication_role"
UNCHECKED = "ALTER TABLE {0} DISABLE TRIGGER ALL; {1}; ALTER TABLE {0} ENABLE TRIGGER ALL"
NEW_KEY = """ALTER TABLE remark DROP CONSTRAINT remark_task_fkey; {};
    ALTER TABLE remark ADD FOREIGN KEY (task) REFERENCES task"""
# Each ends with task 1 in tenant 1, and its remark in another.
HISTORIES = {
    "an insert": BOTH,
    "no tenant": f"{PARENT}; INSERT INTO remark VALUES (1, NULL, 1)",
    "a moved child": f"{PARENT}; INSERT INTO remark VALUES (1, 1, 1); UPDATE remark SET tenant = 2",
    "a moved parent": f"{TOGETHER}; UPDATE task SET tenant = 1",
    "exchanged keys": f"{TOGETHER}; INSERT INTO task VALUES (2, 1); UPDATE task SET id = 3 - id",
    "a late parent": f"BEGIN; {CHILD}; {PARENT}",
    "a late parent with a mark": f"INSERT INTO task VALUES (1, 3); UPDATE task SET id = 2; BEGIN; {CHILD}; {PARENT}",
    "a replaced parent": f"{TOGETHER}; BEGIN; DELETE FROM task; {PARENT}",
    "a savepoint": f"{PARENT}; BEGIN; SAVEPOINT s; {CHILD}; ROLLBACK TO s; {CHILD}",
    "a replica": AS_REPLICA.format(BOTH),
    "a replica's orphan": f"{AS_REPLICA.format(CHILD)}; {PARENT}",
    "a replica's delete": f"{TOGETHER}; {AS_REPLICA.format('DELETE FROM task')}; {PARENT}",
    "disabled triggers": f"ALTER TABLE remark DISABLE TRIGGER ALL; {BOTH}",
    "an unchecked orphan": f"{UNCHECKED.format('remark', CHILD)}; {PARENT}",
    "an unchecked delete": f"{TOGETHER}; {UNCHECKED.format('task', 'DELETE FROM task')}; {PARENT}",
    "a later key": NEW_KEY.format(BOTH),
    "a key that is not valid": NEW_KEY.format(BOTH) + " NOT VALID",
    "a validation": NEW_KEY.format(BOTH) + " NOT VALID; ALTER TABLE remark VALIDATE CONSTRAINT remark_task_fkey",
    "a later clause": f"ALTER TABLE task REMOVE PARTITIONING; {BOTH}; ALTER TABLE task{BY_TENANT}",
    "the child's later clause": f"ALTER TABLE remark PARTITION BY HASH (id); {BOTH}; ALTER TABLE remark{BY_TENANT}",
    "an orphan before the clause": f"""ALTER TABLE task REMOVE PARTITIONING; {AS_REPLICA.format(CHILD)};
        ALTER TABLE task{BY_TENANT}; {PARENT}""",
    "a clause before the check": f"""ALTER TABLE task REMOVE PARTITIONING; BEGIN; {CHILD};
        ALTER TABLE task{BY_TENANT}; {PARENT}""",
    "a late parent of a changed child": f"""BEGIN; INSERT INTO remark VALUES (5, 2, 1); UPDATE remark SET id = 1;
        {PARENT}""",
    "a replica's commit": f"BEGIN; {CHILD}; {PARENT}; SET LOCAL session_replication_role = replica",
    "a replica's move": f"{TOGETHER}; {AS_REPLICA.format('UPDATE task SET tenant = 1')}",
    "a replica's new key": f"{TOGETHER}; {AS_REPLICA.format('UPDATE task SET id = 7')}; {PARENT}",
    "a renamed key": f"BEGIN; {CHILD}; ALTER TABLE remark RENAME CONSTRAINT remark_task_fkey TO other; {PARENT}",
    "a rewritten parent": f"{BOTH}; ALTER TABLE task ADD x float DEFAULT random(); VACUUM FULL task",
    "a converted parent": f"{TOGETHER}; ALTER TABLE task ALTER tenant TYPE int USING 1",
    "a converted child": f"""{PARENT}; INSERT INTO remark VALUES (1, 1, 1);
        ALTER TABLE remark ALTER tenant TYPE bigint USING 2""",
    "a spared child": f"""{NEW_KEY.format(TOGETHER)} ON DELETE CASCADE;
        CREATE TRIGGER spare BEFORE DELETE ON remark FOR EACH ROW EXECUTE FUNCTION spare(); DELETE FROM task;
        {PARENT}""",
}


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("history", HISTORIES)
def test_the_child_of_another_tenant_is_found_however_it_came(db: phantomdb.Database, history: str) -> None:
    create(db, DEFERRED)
    db.sql("CREATE FUNCTION spare() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
    with db.session() as session:
        for text in HISTORIES[history].split(";"):
            session.sql(JOIN.format(1))
            session.sql(text)
        assert session.sql(JOIN.format(1)).fetchall() == [(1,)]
        session.sql("COMMIT")
    assert db.sql(JOIN.format(1)).fetchall() == [(1,)]


def test_a_function_finds_it_before_its_statement_has_checked_the_key(db: phantomdb.Database) -> None:
    create(db)
    db.sql(f"""{TOGETHER}; CREATE FUNCTION again() RETURNS bigint LANGUAGE plpgsql
        AS 'BEGIN {PARENT}; RETURN ({JOIN.format(1)}); END'""")
    assert db.sql("DELETE FROM task RETURNING again()").fetchall() == [(1,)]


@pytest.mark.parametrize("clause", ["", BY_TENANT])
@pytest.mark.parametrize("change", ["DELETE FROM task", "UPDATE remark SET task = 7"])
def test_a_deferred_check_outlives_the_name_of_its_key(db: phantomdb.Database, clause: str, change: str) -> None:
    create(db, DEFERRED, clause=clause)
    db.sql(TOGETHER)
    with pytest.raises(ForeignKeyViolation, match="other"), db.transaction() as txn:
        txn.sql(f"{change}; ALTER TABLE remark RENAME CONSTRAINT remark_task_fkey TO other")


def test_a_live_query_notices_the_first_such_child(db: phantomdb.Database) -> None:
    create(db)
    db.sql(PARENT)
    with db.live(JOIN.format(1)) as live:
        assert live.next(PATIENCE_S).rows == []
        db.sql(CHILD)
        assert live.next(PATIENCE_S) is not None


def test_it_is_found_where_the_catalog_has_no_id_for_shared_tenants(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.query.catalog.sharding.ShardPrefix", lambda *fields: ShardPrefix(*fields[:3]))
    create(db)
    monkeypatch.undo()
    db.sql(f"{BOTH}; ALTER TABLE task{BY_TENANT}")
    assert db.sql(JOIN.format(1)).fetchall() == [(1,)]


@pytest.mark.slow
def test_it_is_found_after_a_load_and_in_the_past(db: phantomdb.Database) -> None:
    create(db)
    db.load("task", pa.table({"id": [1], "tenant": [1]}))
    db.load("remark", pa.table({"id": [1], "tenant": [2], "task": [1]}))
    assert db.sql(JOIN.format(1)).fetchall() == [(1,)]
    then = f"AS OF SYSTEM TIME {db.timestamp}"
    db.sql(f"TRUNCATE task, remark; {PARENT}")
    for tasks in ("task", f"task {then}"):
        text = f"SELECT remark.id FROM {tasks} JOIN remark {then} ON task = task.id WHERE task.tenant = 1"
        assert db.sql(text).fetchall() == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["text", "varchar(40)", 'text COLLATE "de-x-icu"', "char(40)", "uuid", "numeric"])
def test_it_is_found_for_tenants_of_other_types_and_two_columns(db: phantomdb.Database, type_: str) -> None:
    own, other = f"'{1:032}'", f"'{2:032}'"
    db.sql(f"""CREATE TABLE task (id text PRIMARY KEY, tenant {type_}, n int) PARTITION BY HASH (n, tenant);
        CREATE TABLE remark (id int, n int, tenant {type_}, task text REFERENCES task) PARTITION BY HASH (n, tenant);
        INSERT INTO task VALUES ('a', {own}, 7)""")
    for count, tenant in enumerate([own, other], 1):
        db.sql(f"INSERT INTO remark VALUES (1, 7, {tenant}, 'a')")
        assert len(db.sql(JOIN.format(f"{own} AND t.n = 7"))) == count


def test_a_serializable_reader_conflicts_with_the_first_such_child(db: phantomdb.Database) -> None:
    create(db)
    db.sql(PARENT)
    with pytest.raises(RetryableConflict), db.transaction(isolation="serializable") as txn:
        txn.sql(JOIN.format(1) + "; INSERT INTO task VALUES (5, 5)")
        db.session().sql(CHILD)


def test_such_a_child_conflicts_with_the_replacement_of_its_parent(db: phantomdb.Database) -> None:
    create(db)
    db.sql("INSERT INTO task VALUES (1, 3)")
    with pytest.raises(RetryableConflict), db.transaction(isolation="snapshot") as txn:
        txn.sql(CHILD)
        db.session().sql(f"DELETE FROM task; {PARENT}")


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_two_writers_share_a_tenant_at_once(db: phantomdb.Database, isolation: str) -> None:
    create(db)
    db.sql(PARENT + ", (2, 1)")
    with db.transaction(isolation=isolation) as txn, db.session() as other:
        txn.sql(CHILD)
        other.sql("SET lock_timeout = '10s'; INSERT INTO remark VALUES (2, 2, 2)")
        other.sql("SELECT FROM task FOR NO KEY UPDATE NOWAIT")
    assert len(db.sql(JOIN.format(1))) == 2


def random_change(rng: random.Random) -> str:
    task, other, remark, tenant = rng.randrange(8), rng.randrange(8), rng.randrange(16), rng.choice([0, 1, 2, "NULL"])
    parent = f"INSERT INTO task VALUES ({task}, {tenant}) ON CONFLICT DO NOTHING"
    child = f"INSERT INTO remark VALUES ({remark + 12}, {rng.randrange(3)}, {task})"
    delete = f"DELETE FROM task WHERE id = {task}"
    return rng.choice(
        [
            child,
            f"{child}; {parent}",
            f"{delete}; {parent}",
            f"{AS_REPLICA.format(rng.choice([child, delete]))}; {parent}",
            f"WITH d AS ({delete} RETURNING id) INSERT INTO task SELECT id, {tenant} FROM d",
            f"INSERT INTO task VALUES ({task}, 0) ON CONFLICT (id) DO UPDATE SET tenant = {tenant}",
            f"INSERT INTO remark VALUES (40, 0, NULL, 41), (41, {tenant}, NULL, NULL)",
            f"UPDATE task SET id = {other}, tenant = {tenant} WHERE id = {task}",
            f"UPDATE task SET id = {task + other} - id WHERE id IN ({task}, {other})",
            f"UPDATE remark SET tenant = {tenant} WHERE id = {remark}",
            f"UPDATE remark SET {rng.choice(['task', 'up'])} = {task} WHERE id = {remark}",
            f"UPDATE remark SET id = {task + other} - id WHERE id IN ({task}, {other})",
        ]
    )


def answers(db: phantomdb.Database, isolation: str, texts: list[str]) -> Iterator[object]:
    try:
        with db.transaction(isolation=isolation) as txn:
            yield from (sorted(txn.sql(text).fetchall(), key=repr) for text in texts)
    except QueryError as error:
        yield error.sqlstate[:2]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.seeds(2)
def test_random_histories_answer_as_on_tables_that_are_not_sharded(db: phantomdb.Database, seed: int) -> None:
    rng = random.Random(seed)
    action = [DEFERRED, "ON DELETE CASCADE ON UPDATE CASCADE", "", "ON DELETE SET NULL " + DEFERRED][seed % 4]
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as reference:
        create(db, action, ["task", "", "task, up"][seed % 3])
        create(reference, action, clause="")
        for step in range(60):
            for each in (db, reference) if step % 2 == 0 else ():  # soon, since marks stay
                each.sql("TRUNCATE task, remark")
                fill(each, 6, 3)
            shapes = [JOIN, CONFINED[-1], *rng.sample(CONFINED + OTHERS, 2)]
            queries = [text.format(tenant) for text in shapes for tenant in range(3)]
            level = rng.choice(["serializable", "snapshot", "read committed"])
            for texts in ([*random_change(rng).split(";"), *queries], queries):
                assert list(answers(db, level, texts)) == list(answers(reference, level, texts)), texts
