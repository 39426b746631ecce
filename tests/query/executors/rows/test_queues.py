"""Looking for work in a large table costs the rows that are due, not those that are done or not yet due."""

import re
from datetime import UTC, datetime, timedelta

import pytest

import phantomdb
from phantomdb.query.execution import plan_cache as prepared

pytestmark = pytest.mark.variants("sharded")

TABLES = """
CREATE TYPE state AS ENUM ('new', 'retry', 'active', 'done');
CREATE TABLE job (id int PRIMARY KEY, state state, queue text, priority int, due float8, is_visible bool, note text);
INSERT INTO job SELECT n, CASE WHEN n <= 3 THEN 'new' WHEN n <= 5 THEN 'retry' ELSE 'done' END::state, 'mail',
    nullif(n % 3, 0), n, n <= 4, 'job ' || n FROM generate_series(1, 20000) n;
"""


@pytest.fixture(scope="module")
def jobs(tmp_path_factory):
    with phantomdb.open(tmp_path_factory.mktemp("queues") / "db", durability="none") as db:
        db.sql(TABLES)
        yield db


@pytest.fixture
def db(jobs):
    yield jobs
    jobs.sql("DROP INDEX IF EXISTS i")


def ids(db, query, parameters=()):
    return [row[0] for row in db.sql(query, parameters).fetchall()]


def access(db, query, parameters=(), how="EXPLAIN ANALYZE"):
    """How the row executor reads the first table; None: the query goes to the vector executor."""
    text = "\n".join(ids(db, f"{how} {query}", parameters))
    return re.findall(r"Access: (.*)", text)[0] if "Executor: rows" in text else None


def test_a_range_that_only_the_run_knows_is_tried_in_the_row_executor(db):
    db.sql("CREATE INDEX i ON job (due)")
    query = "SELECT id, note FROM job WHERE due <= ? AND note <> '' ORDER BY due"
    assert access(db, query, [2.0]) == "index i of job: high bound"
    assert access(db, query, [15000.0]) is None
    for due in (2, 15000, 3, 3, 9000):
        assert ids(db, query, [float(due)]) == list(range(1, due + 1))


@pytest.mark.parametrize("direction, expected", [("", [1, 4, 2, 5, 3, 6]), ("DESC", [6, 3, 5, 2, 4, 1])])
def test_a_skip_scan_passes_over_what_is_not_due(db, direction, expected):
    db.sql("CREATE INDEX i ON job (priority, due)")
    query = f"SELECT id FROM job WHERE due <= ? ORDER BY priority {direction}, due {direction} LIMIT 9 FOR UPDATE"
    assert access(db, query, [6.0]).startswith("index i of job: each value of column 1, high bound")
    assert ids(db, query, [6.0]) == expected
    assert ids(db, query.replace("FOR UPDATE", "OFFSET 3"), [6.0]) == expected[3:]


@pytest.mark.parametrize("priority", [0, 1, 7, None])
def test_a_skip_scan_conflicts_with_a_row_that_it_would_have_found(db, priority):
    db.sql("CREATE INDEX i ON job (priority, due)")
    with pytest.raises(phantomdb.RetryableConflict), db.session() as other, db.transaction() as transaction:
        assert "each value" in access(transaction, "SELECT note FROM job WHERE due = -1")
        transaction.sql("UPDATE job SET note = '' WHERE id = 10000")
        other.sql("INSERT INTO job (id, priority, due) VALUES (0, ?, -1)", [priority])
    db.sql("DELETE FROM job WHERE id = 0")


def test_an_update_by_a_skip_scan_changes_each_row_once(db):
    db.sql("CREATE TABLE pair (a int, b int, c int, PRIMARY KEY (a, b))")
    db.sql("INSERT INTO pair SELECT n % 3, n / 3, 0 FROM generate_series(0, 2999) n")
    assert access(db, "UPDATE pair SET a = a + 3 WHERE b = 7", how="EXPLAIN").endswith("each value of column 1")
    assert db.sql("UPDATE pair SET a = a + 3 WHERE b = 7").row_count == 3
    assert ids(db, "SELECT a FROM pair WHERE b = 7") == [3, 4, 5]


@pytest.mark.slow
@pytest.mark.parametrize("predicate", ["state = 'new'", "state IN ('new', 'retry')", "state < 'active'"])
@pytest.mark.parametrize("how", ["EXPLAIN", "EXPLAIN ANALYZE"])
def test_a_partial_index_serves_the_values_of_a_parameter_that_it_has(db, predicate, how):
    db.sql(f"CREATE INDEX i ON job (queue, due) WHERE {predicate}")
    query = "SELECT id FROM job WHERE queue = ? AND state = ? ORDER BY due LIMIT 4 FOR UPDATE SKIP LOCKED"
    assert access(db, query, ["mail", "new"], how) == "index i of job: 1 equal"
    assert access(db, query, ["mail", "done"], how) == "scan of job"
    for state, expected in [("new", [1, 2, 3]), ("done", [6, 7, 8, 9]), ("retry", [4, 5]), (None, [])] * 2:
        assert ids(db, query, ["mail", state]) == expected
    with pytest.raises(phantomdb.PhantomError, match="invalid input value for enum"):
        db.sql(query, ["mail", "lost"])


def test_an_index_serves_the_rare_values_of_a_parameter(db, monkeypatch):
    db.sql("CREATE INDEX i ON job (state)")
    query = "SELECT count(note) FROM job WHERE state = ?"
    assert access(db, query, ["new"]) == "index i of job: 1 equal"
    assert access(db, query, ["done"]) is None
    monkeypatch.setattr(prepared, "MOST_VARIANTS", 1)
    assert [ids(db, f"{query} ", [state]) for state in ("new", "retry", "done", "new")] == [[3], [2], [19995], [3]]


def test_the_index_of_a_partition_serves_its_key_as_a_parameter(db):
    db.sql("""CREATE TABLE task (queue text, id int, is_done bool) PARTITION BY LIST (queue);
        CREATE TABLE mail PARTITION OF task FOR VALUES IN ('mail');
        CREATE TABLE other PARTITION OF task DEFAULT;
        CREATE INDEX open_mail ON mail (id) WHERE NOT is_done;
        CREATE INDEX open_other ON other (id) WHERE NOT is_done;
        INSERT INTO task SELECT (ARRAY['mail', 'sms', 'fax'])[1 + n % 3], n, n > 6 FROM generate_series(1, 3000) n""")
    query = "WITH next AS (SELECT id FROM task WHERE queue = ? AND NOT is_done ORDER BY id FOR UPDATE) TABLE next"
    for queue, index, expected in ("mail", "open_mail", [3, 6]), ("sms", "open_other", [1, 4]):
        assert access(db, query, [queue]).startswith(f"index {index} ")
        assert ids(db, query, [queue]) == expected


@pytest.mark.parametrize("condition", ["is_visible <> false", "is_visible IS TRUE"])
def test_an_index_serves_each_way_to_test_a_flag(db, condition):
    db.sql("CREATE INDEX i ON job (is_visible)")
    assert access(db, f"SELECT note FROM job WHERE {condition}") == "index i of job: 1 equal"
    assert ids(db, f"SELECT id FROM job WHERE {condition}") == [1, 2, 3, 4]


@pytest.mark.slow
@pytest.mark.parametrize("type_", ["timestamp", "date"])
@pytest.mark.parametrize(
    "zone, change",
    [("Europe/Berlin", "2024-03-31T01"), ("Europe/Berlin", "2024-10-27T01"), ("Pacific/Apia", "2011-12-30T10")],
)
def test_an_index_of_local_times_serves_a_comparison_with_a_moment(type_, zone, change, tmp_path):
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        db.sql(f"""SET TIME ZONE '{zone}'; CREATE TABLE t (id serial PRIMARY KEY, at {type_}, same {type_});
            INSERT INTO t (at) SELECT '{change}:00'::timestamp + n * interval '30m' FROM generate_series(-150, 150) n;
            INSERT INTO t (at) VALUES ('infinity'), ('-infinity'), (NULL); UPDATE t SET same = at;
            CREATE INDEX i ON t (at)""")
        moment = datetime.fromisoformat(change).replace(tzinfo=UTC)
        assert access(db, "SELECT same FROM t WHERE at < ?", [moment]) == "index i of t: high bound"
        values = [str(moment + timedelta(minutes=30 * step)) for step in (-49, -3, -2, -1, 0, 1, 2, 3, 47)]
        for operator in ("<", "<=", "=", ">=", ">"):
            for value in (*values, "infinity", "-infinity", "0001-01-02", "9999-12-30", None):
                query = f"SELECT id FROM t WHERE {{}} {operator} ?::timestamptz ORDER BY -id"
                assert ids(db, query.format("at"), [value]) == ids(db, query.format("same"), [value])


def test_an_index_serves_a_condition_that_a_null_switches_off(db):
    db.sql("CREATE INDEX i ON job (due) WHERE state = 'retry'")
    query = """SELECT count(note) FROM job
        WHERE ($1::int IS NULL OR id = $1) AND ($2::state IS NULL OR state = $2 OR false)"""
    assert access(db, query, [7, None]) == "index job_pkey of job: 1 equal"
    assert access(db, query, [None, "retry"]) == "index i of job: all"
    counts = {(7, None): 1, (8, "new"): 0, (2, "new"): 1, (None, "retry"): 2, (None, "new"): 3, (None, None): 20000}
    assert {values: ids(db, query, values)[0] for values in counts} == counts


def test_an_index_serves_like_with_an_escape(db):
    db.sql("CREATE INDEX i ON job (note)")
    query = "SELECT id FROM job WHERE note = ? OR note LIKE ? ESCAPE '!' ORDER BY due"
    assert access(db, query, ["job 7", "j!ob 2000%"]) == "index i of job: 1 equal"
    assert ids(db, query, ["job 7", "j!ob 2000%"]) == [7, 2000, 20000]


def test_a_first_row_that_may_not_exist_is_looked_for_in_a_partial_index(db):
    db.sql("CREATE INDEX i ON job (due) WHERE state = ANY (ARRAY['new'::state, 'active'::state])")
    query = "SELECT note FROM job WHERE state = 'active' AND priority = 1 LIMIT 1"
    assert access(db, query) == "index i of job: all"


def test_an_update_from_an_array_reads_by_its_elements(db):
    query = "UPDATE job SET note = note FROM unnest(?::int[]) n WHERE id = n"
    assert access(db, query, [[3, 5]], "EXPLAIN") == "index job_pkey of job: 1 equal"
    assert db.sql(query, [[3, 5, 5, None, -1]]).row_count == 2


def test_a_correlated_subquery_runs_once_for_each_outer_value(db):
    query = """SELECT (SELECT sum(id) FROM job o WHERE id <= coalesce(j.priority, 3) + ? AND id > 0) FROM job j
        WHERE id <= 6 ORDER BY id"""
    with db.session() as session:
        session.sql("SET phantomdb.executor = 'row'")
        assert [ids(session, query, [more]) for more in (0, 1)] == [[1, 3, 6] * 2, [3, 6, 10] * 2]
        assert re.search(r"SubPlan.*loops=3 ", "\n".join(ids(session, f"EXPLAIN ANALYZE {query}", [0])))


def test_a_join_by_a_column_with_one_common_value_is_tried_in_the_row_executor(db):
    db.sql("CREATE INDEX i ON job (queue); CREATE TABLE queue (id int PRIMARY KEY, name text)")
    db.sql("INSERT INTO queue VALUES (1, 'mail'), (2, 'fax')")
    query = "SELECT count(note) FROM job JOIN queue ON name = queue WHERE queue.id = ?"
    assert access(db, query, [2]) is not None and access(db, query, [1]) is None
    assert [ids(db, query, [number]) for number in (2, 1, 2)] == [[0], [20000], [0]]


@pytest.mark.parametrize(
    ("first", "later", "is_for_rows"),
    [
        ("note = ?", "queue = 'mail' AND priority > 0 AND due > 0 AND NOT is_visible", True),
        ("note = ?", "coalesce(queue, '') <> '' AND due + 1 > 0", True),
        ("lower(note) = ?", "queue = 'mail'", False),
    ],
)
def test_rows_that_the_first_comparison_rejects_do_not_pay_for_the_later_conditions(db, first, later, is_for_rows):
    query = f"SELECT id FROM job WHERE id <= 9000 AND {first} AND {later}"
    assert (access(db, query, ["job 7"], "EXPLAIN") == "index job_pkey of job: high bound") is is_for_rows
    assert ids(db, query, ["job 7"]) == [7]
