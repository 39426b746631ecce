"""The groups run a large UPDATE or DELETE, so the rows do not pass through the statement's node."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import pytest
from msgspec.structs import replace

import phantomdb
from phantomdb.cluster.fragments import changes
from phantomdb.core.errors import DiskFull, PhantomError
from phantomdb.core.storage.limits import FORMAT_OF_TYPES
from phantomdb.query.executors.rows import executor
from phantomdb.query.tables.agreement import check_tables
from tests.support.cluster.fragments import Twins, twins_of

pytestmark = pytest.mark.slow

ROWS = 1200
TABLE_BYTES = ROWS * 800
TABLES = f"""
    CREATE TABLE kind (id int PRIMARY KEY);
    CREATE TABLE page (tenant int, id int, n int CHECK (n < 100000), kind int REFERENCES kind, code int, body text,
                       twice int GENERATED ALWAYS AS (2 * n) STORED, seen timestamptz, PRIMARY KEY (tenant, id))
        PARTITION BY HASH (tenant);
    CREATE INDEX ON page (n);
    CREATE TABLE remark (tenant int, page int, PRIMARY KEY (tenant, page),
                         FOREIGN KEY (tenant, page) REFERENCES page ON DELETE CASCADE ON UPDATE CASCADE)
        PARTITION BY HASH (tenant);
    INSERT INTO kind SELECT generate_series(0, 5);
    INSERT INTO page SELECT n % 40, n, n, n % 5, n, repeat(md5(n::text), 25) FROM generate_series(0, {ROWS - 1}) n;
    INSERT INTO remark SELECT tenant, id FROM page WHERE id % 3 = 0;
    ANALYZE"""
ALL = "UPDATE page SET n = n + 1"


@pytest.fixture
def twins(monkeypatch: pytest.MonkeyPatch) -> Iterator[Twins]:
    monkeypatch.setattr(changes, "LEAST_ROWS", 100)
    monkeypatch.setattr(executor, "MOST_COST", 100.0)  # of a direct run
    with twins_of(TABLES) as made:
        made.groups.routing.piece_bytes = 64 << 10
        yield made
        assert not any(participant.prepared for participant in made.groups.participants.values())


def outcome(db: phantomdb.Database, text: str, parameters: Sequence[object] = ()) -> object:
    try:
        return db.sql(text, parameters).row_count
    except PhantomError as error:
        return type(error), str(error)


def is_in_groups(twins: Twins, text: str, parameters: Sequence[object] = ()) -> bool:
    """Runs the change in both databases, which must agree, and returns whether the groups have staged it."""
    twins.clear()
    twins.groups.requests.clear()
    assert outcome(twins.sharded, text, parameters) == outcome(twins.whole, text, parameters)
    staged, moved_bytes = twins.groups.requests["own stage"], twins.answered_bytes
    require_same(twins)
    assert not staged or moved_bytes < 0.1 * TABLE_BYTES  # here the leaders' own lookups count too
    return bool(staged)


def require_same(twins: Twins) -> None:
    for text in ("SELECT tenant, id, n, kind, code, body, twice, seen IS NULL FROM page", "SELECT * FROM remark"):
        assert sorted(twins.sharded.sql(text).fetchall()) == sorted(twins.whole.sql(text).fetchall())
    assert twins.sharded.session().run_statement(check_tables) == twins.whole.session().run_statement(check_tables)


def once_before(monkeypatch: pytest.MonkeyPatch, owner: object, name: str, call: Callable[[], object]) -> None:
    original, calls = getattr(owner, name), [call]

    def replaced(*arguments: object) -> object:
        for waiting in calls[:]:
            calls.clear()
            waiting()
        return original(*arguments)

    monkeypatch.setattr(owner, name, replaced)


def in_another_session(db: phantomdb.Database, text: str) -> None:
    db.session().frontend("sql").execute(text)


def test_the_groups_change_their_own_rows_entries_and_children(twins: Twins) -> None:
    assert is_in_groups(twins, ALL)
    assert is_in_groups(twins, "UPDATE page SET kind = kind + ?, seen = now() WHERE code <> ?", [1, 7])
    assert is_in_groups(
        twins, "UPDATE page SET n = (SELECT max(id) FROM kind) + n, body = repeat(body, 1 + id / 1100 * 11)"
    )
    assert is_in_groups(twins, "UPDATE page SET id = id + 4000, body = left(body, 800)")
    assert is_in_groups(twins, "DELETE FROM page WHERE code % 4 <> 0")
    assert is_in_groups(twins, "DELETE FROM page")


def test_a_change_that_needs_other_groups_or_its_session_runs_at_its_node(twins: Twins) -> None:
    twins.sql("CREATE FUNCTION raised(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN n + 1; END $$")
    for text in (
        "UPDATE page SET tenant = tenant + 1",
        "UPDATE page SET tenant = tenant + id / 1190",
        "UPDATE page SET n = raised(n)",
        "UPDATE page SET n = n + floor(random())::int",
        "UPDATE page SET n = n + 1 RETURNING n",
        "UPDATE page SET n = kind.id FROM kind WHERE kind.id = page.kind",
        "CREATE UNIQUE INDEX ON page (code)",
        "UPDATE page SET code = code + 1",
        "UPDATE page SET code = 5000 + id % 1199",
        "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.n := 7; RETURN NEW; END $$",
        "CREATE TRIGGER f BEFORE UPDATE ON page FOR EACH ROW EXECUTE FUNCTION f()",
        ALL,
    ):
        assert not is_in_groups(twins, text), text


def test_a_change_that_only_reads_in_other_groups_runs_at_its_node(twins: Twins) -> None:
    twins.sql("""CREATE TABLE author (id int PRIMARY KEY) PARTITION BY HASH (id); INSERT INTO author VALUES (1);
                 ALTER TABLE page ADD author int REFERENCES author""")
    assert not is_in_groups(twins, "UPDATE page SET author = 1")


def test_a_change_that_only_writes_in_other_groups_runs_at_its_node(twins: Twins) -> None:
    twins.sql("CREATE UNIQUE INDEX ON page (code)")
    assert not is_in_groups(twins, "UPDATE page SET code = NULL")


@pytest.mark.parametrize(("request_name", "field"), [("Change", "catalog_version"), ("Stage", "token")])
def test_a_group_declines_another_catalog_and_the_writes_of_another_run(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, request_name: str, field: str
) -> None:
    request = getattr(changes, request_name)
    monkeypatch.setattr(changes, request_name, lambda *fields: replace(request(*fields), **{field: bytes(8)}))
    assert not is_in_groups(twins, ALL)


def test_a_broken_constraint_is_reported_as_without_groups(twins: Twins) -> None:
    for text in ("n = n + 98801", "kind = id / 199", "n = 1 / (id - 1100)", "id = least(id, 1159)"):
        assert not is_in_groups(twins, f"UPDATE page SET {text}")


def test_a_later_statement_of_the_transaction_sees_the_change(twins: Twins) -> None:
    for text in ("BEGIN", ALL, ALL, "COMMIT", f"{ALL}; {ALL}", f"DO $$ BEGIN {ALL}; {ALL}; END $$"):
        twins.sql(text)
    for db in (twins.sharded, twins.whole):
        db.executemany("UPDATE page SET n = n + ?", [[1], [2]])
    require_same(twins)


def test_explain_analyze_counts_the_rows(twins: Twins) -> None:
    assert f"rows={ROWS} loops" in str(twins.sharded.sql(f"EXPLAIN ANALYZE {ALL}").fetchall())


def test_foreign_keys_stay_off_for_a_replica(twins: Twins) -> None:
    twins.sql("SET session_replication_role = replica")
    assert not is_in_groups(twins, "DELETE FROM page")


def test_older_nodes_get_no_request(twins: Twins) -> None:
    twins.sharded.store.allowed_format = lambda: FORMAT_OF_TYPES
    assert not is_in_groups(twins, ALL)


def test_policies_hold_in_the_groups(twins: Twins) -> None:
    twins.sql("""CREATE ROLE clerk; GRANT ALL ON page, kind TO clerk; ALTER TABLE page ENABLE ROW LEVEL SECURITY;
                 CREATE POLICY own ON page USING (kind <> current_setting('app.kind')::int) WITH CHECK (n < 1250);
                 SET app.kind = 3""")
    for step, is_allowed in ((1, True), (100, False)):
        twins.sql("SET ROLE clerk")
        twins.groups.requests.clear()
        found, expected = (outcome(db, f"UPDATE page SET n = n + {step}") for db in (twins.sharded, twins.whole))
        assert (found, bool(twins.groups.requests["own stage"])) == (expected, is_allowed)
        twins.sql("RESET ROLE")
        require_same(twins)
    for text in ("SET ROLE clerk", "BEGIN ISOLATION LEVEL SERIALIZABLE", ALL, ALL, "COMMIT", "RESET ROLE"):
        twins.sql(text)
    require_same(twins)


@pytest.mark.parametrize(
    ("level", "rival"),
    [
        ("read committed", "UPDATE page SET n = n + 500 WHERE tenant = 1 AND id = 1"),
        ("serializable", "UPDATE page SET n = n + 500 WHERE tenant = 1 AND id = 1"),
        ("read committed", "DELETE FROM kind WHERE id = 5"),
        ("serializable", "ALTER TABLE remark ADD CHECK (page < 4000)"),
    ],
)
def test_a_commit_in_between_repeats_the_statement(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, level: str, rival: str
) -> None:
    twins.sql(f"SET default_transaction_isolation = '{level}'")
    text = "UPDATE page SET n = n + 1, kind = kind + 1, id = id + 4000"
    once_before(monkeypatch, twins.groups, "delegate", lambda: in_another_session(twins.sharded, rival))
    twins.whole.sql(rival)
    assert outcome(twins.sharded, text) == outcome(twins.whole, text)
    require_same(twins)


def test_a_serializable_change_takes_a_row_that_comes_meanwhile(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    twins.sql("SET default_transaction_isolation = serializable")
    rival = "INSERT INTO page VALUES (3, 5000, 0)"
    once_before(monkeypatch, twins.groups, "commit", lambda: in_another_session(twins.sharded, rival))
    assert twins.sharded.sql(ALL).row_count == ROWS + 1


def test_a_child_that_comes_meanwhile_is_deleted_too(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    rival = "INSERT INTO remark VALUES (1, 1)"
    once_before(monkeypatch, twins.groups, "delegate", lambda: in_another_session(twins.sharded, rival))
    assert twins.sharded.sql("DELETE FROM page").row_count == ROWS
    assert twins.sharded.sql("SELECT * FROM remark").fetchall() == []


def test_pieces_are_discarded_if_one_group_cannot_stage(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    stage = twins.groups.stage

    def failing(name: bytes, group: int, part: bytes) -> None:
        stage(name, group, part)
        if group == 8:
            raise DiskFull

    monkeypatch.setattr(twins.groups, "stage", failing)
    twins.sql(ALL)
    assert twins.groups.requests["own stage"]
    require_same(twins)


def test_subscribers_get_all_rows_in_one_commit(twins: Twins) -> None:
    with twins.sharded.changes(["page"], timeout_s=30) as stream:
        twins.sharded.sql(ALL)
        assert twins.groups.requests["own stage"]
        assert len(next(stream).changes) == ROWS
