"""Under a decorator, an `async def` or a generator looks like a plain function. It never passes for having run."""

import asyncio
import contextlib
import functools
from typing import Any

import pytest
from starlette.requests import HTTPConnection

import phantomdb
from phantomdb import App, Context, Identity
from phantomdb.errors import InvalidDefinition
from phantomdb.server.routes.declared import Traits
from phantomdb.server.users.login import Login
from tests.support.graphql import codes_of, data_of


def timed(function: Any) -> Any:
    return functools.wraps(function)(lambda *arguments, **named: function(*arguments, **named))


async def awaited() -> None: ...
def yielding() -> None:
    yield


async def both() -> None:
    yield


LAZY = pytest.mark.parametrize("function", [awaited, yielding, both])


@LAZY
def test_a_mutation_that_has_not_run_fails_its_request(function: Any) -> None:
    app = App()
    app.mutation(timed(function))
    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE TABLE done (id integer PRIMARY KEY)")
        [error] = db.graphql(f"mutation {{ insertDone(rows: {{id: 1}}) {{ id }} {function.__name__} }}").errors
        assert "has not run" in error["message"] and db.sql("TABLE done").fetchall() == []


def test_a_generator_that_has_become_a_context_manager_fails_its_request() -> None:
    app = App()
    app.mutation(contextlib.contextmanager(yielding))
    with phantomdb.open(":memory:", app=app) as db:
        assert codes_of(db, "mutation { yielding }") == ["other_type"]


def test_a_decorator_may_run_the_coroutine_itself() -> None:
    app = App()
    app.mutation(functools.wraps(awaited)(lambda: asyncio.run(awaited())))
    with phantomdb.open(":memory:", app=app) as db:
        assert data_of(db, "mutation { awaited }") == {"awaited": True}


@LAZY
def test_a_side_effect_that_would_not_run_is_refused_or_logged(function: Any, caplog: Any) -> None:
    app = App()

    @app.mutation
    def act(context: Context, way: int) -> None:
        context.after_commit([function, timed(function), lambda: function()][way])

    with phantomdb.open(":memory:", app=app) as db:
        assert codes_of(db, "mutation { act(way: 0) }") == codes_of(db, "mutation { act(way: 1) }") != []
        data_of(db, "mutation { act(way: 2) }")
        assert "has not run" in caplog.text


@LAZY
def test_a_function_for_sql_that_has_not_run_fails_its_statement(function: Any) -> None:
    class Count:
        def step(self, _: int) -> Any:
            return function()

        def finalize(self) -> int:
            return 0

    with phantomdb.open(":memory:") as db:
        db.create_function("act", timed(function))
        db.create_aggregate("counted", Count)
        for text in ("SELECT act()", "SELECT counted(1)"):
            with pytest.raises(InvalidDefinition, match="has not run"):
                db.sql(text).fetchall()


def test_a_login_hook_under_a_decorator_is_awaited() -> None:
    app = App()

    @app.authenticate
    @timed
    async def identify(request: HTTPConnection) -> Identity:
        return Identity("member")

    login = Login(app.login, lambda function: function(None), lambda statement: None, 30)
    scope = {"type": "http", "path": "/graphql", "state": {"traits": Traits(admits_users=True)}}
    assert asyncio.run(login.caller(scope, "127.0.0.1")).role == "member"
    login.close()
