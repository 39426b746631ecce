"""Fixtures for pytest: seed a database once, and give each test a copy in memory (docs/guides/testing.md).

    phantomdb_seed --copy()--> phantomdb_db --> phantomdb_engine, phantomdb_url, phantomdb_address, phantomdb_django

pytest loads this module in every run where PhantomDB is installed, so it imports the rest only inside its fixtures.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from importlib.machinery import ModuleSpec, PathFinder
from typing import TYPE_CHECKING

import pytest

import phantomdb

if TYPE_CHECKING:
    from sqlalchemy import Engine

    from phantomdb import AnyDatabase, Database


class _PlainImports:
    """pytest rewrites the assertions in all modules of a package that has a plug-in, which takes seconds for one of
    this size wherever the result is not cached. This finder comes before pytest's, and loads ours as Python does."""

    def find_spec(self, name: str, path: Sequence[str] | None, _target: object = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, path) if name.startswith("phantomdb.") else None


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    finder = _PlainImports()
    sys.meta_path.insert(0, finder)
    early_config.add_cleanup(lambda: sys.meta_path.remove(finder) if finder in sys.meta_path else None)


@pytest.fixture(scope="session")
def phantomdb_seed() -> Iterator[Database]:
    """The database of which each test gets a copy; at first an empty one in memory. To fill it, define a fixture with
    this name and scope that takes this one, and returns it."""
    with phantomdb.open(":memory:") as seed:
        yield seed


@pytest.fixture
def phantomdb_db(phantomdb_seed: AnyDatabase) -> Iterator[Database]:
    """This test's own copy of phantomdb_seed, where the handlers of its App run. The other fixtures of a test are ways
    into the same copy."""
    given: object = phantomdb_seed
    if not isinstance(given, phantomdb.AnyDatabase):
        pytest.fail(f"the fixture phantomdb_seed must return a database of open() or connect(), not {given!r}", False)
    with phantomdb_seed.copy() as copy:
        if (app := copy.queries.app) is not None and isinstance(app, phantomdb.App):
            for handler in app._handlers.values():
                handler.skip_backlog(copy)  # else a test would get those rows of the seed that are late by chance
            app.start(copy)
        yield copy


@pytest.fixture
def phantomdb_url(phantomdb_db: Database) -> str:
    """The URL of this test's copy for PostgreSQL's drivers, in this process or another."""
    return phantomdb.url(phantomdb_db)


@pytest.fixture
def phantomdb_address(phantomdb_db: Database) -> str:
    """The URL of this test's copy for connect() and aio.connect(), in this process or another."""
    return phantomdb.url(phantomdb_db, "phantomdb")


@pytest.fixture
def phantomdb_engine(phantomdb_db: Database) -> Iterator[Engine]:
    """A SQLAlchemy engine on this test's copy."""
    from sqlalchemy import create_engine

    engine = create_engine("phantomdb://", connect_args={"database": phantomdb_db})
    yield engine
    engine.dispose()


@pytest.fixture(scope="session")
def phantomdb_django_on(request: pytest.FixtureRequest) -> Callable[..., AbstractContextManager[None]]:
    """`with phantomdb_django_on(database, alias="default"):` has Django use that database, as for seeding."""
    try:
        unblocked = request.getfixturevalue("django_db_blocker").unblock
    except pytest.FixtureLookupError:  # Django without pytest-django
        unblocked = nullcontext

    @contextmanager
    def django_on(database: Database, alias: str = "default") -> Iterator[None]:
        with unblocked(), _django_connected(database, alias):
            yield

    return django_on


@pytest.fixture
def phantomdb_django(
    phantomdb_db: Database, phantomdb_django_on: Callable[..., AbstractContextManager[None]]
) -> Iterator[Database]:
    """Has Django use this test's copy, in place of pytest-django's `db` and `transactional_db`. Commits are real."""
    with phantomdb_django_on(phantomdb_db):
        yield phantomdb_db


@contextmanager
def _django_connected(database: Database, alias: str) -> Iterator[None]:
    from urllib.parse import urlsplit

    from django.apps import apps
    from django.db import connections

    connection = connections[alias]
    if connection.vendor != "postgresql":
        pytest.fail(f'DATABASES["{alias}"]["ENGINE"] must be "django.db.backends.postgresql" for PhantomDB', False)
    if connection.in_atomic_block:
        pytest.fail("Django is in a transaction on another database: leave out the mark django_db and `db`", False)

    def switch(settings: dict[str, object]) -> None:
        connection.close()
        if connection.settings_dict["OPTIONS"].get("pool"):
            connection.close_pool()
        connection.settings_dict.update(settings)  # in place: the connections of all threads share it
        if apps.is_installed("django.contrib.contenttypes"):
            apps.get_model("contenttypes", "ContentType").objects.clear_cache()

    url = urlsplit(phantomdb.url(database))
    options = {**connection.settings_dict["OPTIONS"], "sslmode": "disable"}
    ours: dict[str, object] = {"HOST": url.hostname, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
    ours |= {"NAME": url.path.lstrip("/"), "OPTIONS": options}
    before = {name: connection.settings_dict[name] for name in ours}
    switch(ours)
    try:
        yield
    finally:
        switch(before)
