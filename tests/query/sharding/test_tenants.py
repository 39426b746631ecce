"""Tables and collections that are sharded by what their primary key lacks."""

from __future__ import annotations

import random
import tarfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import datetime
from functools import partial
from pathlib import Path

import pyarrow as pa
import pytest
from graphql import get_introspection_query

import phantomdb
from phantomdb.core.errors import GroupUnavailable, RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import FORMAT_OF_ROLES
from phantomdb.core.storage.sharding.router import ROOT
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, DuplicateKey, ShardKeyNotFound
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import ForeignKeyViolation, QueryError, UniqueViolation
from phantomdb.query.execution.plan_cache import present
from phantomdb.query.sessions.session import Session
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.changes import watch_rows
from phantomdb.query.tables.tenants.shared import SharedTenants
from tests.simulator.local_groups import LocalGroups
from tests.support.old_formats import keys_of_format
from tests.support.paths import TESTS
from tests.support.tables.placement import counts, groups_asked, is_sharded, keys_by_place, requests_of, table_of

pytestmark = pytest.mark.slow

LEVELS = ["serializable", "snapshot", "read committed"]
BY_TENANT = " PARTITION BY HASH (tenant)"


def create(
    db: phantomdb.Database, clause: str = BY_TENANT, action: str = "ON DELETE CASCADE", index: str = "task"
) -> None:
    db.sql(f"""CREATE TABLE task (id bigserial PRIMARY KEY, tenant bigint, name text, UNIQUE (tenant, name)){clause};
        CREATE TABLE remark (id bigserial PRIMARY KEY, tenant int, task bigint REFERENCES task {action}, n int){clause};
        CREATE TABLE log (tenant bigint, task bigint REFERENCES task ON DELETE SET NULL ON UPDATE SET NULL){clause}""")
    if index:
        db.sql(f"CREATE INDEX ON remark ({index})")


def fill(db: phantomdb.Database) -> None:
    db.sql("""INSERT INTO task (tenant, name) SELECT i % 20, 'n' || i FROM generate_series(1, 200) i;
        INSERT INTO remark (tenant, task, n) SELECT tenant, id, n FROM task, generate_series(1, 3) n ORDER BY id, n;
        INSERT INTO log SELECT tenant, id FROM task""")


def verify(db: phantomdb.Database) -> None:
    db.session().run_statement(check_tables)


def test_the_rows_of_a_tenant_lie_in_one_group(db: phantomdb.Database, groups: LocalGroups) -> None:
    create(db)
    fill(db)
    db.sql("CREATE TABLE tenant (id int PRIMARY KEY) PARTITION BY HASH (id)")
    db.sql("INSERT INTO tenant SELECT generate_series(0, 19)")
    tenants = {group: set(keys) for group, keys in keys_by_place(groups, table_of(db, "tenant").id).items()}
    for name in ("task", "remark", "log"):
        places = keys_by_place(groups, table_of(db, name).id)
        assert {group: {key[:1] for key in keys} for group, keys in places.items()} == tenants
    assert db.sql("SELECT min(id), max(id) FROM remark").fetchall() == [(1, 600)]
    with pytest.raises(UniqueViolation, match="task_pkey") as caught:
        db.sql("INSERT INTO task VALUES (7, 99, 'x')")
    assert caught.value.detail == "Key (id)=(7) already exists."
    verify(db)


@pytest.fixture
def reference() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), memtable_bytes=4 << 20) as database:
        yield database


def count_groups(db: phantomdb.Database, groups: LocalGroups, text: str) -> int:
    """How many groups a statement asks. The run before it, which may gather statistics, is rolled back."""
    with pytest.raises(ZeroDivisionError), db.transaction() as txn:
        txn.sql(text).fetchall()
        raise ZeroDivisionError
    db.kv.put(b"newer", b"")  # so that no fetched rows are of the same snapshot
    with groups_asked(groups) as asked:
        db.sql(text).fetchall()
    return len(asked)


def test_statements_that_name_the_tenant_ask_its_group_only(db: phantomdb.Database, groups: LocalGroups) -> None:
    create(db)
    fill(db)
    db.sql("ANALYZE")
    for task in range(1, 7):
        for text in (
            "SELECT * FROM task WHERE tenant = {0} AND id = {0}",
            "SELECT * FROM task WHERE tenant = {0} ORDER BY id DESC LIMIT 3",
            "SELECT * FROM remark WHERE task = {0} AND tenant = {0}",
            "SELECT * FROM remark r JOIN task t ON t.id = r.task WHERE r.tenant = {0} AND r.n = 1 LIMIT 2",
            "SELECT max(name) FROM remark r JOIN task t ON t.id = r.task WHERE r.tenant = {0}",
            "UPDATE task SET name = name || 'x' WHERE tenant = {0} AND id = {0}",
            "UPDATE remark SET task = task + 20 WHERE tenant = {0} AND task = {0}",
            "INSERT INTO log VALUES ({0}, {0})",
        ):
            assert count_groups(db, groups, text.format(task)) == 1, text
        assert count_groups(db, groups, f"SELECT * FROM task WHERE id = {task}") <= 2
        assert count_groups(db, groups, f"INSERT INTO remark (tenant, task) VALUES ({task}, {task})") <= 2


@pytest.mark.parametrize("index", ["task", "tenant, task", ""])
def test_with_cached_sequences_even_inserts_and_cascades_ask_one_group(
    db: phantomdb.Database, groups: LocalGroups, index: str
) -> None:
    create(db, index=index)
    db.sql("ALTER SEQUENCE task_id_seq CACHE 100; ALTER SEQUENCE remark_id_seq CACHE 100")
    fill(db)
    db.sql("ANALYZE")
    tasks = db.sql("SELECT id, tenant FROM task ORDER BY id").fetchall()
    assert [tenant for _, tenant in tasks] == [i % 20 for i in range(1, 201)]
    for task, tenant in tasks[:6]:
        for text in (
            f"INSERT INTO remark (tenant, task) VALUES ({tenant}, {task})",
            f"UPDATE task SET name = name || 'x' WHERE id = {task}",
            f"DELETE FROM task WHERE id = {task}",
        ):
            assert count_groups(db, groups, text) == 1, text
    assert db.sql("SELECT count(*) FROM remark").fetchall() == [(582,)]
    verify(db)


@pytest.mark.parametrize("key", ["id bigserial PRIMARY KEY, UNIQUE (tenant, n)", "PRIMARY KEY (tenant, n)"])
def test_a_tenant_from_a_default_is_known_ahead(db: phantomdb.Database, groups: LocalGroups, key: str) -> None:
    db.sql(f"CREATE TABLE t (tenant int DEFAULT current_setting('app.tenant')::int, n int, {key}){BY_TENANT}")
    db.sql("ALTER SEQUENCE IF EXISTS t_id_seq CACHE 100")
    for tenant in range(6):
        insert = partial(db.sql, f"SET app.tenant = {tenant}; INSERT INTO t (n) SELECT generate_series(1, 40)")
        with groups_asked(groups) as asked:
            assert requests_of(groups, insert)["read"] == 1
        assert len(asked) == 1


def test_a_wrong_guess_of_a_key_needs_no_other_group(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql("""CREATE TABLE u (tenant int, n int, PRIMARY KEY (tenant, n)) PARTITION BY HASH (tenant);
        CREATE FUNCTION own() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.tenant = 1; RETURN new; END';
        CREATE TRIGGER own BEFORE INSERT ON u FOR EACH ROW EXECUTE FUNCTION own()""")
    with groups_asked(groups) as own:
        db.sql("INSERT INTO u VALUES (1, 0)")
    ask = groups._ask

    def only_own(kind: str, group: int, call: Callable[..., object]) -> object:
        if group not in {ROOT, *own}:
            raise GroupUnavailable
        return ask(kind, group, call)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(groups, "_ask", only_own)
        assert db.sql("INSERT INTO u SELECT i, i FROM generate_series(1, 10) i").row_count == 10


def test_a_detached_partition_stays_in_the_groups(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql("""CREATE TABLE whole (id int, day int, tenant int, PRIMARY KEY (id, day)) PARTITION BY LIST (day);
        CREATE TABLE part PARTITION OF whole FOR VALUES IN (1); ALTER TABLE whole PARTITION BY HASH (tenant)""")
    db.sql("INSERT INTO whole SELECT i, 1, i FROM generate_series(1, 50) i")
    db.sql("ALTER TABLE whole DETACH PARTITION part")
    places = keys_by_place(groups, table_of(db, "part").id)
    assert (sum(map(len, places.values())), places.get(ROOT)) == (50, None)
    db.sql("ALTER TABLE whole ATTACH PARTITION part FOR VALUES IN (1)")
    assert db.sql("SELECT count(*) FROM whole").fetchall() == [(50,)]
    verify(db)


def test_a_deep_page_by_id_is_cut_in_the_groups(db: phantomdb.Database) -> None:
    create(db)
    db.sql("INSERT INTO task (tenant) SELECT i % 20 FROM generate_series(1, 9000) i; ANALYZE")
    page = "SELECT * FROM task ORDER BY id LIMIT 2 OFFSET 1000"
    assert [row[0] for row in db.sql(page)] == [1001, 1002]
    assert "Gather" in str(db.sql(f"EXPLAIN {page}").fetchall())


def test_fragments_find_the_rows_of_a_tenant_with_a_collation(db: phantomdb.Database) -> None:
    for name, type_ in (("a", 'text COLLATE "de-x-icu"'), ("b", "text")):
        db.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, tenant {type_}){BY_TENANT}")
        db.sql(f"INSERT INTO {name} SELECT i, 't' || i FROM generate_series(1, 1500) i")
    assert db.sql("SELECT count(*) FROM a JOIN b ON a.tenant = b.tenant").fetchall() == [(1500,)]
    for n in range(1, 9):
        assert len(db.sql(f"SELECT a.id FROM a, (TABLE b LIMIT 1) b WHERE a.tenant = 't{n}'")) == 1


def test_many_rows_are_checked_in_few_trips(db: phantomdb.Database, groups: LocalGroups) -> None:
    create(db)
    db.sql("INSERT INTO task (tenant) SELECT i % 20 FROM generate_series(1, 5000) i")
    for text in (
        "INSERT INTO remark (tenant, task) SELECT i % 20, i FROM generate_series(1, 500) i",
        "INSERT INTO remark (tenant, task) SELECT 1, i FROM generate_series(501, 1000) i",  # of other tenants
        "INSERT INTO task (tenant) SELECT i % 20 FROM generate_series(1, 500) i",
        "DELETE FROM task WHERE id <= 500",
    ):
        assert requests_of(groups, partial(db.sql, text))["trip"] <= 40, text


def answer(db: phantomdb.Database, isolation: str, texts: list[str]) -> object:
    try:
        with db.transaction(isolation=isolation) as txn:
            return [sorted(txn.sql(text).fetchall(), key=repr) for text in texts]
    except QueryError as error:
        return error.sqlstate[:2]  # which of several broken constraints comes first depends on the order of rows


def random_statement(rng: random.Random) -> str:
    task, other, remark, name = rng.randrange(12), rng.randrange(12), rng.randrange(30), rng.randrange(30)
    tenant, second = (rng.choice(["0", "1", "2", "NULL"]) for _ in range(2))
    return rng.choice(
        [
            *[f"INSERT INTO task VALUES ({task}, {tenant}, 'n{name}')"] * 3,
            f"INSERT INTO task VALUES ({task}, {tenant}) ON CONFLICT (id) DO UPDATE SET tenant = {second} RETURNING *",
            f"INSERT INTO task VALUES ({task}, {tenant}, 'n{name}') ON CONFLICT DO NOTHING RETURNING *",
            *[f"INSERT INTO remark SELECT {remark}, tenant, id, 0 FROM task WHERE id = {task}"] * 4,
            f"INSERT INTO remark VALUES ({remark}, {tenant}, {task}, 1)",
            f"INSERT INTO log SELECT tenant, id FROM task WHERE id = {task}",
            f"INSERT INTO log VALUES ({tenant}, {task})",
            f"UPDATE task SET tenant = {tenant} WHERE id = {task} RETURNING *",
            f"UPDATE task SET id = {other} WHERE id = {task}",
            f"UPDATE task SET id = {task + other} - id WHERE id IN ({task}, {other})",
            f"UPDATE remark SET tenant = {tenant} WHERE id = {remark}",
            f"UPDATE remark SET task = {task} WHERE id = {remark}",
            f"UPDATE log SET tenant = {tenant} WHERE task = {task} RETURNING *",
            *[f"DELETE FROM task WHERE id = {task} RETURNING *"] * 2,
            f"DELETE FROM task WHERE tenant = {tenant} AND id > 8",
            f"DELETE FROM remark WHERE task = {task} AND tenant = {tenant} RETURNING id",
            f"DELETE FROM log WHERE tenant = {tenant} AND task IS NULL",
            f"SELECT * FROM remark r LEFT JOIN task t ON t.id = r.task WHERE r.tenant = {tenant}",
            f"SELECT * FROM task WHERE id > {task} ORDER BY id LIMIT 3",
            "SELECT tenant, id FROM task ORDER BY tenant NULLS FIRST, id LIMIT 3",
            "SELECT tenant, id FROM task ORDER BY tenant DESC, id DESC LIMIT 3",
            f"SELECT * FROM task WHERE tenant IS NULL OR tenant > {tenant} FOR UPDATE",
            f"SELECT * FROM log WHERE tenant = {tenant}",
            "SELECT t.id, name, count(*) FROM task t JOIN remark r ON r.task = t.id GROUP BY t.id",
        ]
    )


ACTIONS = [
    "ON DELETE CASCADE ON UPDATE CASCADE",
    "ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED",
    "ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED",
    "ON DELETE SET NULL ON UPDATE RESTRICT",
    "",
]
EVERYTHING = ["TABLE task", "TABLE remark", "TABLE log"]


@pytest.mark.heavy
@pytest.mark.seeds(3)
def test_random_statements_answer_as_on_tables_that_are_not_sharded(
    db: phantomdb.Database, reference: phantomdb.Database, seed: int
) -> None:
    rng = random.Random(seed)
    action, index = ACTIONS[seed % 5], ["task", "", "tenant, task", "task, n"][seed % 4]
    create(db, BY_TENANT, action, index)
    create(reference, "", action, index)
    for step in range(120):
        texts = [random_statement(rng) for _ in range(rng.choice([1, 1, 2, 3]))]
        if rng.random() < 0.04:
            clause = rng.choice([BY_TENANT, BY_TENANT, BY_TENANT, " REMOVE PARTITIONING"])
            db.sql(f"ALTER TABLE {rng.choice(['task', 'remark', 'log'])}{clause}")
        assert answer(db, LEVELS[step % 3], texts) == answer(reference, LEVELS[step % 3], texts), texts
        if step % 10 == 9:
            assert answer(db, "snapshot", EVERYTHING) == answer(reference, "snapshot", EVERYTHING)
    verify(db)


UNCHECKED_CHILDREN = {
    "before the clause": "ALTER TABLE task REMOVE PARTITIONING; {}; ALTER TABLE task" + BY_TENANT,
    "before its own clause": "ALTER TABLE remark PARTITION BY HASH (n, id); {}; ALTER TABLE remark" + BY_TENANT,
    "without triggers": "ALTER TABLE remark DISABLE TRIGGER ALL; {}; ALTER TABLE remark ENABLE TRIGGER ALL",
    "as a replica": "SET session_replication_role = replica; {}; RESET session_replication_role",
    "before a conversion": "{}; ALTER TABLE task ALTER id TYPE int USING id + 0",
    "before the key": "ALTER TABLE remark DROP CONSTRAINT remark_task_fkey; {}; ALTER TABLE remark ADD KEY",
    "before a key that is not valid": """ALTER TABLE remark DROP CONSTRAINT remark_task_fkey; {};
        ALTER TABLE remark ADD KEY NOT VALID""",
    "before a validation": """ALTER TABLE remark DROP CONSTRAINT remark_task_fkey; {};
        ALTER TABLE remark ADD KEY NOT VALID; ALTER TABLE remark VALIDATE CONSTRAINT remark_task_fkey""",
}


@pytest.mark.parametrize("when", UNCHECKED_CHILDREN)
def test_a_cascade_finds_the_child_of_another_tenant_however_it_came(db: phantomdb.Database, when: str) -> None:
    create(db)
    db.sql("INSERT INTO task VALUES (1, 1), (2, 1)")
    script = UNCHECKED_CHILDREN[when].format("INSERT INTO remark VALUES (1, 2, 1), (2, 1, 1), (3, 1, 2)")
    for text in script.replace("ADD KEY", "ADD FOREIGN KEY (task) REFERENCES task ON DELETE CASCADE").split(";"):
        db.sql(text)
    db.sql("DELETE FROM task WHERE id = 1")
    assert db.sql("SELECT id FROM remark").fetchall() == [(3,)]


def test_a_cascade_finds_children_whose_parent_a_replica_has_replaced(db: phantomdb.Database) -> None:
    create(db)
    db.sql("INSERT INTO task VALUES (1, 1); INSERT INTO remark VALUES (1, 1, 1)")
    db.sql("SET session_replication_role = replica")
    db.sql("DELETE FROM task; INSERT INTO task VALUES (1, 2); RESET session_replication_role")
    db.sql("DELETE FROM task")
    assert db.sql("TABLE remark").fetchall() == []


@pytest.mark.parametrize("tenant", [1, 2])
@pytest.mark.parametrize("index", ["task", ""])
@pytest.mark.parametrize("child_is_first", [True, False])
@pytest.mark.parametrize("isolation", LEVELS[:2])
def test_no_child_outlives_a_parent_that_is_deleted_meanwhile(
    db: phantomdb.Database, isolation: str, child_is_first: bool, index: str, tenant: int
) -> None:
    create(db, index=index)
    db.sql("INSERT INTO task VALUES (1, 1)")
    texts = ["DELETE FROM task WHERE id = 1", f"INSERT INTO remark VALUES (1, {tenant}, 1)"]
    with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as txn:
        txn.sql(texts[not child_is_first])
        db.session().sql(texts[child_is_first])


@pytest.mark.parametrize("isolation", LEVELS)
def test_concurrent_writers_keep_keys_unique_and_children_with_parents(db: phantomdb.Database, isolation: str) -> None:
    create(db)

    def write(seed: int) -> None:
        rng, session = random.Random(seed), db.session()
        for _ in range(60):
            task, tenant = rng.randrange(3), rng.randrange(3)
            choices = [
                f"INSERT INTO task VALUES ({task}, {tenant})",
                f"INSERT INTO remark (tenant, task) VALUES ({tenant}, {task})",
                f"INSERT INTO remark (tenant, task) SELECT tenant, id FROM task WHERE id = {task}",
                f"DELETE FROM task WHERE id = {task}",
            ]
            with (
                suppress(UniqueViolation, ForeignKeyViolation, RetryableConflict),
                session.transaction(isolation=isolation) as txn,
            ):
                txn.sql(rng.choice(choices))
                time.sleep(0.001)
            assert session.sql("SELECT id FROM remark WHERE task NOT IN (SELECT id FROM task)").fetchall() == []

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(write, range(3)))
    verify(db)


UPSERT = "mutation { upsertTask(rows: [{id: 7, tenant: 5}, {id: 900, tenant: 5}]) { id tenant name } }"


def test_the_declared_key_is_what_programs_see(db: phantomdb.Database, reference: phantomdb.Database) -> None:
    create(db)
    create(reference, "")
    for text in (
        "SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid::regclass::text !~ 'pg_'",
        "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'",
        "SELECT table_name, column_name, is_nullable FROM information_schema.columns WHERE table_schema = 'public'",
        "SELECT description FROM pg_description",
    ):
        assert sorted(db.sql(text).fetchall()) == sorted(reference.sql(text).fetchall())
    assert db.graphql(get_introspection_query()).data == reference.graphql(get_introspection_query()).data
    for each in (db, reference):
        fill(each)
    for call in (
        lambda each: each.collection("task").find_one({"_id": 7}),
        lambda each: list(each.collection("task").find({"_id": {"$gt": 7}}).sort("_id", -1).limit(3)),
        lambda each: each.collection("task").update_one({"_id": 7}, {"$set": {"tenant": 3}}).modified_count,
        lambda each: list(each.collection("task").list_indexes()),
        lambda each: each.collection("log").count_documents({"_id": {"$lt": 9}}),
        lambda each: each.graphql(UPSERT).data["upsertTask"],
        lambda each: each.graphql("mutation { deleteTaskById(id: 8) { tenant } }").data["deleteTaskById"],
        lambda each: each.graphql("{ task(where: {id: {eq: 7}}) { id tenant name } }").data["task"],
    ):
        assert call(db) == call(reference)


def test_triggers_policies_and_partitions_work_on_such_a_table(db: phantomdb.Database, groups: LocalGroups) -> None:
    db.sql("""CREATE TABLE event (id serial, day int, tenant text, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
        ALTER TABLE event PARTITION BY HASH (tenant);
        CREATE TABLE early PARTITION OF event FOR VALUES FROM (0) TO (5);
        CREATE TABLE late PARTITION OF event DEFAULT;
        CREATE FUNCTION lowered() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN NEW.tenant := lower(NEW.tenant); RETURN NEW; END';
        CREATE TRIGGER lowered BEFORE INSERT OR UPDATE ON event FOR EACH ROW EXECUTE FUNCTION lowered();
        INSERT INTO event (day, tenant) SELECT i % 10, 'T' || i % 25 FROM generate_series(1, 100) i;
        UPDATE event SET day = 9, tenant = 'T2' WHERE id = 1;
        CREATE ROLE t2; GRANT ALL ON event TO t2; ALTER TABLE event ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON event USING (tenant = current_user)""")
    assert is_sharded(counts(db, groups, "event"), 100)
    assert db.sql("SELECT id FROM late WHERE tenant = 't2' ORDER BY id").fetchall() == [(1,), (27,), (77,)]
    with db.session() as session:
        session.sql("SET ROLE t2")
        assert session.sql("SELECT id FROM event WHERE id < 9 ORDER BY id").fetchall() == [(1,), (2,)]
        with pytest.raises(QueryError, match="row-level security"):
            session.sql("INSERT INTO event VALUES (3, 3, 't2') ON CONFLICT (id, day) DO UPDATE SET tenant = 't2'")
    db.sql("ALTER TABLE event DETACH PARTITION early")
    assert db.sql("SELECT (SELECT count(*) FROM early), count(*) FROM event").fetchall() == [(49, 51)]
    verify(db)


@pytest.mark.heavy
@pytest.mark.parametrize(
    "change",
    [
        "ALTER tenant TYPE text",
        "ALTER tenant TYPE char(4)",
        "ALTER tenant TYPE numeric",
        'ALTER tenant TYPE text COLLATE "de-x-icu"',
        "ALTER id TYPE numeric",
        "DROP CONSTRAINT t_pkey",
        "DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (tenant, id)",
        "DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (n)",
        "DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id) DEFERRABLE",
        "DROP COLUMN id",
        "ADD COLUMN extra serial",
        "PARTITION BY HASH (id, tenant)",
        "PARTITION BY HASH (n), ALTER id TYPE text",
        "RENAME CONSTRAINT t_pkey TO other",
    ],
)
def test_changes_of_the_definition_keep_all_rows(db: phantomdb.Database, groups: LocalGroups, change: str) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, tenant int, n int); CREATE INDEX ON t (n)")
    db.sql("INSERT INTO t SELECT i, i % 30, -i FROM generate_series(1, 90) i; ALTER TABLE t" + BY_TENANT)
    before, moment = table_of(db, "t"), db.timestamp
    db.sql(f"ALTER TABLE t {change}")
    assert is_sharded(counts(db, groups, "t"), 90)
    assert db.sql("SELECT n FROM t WHERE tenant = '7' ORDER BY n").fetchall() == [(-67,), (-37,), (-7,)]
    assert db.sql("SELECT tenant::text FROM t WHERE n = -37").fetchall() == [("7",)]
    assert db.sql(f"SELECT n FROM t AS OF SYSTEM TIME {moment} WHERE n = -37").fetchall() == [(-37,)]
    verify(db)
    ids = {*before.stored_ids, *table_of(db, "t").stored_ids}
    db.sql("DROP TABLE t")
    assert not any(keys_by_place(groups, number) for number in ids)


@pytest.mark.heavy
@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_loads_aggregates_and_copies_have_all_rows(plain: phantomdb.Database, key: str) -> None:
    plain.sql(f"CREATE TABLE t (id int {key}, tenant int)" + BY_TENANT)
    for first in (0, 30_000):
        ids = range(first, first + 30_000)
        plain.load("t", pa.table({"id": ids, "tenant": [i % 7 or None for i in ids]}))
    plain.sql("CREATE DATABASE copy TEMPLATE main")
    wanted = [(i or None, len(range(i, 60_000, 7)), sum(range(i, 60_000, 7))) for i in (*range(1, 7), 0)]
    text = "SELECT tenant, count(*), sum(id) FROM t GROUP BY 1 ORDER BY 1"
    with closing(Session(plain, "copy")) as copy:
        assert plain.sql(text).fetchall() == SqlSession(copy).execute(text).fetchall() == wanted
    verify(plain)


@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_feeds_know_a_row_by_its_primary_key(db: phantomdb.Database, key: str) -> None:
    db.sql(f"CREATE TABLE t (id int {key}, tenant int); INSERT INTO t SELECT i, i FROM generate_series(1, 9) i")
    feed = watch_rows(db.queries.tables, with_old=True, timeout_s=10)
    db.sql("ALTER TABLE t" + BY_TENANT)
    db.sql("UPDATE t SET tenant = tenant + 1")
    assert sorted(change[1:] for change in next(feed).changes) == [((i,), (i, i), (i, i + 1)) for i in range(1, 10)]
    db.sql("DELETE FROM t WHERE id = 1; ALTER TABLE t REMOVE PARTITIONING; UPDATE t SET tenant = 0 WHERE id = 2")
    assert sorted(change[1:] for change in next(feed).changes) == [((1,), (1, 2), None), ((2,), (2, 3), (2, 0))]
    feed.close()


def test_a_table_that_an_older_release_has_sharded_by_row_number_stays_so_until_it_is_altered(
    db: phantomdb.Database, groups: LocalGroups
) -> None:
    with keys_of_format(FORMAT_OF_ROLES):
        db.sql("CREATE TABLE log (tenant int, n int)" + BY_TENANT)
    db.sql("INSERT INTO log SELECT 1, generate_series(1, 99); CREATE INDEX ON log (n); ALTER TABLE log ADD more int")
    for count in (4, 1):
        assert len(counts(db, groups, "log")) == count
        assert db.sql("SELECT count(*) FROM log WHERE tenant = 1 AND n > 9").fetchall() == [(90,)]
        db.sql("ALTER TABLE log" + BY_TENANT)


def open_sample(name: str, folder: Path) -> phantomdb.Database:
    with tarfile.open(TESTS / "samples" / f"{name}.tar.xz") as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return phantomdb.open(folder / "db")


@pytest.mark.parametrize("name", ["tenants-format-5", "shared-tenants-format-5"])
def test_the_stored_sample_opens(name: str, tmp_path: Path) -> None:
    with open_sample(name, tmp_path) as db:
        verify(db)
        assert db.collection("events").find_one({"of.tenant": "a"}) == db.collection("events").find_one(1) is not None
        db.sql("DELETE FROM task WHERE id = 1")
        assert db.sql("SELECT * FROM remark JOIN task ON id = task").fetchall() == [(None, 2, 2, None)]
        assert db.sql("SELECT count(*) FROM remark").fetchall() == [(1,)]


def test_the_stored_sample_has_its_shared_tenants_and_its_json_null(tmp_path: Path) -> None:
    with open_sample("shared-tenants-format-5", tmp_path) as db:
        verify(db)
        core, layouts = present(db.store.engine, None), db.queries.tables.layouts
        assert core is not None
        tasks, folders = (SharedTenants(layouts.of(table_of(db, name))) for name in ("task", "folder"))
        assert [tasks.has(core, [tenant]) for tenant in "ab"] == [True, False]
        assert folders.has_any(core) and folders.has_all(core)
        assert db.sql("INSERT INTO folder (id) VALUES (2) RETURNING jsonb_typeof(note)").fetchall() == [("null",)]


def test_a_backup_keeps_the_clause_and_the_marks(db: phantomdb.Database) -> None:
    create(db)
    fill(db)
    db.sql("INSERT INTO remark (tenant, task) VALUES (2, 1)")
    db.checkpoint("/copy")
    with phantomdb.open("/copy", file_system=db.store.file_system) as copy:
        assert table_of(copy, "task") == table_of(db, "task")
        copy.sql("DELETE FROM task WHERE id = 1")
        assert copy.sql("SELECT count(*) FROM remark").fetchall() == [(597,)]
        verify(copy)


# -------------------------------------------------------------------- collections

TENANTS = [1, 1.0, 2, 2.5, "a", None, {"x": 1}, True]


def random_call(rng: random.Random) -> Callable[[Collection], object]:
    identity = rng.choice([*range(12), None, 1.5, "x", {"a": 1}])
    tenant, other, n = rng.choice(TENANTS), rng.choice(TENANTS), rng.randrange(5)
    document = {
        "_id": identity,
        "n": n,
        "tags": [n, n + 1],
        **rng.choice([{"of": {"tenant": tenant}}] * 4 + [{}, {"of": 1}]),
    }
    found = rng.choice(
        [
            {"_id": identity},
            {"of.tenant": tenant},
            {"of.tenant": tenant, "_id": identity},
            {"of.tenant": tenant, "_id": {"$gte": n}},
            {"of.tenant": tenant, "tags": {"$gt": n}},
            {"of.tenant": {"$in": [tenant, other]}},
            {"of.tenant": {"$gt": 1}},
            {"of.tenant": {"$not": {"$lt": 2}}},
            {"of.tenant": {"$exists": False}},
            {"_id": {"$not": {"$gt": n}}},
            {"tags": n},
            {},
        ]
    )
    return rng.choice(
        [
            *[lambda c: c.insert_one(dict(document)).inserted_id] * 4,
            lambda c: c.replace_one({"_id": identity}, dict(document), upsert=True).modified_count,
            lambda c: c.update_many(found, {"$set": {"of": {"tenant": other}}, "$inc": {"n": 1}}).modified_count,
            lambda c: c.update_one({"_id": identity}, {"$unset": {"of": 1}}).modified_count,
            lambda c: c.find_one_and_delete(found, sort=[("_id", -1)]),
            *[lambda c: list(c.find(found).sort("_id"))] * 2,
            lambda c: list(c.find(found).sort([("of.tenant", 1), ("_id", 1)]).limit(4)),
            lambda c: c.find_one({"_id": identity}),
            lambda c: c.count_documents(found),
            lambda c: list(
                c.aggregate([{"$match": found}, {"$group": {"_id": "$n", "n": {"$sum": 1}}}, {"$sort": {"_id": 1}}])
            ),
        ]
    )


def outcome(call: Callable[[Collection], object], db: phantomdb.Database) -> object:
    try:
        return call(db.collection("c"))
    except DuplicateKey as error:
        return error.details


@pytest.mark.parametrize("seed", range(2))
def test_random_calls_answer_as_on_a_collection_that_is_not_sharded(
    db: phantomdb.Database, reference: phantomdb.Database, seed: int
) -> None:
    rng = random.Random(seed)
    db.create_collection("c", shard_key={"of.tenant": "hashed"})
    for each in (db, reference):
        each.collection("c").create_index([("of.tenant", 1), ("tags", 1)] if seed else "tags")
    for step in range(300):
        call = random_call(rng)
        assert outcome(call, db) == outcome(call, reference), step
    for condition in ("of -> 'tenant' = '2'", "of.tenant IS NULL", "_id = 3", "n > 1"):
        text = f"SELECT count(*), sum(n) FROM c WHERE {condition}"
        assert db.sql(text).fetchall() == reference.sql(text).fetchall()
    assert list(db.collection("c").list_indexes()) == list(reference.collection("c").list_indexes())
    verify(db)


def test_a_collection_is_sharded_by_a_field(db: phantomdb.Database, groups: LocalGroups) -> None:
    events, command = db.collection("events"), db.frontend("document").command
    events.create_index([("tenant", 1), ("n", 1)])
    events.insert_many([{"_id": i, "tenant": i % 20, "n": i} for i in range(200)] + [{"_id": -1, "tenant": [1]}])
    with pytest.raises(ShardKeyNotFound, match="array"):
        command({"shardCollection": "main.events", "key": {"tenant": "hashed"}})
    events.delete_one({"_id": -1})
    with events.watch() as stream:
        command({"shardCollection": "main.events", "key": {"tenant": "hashed"}})
        events.update_one({"_id": 5}, {"$set": {"tenant": 6}})
        assert next(stream)["updateDescription"]["updatedFields"] == {"tenant": 6}
    assert is_sharded(counts(db, groups, "events"), 200)
    assert counts(db, groups, "events", table_of(db, "events").indexes[0].name) == counts(db, groups, "events")
    for found in ({"tenant": 7}, {"tenant": 7.0, "_id": 27}, {"tenant": 7, "n": 27}):
        assert events.count_documents(found)
        with groups_asked(groups) as asked:
            events.update_many(found, {"$set": {"seen": True}})
        assert len(asked) == 1, found
    assert db.sql("SELECT count(*) FROM events WHERE tenant = 7").fetchall() == [(10,)]
    for write in (
        partial(events.insert_one, {"tenant": []}),
        partial(events.update_one, {}, {"$set": {"tenant": [1]}}),
    ):
        with pytest.raises(ShardKeyNotFound):
            write()
    with pytest.raises(CommandNotSupported, match="unique"):
        command({"shardCollection": "main.events", "key": {"tenant": 1}, "unique": True})
    with pytest.raises(BadValue):
        command({"shardCollection": "main.events", "key": {"_id.a": 1}})
    command("unshardCollection", "main.events")
    assert counts(db, groups, "events") == {ROOT: 200}
    db.sql("CREATE COLLECTION more PARTITION BY HASH (tenant); INSERT INTO more (tenant) SELECT generate_series(1, 50)")
    assert is_sharded(counts(db, groups, "more"), 50)
    verify(db)


@pytest.mark.heavy
@pytest.mark.parametrize("definition", ["COLLECTION t", "TABLE t (_id int PRIMARY KEY, tenant int, n int, kind int)"])
def test_an_update_changes_a_row_once_although_it_moves_ahead(plain: phantomdb.Database, definition: str) -> None:
    plain.sql(f"CREATE {definition}{BY_TENANT}")
    rows = plain.collection("t")
    rows.create_index("kind")
    rows.insert_many([{"_id": i, "tenant": i % 3, "n": 0, "kind": i % 3} for i in range(1500)])
    several = {"$in": [*range(12)]}
    filters = [{}, {"tenant": several}, {"kind": several}, {"$or": [{"_id": {"$lt": 900}}, {"kind": several}]}]
    for found, hint in zip(filters, [None, "_id_", "kind_1", None], strict=True):
        assert rows.update_many(found, {"$inc": {"tenant": 1, "kind": 1, "n": 1}}, hint=hint).matched_count == 1500
    for condition in ("true", "tenant IN (4, 5, 6, 7, 8)", "kind IN (6, 7, 8, 9)"):
        plain.sql(f"UPDATE t SET tenant = tenant + 1, kind = kind + 1, n = n + 1 WHERE {condition}")
    assert rows.distinct("n") == [7]


def test_searches_and_expiry_follow_rows_to_their_new_keys(db: phantomdb.Database) -> None:
    db.sql("""CREATE EXTENSION vector; CREATE TABLE t (id int PRIMARY KEY, tenant int, body text, v vector(2));
        CREATE INDEX ON t USING gin (to_tsvector('english', body)); CREATE INDEX ON t USING hnsw (v vector_l2_ops);
        INSERT INTO t SELECT i, i % 9, 'word' || i, ARRAY[i, 0] FROM generate_series(1, 300) i""")
    db.sql(f"ALTER TABLE t{BY_TENANT}; UPDATE t SET tenant = 50 WHERE id = 7")
    for ending in ("WHERE to_tsvector('english', body) @@ 'word7'", "ORDER BY v <-> '[7,0]' LIMIT 1"):
        assert db.sql(f"SELECT id, tenant FROM t {ending}").fetchall() == [(7, 50)]
    notes = db.create_collection("notes", shard_key={"tenant": 1}, collation={"locale": "en", "strength": 2})
    notes.create_index([("body", "text")])
    notes.create_index("at", expireAfterSeconds=1)
    notes.insert_many([{"_id": 1, "tenant": "A", "body": "tea"}, {"_id": 2, "tenant": "a", "at": datetime(2001, 1, 1)}])
    notes.insert_one({"_id": 2, "tenant": "b"})
    assert notes.update_many({"tenant": "a"}, {"$set": {"tenant": "c"}}).modified_count == 1
    assert notes.find_one({"$text": {"$search": "tea"}}) == {"_id": 1, "tenant": "c", "body": "tea"}
    verify(db)
