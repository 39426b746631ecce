"""The groups check new constraints and build indexes, so the rows stay where they are."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence

import pytest

import phantomdb
from phantomdb.cluster.fragments import answering, definitions
from phantomdb.cluster.fragments.messages import Answer, Build, Declined
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.catalog.work import DropRange
from phantomdb.query.errors import CheckViolation, ForeignKeyViolation, UniqueViolation
from phantomdb.query.tables import work
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.rows import RowTransaction
from tests.support.cluster.fragments import Twins, twins_of
from tests.support.tables.placement import table_of

pytestmark = pytest.mark.slow

ROWS = 2000
TABLE_BYTES = ROWS * 800
PAGES = f"""
    CREATE TABLE kind (id int PRIMARY KEY);
    CREATE TABLE book (id int PRIMARY KEY, tenant int, title text) PARTITION BY HASH (tenant);
    CREATE TABLE shelf (tenant int, id int, title text, PRIMARY KEY (tenant, id)) PARTITION BY HASH (tenant);
    CREATE TABLE page (tenant int, id int, n int, kind int, book int, gap int, body text, PRIMARY KEY (tenant, id))
        PARTITION BY HASH (tenant);
    INSERT INTO kind SELECT generate_series(0, 4);
    INSERT INTO book SELECT n, n % 100, repeat('b', 800) FROM generate_series(0, 999) n;
    INSERT INTO shelf SELECT tenant, id, title FROM book;
    INSERT INTO page SELECT n % 100, n, n, n % 5, n % 1000, nullif(n, 1500), repeat(md5(n::text), 25)
        FROM generate_series(0, {ROWS - 1}) n"""
BUILT = [
    "CREATE INDEX ON page (n)",
    "CREATE INDEX ON page (tenant, n) WHERE n % 7 = 0",
    "CREATE UNIQUE INDEX ON page (gap)",
    "CREATE UNIQUE INDEX ON page (left(body, 20)) WHERE n > 5",
    "CREATE INDEX ON page USING gin (to_tsvector('simple', left(body, 3)))",
    "ALTER TABLE page ADD EXCLUDE USING gist (int4range(n, n + 1) WITH &&) WHERE (n < 200)",
]


@pytest.fixture
def twins() -> Iterator[Twins]:
    with twins_of(PAGES) as made:
        made.clear()
        yield made


@pytest.fixture
def in_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each table counts as large, and each round of a build has one small batch."""
    for name, value in {"SMALL_TABLE_ROWS": 10, "BATCH_ROWS": 200, "SLOW_BATCH_ROWS": 200, "ROUND_S": 0.0}.items():
        monkeypatch.setattr(work, name, value)


def outcome(db: phantomdb.Database, text: str) -> object:
    try:
        db.sql(text)
    except PhantomError as error:
        return type(error), str(error)
    return None


def agrees(twins: Twins) -> bool:
    """Whether all indexes are public, and have the entries of their rows."""
    found, expected = (db.session().run_statement(check_tables) for db in (twins.sharded, twins.whole))
    return bool(found == expected)


def after_each_round(monkeypatch: pytest.MonkeyPatch, call: Callable[[int], object]) -> None:
    build, rounds = definitions.FragmentWork.build, iter(range(1000))

    def built(*given: object) -> object:
        result = build(*given)
        call(next(rounds))
        return result

    monkeypatch.setattr(definitions.FragmentWork, "build", built)


# -------------------------------------------------------------------- constraints


@pytest.mark.parametrize(
    "change",
    [
        "ADD CHECK (n >= 0)",
        "ADD CHECK (length(body) = 800 AND now() > '2000-01-01')",
        "ALTER n SET NOT NULL",
        "ADD CONSTRAINT c CHECK (gap >= 0) NOT VALID; ALTER TABLE page VALIDATE CONSTRAINT c",
        "ADD FOREIGN KEY (kind) REFERENCES kind",
        "ADD FOREIGN KEY (book) REFERENCES book",
        "ADD FOREIGN KEY (tenant, book) REFERENCES shelf",
        "ADD later int DEFAULT 1 CHECK (later = 1)",
    ],
)
def test_a_new_constraint_moves_no_rows(twins: Twins, change: str) -> None:
    twins.sharded.sql(f"ALTER TABLE page {change}")
    assert twins.answered_bytes < 0.02 * TABLE_BYTES


def test_a_broken_constraint_is_reported_as_without_groups(twins: Twins) -> None:
    twins.sql("CREATE FUNCTION is_low(n int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RETURN n < 1999; END $$")
    twins.sql("CREATE INDEX ON page (gap); UPDATE page SET book = 5000 - id, kind = id WHERE id IN (777, 778, 1301)")
    for change in (
        "ADD CHECK (n <> 1999)",
        "ADD CHECK (1 / (n - 700) < 2)",
        "ADD CHECK (is_low(n))",
        "ALTER gap SET NOT NULL",
        "ADD CHECK (gap IS NOT NULL), ALTER gap SET NOT NULL",
        "ADD FOREIGN KEY (kind) REFERENCES kind",
        "ADD FOREIGN KEY (book) REFERENCES book",
        "ADD FOREIGN KEY (tenant, book) REFERENCES shelf",
        "ADD FOREIGN KEY (tenant, gap) REFERENCES page MATCH FULL",
        "ADD UNIQUE (book)",
    ):
        found, expected = (outcome(db, f"ALTER TABLE page {change}") for db in (twins.sharded, twins.whole))
        assert found == expected is not None, change


def test_a_check_sees_the_writes_of_its_transaction(twins: Twins) -> None:
    with pytest.raises(CheckViolation), twins.sharded.transaction() as transaction:
        transaction.sql("UPDATE page SET n = -1 WHERE tenant = 7 AND id = 7")
        transaction.sql("ALTER TABLE page ADD CHECK (n >= 0)")
    with twins.sharded.transaction() as transaction:
        transaction.sql("DELETE FROM page WHERE tenant = 0 AND id = 1500")
        transaction.sql("ALTER TABLE page ALTER gap SET NOT NULL")


def test_a_parent_in_another_tenant_is_marked(twins: Twins) -> None:
    db = twins.sharded
    db.sql("DELETE FROM page WHERE book < 40; UPDATE page SET book = id - 100 WHERE id BETWEEN 100 AND 139")
    db.sql("UPDATE page SET tenant = tenant + 1 WHERE book < 40")  # some stay in their parent's group
    db.sql("ALTER TABLE page ADD FOREIGN KEY (book) REFERENCES book")
    for number in range(40):
        with pytest.raises(ForeignKeyViolation):
            db.sql("DELETE FROM book WHERE id = ?", [number])


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
@pytest.mark.parametrize(
    ("change", "write"),
    [
        ("ADD CHECK (n >= 0)", "INSERT INTO page (tenant, id, n) VALUES (3, -1, -1)"),
        ("ADD FOREIGN KEY (tenant, book) REFERENCES shelf", "DELETE FROM shelf WHERE tenant = 3 AND id = 3"),
    ],
)
def test_a_check_that_missed_a_commit_conflicts(twins: Twins, isolation: Isolation, change: str, write: str) -> None:
    transaction = twins.sharded.transaction(isolation=isolation)
    transaction.sql("SELECT FROM kind")
    twins.sharded.sql(write)
    with pytest.raises(RetryableConflict), transaction:
        transaction.sql(f"ALTER TABLE page {change}")


def test_checks_of_documents_and_of_rows_that_expire_are_those_without_groups() -> None:
    with twins_of("CREATE COLLECTION event PARTITION BY HASH (_id)") as twins:
        for db in (twins.sharded, twins.whole):
            events = db.collection("event")
            events.insert_many([{"_id": n, "n": n, "mixed": n or "zero", "tags": [n, -n]} for n in range(300)])
            events.create_index("tags", partialFilterExpression={"mixed": {"$gt": 100}})
        twins.sql("""CREATE TABLE visit (id int PRIMARY KEY, seen timestamptz) PARTITION BY HASH (id);
                     INSERT INTO visit VALUES (6, NULL), (7, '2000-01-01')""")
        for text, is_refused in (
            ("ALTER TABLE event ADD CHECK (mixed >= 0)", True),
            ("ALTER TABLE event ADD CHECK (n <> 7)", True),
            ("ALTER TABLE event ADD CHECK (n >= 0)", False),
            ("ALTER TABLE visit ADD CHECK (id <> 7)", True),
            ("CREATE INDEX ON visit (seen) WITH (expire_after = '1 minute')", False),
            ("INSERT INTO visit VALUES (8, '2000-01-01')", False),
            ("ALTER TABLE visit ADD CHECK (id < 7)", False),
        ):
            found, expected = (outcome(db, text) for db in (twins.sharded, twins.whole))
            assert found == expected and (found is not None) == is_refused, text
        assert agrees(twins)


# -------------------------------------------------------------------- indexes


def test_a_small_table_sends_only_what_its_index_has(twins: Twins) -> None:
    twins.sql("CREATE INDEX ON page (tenant, n) WHERE n < 100")
    assert twins.answered_bytes < 0.01 * TABLE_BYTES
    twins.sql("CREATE UNIQUE INDEX by_gap ON page (gap); REINDEX INDEX by_gap")
    assert twins.answered_bytes < 0.1 * TABLE_BYTES
    twins.sql(";".join(BUILT))
    assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
@pytest.mark.parametrize("text", BUILT)
def test_the_rows_of_a_large_table_are_read_only_by_their_group(twins: Twins, text: str) -> None:
    read, scanned = twins.groups.read, list[tuple[threading.Thread, int]]()
    prefix = b"t" + table_of(twins.sharded, "page").id.to_bytes(4)

    def noting(requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        answers = read(requests)
        for (group, request), answer in zip(requests, answers, strict=True):
            if request[0] == Read.PAGE and answer.count(prefix) > 20:
                scanned.append((threading.current_thread(), group))
        return answers

    twins.groups.read = noting
    twins.sql(text)
    assert {thread.name for thread, _ in scanned} == {"phantomdb-fragment"}
    assert len({*scanned}) == len(dict(scanned))
    assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
def test_equal_rows_in_two_groups_end_a_unique_build(twins: Twins) -> None:
    twins.sql("UPDATE page SET n = -1 WHERE id BETWEEN 1990 AND 1999")
    with pytest.raises(UniqueViolation):
        twins.sharded.sql("CREATE UNIQUE INDEX ON page (n)")
    assert not table_of(twins.sharded, "page").indexes


@pytest.mark.usefixtures("in_steps")
@pytest.mark.parametrize(
    "between",
    [
        "UPDATE page SET n = n + 1, tenant = tenant + 1 WHERE id % 50 = 0; DELETE FROM page WHERE id % 70 = 0",
        "ALTER TABLE page PARTITION BY HASH (id)",
        "ALTER TABLE page REMOVE PARTITIONING",
        "DROP INDEX by_n",
    ],
)
def test_a_build_follows_what_happens_between_its_rounds(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, between: str
) -> None:
    twins.whole.sql("CREATE INDEX by_n ON page (n)")
    after_each_round(monkeypatch, lambda number: number == 0 and twins.sql(between))
    twins.sharded.sql("CREATE INDEX by_n ON page (n)")
    assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
def test_a_build_begins_anew_if_its_index_was_emptied(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    def empty(rows: RowTransaction) -> None:
        """As a new format of its keys does."""
        table = table_of(twins.sharded, "page")
        work.execute(rows, [DropRange(table.indexes[0].id)])

    def interfere(number: int) -> None:
        if number == 1:
            twins.sharded.session().run_statement(empty)
            twins.sharded.sql("COMMENT ON TABLE page IS 'changed'")

    after_each_round(monkeypatch, interfere)
    twins.sql("CREATE INDEX ON page (n)")
    assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
def test_the_groups_build_indexes_of_vectors_and_documents() -> None:
    points = """CREATE EXTENSION vector; CREATE TABLE point (id int PRIMARY KEY, v vector(2)) PARTITION BY HASH (id);
                INSERT INTO point SELECT n, ARRAY[n % 40, n / 40]::vector FROM generate_series(0, 1199) n;
                CREATE COLLECTION event PARTITION BY HASH (_id)"""
    with twins_of(points, "CREATE INDEX ON point USING hnsw (v vector_l2_ops)") as twins:
        for db in (twins.sharded, twins.whole):
            db.collection("event").insert_many([{"_id": n, "tags": [n, -n]} for n in range(1000)])
            db.collection("event").create_index("tags")
        assert twins.compare("SELECT id FROM point ORDER BY v <-> '[7.1,9.2]' LIMIT 3")[0] == (367,)
        assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
def test_a_group_builds_nothing_by_another_rule(twins: Twins, monkeypatch: pytest.MonkeyPatch) -> None:
    answer, once = definitions.answer_build, threading.Lock()
    waiting = ["ALTER TABLE page PARTITION BY HASH (id)"]

    def answering_late(root: object, request: Build, cancellation: object) -> Answer:
        with once:
            if request.hash_slots >> 16 and waiting:
                twins.sharded.sql(waiting.pop())
            return answer(root, request, cancellation)

    monkeypatch.setattr(answering, "answer_build", answering_late)
    twins.sql("CREATE INDEX ON page (n)")
    assert not waiting
    assert agrees(twins)


@pytest.mark.usefixtures("in_steps")
@pytest.mark.parametrize("refusal", [Declined(), InvalidArgument("malformed request about a fragment")])
def test_the_statements_node_builds_while_a_group_declines(
    twins: Twins, monkeypatch: pytest.MonkeyPatch, refusal: Exception
) -> None:
    answer, rounds = answering.FragmentRuns.answer, list[int]()

    def refusing(runs: answering.FragmentRuns, participant: object, snapshot: int, data: bytes) -> bytes:
        if participant.group == 8 and rounds:
            if isinstance(refusal, Declined):
                return b""
            raise refusal
        return answer(runs, participant, snapshot, data)

    after_each_round(monkeypatch, rounds.append)
    monkeypatch.setattr(answering.FragmentRuns, "answer", refusing)
    twins.sql("CREATE INDEX ON page (n)")
    assert 1 < len(rounds) < 6
    assert agrees(twins)
