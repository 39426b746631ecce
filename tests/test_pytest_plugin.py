"""The fixtures of phantomdb.pytest_plugin, in runs of pytest on small projects."""

from __future__ import annotations

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.support.paths import ROOT, environment
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow

PLUGIN = "phantomdb.pytest_plugin"


def pytest_on(project: Path, files: dict[str, str], *arguments: str) -> str:
    """The output. Only the plug-ins that are named are loaded, whatever is installed."""
    for name, text in files.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_text(text)
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-W", "error", "-p", PLUGIN, *arguments],
        cwd=project,
        env=environment() | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    ).stdout


SEED = """
import os, pytest

@pytest.fixture(scope="session")
def phantomdb_seed(phantomdb_seed):
    open(f"seeded-by-{os.getpid()}", "x").close()
    phantomdb_seed.sql("CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item VALUES (DEFAULT)")
    return phantomdb_seed
"""
EVERY_WAY = """
import phantomdb, psycopg, pytest, sqlalchemy

ADD = "INSERT INTO item VALUES (DEFAULT) RETURNING id"
left_open = []

@pytest.mark.parametrize("again", range(4))
def test_all_ways_lead_to_one_new_copy(again, phantomdb_db, phantomdb_engine, phantomdb_url, phantomdb_address):
    assert phantomdb_db.sql(ADD).scalar() == 2
    with phantomdb_engine.begin() as connection:
        assert connection.scalar(sqlalchemy.text(ADD)) == 3
    left_open.append(connection := psycopg.connect(phantomdb_url))
    assert connection.execute(ADD).fetchone() == (4,)
    with phantomdb.connect(phantomdb_address) as client:
        assert client.sql(ADD).scalar() == 5

def teardown_module():
    for connection in left_open:
        connection.close()
"""


@pytest.mark.heavy
def test_each_test_has_its_own_copy_of_a_seed_that_each_worker_fills_once(tmp_path: Path) -> None:
    output = pytest_on(tmp_path, {"conftest.py": SEED, "test_it.py": EVERY_WAY}, "-p", "xdist", "-n", "2")
    assert "4 passed" in output, output
    assert len(list(tmp_path.glob("seeded-by-*"))) == 2


DJANGO = {
    "shop/__init__.py": "",
    "shop/models.py": """
from django.db import models

class Item(models.Model):
    name = models.TextField(unique=True)
""",
    "conftest.py": """
import django, pytest
from django.conf import settings
from django.core.management import call_command

settings.configure(
    INSTALLED_APPS=["django.contrib.contenttypes", "shop"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "unused", "HOST": "/nowhere"}},
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
)
django.setup()

@pytest.fixture(scope="session")
def phantomdb_seed(phantomdb_seed, phantomdb_django_on):
    from shop.models import Item

    with phantomdb_django_on(phantomdb_seed):
        call_command("migrate", run_syncdb=True)
        Item.objects.create(name="seeded")
    return phantomdb_seed
""",
    "test_it.py": """
import pytest
from django.db import connection, transaction
from shop.models import Item

@pytest.mark.parametrize("again", range(2))
def test_commits_are_real_and_gone_afterwards(again, phantomdb_django):
    heard = []
    with transaction.atomic():
        transaction.on_commit(lambda: heard.append("commit"))
        assert Item.objects.create(name="new").id == 2
    assert heard == ["commit"]
    assert phantomdb_django.sql("SELECT count(*) FROM shop_item").scalar() == 2

def test_the_settings_are_as_before():
    assert (connection.settings_dict["NAME"], connection.settings_dict["OPTIONS"]) == ("unused", {})
""",
}


@pytest.mark.heavy
def test_django_migrates_the_seed_and_uses_each_tests_copy(tmp_path: Path) -> None:
    output = pytest_on(tmp_path, DJANGO)
    assert "3 passed" in output, output


UNUSED = """
import sys

def test_nothing_else_is_loaded():
    assert {name for name in sys.modules if name.startswith("phantomdb")} == {
        "phantomdb", "phantomdb.pytest_plugin", "phantomdb.query"
    }

def test_the_package_is_not_rewritten():
    import pytest

    pytest.register_assert_rewrite("phantomdb.core")  # as pytest does for an installed package with a plug-in
    import phantomdb.core.version

    assert "@pytest_ar" not in vars(phantomdb.core.version)
"""


def test_a_run_that_does_not_use_it_pays_nothing(tmp_path: Path) -> None:
    output = pytest_on(tmp_path, {"test_it.py": UNUSED})
    assert "2 passed" in output, output


def test_a_seed_that_forgets_to_return_the_database_is_named(tmp_path: Path) -> None:
    files = {"conftest.py": SEED.replace("return phantomdb_seed", ""), "test_it.py": "def test(phantomdb_db): pass"}
    assert "phantomdb_seed must return a database" in pytest_on(tmp_path, files)


def test_the_entry_point_has_the_name_of_its_module() -> None:
    """So `-p` and `pytest_plugins` name the same plug-in as an installation does, and it is loaded once."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    assert project["entry-points"]["pytest11"] == {PLUGIN: PLUGIN}


WITH_APP = """
import threading, phantomdb, pytest

app, seeds, is_over = phantomdb.App(migrations="migrations"), [], threading.Event()

@app.on_change("booking")
def send_mail(context, change):
    if context.session.engine in seeds:  # the handler of the seed is late
        is_over.wait()
    context.sql("INSERT INTO mail VALUES (?)", change.key)

@pytest.fixture(scope="session")
def phantomdb_seed():
    with phantomdb.open(":memory:", app=app) as db:
        seeds.append(db.queries)
        db.sql("INSERT INTO booking VALUES (0)")
        yield db
        is_over.set()

@pytest.mark.parametrize("number", [1, 2])
def test_a_booking_sends_one_mail(phantomdb_db, number):
    phantomdb_db.sql("INSERT INTO booking VALUES (?)", [number])
    app.wait_until_idle(phantomdb_db, 120)
    assert phantomdb_db.sql("TABLE mail").fetchall() == [(number,)]
"""


@pytest.mark.heavy
def test_a_copy_has_the_schema_of_the_app_and_its_handlers_get_the_changes_of_the_test(tmp_path: Path) -> None:
    tables = "CREATE TABLE booking (id int PRIMARY KEY); CREATE TABLE mail (id int)"
    output = pytest_on(tmp_path, {"test_it.py": WITH_APP, "migrations/1.sql": tables})
    assert "2 passed" in output, output
