"""Frontends of other packages: how they are found, and what they add to the server."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported, UndefinedColumn, UndefinedTable
from phantomdb.query.plugins import frontend
from phantomdb.server.wires import wire_frontend
from tests.support.frontends import installed
from tests.support.server.served import served

COUNT = """
from starlette.responses import JSONResponse
from starlette.routing import Route

class CountFrontend:
    name = "count"

    def session(self, session):
        return lambda table: session.frontend("sql").execute(f"SELECT count(*) FROM {table}").scalar()

    def routes(self, service):
        async def count(request):
            table = request.path_params["table"]
            return JSONResponse(await service.run(request, lambda session: self.session(session)(table)))
        return [Route("/count/{table}", count)]
"""


def test_a_frontend_adds_its_routes(tmp_path: Path) -> None:
    with installed(tmp_path, {"counting": COUNT}, {"count": "counting:CountFrontend"}), served() as client:
        assert client.get("/count/item").json() == client.service.database.frontend("count")("item") == 3
        assert client.get("/count/none").json()["error"]["code"] == "undefined_table"
        with pytest.raises(FeatureNotSupported, match="has no protocol"):
            wire_frontend("count")
    with pytest.raises(FeatureNotSupported, match="no frontend"):
        frontend("count")


BROKEN = """
class Bare:
    name = "bare"

class Unmade:
    def __init__(self):
        raise OSError("no licence")

class Unrouted:
    name = "unrouted"

    def routes(self, service):
        raise KeyError("path")
"""


@pytest.mark.slow
def test_broken_frontends_are_named_and_the_server_runs(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    entries = {
        "absent": "no_such_module:X",
        "misspelt": "broken:Nothing",
        "unmade": "broken:Unmade",
        "unrouted": "broken:Unrouted",
        "bare": "broken:Bare",
        "count": "counting:CountFrontend",
    }
    with installed(tmp_path, {"broken": BROKEN, "counting": COUNT}, entries), served() as client:
        assert client.get("/count/item").json() == 3
        warned = [record.args[0] for record in caplog.records if "runs without" in record.getMessage()]
        assert warned == ["absent", "misspelt", "unmade", "unrouted"]
        for name in warned[:3]:
            for load in (client.service.database.frontend, wire_frontend):
                with pytest.raises(FeatureNotSupported, match=f'"{name}" of the package example cannot be loaded'):
                    load(name)
        with pytest.raises(FeatureNotSupported, match="lacks session"):
            client.service.database.frontend("bare")


def test_the_example_of_the_manual_orders_as_sql_does_and_names_what_is_missing() -> None:
    page = (Path(__file__).parents[2] / "docs" / "internals" / "adding-a-frontend.md").read_text("utf-8")
    example: dict[str, Any] = {}
    exec(page.partition("```python")[2].partition("```")[0], example)
    with phantomdb.open(":memory:") as db:
        db.sql(
            "CREATE TYPE e AS ENUM ('z', 'a'); CREATE TABLE t (e e); INSERT INTO t VALUES ('a'), ('z');"
            "CREATE VIEW v AS SELECT * FROM t;"
            "CREATE TABLE p (e int) PARTITION BY LIST (e); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)"
        )
        db["c"].insert_one({"e": 1})
        count = example["CountFrontend"]().session(db.session())
        assert count("t", "e").fetchall() == [("z", 1), ("a", 1)]
        for table in ("none", "v", "p1"):
            with pytest.raises(UndefinedTable):
                count(table, "e")
        for table, column in (("t", "none"), ("c", "e")):
            with pytest.raises(UndefinedColumn):
                count(table, column)


def test_a_route_that_raises_is_logged_with_the_status_of_its_answer(tmp_path: Path, caplog) -> None:
    failing = COUNT.replace('request.path_params["table"]', 'request.path_params["none"]')
    caplog.set_level("INFO")
    with installed(tmp_path, {"failing": failing}, {"count": "failing:CountFrontend"}), served() as client:
        assert client.get("/count/item").status_code == 500
    assert [record.facts["status"] for record in caplog.records if record.getMessage() == "request"] == [500]
