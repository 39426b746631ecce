"""An App's migrations in one process: once each, whole or not at all, beside writers, and unseen by handlers."""

from __future__ import annotations

import codecs
import json
import runpy
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb import Change, Context, errors
from phantomdb.app import migrations
from tests.support.waiting import until

pytestmark = pytest.mark.slow
ITEM = "CREATE TABLE item (id serial PRIMARY KEY, name text);\nINSERT INTO item (name) VALUES ('two\nlines');\n"
MANY = "INSERT INTO item (name) SELECT 'n' || n FROM generate_series(1, 12000) n"


class Project:
    """A folder of migrations and a database. Each app() is a release, which reads the folder anew."""

    def __init__(self, root: Path) -> None:
        self.folder, self.data = root / "migrations", root / "data"
        self.folder.mkdir()

    def write(self, name: str, content: str | bytes) -> Project:
        (self.folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return self

    def app(self) -> phantomdb.App:
        return phantomdb.App(migrations=self.folder)

    def open(self, **options: Any) -> phantomdb.Database:
        return phantomdb.open(self.data, **{"app": self.app(), **options})

    def applied(self) -> list[str]:
        with self.open() as db:
            return history(db)

    def refusal(self) -> str:
        with pytest.raises(errors.MigrationFailed) as raised:
            self.open()
        return str(raised.value)


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path).write("0001_item.sql", ITEM)


@pytest.fixture
def db(project: Project) -> Iterator[phantomdb.Database]:
    """Has the first migration but no App, so that each release can open it too."""
    project.applied()
    with project.open(app=None) as opened:
        yield opened


def history(db: Any) -> list[str]:
    return [name for (name,) in db.sql("SELECT name FROM migration.applied ORDER BY number")]


def release(project: Project, db: phantomdb.Database) -> list[str]:
    return [migration.name for migration in migrations.migrate(db, project.app()._migrations)]


def test_files_run_once_in_the_order_of_their_numbers(project: Project) -> None:
    project.write("20270108120000-last.SQL", "UPDATE item SET name = name || '!' WHERE '{\"a\": 1}'::jsonb ? 'a'")
    project.write("9_wrapped.sql", "BEGIN;\nUPDATE item SET name = 'é';\nSET search_path = '';\nCOMMIT; -- done")
    project.write(
        "10_python.py",
        "from __future__ import annotations\nimport dataclasses\n@dataclasses.dataclass\nclass Note:\n    text: str\n"
        "def migrate(db):\n    db['note'].insert_one(vars(Note('a')))\n"
        "    db.sql(\"UPDATE item SET name = name || 'p'\")\n"
        "    db.sql('CREATE ROLE clerk; SET ROLE clerk')",
    )
    for _ in range(2):
        with project.open() as db:
            assert history(db) == ["0001_item.sql", "9_wrapped.sql", "10_python.py", "20270108120000-last.SQL"]
            assert db.sql("SELECT name FROM item").fetchall() == [("ép!",)]
            assert db["note"].count_documents({}) == 1
            with db.session(role="writer") as writer:
                assert not history(writer) and not writer.sql("DELETE FROM migration.applied").row_count


def test_the_folder_is_relative_to_the_module_and_part_of_the_version(project: Project, tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text("import phantomdb\napp = phantomdb.App(migrations='migrations/')")
    version = runpy.run_path(str(tmp_path / "shop.py"))["app"].version
    assert version == project.app().version != project.write("2.sql", "SELECT 1").app().version
    with pytest.raises(errors.MigrationFailed, match="absent: No such file"):
        phantomdb.open(":memory:", app=phantomdb.App(migrations=tmp_path / "absent"))
    with pytest.raises(errors.InvalidArgument):
        phantomdb.App(migrations=["CREATE TABLE a ()"])


def test_a_definition_may_use_a_function_of_the_app(project: Project) -> None:
    app = project.write("2.sql", "CREATE INDEX ON item (shout(name)); UPDATE item SET name = shout('a')").app()

    @app.function(volatility="immutable")
    def shout(text: str) -> str:
        return text.upper()

    with project.open(app=app) as db:
        assert db.sql("SELECT name FROM item").scalar() == "A"


@pytest.mark.parametrize(
    "saved",
    [
        codecs.BOM_UTF8 + ITEM.encode(),
        ITEM.replace("\n", "\r\n").encode("utf-16"),
        ITEM.replace("\n", "\r\n").encode(),
        ITEM.replace("\n", "\r").encode(),
        ITEM.strip().encode(),
    ],
    ids=["bom", "utf-16", "crlf", "cr", "no last line end"],
)
def test_a_file_reads_the_same_however_it_is_saved(project: Project, saved: bytes) -> None:
    with project.write("0001_item.sql", saved).open() as db:
        assert db.sql("SELECT name FROM item").scalar() == "two\nlines"
    assert project.write("0001_item.sql", ITEM).applied() == ["0001_item.sql"]


def test_what_editors_and_systems_leave_in_the_folder_is_ignored(project: Project) -> None:
    for pattern in "{}~", "{}.bak", "{}.orig", ".{}.swp", "#{}#", "._{}", "{}:Zone.Identifier", "{}.md":
        project.write(pattern.format("0001_item.sql"), b"\xff")
    project.write("__init__.py", "").write("README", "").write("prices.csv", "").write(".DS_Store", b"\0")
    (project.folder / "__pycache__").mkdir()
    (project.folder / ".#0001_item.sql").symlink_to("ada@host.1234")
    assert project.applied() == ["0001_item.sql"]


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        ("1_other.py", "", "0001_item.sql and 1_other.py have the same number"),
        ("0001_item copy.sql", ITEM, "have the same number"),
        ("V2__more.sql", "SELECT 1", "needs a name like 0001_tables.sql"),
        ("1234567890123456789.sql", "SELECT 1", "up to 18 digits"),
        ("0002_more.sql.txt", "SELECT 1", "is no .sql or .py file"),
        ("0002_more.down.sql", "DROP TABLE item", "only go forward"),
        ("0002.sql", "SELECT 1;\nSELECT 'é'".encode("latin-1"), "line 2: this is not UTF-8"),
        ("0002.sql", "SELECT 1".encode("utf-16-le"), "zero bytes"),
        ("0002.sql", "-- to do\n", "has no statement"),
        ("0000_early.sql", "SELECT 1", "has not run, but 0001_item.sql has"),
        ("0001_item.sql", ITEM + "SELECT 1", "has changed since it ran"),
    ],
)
def test_a_doubtful_file_is_refused_by_name(project: Project, name: str, content: str | bytes, cause: str) -> None:
    project.applied()
    refusal = project.write(name, content).refusal()
    assert name in refusal and cause in refusal


def test_the_release_before_starts_but_no_file_may_vanish_between_others(project: Project) -> None:
    project.write("2.sql", "SELECT 2").applied()
    (project.folder / "2.sql").unlink()
    (project.folder / "0001_item.sql").rename(project.folder / "1_renamed.sql")
    assert project.applied() == ["0001_item.sql", "2.sql"]
    assert "2.sql has run, but its file is missing" in project.write("3.sql", "SELECT 3").refusal()
    assert "2_mine.sql has the number of 2.sql" in project.write("2_mine.sql", "SELECT 0").refusal()


def test_a_read_only_database_must_have_all_migrations(project: Project) -> None:
    project.applied()
    project.open(read_only=True).close()
    with pytest.raises(errors.MigrationFailed, match=r"2\.sql is pending"):
        project.write("2.sql", "SELECT 2").open(read_only=True)


HALF = "CREATE TABLE half (id int); UPDATE item SET name = 'half'"
IN_PYTHON = f"def migrate(db):\n    db.sql({HALF!r})\n"


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        ("3.sql", f"{HALF}; -- é\n\nSELECT id,\n  nam\nFROM item", '3.sql, line 4: column "nam" does not exist'),
        ("3.sql", f"{HALF};\n<<<<<<< HEAD\n", "3.sql, line 2: syntax error"),
        ("3.sql", f"{HALF};\nCOMMIT;\nSELECT 1", "3.sql, line 2: a file is one transaction"),
        ("3.sql", f"{HALF};\nCREATE UNIQUE INDEX ON item (name)", "3.sql, line 2: duplicate key"),
        ("3.sql", f"{HALF};\nALTER TABLE item ADD UNIQUE (name)", "3.sql, line 2: duplicate key"),
        (
            "3.sql",
            f"{HALF}; CREATE TABLE t (id int REFERENCES item INITIALLY DEFERRED); INSERT INTO t VALUES (0)",
            "violates foreign key",
        ),
        ("3.py", f"{IN_PYTHON}    {{}}['a']", "3.py, line 3: KeyError: 'a'"),
        ("3.py", f"{IN_PYTHON}    raise SystemExit('no')", "3.py, line 3: SystemExit: no"),
        ("3.py", f"{IN_PYTHON}    try: db.sql('SELECT 1 / 0')\n    except Exception: pass", "transaction is aborted"),
        ("3.py", f"{IN_PYTHON}    db.sql('ROLLBACK')", "3.py has ended its transaction"),
        ("3.py", f"{IN_PYTHON}    db.sql('ROLLBACK'); 1 / 0", "3.py has ended its transaction"),
        ("3.py", f"{IN_PYTHON}    raise SystemExit", "3.py, line 3: SystemExit"),
        ("3.py", f"{IN_PYTHON}    )", "(3.py, line 3)"),
        ("3.py", f"async {IN_PYTHON}", "it has returned a coroutine"),
        ("3.py", "def upgrade(): ...", "3.py needs a function migrate(db)"),
    ],
)
def test_a_failed_migration_leaves_nothing(project: Project, name: str, content: str, cause: str) -> None:
    assert cause in project.write("2.sql", MANY).write(name, content).write("4.sql", "SELECT 4").refusal()
    with project.open(app=None) as db:
        assert history(db) == ["0001_item.sql", "2.sql"]
        left = "SELECT to_regclass('half'), to_regclass('item_name_idx'), count(*) FROM item WHERE name = 'half'"
        assert db.sql(left).fetchall() == [(None, None, 0)]
    assert len(project.write(name, IN_PYTHON if name == "3.py" else HALF).applied()) == 4


def test_a_concurrent_index_that_fails_after_the_commit_says_so(project: Project) -> None:
    project.write("2.sql", f"{MANY}; {MANY}").write("3.sql", "CREATE UNIQUE INDEX CONCURRENTLY ON item (name)")
    assert "3.sql is committed, but an index" in project.refusal()


def test_of_several_starts_at_once_one_applies_each_file(project: Project, db: phantomdb.Database) -> None:
    for number in range(2, 7):
        project.write(f"{number}.sql", f"INSERT INTO item (name) VALUES ('{number}'); SELECT pg_sleep(0.02)")
    with ThreadPoolExecutor(4) as pool:
        applied = [name for names in pool.map(lambda _: release(project, db), range(4)) for name in names]
    assert sorted(applied) == history(db)[1:] and db.sql("SELECT count(*) FROM item").scalar() == 6


@pytest.mark.heavy
def test_a_long_migration_commits_at_once_beside_writers_and_fills_all_rows(
    project: Project, db: phantomdb.Database, caplog: pytest.LogCaptureFixture
) -> None:
    db.sql(f"{MANY}; ALTER DATABASE main SET statement_timeout = '1s'")
    project.write(
        "2.sql",
        """ALTER TABLE item ADD code text; UPDATE item SET code = upper(name); SELECT pg_sleep(1.2);
        ALTER TABLE item ALTER code SET NOT NULL, ALTER code SET DEFAULT 'NEW'""",
    )
    insert, done = "INSERT INTO item (name) VALUES ('new')", threading.Event()

    def write(call: Any) -> int:
        count = 0
        db.sql("SET statement_timeout = 0")
        while not done.wait(0.005):
            call()
            count += 1
        return count

    calls = [lambda: db.sql(insert), lambda: db.run(lambda txn: txn.sql(insert), timeout_s=60)]
    with ThreadPoolExecutor(2) as pool:
        counts = pool.map(write, calls)
        try:
            until(lambda: db.sql("SELECT max(id) FROM item").scalar() > 12010)
            assert release(project, db) == ["2.sql"] and "begins again" not in caplog.text
        finally:
            done.set()
    assert db.sql("SELECT count(*) FROM item WHERE code = upper(name)").scalar() == 12001 + sum(counts)


def test_a_migration_behind_an_open_transaction_steps_back_and_gives_up_at_last(
    project: Project, db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(migrations, "PAUSE_S", 0)
    project.write("2.sql", "ALTER TABLE item ADD code text")
    with db.session() as reader, ThreadPoolExecutor(1) as pool:
        reader.sql("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM item")
        monkeypatch.setattr(migrations, "LOCK_TIMEOUTS_S", (0.01, 0.01))
        assert "2.sql has not got its locks in 2 attempts" in str(pool.submit(release, project, db).exception())
        caplog.clear()
        monkeypatch.setattr(migrations, "LOCK_TIMEOUTS_S", (0.01, 600))
        later = pool.submit(release, project, db)
        until(lambda: "begins again" in caplog.text)
        reader.sql("COMMIT")
        assert later.result() == ["2.sql"]


def watching(app: phantomdb.App) -> list[Change]:
    changes: list[Change] = []

    @app.on_change("item")
    def watch(_context: Context, change: Change) -> None:
        changes.append(change)

    return changes


def test_a_handler_gets_the_changes_around_migrations_but_not_theirs_however_late(project: Project) -> None:
    changes = watching(app := project.app())
    with project.open(app=app, retention_s=0) as db:
        app.wait_until_idle(db)
    assert not changes
    with project.open(app=None) as db:
        for number, step in enumerate(
            ["UPDATE item SET name = 'filled'", "ALTER TABLE item ALTER id TYPE numeric(9, 1)", "TRUNCATE item"], 2
        ):
            db.sql("INSERT INTO item (name) VALUES (?)", [f"before {number}"])
            release(project.write(f"{number}.sql", step), db)
        db.sql("INSERT INTO item (name) VALUES ('after')")
        db.compact()
    changes = watching(app := project.write("5.sql", "DELETE FROM item").app())
    with project.open(app=app) as db:
        app.wait_until_idle(db)
    assert [change.new["name"] for change in changes] == ["before 2", "before 3", "before 4", "after"]


def test_a_new_handler_gets_what_others_write_after_the_backfill(project: Project, db: phantomdb.Database) -> None:
    other = (
        "def migrate(db):\n    with db.another() as other: other.sql(\"INSERT INTO item (name) VALUES ('meanwhile')\")"
    )
    changes = watching(app := project.write("2.sql", "UPDATE item SET name = 'filled'").write("3.py", other).app())
    app.start(db)
    app.wait_until_idle(db)
    assert [change.new["name"] for change in changes] == ["meanwhile"]


@pytest.mark.parametrize(
    ("statement", "is_rewrite"),
    [
        ("ALTER TABLE item ALTER price TYPE numeric(9, 3)", True),
        ("ALTER TABLE item DROP CONSTRAINT item_pkey, ADD PRIMARY KEY (price)", True),
        ("ALTER TYPE state RENAME VALUE 'new' TO 'fresh'", True),
        ("ALTER TABLE item RENAME TO old; ALTER TABLE other RENAME TO item", True),
        ("ALTER TABLE item ADD note text; INSERT INTO item VALUES (2)", False),
    ],
)
def test_a_rewrite_outside_of_migrations_is_marked(statement: str, is_rewrite: bool) -> None:
    changes = watching(app := phantomdb.App())
    with phantomdb.open(":memory:", app=app) as db:
        db.sql("""CREATE TYPE state AS ENUM ('new');
            CREATE TABLE item (id int PRIMARY KEY, price numeric(8, 2), state state);
            INSERT INTO item VALUES (1, 10, 'new'); CREATE TABLE other AS TABLE item""")
        db.sql(statement)
        app.wait_until_idle(db)
    first, *later = changes
    assert not first.is_rewrite and {change.is_rewrite for change in later} == {is_rewrite}
    assert ("is_rewrite" in json.loads(later[-1].json)) == is_rewrite


def test_waiting_for_handlers_covers_their_own_changes_and_names_one_that_fails(db: phantomdb.Database) -> None:
    app = phantomdb.App()

    @app.on_change("item", pause_s=60)
    def count_down(context: Context, change: Change) -> None:
        if left := int(change.new["name"]):
            context.sql("INSERT INTO item (name) VALUES (?)", [str(left - 1)])

    app.start(db)
    db.sql("INSERT INTO item (name) VALUES ('20')")
    app.wait_until_idle(db, 60)
    assert db.sql("SELECT count(*) FROM item").scalar() == 22
    db.sql("INSERT INTO item (name) VALUES ('no number')")
    with pytest.raises(TimeoutError, match="count_down"):
        app.wait_until_idle(db, 0.05)
